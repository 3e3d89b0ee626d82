// pool.c - keeps reading idle connections, to notice when the server closes them.
#include "client/http/pool.h"

#include <string.h>

#include "base/mem.h"

#define POOL_IDLE_MAX 128U

struct ox_http_pool {
    struct ox_list idle; // the most recently used one first
};

struct idle {
    struct ox_http_pool *pool;
    struct http_channel channel;
    struct ox_timer expiry;
    struct ox_link link;
    uint8_t unexpected;
};

// Returns the stream, which has no owner now.
static struct ox_stream *idle_free(struct idle *idle)
{
    struct ox_stream *stream = idle->channel.stream;
    stream->owner = NULL;
    ox_list_remove(&idle->pool->idle, &idle->link);
    ox_timer_stop(&idle->expiry);
    ox_free(idle);
    return stream;
}

static void idle_expired(struct ox_timer *timer)
{
    ox_stream_abort(idle_free(CONTAINER_OF(timer, struct idle, expiry)), OX_E_CANCELED);
}

static void idle_space(struct ox_stream *s, uint8_t **ret_data, size_t *ret_len)
{
    struct idle *idle = s->owner;
    *ret_data = &idle->unexpected;
    *ret_len = sizeof idle->unexpected;
}

// The next call would take these bytes for its response.
static void idle_filled(struct ox_stream *s, size_t n)
{
    (void)n;
    ox_stream_abort(idle_free(s->owner), OX_E_MALFORMED);
}

static void idle_closed(struct ox_stream *s, enum ox_err how)
{
    (void)how;
    if (s->owner)
        idle_free(s->owner);
}

void http_pool_put(struct ox_http_pool *pool, const struct http_channel *channel)
{
    static const struct ox_stream_events events = {.space = idle_space, .filled = idle_filled, .closed = idle_closed};
    struct ox_stream *stream = channel->stream;
    uint64_t now = ox_now_ns(stream->loop);
    struct idle *idle = ox_malloc(sizeof *idle);
    *idle = (struct idle){.pool = pool, .channel = *channel};
    stream->owner = idle;
    stream->events = &events;
    ox_list_push_front(&pool->idle, &idle->link);
    ox_timer_init(&idle->expiry, stream->loop, idle_expired);
    if (now < channel->expires_ns && pool->idle.count <= POOL_IDLE_MAX)
        ox_timer_start(&idle->expiry, channel->expires_ns - now);
    else
        idle_expired(&idle->expiry);
}

bool http_pool_take(struct ox_http_pool *pool, struct http_channel *channel)
{
    OX_LIST_EACH_OF(&pool->idle, struct idle, link, idle) {
        const struct http_channel *kept = &idle->channel;
        if (kept->port == channel->port && kept->tls_reloads == channel->tls_reloads &&
            strcmp(kept->host, channel->host) == 0) {
            *channel = *kept;
            idle_free(idle);
            return true;
        }
    }
    return false;
}

struct ox_http_pool *ox_http_pool_new(void)
{
    struct ox_http_pool *pool = ox_malloc(sizeof *pool);
    ox_list_init(&pool->idle);
    return pool;
}

void ox_http_pool_free(struct ox_http_pool *pool)
{
    OX_LIST_EACH_OF(&pool->idle, struct idle, link, idle)
        idle_expired(&idle->expiry);
    ox_free(pool);
}
