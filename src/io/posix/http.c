// http.c - a pool of HTTP connections: one thread that drives a multi handle of libcurl.
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/version.h"
#include "io/posix/http_names.h"
#include "io/posix/libcurl.h"
#include "io/posix/posix_int.h"

#define CONNECT_MS 10000L
#define IDLE_CONNECTIONS_MAX 128L
#define TRANSFER_BUFFER_BYTES (128L * 1024)
#define HEADER_BYTES_MAX (64u * 1024)
#define POLL_MS 60000      // libcurl shortens it while it has timers
#define SINGLE_POLL_MS 100 // how precise the limit for an answer is

struct pool {
    struct ox_http http;
    long connect_ms;
    uint64_t answer_ns; // 0 unless the pool is for a single exchange
    size_t pending;
    struct posix_name *names;
    int wake_fd; // an eventfd that interrupts the thread's poll; -1 until the thread runs
    uv_thread_t thread;
    uv_async_t ended;
    atomic_bool stopping;
    uv_mutex_t mutex;
    struct ox_list submitted, finished; // under the mutex
    // The rest belongs to the thread.
    struct posix_curl curl;
    CURLM *multi; // NULL if the library cannot be used
    char why[200];
    struct ox_list active;
};

// From its submission until it is finished, the loop touches only `canceled`, and none of the exchange's results.
struct transfer {
    struct pool *pool;
    struct ox_http_exchange *exchange;
    atomic_bool canceled;
    enum ox_err err;
    CURL *easy;
    uint64_t due_ns; // of the whole answer, or 0
    struct posix_name_advice advice;
    struct curl_slist addresses; // points into the advice
    char *header_text;
    struct curl_slist *headers; // an array, whose elements point into header_text
    size_t part, part_offset;   // the next byte to send
    char detail[CURL_ERROR_SIZE];
    struct ox_link link;
};

// ---- on the thread

// Keeps the first failure.
static __attribute__((format(printf, 3, 4))) void transfer_fail(struct transfer *t, enum ox_err err, const char *format, ...)
{
    if (t->err != OX_OK)
        return;
    t->err = err;
    va_list args;
    va_start(args, format);
    vsnprintf(t->exchange->why, sizeof t->exchange->why, format, args);
    va_end(args);
}

static int transfer_connected(void *ctx, const char *remote, const char *local, int remote_port, int local_port)
{
    struct transfer *t = ctx;
    (void)remote, (void)local, (void)remote_port, (void)local_port;
    t->due_ns = t->pool->answer_ns ? uv_hrtime() + t->pool->answer_ns : 0;
    return CURL_PREREQFUNC_OK;
}

static size_t transfer_give(char *data, size_t size, size_t count, void *ctx)
{
    struct transfer *t = ctx;
    size_t given = 0;
    while (given < size * count && t->part < t->exchange->part_count) {
        const struct ox_buf *part = &t->exchange->parts[t->part];
        size_t n = OX_MIN(size * count - given, part->len - t->part_offset);
        if (n > 0)
            memcpy(data + given, part->data + t->part_offset, n);
        given += n;
        t->part_offset += n;
        if (t->part_offset == part->len) {
            t->part++;
            t->part_offset = 0;
        }
    }
    return given;
}

// libcurl sends a request again if the server has closed a kept connection.
static int transfer_rewind(void *ctx, curl_off_t offset, int origin)
{
    struct transfer *t = ctx;
    if (offset != 0 || origin != SEEK_SET)
        return CURL_SEEKFUNC_FAIL;
    t->part = t->part_offset = 0;
    return CURL_SEEKFUNC_OK;
}

