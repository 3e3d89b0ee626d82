// stream.c - an encrypted stream over a plain one.
#include <string.h>

#include "io/tls/tls_int.h"

#define RECORD_BYTES SSL3_RT_MAX_PLAIN_LENGTH
#define READ_BYTES 66560U    // four full records with their overhead
#define SEALED_BYTES 131072U // encryption stops while this much waits for the socket

// The plaintext of one write to the socket. With their overhead, 16 records would spill a few bytes into a fifth TCP
// segment of 64 KiB.
#define BATCH_BYTES ((size_t)15 * RECORD_BYTES)

static struct tls_stream *stream_of(struct ox_stream *stream)
{
    return CONTAINER_OF(stream, struct tls_stream, stream);
}

// ---- what OpenSSL reads and writes

static int transport_read(BIO *bio, char *to, size_t room, size_t *ret_len)
{
    struct tls_stream *s = BIO_get_data(bio);
    *ret_len = OX_MIN(room, s->in_end - s->in_at);
    BIO_clear_retry_flags(bio);
    if (*ret_len == 0) {
        BIO_set_retry_read(bio);
        return 0;
    }
    memcpy(to, s->in + s->in_at, *ret_len);
    s->in_at += *ret_len;
    return 1;
}

static void stream_send_batch(struct tls_stream *s)
{
    if (!s->batch)
        return;
    struct ox_buf records = {s->batch, s->batch->data, s->batch->used};
    s->batch = NULL;
    ox_stream_write(s->inner, &records, 1);
    ox_buf_unref(&records);
}

// A batch has room for full records. It can overflow if the peer has asked for smaller ones.
static int transport_write(BIO *bio, const char *data, size_t len, size_t *ret_len)
{
    struct tls_stream *s = BIO_get_data(bio);
    if (s->batch && len <= s->batch->size - s->batch->used) {
        memcpy(s->batch->data + s->batch->used, data, len);
        s->batch->used += (uint32_t)len;
    } else if (s->open) {
        stream_send_batch(s);
        struct ox_buf record = ox_buf_copy(data, len);
        ox_stream_write(s->inner, &record, 1);
        ox_buf_unref(&record);
    } else {
        ox_str_add(&s->flight, data, len);
    }
    *ret_len = len;
    return 1;
}

