// offload.c - splits an accepted stream in two. A new tls_stream on an I/O thread takes the socket and the SSL object.
// The original, the *front*, keeps the endpoint and the peer's names, and passes plaintext through.
#include "io/tls/offload.h"

#include "io/tls/tls_int.h"

static struct tls_stream *front_of(struct ox_stream *stream)
{
    return CONTAINER_OF(stream, struct tls_stream, stream);
}

// On the I/O thread. The front leaves these members alone until the result has closed.
static struct ox_stream *offload_wrap(void *ctx, struct ox_stream *give_socket)
{
    struct tls_stream *front = ctx, *s = tls_stream_new_bare(give_socket->loop);
    s->front = front;
    s->ssl = front->ssl;
    s->in = front->in;
    s->in_at = front->in_at;
    s->in_end = front->in_end;
    front->ssl = NULL;
    front->in = NULL;
    BIO_set_data(SSL_get_rbio(s->ssl), s);
    s->paused = true; // as after a handshake, so that opening it delivers what has arrived with that
    tls_stream_attach(s, give_socket);
    tls_stream_open(s);
    return &s->stream;
}

// ---- events of the thread's stream

static void front_space(struct ox_stream *inner, uint8_t **ret_data, size_t *ret_len)
{
    struct tls_stream *s = inner->owner;
    s->stream.events->space(&s->stream, ret_data, ret_len);
}

static void front_filled(struct ox_stream *inner, size_t n)
{
    struct tls_stream *s = inner->owner;
    s->stream.events->filled(&s->stream, n);
}

static void front_writable(struct ox_stream *inner)
{
    struct tls_stream *s = inner->owner;
    ox_stream_report_progress(inner);
    if (ox_stream_drained(&s->stream, inner->queued_bytes) && s->stream.events->writable)
        s->stream.events->writable(&s->stream);
}

static void front_closed(struct ox_stream *inner, enum ox_err err)
{
    struct tls_stream *s = inner->owner;
    if (s->refusal)
        tls_report(s->tls, s->stream.peer, s->refusal);
    s->stream.events->closed(&s->stream, err);
    tls_stream_free(s);
}

// ---- calls of the owner

static void front_write(struct ox_stream *stream, const struct ox_buf *bufs, size_t n)
{
    ox_stream_write(front_of(stream)->inner, bufs, n);
    ox_stream_queued(stream, front_of(stream)->inner->queued_bytes);
}

static void front_pause(struct ox_stream *stream)
{
    ox_stream_pause(front_of(stream)->inner);
}

static void front_resume(struct ox_stream *stream)
{
    ox_stream_resume(front_of(stream)->inner);
}

static void front_close(struct ox_stream *stream)
{
    ox_stream_close(front_of(stream)->inner);
}

static void front_abort(struct ox_stream *stream, enum ox_err err)
{
    ox_stream_abort(front_of(stream)->inner, err);
}

static bool front_peer_ended(struct ox_stream *stream)
{
    return ox_stream_peer_ended(front_of(stream)->inner);
}

static size_t front_kernel_bytes(struct ox_stream *stream)
{
    return ox_stream_kernel_bytes(front_of(stream)->inner);
}

bool tls_offload_stream(struct tls_stream *s)
{
    static const struct ox_stream_events events = {front_space, front_filled, front_writable, front_closed};
    static const struct ox_stream_body body = {front_write, front_pause,      front_resume,      front_close,
                                               front_abort, front_peer_ended, front_kernel_bytes};
    struct ox_offload *threads = s->tls->threads;
    OX_ASSERT(!s->open && !ox_link_linked(&s->turn.link));
    struct ox_stream *moved = threads ? threads->move(threads, s->inner, offload_wrap, s) : NULL;
    if (!moved)
        return false;
    s->stream.body = &body;
    s->inner = moved;
    moved->owner = s;
    moved->events = &events;
    ox_stream_report_progress(moved);
    return true;
}

void ox_tls_offload(struct ox_tls *tls, struct ox_offload *threads)
{
    tls->threads = threads;
}