static size_t transfer_take_header(const char *data, size_t size, size_t count, void *ctx)
{
    struct transfer *t = ctx;
    struct ox_str *headers = &t->exchange->answer_headers;
    size_t len = size * count;
    if (headers->len + len > HEADER_BYTES_MAX) {
        transfer_fail(t, OX_E_TOO_BIG, "the answer's headers are too long");
        return 0;
    }
    while (len > 0 && (data[len - 1] == '\n' || data[len - 1] == '\r'))
        len--;
    if (len >= strlen("HTTP/") && memcmp(data, "HTTP/", strlen("HTTP/")) == 0) {
        ox_str_fini(headers); // those of a proxy or of an interim answer
    } else if (len > 0) {
        ox_str_add(headers, data, len);
        ox_str_adds(headers, "\n");
    }
    return size * count;
}

// A body that announces its length is allocated once.
static size_t transfer_take_body(const char *data, size_t size, size_t count, void *ctx)
{
    struct transfer *t = ctx;
    struct ox_buf *body = &t->exchange->body;
    size_t len = size * count, bytes_max = t->exchange->bytes_max;
    if (len > bytes_max - body->len) {
        transfer_fail(t, OX_E_TOO_BIG, "the answer is longer than %zu bytes", bytes_max);
        return 0;
    }
    if (!body->slab || body->len + len > body->slab->size) {
        curl_off_t announced = 0;
        t->pool->curl.easy_getinfo(t->easy, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &announced);
        size_t wanted = announced >= (curl_off_t)(body->len + len) ? (size_t)announced : 2 * (body->len + len);
        struct ox_slab *slab = ox_slab_new(OX_MIN(wanted, bytes_max));
        struct ox_buf grown = {.slab = slab, .data = slab->data, .len = body->len};
        if (body->len > 0)
            memcpy(slab->data, body->data, body->len);
        ox_buf_unref(body);
        *body = grown;
    }
    memcpy(body->slab->data + body->len, data, len);
    body->len += len;
    return len;
}

// The empty Expect header saves a round trip before each body.
static void transfer_set_headers(struct transfer *t)
{
    t->header_text = ox_asprintf("Expect:\n%s", t->exchange->headers ? t->exchange->headers : "");
    size_t count = 0, cap = 0;
    char *rest = NULL;
    for (char *line = strtok_r(t->header_text, "\n", &rest); line; line = strtok_r(NULL, "\n", &rest))
        *OX_APPEND(t->headers, count, cap) = (struct curl_slist){.data = line};
    for (size_t i = 1; i < count; i++)
        t->headers[i - 1].next = &t->headers[i];
    t->pool->curl.easy_setopt(t->easy, CURLOPT_HTTPHEADER, t->headers);
}

static void transfer_set_body(struct transfer *t)
{
    const struct posix_curl *curl = &t->pool->curl;
    size_t bytes = 0;
    for (size_t i = 0; i < t->exchange->part_count; i++)
        bytes += t->exchange->parts[i].len;
    curl->easy_setopt(t->easy, CURLOPT_UPLOAD, 1L);
    curl->easy_setopt(t->easy, CURLOPT_INFILESIZE_LARGE, (curl_off_t)bytes);
    curl->easy_setopt(t->easy, CURLOPT_UPLOAD_BUFFERSIZE, TRANSFER_BUFFER_BYTES);
    curl->easy_setopt(t->easy, CURLOPT_READFUNCTION, transfer_give);
    curl->easy_setopt(t->easy, CURLOPT_READDATA, t);
    curl->easy_setopt(t->easy, CURLOPT_SEEKFUNCTION, transfer_rewind);
    curl->easy_setopt(t->easy, CURLOPT_SEEKDATA, t);
}

