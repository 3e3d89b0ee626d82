// threads_remote.c - the I/O thread's end of a connection: it owns the real stream, and decides nothing.
#include "io/posix/stream.h"
#include "io/posix/threads_int.h"

#define READ_BYTES ((size_t)64 << 10)

static void remote_tell(struct connection *c, void (*run)(const struct message *m), size_t number)
{
    mailbox_post(&c->thread->up, (struct message){.run = run, .connection = c, .number = number});
}

// ---- events of the stream

static void remote_space(struct ox_stream *s, uint8_t **ret_data, size_t *ret_len)
{
    struct connection *c = s->owner;
    if (!c->thread->input)
        c->thread->input = ox_slab_new(READ_BYTES);
    *ret_data = c->thread->input->data;
    *ret_len = c->remote.used_bytes < INPUT_WINDOW_BYTES ? READ_BYTES : 0;
}

static void remote_filled(struct ox_stream *s, size_t n)
{
    struct connection *c = s->owner;
    struct ox_buf bytes = {c->thread->input, c->thread->input->data, n};
    if (n < READ_BYTES / 2)
        bytes = ox_buf_copy(bytes.data, n);
    else
        c->thread->input = NULL;
    c->remote.used_bytes += input_cost(bytes);
    mailbox_post(&c->thread->up, (struct message){proxy_received, c, bytes, 0});
}

// queued_bytes includes the overhead of encryption, so some bytes are returned later than they could be.
static void remote_writable(struct ox_stream *s)
{
    struct connection *c = s->owner;
    ox_stream_report_progress(s);
    if (s->queued_bytes >= c->remote.borrowed_bytes)
        return;
    remote_tell(c, proxy_written, c->remote.borrowed_bytes - s->queued_bytes);
    c->remote.borrowed_bytes = s->queued_bytes;
}

static void remote_closed(struct ox_stream *s, enum ox_err err)
{
    struct connection *c = s->owner;
    c->remote.stream = NULL;
    remote_tell(c, proxy_closed, err);
}

// ---- messages

void remote_open(const struct message *m)
{
    static const struct ox_stream_events events = {remote_space, remote_filled, remote_writable, remote_closed};
    struct connection *c = m->connection;
    struct ox_stream *s = c->remote.stream = c->wrap(c->ctx, posix_stream_adopt(c->thread->loop, c->fd));
    s->owner = c;
    s->events = &events;
}

void remote_write(const struct message *m)
{
    struct remote *r = &m->connection->remote;
    if (!r->stream)
        return;
    r->borrowed_bytes += m->bytes.len;
    ox_stream_write(r->stream, &m->bytes, 1);
    ox_stream_report_progress(r->stream);
}

void remote_credit(const struct message *m)
{
    struct remote *r = &m->connection->remote;
    OX_ASSERT(m->number <= r->used_bytes);
    r->used_bytes -= m->number;
    if (r->stream)
        ox_stream_resume(r->stream);
}

void remote_close(const struct message *m)
{
    if (m->connection->remote.stream)
        ox_stream_close(m->connection->remote.stream);
}

void remote_abort(const struct message *m)
{
    if (m->connection->remote.stream)
        ox_stream_abort(m->connection->remote.stream, (enum ox_err)m->number);
}

void remote_free(const struct message *m)
{
    OX_ASSERT(!m->connection->remote.stream);
    ox_free(m->connection);
}
