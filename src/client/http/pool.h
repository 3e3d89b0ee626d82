// pool.h - the idle connections that calls (call.h) use again. All calls of one pool must have the same credentials.
#ifndef CLIENT_HTTP_POOL_H
#define CLIENT_HTTP_POOL_H

#include "io/net/stream.h"

struct ox_http_pool;

// Creates an empty pool.
struct ox_http_pool *ox_http_pool_new(void);
// Closes its connections and frees it. None of its calls may be pending.
void ox_http_pool_free(struct ox_http_pool *pool);

// The rest is for call.c.
struct http_channel {
    char host[256];
    uint16_t port;
    unsigned tls_reloads; // ox_tls_reloads before the handshake
    uint64_t expires_ns;  // no request starts later
    struct ox_stream *stream;
};
// Replaces `channel` with the most recently used one that has the same host, port and certificates. The caller then
// owns its stream, and sets the events. False if there is none.
bool http_pool_take(struct ox_http_pool *pool, struct http_channel *channel) OX_CHECKED;
// Takes over the channel's stream, and closes it when it expires. The previous owner gets no further events.
void http_pool_put(struct ox_http_pool *pool, const struct http_channel *channel);

#endif