// Sets the options on which the security rests. False if one was refused.
static bool exchange_secure(const struct ox_http_exchange *x, const struct posix_curl *curl, CURL *easy)
{
    if (x->direct || strncasecmp(x->url, "https:", strlen("https:")) != 0) // a proxy could change the answer
        curl->easy_setopt(easy, CURLOPT_PROXY, "");
    if (curl->easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "http,https") || curl->easy_setopt(easy, CURLOPT_URL, x->url))
        return false;
    if (!x->trust)
        return true;
    OX_CLEANUP(ox_free_ptr)
    char *pem = ox_strdup(x->trust);
    struct curl_blob blob = {.data = pem, .len = strlen(pem), .flags = CURL_BLOB_COPY};
    return !curl->easy_setopt(easy, CURLOPT_CAPATH, NULL) && !curl->easy_setopt(easy, CURLOPT_CAINFO, NULL) &&
           !curl->easy_setopt(easy, CURLOPT_CAINFO_BLOB, &blob);
}

static bool transfer_configure(struct transfer *t)
{
    const struct posix_curl *curl = &t->pool->curl;
    const struct ox_http_exchange *x = t->exchange;
    curl->easy_setopt(t->easy, CURLOPT_PRIVATE, t);
    curl->easy_setopt(t->easy, CURLOPT_ERRORBUFFER, t->detail);
    curl->easy_setopt(t->easy, CURLOPT_USERAGENT, "Oxbow/" OX_VERSION);
    curl->easy_setopt(t->easy, CURLOPT_NOSIGNAL, 1L);
    curl->easy_setopt(t->easy, CURLOPT_QUICK_EXIT, 1L); // does not wait for a name lookup that has timed out
    curl->easy_setopt(t->easy, CURLOPT_CUSTOMREQUEST, x->method);
    curl->easy_setopt(t->easy, CURLOPT_PATH_AS_IS, 1L);
    curl->easy_setopt(t->easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1); // one request for each connection
    curl->easy_setopt(t->easy, CURLOPT_CONNECTTIMEOUT_MS, t->pool->connect_ms);
    curl->easy_setopt(t->easy, CURLOPT_PREREQFUNCTION, transfer_connected);
    curl->easy_setopt(t->easy, CURLOPT_PREREQDATA, t);
    curl->easy_setopt(t->easy, CURLOPT_TCP_KEEPALIVE, 1L);
    curl->easy_setopt(t->easy, CURLOPT_BUFFERSIZE, TRANSFER_BUFFER_BYTES);
    curl->easy_setopt(t->easy, CURLOPT_HEADERFUNCTION, transfer_take_header);
    curl->easy_setopt(t->easy, CURLOPT_HEADERDATA, t);
    curl->easy_setopt(t->easy, CURLOPT_WRITEFUNCTION, transfer_take_body);
    curl->easy_setopt(t->easy, CURLOPT_WRITEDATA, t);
    if (x->fresh)
        curl->easy_setopt(t->easy, CURLOPT_FRESH_CONNECT, 1L);
    if (x->fresh && t->advice.is_quick)
        curl->easy_setopt(t->easy, CURLOPT_DNS_CACHE_TIMEOUT, 0L);
    t->addresses.data = t->advice.addresses;
    if (t->addresses.data)
        curl->easy_setopt(t->easy, CURLOPT_RESOLVE, &t->addresses);
    const char *bundle = NULL;
    if (!t->pool->answer_ns && curl->easy_getinfo(t->easy, CURLINFO_CAINFO, &bundle) == CURLE_OK && bundle)
        curl->easy_setopt(t->easy, CURLOPT_CAPATH, NULL); // with a directory, each connection parses the bundle again
    if (strcmp(x->method, "PUT") == 0 || strcmp(x->method, "POST") == 0)
        transfer_set_body(t);
    transfer_set_headers(t);
    return exchange_secure(x, curl, t->easy);
}

static void transfer_end(struct transfer *t)
{
    struct pool *p = t->pool;
    if (t->easy) {
        p->curl.multi_remove_handle(p->multi, t->easy);
        p->curl.easy_cleanup(t->easy);
    }
    ox_free(t->advice.addresses);
    ox_free(t->headers);
    ox_free(t->header_text);
    ox_list_remove(&p->active, &t->link);
    uv_mutex_lock(&p->mutex);
    ox_list_push_back(&p->finished, &t->link);
    uv_mutex_unlock(&p->mutex);
    uv_async_send(&p->ended);
}

