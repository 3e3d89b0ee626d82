// fetch.c - downloads with libcurl. Each has a thread of its own, so a slow server delays nothing else.
#include <stdio.h>

#include "io/posix/libcurl.h"
#include "io/posix/posix_int.h"

// Until the thread has been joined, the loop touches only `canceled`, and none of the fetch's results.
struct download {
    struct ox_fetch *fetch;
    uv_thread_t thread;
    uv_async_t ended;
    atomic_bool canceled;
    uint64_t answer_due_ns; // 0 until it is connected
    char detail[CURL_ERROR_SIZE];
    struct posix_curl curl;
};

// Keeps the first reason.
static __attribute__((format(printf, 2, 3))) void download_fail(struct download *d, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    if (!*d->fetch->why)
        vsnprintf(d->fetch->why, sizeof d->fetch->why, format, args);
    va_end(args);
}

// ---- on the thread

static size_t download_take(const char *data, size_t size, size_t count, void *ctx)
{
    struct download *d = ctx;
    if (size * count > d->fetch->bytes_max - d->fetch->body.len) {
        download_fail(d, "the answer is longer than %zu bytes", d->fetch->bytes_max);
        return 0;
    }
    ox_str_add(&d->fetch->body, data, size * count);
    return size * count;
}

static int download_connected(void *ctx, const char *remote, const char *local, int remote_port, int local_port)
{
    struct download *d = ctx;
    (void)remote, (void)local, (void)remote_port, (void)local_port;
    d->answer_due_ns = uv_hrtime() + d->fetch->answer_ns;
    return CURL_PREREQFUNC_OK;
}

// libcurl calls this at least once a second. Any result but 0 ends the download.
static int download_check(void *ctx, curl_off_t down_total, curl_off_t down, curl_off_t up_total, curl_off_t up)
{
    struct download *d = ctx;
    (void)down_total, (void)down, (void)up_total, (void)up;
    if (atomic_load(&d->canceled))
        download_fail(d, "the download was canceled");
    if (d->answer_due_ns && uv_hrtime() >= d->answer_due_ns)
        download_fail(d, "the answer was not complete after %llu ms", (unsigned long long)(d->fetch->answer_ns / OX_MS));
    return *d->fetch->why != 0;
}

// False if an option on which the security rests was refused.
static bool download_configure(struct download *d, CURL *easy)
{
    const struct ox_fetch *f = d->fetch;
    d->curl.easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS, (long)(f->connect_ns / OX_MS));
    d->curl.easy_setopt(easy, CURLOPT_WRITEFUNCTION, download_take);
    d->curl.easy_setopt(easy, CURLOPT_WRITEDATA, d);
    d->curl.easy_setopt(easy, CURLOPT_PREREQFUNCTION, download_connected);
    d->curl.easy_setopt(easy, CURLOPT_PREREQDATA, d);
    d->curl.easy_setopt(easy, CURLOPT_XFERINFOFUNCTION, download_check);
    d->curl.easy_setopt(easy, CURLOPT_XFERINFODATA, d);
    d->curl.easy_setopt(easy, CURLOPT_NOPROGRESS, 0L);
    if (f->form)
        d->curl.easy_setopt(easy, CURLOPT_POSTFIELDS, f->form);
    return posix_curl_configure(&d->curl, easy, f->url, f->trust, d->detail);
}

static void download_perform(struct download *d)
{
    CURL *easy = d->curl.easy_init();
    OX_CLEANUP(ox_free_ptr)
    char *header = d->fetch->authorization ? ox_asprintf("Authorization: %s", d->fetch->authorization) : NULL;
    struct curl_slist headers = {.data = header};
    if (easy && header)
        d->curl.easy_setopt(easy, CURLOPT_HTTPHEADER, &headers);
    CURLcode code = easy && download_configure(d, easy) ? d->curl.easy_perform(easy) : CURLE_FAILED_INIT;
    long status = 0;
    if (code != CURLE_OK)
        download_fail(d, "%s", posix_curl_explain(&d->curl, code, d->detail).why);
    else if (d->curl.easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &status) != CURLE_OK || status != 200)
        download_fail(d, "the answer has the HTTP status %ld%s", status,
                      status / 100 == 3 ? ", and redirects are not followed" : "");
    d->curl.easy_cleanup(easy);
}

static void download_thread(void *arg)
{
    struct download *d = arg;
    void *stack = posix_crash_stack_new();
    if (posix_curl_load(&d->curl, d->fetch->why, sizeof d->fetch->why))
        download_perform(d);
    posix_crash_stack_free(stack);
    uv_async_send(&d->ended);
}

// ---- on the loop

static void download_free(uv_handle_t *handle)
{
    ox_free(handle->data);
}

static void download_finish(struct download *d)
{
    struct ox_fetch *f = d->fetch;
    if (*f->why)
        ox_str_fini(&f->body);
    ox_op_finish(&f->op, !*f->why ? OX_OK : atomic_load(&d->canceled) ? OX_E_CANCELED : OX_E_IO);
    uv_close((uv_handle_t *)&d->ended, download_free);
}

static void download_ended(uv_async_t *async)
{
    struct download *d = async->data;
    uv_thread_join(&d->thread);
    download_finish(d);
}

static void download_cancel(struct ox_op *op)
{
    struct download *d = CONTAINER_OF(op, struct ox_fetch, op)->body_state;
    atomic_store(&d->canceled, true);
}

void ox_posix_fetch(struct ox_fetch *fetch)
{
    struct download *d = ox_malloc(sizeof *d);
    d->fetch = fetch;
    fetch->body_state = d;
    *fetch->why = 0;
    ox_op_begin(&fetch->op);
    fetch->op.cancel = download_cancel;
    OX_ASSERT(uv_async_init(&posix_of(fetch->op.loop)->uv, &d->ended, download_ended) == 0);
    d->ended.data = d;
    int status = uv_thread_create(&d->thread, download_thread, d);
    if (status != 0) {
        download_fail(d, "a thread cannot be started: %s", uv_strerror(status));
        download_finish(d);
    }
}