static long transport_control(BIO *bio, int command, long number, void *pointer)
{
    (void)bio, (void)number, (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

BIO_METHOD *tls_transport_new(void)
{
    BIO_METHOD *method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "ox_stream");
    OX_ASSERT(method);
    BIO_meth_set_read_ex(method, transport_read);
    BIO_meth_set_write_ex(method, transport_write);
    BIO_meth_set_ctrl(method, transport_control);
    return method;
}

// ---- ending

void tls_stream_end(struct tls_stream *s, enum ox_err err, bool orderly)
{
    if (!s->err)
        s->err = err;
    s->ending = true;
    ox_timer_stop(&s->deadline);
    tls_listener_remove(s);
    if (s->inner && orderly)
        ox_stream_close(s->inner);
    else if (s->inner)
        ox_stream_abort(s->inner, err);
}

void tls_stream_fail(struct tls_stream *s, const char *reason)
{
    if (s->tls)
        tls_report(s->tls, s->stream.peer, reason);
    else if (!s->front->refusal)
        s->front->refusal = ox_strdup(reason);
    tls_stream_end(s, OX_E_TLS, true); // an alert may be waiting to tell the peer
}

void tls_stream_free(struct tls_stream *s)
{
    ox_turn_end_cancel(s->stream.loop, &s->turn);
    SSL_free(s->ssl);
    SSL_CTX_free(s->context);
    if (s->tls)
        tls_unref(s->tls);
    ox_outq_fini(&s->out);
    ox_str_fini(&s->flight);
    ox_free(s->in);
    ox_free(s->peer_name);
    ox_free(s->peer_subject);
    ox_free(s->refusal);
    ox_free(s->host);
    ox_free(s);
}

// ---- writing

// Small slices share a record, and a large one is encrypted from where it is.
static bool stream_seal_record(struct tls_stream *s)
{
    uint8_t gathered[RECORD_BYTES];
    struct iovec part;
    int len = 0;
    while (len < RECORD_BYTES && ox_outq_peek(&s->out, &part, 1)) {
        size_t take = OX_MIN(part.iov_len, (size_t)(RECORD_BYTES - len));
        if (len == 0 && (take == RECORD_BYTES || take == s->out.bytes)) {
            int written = SSL_write(s->ssl, part.iov_base, (int)take);
            ox_outq_consume(&s->out, take);
            return written > 0;
        }
        memcpy(gathered + len, part.iov_base, take);
        ox_outq_consume(&s->out, take);
        len += (int)take;
    }
    return SSL_write(s->ssl, gathered, len) > 0;
}

static bool stream_seal_batch(struct tls_stream *s)
{
    size_t len = OX_MIN(s->out.bytes, BATCH_BYTES);
    size_t records = (len + RECORD_BYTES - 1) / RECORD_BYTES;
    s->batch = ox_slab_new(len + records * (SSL3_RT_HEADER_LENGTH + SSL3_RT_SEND_MAX_ENCRYPTED_OVERHEAD));
    bool sealed = true;
    for (size_t i = 0; i < records && sealed; i++)
        sealed = stream_seal_record(s);
    stream_send_batch(s);
    return sealed;
}

// Encrypts until at most `keep_bytes` are left or the socket's queue has reached `sealed_bytes_max`.
static void stream_seal(struct tls_stream *s, size_t keep_bytes, size_t sealed_bytes_max)
{
    while (!s->ending && s->out.bytes > keep_bytes && s->inner->queued_bytes < sealed_bytes_max)
        if (!stream_seal_batch(s))
            tls_stream_fail(s, tls_error_take());
}

static void stream_flush(struct tls_stream *s)
{
    stream_seal(s, 0, SEALED_BYTES);
    if (!s->ending && ox_stream_drained(&s->stream, s->out.bytes + s->inner->queued_bytes) && s->stream.events->writable)
        s->stream.events->writable(&s->stream);
}

// ---- reading

static bool stream_has_input(const struct tls_stream *s)
{
    return s->in_at < s->in_end || s->has_plaintext;
}

// Fills the owner's space from as many records as fit. What precedes an error is still delivered.
static void stream_decrypt(struct tls_stream *s, uint8_t *to, size_t room)
{
    size_t len = 0;
    int error = SSL_ERROR_NONE;
    if (ERR_peek_error())
        ERR_clear_error(); // left by another user of the library
    while (len < room && error == SSL_ERROR_NONE && stream_has_input(s)) {
        size_t got;
        if (SSL_read_ex(s->ssl, to + len, room - len, &got))
            len += got;
        else
            error = SSL_get_error(s->ssl, 0);
        s->has_plaintext = SSL_pending(s->ssl) > 0;
    }
    bool broken = error != SSL_ERROR_NONE && error != SSL_ERROR_WANT_READ && error != SSL_ERROR_ZERO_RETURN;
    OX_CLEANUP(ox_free_ptr)
    char *reason = broken ? tls_failure_dup(s) : NULL;
    if (len)
        s->stream.events->filled(&s->stream, len);
    if (s->ending)
        return;
    if (reason)
        tls_stream_fail(s, reason);
    else if (error == SSL_ERROR_ZERO_RETURN)
        s->peer_closed = true;
}

// The peer's close_notify reaches the owner only when it reads again, like the end of a plain stream.
static void stream_deliver(struct tls_stream *s)
{
    while (!s->ending && !s->paused && (s->peer_closed || stream_has_input(s))) {
        uint8_t *to = NULL;
        size_t room = 0;
        s->stream.events->space(&s->stream, &to, &room);
        s->paused |= room == 0;
        if (s->ending || s->paused)
            return;
        if (s->peer_closed)
            tls_stream_end(s, OX_E_END_OF_FILE, false);
        else
            stream_decrypt(s, to, room);
    }
}

// The endpoint's streams take turns with one buffer, which so stays in the processor's cache.
static void stream_release_input(struct tls_stream *s)
{
    if (!s->in || s->in_at < s->in_end)
        return;
    if (s->tls && !s->tls->spare_input)
        s->tls->spare_input = s->in;
    else
        ox_free(s->in);
    s->in = NULL;
}

static void stream_turn(struct ox_turn_hook *hook)
{
    struct tls_stream *s = CONTAINER_OF(hook, struct tls_stream, turn);
    if (!s->inner) {
        s->stream.events->closed(&s->stream, s->err);
        tls_stream_free(s);
        return;
    }
    stream_deliver(s);
    stream_flush(s);
    stream_release_input(s);
    if (!s->ending && !s->paused && s->inner_paused) {
        s->inner_paused = false;
        ox_stream_resume(s->inner);
    }
}

// ---- events of the socket

static void inner_space(struct ox_stream *inner, uint8_t **ret_data, size_t *ret_len)
{
    struct tls_stream *s = inner->owner;
    *ret_len = 0;
    s->inner_paused = s->paused || (s->open && (s->peer_closed || stream_has_input(s)));
    if (s->inner_paused)
        return;
    if (!s->in && s->tls) {
        s->in = s->tls->spare_input;
        s->tls->spare_input = NULL;
    }
    if (!s->in)
        s->in = ox_malloc_raw(READ_BYTES);
    *ret_data = s->in;
    *ret_len = READ_BYTES;
    if (s->open)
        ox_turn_end(inner->loop, &s->turn);
}

static void inner_filled(struct ox_stream *inner, size_t n)
{
    struct tls_stream *s = inner->owner;
    s->in_at = 0;
    s->in_end = n;
    if (s->open) {
        stream_deliver(s);
        stream_release_input(s);
    } else {
        tls_handshake_received(s);
    }
    if (s->paused && !s->ending) {
        s->inner_paused = true;
        ox_stream_pause(inner);
    }
}

static void inner_writable(struct ox_stream *inner)
{
    struct tls_stream *s = inner->owner;
    if (s->open && s->stream.events)
        stream_flush(s);
}

static void inner_closed(struct ox_stream *inner, enum ox_err err)
{
    struct tls_stream *s = inner->owner;
    s->inner = NULL;
    if (!s->open) {
        tls_handshake_closed(s);
        return;
    }
    tls_stream_end(s, err, false);
    if (s->stream.events) // otherwise the connect has yet to complete, and the hook is armed
        stream_turn(&s->turn);
}

// ---- calls of the owner

static void stream_write(struct ox_stream *stream, const struct ox_buf *bufs, size_t n)
{
    struct tls_stream *s = stream_of(stream);
    if (s->ending)
        return;
    ox_outq_add(&s->out, bufs, n);
    stream_seal(s, BATCH_BYTES - 1, SEALED_BYTES); // a full batch does not wait for the end of the loop iteration
    ox_stream_queued(stream, s->out.bytes + s->inner->queued_bytes);
    ox_turn_end(stream->loop, &s->turn);
}

static void stream_pause(struct ox_stream *stream)
{
    stream_of(stream)->paused = true;
}

static void stream_resume(struct ox_stream *stream)
{
    struct tls_stream *s = stream_of(stream);
    if (s->paused)
        ox_turn_end(stream->loop, &s->turn);
    s->paused = false;
}

static void stream_close(struct ox_stream *stream)
{
    struct tls_stream *s = stream_of(stream);
    stream_seal(s, 0, SIZE_MAX);
    if (s->ending)
        return;
    if (SSL_shutdown(s->ssl) < 0)
        ERR_clear_error();
    tls_stream_end(s, OX_OK, true);
}

static void stream_abort(struct ox_stream *stream, enum ox_err err)
{
    tls_stream_end(stream_of(stream), err, false);
}

static bool stream_peer_ended(struct ox_stream *stream)
{
    struct tls_stream *s = stream_of(stream);
    return s->ending || s->peer_closed || ox_stream_peer_ended(s->inner);
}

static size_t stream_kernel_bytes(struct ox_stream *stream)
{
    struct tls_stream *s = stream_of(stream);
    return s->ending ? 0 : ox_stream_kernel_bytes(s->inner);
}

struct tls_stream *tls_stream_new_bare(struct ox_loop *loop)
{
    static const struct ox_stream_body body = {stream_write, stream_pause,      stream_resume,      stream_close,
                                               stream_abort, stream_peer_ended, stream_kernel_bytes};
    struct tls_stream *s = ox_malloc(sizeof *s);
    ox_stream_init(&s->stream, &body, loop);
    s->stream.secure = true;
    s->turn.run = stream_turn;
    ox_list_init(&s->caller);
    return s;
}

struct tls_stream *tls_stream_new(struct ox_tls *tls)
{
    struct tls_stream *s = tls_stream_new_bare(tls->net.loop);
    s->tls = tls;
    tls->refs++;
    s->context = tls->context;
    SSL_CTX_up_ref(s->context);
    return s;
}

void tls_stream_attach(struct tls_stream *s, struct ox_stream *give_inner)
{
    static const struct ox_stream_events events = {inner_space, inner_filled, inner_writable, inner_closed};
    s->inner = give_inner;
    give_inner->owner = s;
    give_inner->events = &events;
    give_inner->high_bytes = 0; // `writable` then says that the kernel has taken everything
    give_inner->low_bytes = 1;
    memcpy(s->stream.peer, give_inner->peer, sizeof s->stream.peer);
    memcpy(s->stream.local, give_inner->local, sizeof s->stream.local);
}

void tls_stream_open(struct tls_stream *s)
{
    s->open = true;
    s->has_plaintext = SSL_pending(s->ssl) > 0;
    stream_resume(&s->stream);
}

const char *ox_tls_peer_name(const struct ox_stream *s)
{
    return s->secure ? ((const struct tls_stream *)s)->peer_name : NULL;
}

const char *ox_tls_peer_subject(const struct ox_stream *s)
{
    return s->secure ? ((const struct tls_stream *)s)->peer_subject : NULL;
}
