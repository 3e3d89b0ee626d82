// offload.h - the port through which an open connection moves to an I/O thread.
#ifndef IO_NET_OFFLOAD_H
#define IO_NET_OFFLOAD_H

#include "io/net/stream.h"

// Runs on the I/O thread, and returns a stream on top of the socket. That stream must stop reading a written slice by
// the time that its queued_bytes no longer covers it, and a socket's failure reaches it through `closed`.
typedef struct ox_stream *(*ox_offload_wrap_fn)(void *ctx, struct ox_stream *give_socket);

struct ox_offload {
    // Moves a socket to a thread, and returns a stream on the caller's loop that stands for the result of `wrap`. The
    // socket's owner gets no further event from it, and the thread may use ctx until the new stream's `closed`.
    // NULL: the socket cannot move now, and stays as it is.
    struct ox_stream *(*move)(struct ox_offload *o, struct ox_stream *give_socket, ox_offload_wrap_fn wrap, void *ctx);
};

// For a stream that wraps `s`: makes `writable` follow its next progress, whatever remains queued.
static inline void ox_stream_report_progress(struct ox_stream *s)
{
    s->above_high = true;
    s->low_bytes = SIZE_MAX;
}

#endif