static void transfer_begin(struct transfer *t)
{
    struct pool *p = t->pool;
    if (!p->multi) {
        transfer_fail(t, OX_E_UNSUPPORTED, "%s", p->why);
        return;
    }
    t->easy = p->curl.easy_init();
    if (!t->easy || !transfer_configure(t) || p->curl.multi_add_handle(p->multi, t->easy) != CURLM_OK)
        transfer_fail(t, OX_E_UNSUPPORTED, "libcurl refuses the request's options; it must be version 7.87 or later");
}

static void transfer_complete(struct transfer *t, CURLcode code)
{
    const struct posix_curl *curl = &t->pool->curl;
    long status = 0;
    curl->easy_getinfo(t->easy, CURLINFO_RESPONSE_CODE, &status);
    t->exchange->status = (int)status;
    bool untrusted = code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE;
    if (code != CURLE_OK && strstr(t->detail, "Unsupported proxy")) // the rest quotes the proxy's URL, with its password
        transfer_fail(t, OX_E_UNSUPPORTED, "https_proxy or all_proxy is not a valid URL of a proxy");
    else if (code != CURLE_OK)
        transfer_fail(t, untrusted ? OX_E_TLS : OX_E_IO, "%s", *t->detail ? t->detail : curl->easy_strerror(code));
    transfer_end(t);
}

// Begins the new transfers, and ends those that are canceled, are late or cannot begin.
static void pool_follow_loop(struct pool *p)
{
    eventfd_t wakes;
    (void)eventfd_read(p->wake_fd, &wakes);
    uv_mutex_lock(&p->mutex);
    ox_list_splice(&p->active, &p->submitted);
    uv_mutex_unlock(&p->mutex);
    OX_LIST_EACH_OF(&p->active, struct transfer, link, t) {
        if (atomic_load(&t->canceled))
            transfer_fail(t, OX_E_CANCELED, "%s", ox_err_text(OX_E_CANCELED));
        else if (t->due_ns && uv_hrtime() >= t->due_ns)
            transfer_fail(t, OX_E_IO, "the answer was not complete after %llu ms",
                          (unsigned long long)(p->answer_ns / OX_MS));
        else if (!t->easy)
            transfer_begin(t);
        if (t->err != OX_OK)
            transfer_end(t);
    }
}

static void pool_transfer(struct pool *p)
{
    int count;
    p->curl.multi_perform(p->multi, &count);
    for (const CURLMsg *message; (message = p->curl.multi_info_read(p->multi, &count));) {
        char *t = NULL;
        p->curl.easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &t);
        transfer_complete((struct transfer *)(void *)t, message->data.result);
    }
    struct curl_waitfd wake = {.fd = p->wake_fd, .events = CURL_WAIT_POLLIN};
    p->curl.multi_poll(p->multi, &wake, 1, p->answer_ns ? SINGLE_POLL_MS : POLL_MS, NULL);
}

static void pool_thread(void *arg)
{
    struct pool *p = arg;
    void *stack = posix_crash_stack_new();
    if (posix_curl_load(&p->curl, p->why, sizeof p->why)) {
        p->multi = p->curl.multi_init();
        OX_ASSERT(p->multi);
        p->curl.multi_setopt(p->multi, CURLMOPT_MAXCONNECTS, IDLE_CONNECTIONS_MAX);
    }
    for (pool_follow_loop(p); !atomic_load(&p->stopping); pool_follow_loop(p)) {
        if (p->multi)
            pool_transfer(p);
        else
            (void)poll(&(struct pollfd){.fd = p->wake_fd, .events = POLLIN}, 1, -1);
    }
    if (p->multi)
        p->curl.multi_cleanup(p->multi);
    posix_crash_stack_free(stack);
}

// ---- on the loop

static void pool_collect(uv_async_t *async)
{
    struct pool *p = async->data;
    struct ox_list finished;
    ox_list_init(&finished);
    uv_mutex_lock(&p->mutex);
    ox_list_splice(&finished, &p->finished);
    uv_mutex_unlock(&p->mutex);
    OX_LIST_DRAIN(&finished, struct transfer, link, t) {
        p->pending--;
        ox_op_finish(&t->exchange->op, t->err);
        ox_free(t);
    }
}

static void transfer_cancel(struct ox_op *op)
{
    struct transfer *t = CONTAINER_OF(op, struct ox_http_exchange, op)->state;
    atomic_store(&t->canceled, true);
    (void)eventfd_write(t->pool->wake_fd, 1);
}

// Returns 0 or a status of libuv.
static int pool_start_thread(struct pool *p)
{
    p->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (p->wake_fd < 0)
        return -errno;
    int status = uv_thread_create(&p->thread, pool_thread, p);
    if (status != 0) {
        close(p->wake_fd);
        p->wake_fd = -1;
    }
    return status;
}

static void pool_send(struct ox_http *http, struct ox_http_exchange *exchange)
{
    struct pool *p = CONTAINER_OF(http, struct pool, http);
    OX_ASSERT(!exchange->body.slab && exchange->answer_headers.len == 0);
    ox_op_begin(&exchange->op);
    exchange->status = 0;
    *exchange->why = 0;
    int status = p->wake_fd < 0 ? pool_start_thread(p) : 0;
    if (status != 0) {
        snprintf(exchange->why, sizeof exchange->why, "a thread cannot be started: %s", uv_strerror(status));
        ox_op_finish(&exchange->op, OX_E_IO);
        return;
    }
    struct transfer *t = ox_malloc(sizeof *t);
    t->pool = p;
    t->exchange = exchange;
    if (!p->answer_ns)
        t->advice = posix_names_advise(&p->names, exchange);
    exchange->state = t;
    exchange->op.cancel = transfer_cancel;
    p->pending++;
    uv_mutex_lock(&p->mutex);
    ox_list_push_back(&p->submitted, &t->link);
    uv_mutex_unlock(&p->mutex);
    (void)eventfd_write(p->wake_fd, 1);
}

static void pool_closed(uv_handle_t *handle)
{
    ox_free(handle->data);
}

static void pool_free(struct ox_http *http)
{
    struct pool *p = CONTAINER_OF(http, struct pool, http);
    OX_ASSERT(p->pending == 0);
    if (p->wake_fd >= 0) {
        atomic_store(&p->stopping, true);
        (void)eventfd_write(p->wake_fd, 1);
        uv_thread_join(&p->thread);
        close(p->wake_fd);
    }
    posix_names_free(p->names);
    uv_mutex_destroy(&p->mutex);
    uv_close((uv_handle_t *)&p->ended, pool_closed);
}

struct ox_http *ox_posix_http_new(struct ox_loop *loop)
{
    struct pool *p = ox_malloc(sizeof *p);
    p->http = (struct ox_http){.send = pool_send, .free = pool_free};
    p->connect_ms = CONNECT_MS;
    p->wake_fd = -1;
    ox_list_init(&p->submitted);
    ox_list_init(&p->finished);
    ox_list_init(&p->active);
    OX_ASSERT(uv_mutex_init(&p->mutex) == 0 && uv_async_init(&posix_of(loop)->uv, &p->ended, pool_collect) == 0);
    p->ended.data = p;
    return &p->http;
}

struct ox_http *posix_http_new_single(struct ox_loop *loop, uint64_t connect_ns, uint64_t answer_ns)
{
    struct pool *p = CONTAINER_OF(ox_posix_http_new(loop), struct pool, http);
    OX_ASSERT(answer_ns > 0);
    p->connect_ms = (long)(connect_ns / OX_MS);
    p->answer_ns = answer_ns;
    return &p->http;
}
