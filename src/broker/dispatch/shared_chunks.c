// shared_chunks.c - links the chunks of a message, so that one consumer gets all of them in order.
//
// A client discards a chunk that arrives without its predecessor, and acknowledges it if it is old: the message is
// lost. The delivered chunks of a message are therefore always a prefix of its chain, and have one holder.
#include "base/encoding/crc32c.h"
#include "broker/dispatch/shared.h"

struct shared_chunk {
    struct pending *entry;
    struct shared_chunk *prev, *next; // unacknowledged chunks of the same message
    struct ox_link link;              // in shared->chunks
    struct ox_map_node node;          // in shared->incomplete while is_awaiting
    uint64_t message;                 // see chunk_message
    bool is_awaiting;                 // the message's next chunk has not been read yet
};

// Identifies a message among the incomplete ones. The key hash is part of it, so that a chain never spans two keys.
static uint64_t chunk_message(const struct pending *p, const struct ox_message_meta *meta)
{
    return (uint64_t)ox_crc32c(0, meta->uuid.data, meta->uuid.len) << 32 | p->hash;
}

static void chunk_set_awaiting(struct shared *d, struct shared_chunk *chunk, bool awaiting)
{
    chunk->is_awaiting = awaiting;
    if (awaiting)
        ox_map_put_u64(&d->incomplete, &chunk->node, chunk->message);
    else
        ox_map_remove(&d->incomplete, &chunk->node);
}

void shared_chunk_link(struct shared *d, struct pending *p, const struct dispatch_view *view)
{
    const struct ox_message_meta *meta = &view->entry.meta;
    p->examined = true;
    if (p->chunk || !view->parsed || !meta->is_chunk || !meta->uuid.data || meta->num_chunks < 2)
        return;
    struct shared_chunk *chunk = p->chunk = ox_malloc(sizeof *chunk);
    chunk->entry = p;
    chunk->message = chunk_message(p, meta);
    ox_list_push_back(&d->chunks, &chunk->link);
    struct ox_map_node *node = ox_map_find_u64(&d->incomplete, chunk->message);
    if (node) {
        chunk->prev = CONTAINER_OF(node, struct shared_chunk, node);
        chunk->prev->next = chunk;
        chunk_set_awaiting(d, chunk->prev, false);
    }
    if (meta->chunk_id < meta->num_chunks - 1)
        chunk_set_awaiting(d, chunk, true);
}

void shared_chunk_unlink(struct shared *d, struct pending *p)
{
    struct shared_chunk *chunk = p->chunk;
    if (!chunk)
        return;
    if (chunk->is_awaiting) {
        chunk_set_awaiting(d, chunk, false);
        if (chunk->prev)
            chunk_set_awaiting(d, chunk->prev, true);
    }
    if (chunk->prev)
        chunk->prev->next = chunk->next;
    if (chunk->next) {
        chunk->next->prev = chunk->prev;
        d->look = true;
        d->changes++;
    }
    ox_list_remove(&d->chunks, &chunk->link);
    ox_free(chunk);
    p->chunk = NULL;
}

void shared_chunks_clear(struct shared *d)
{
    OX_LIST_EACH_OF(&d->chunks, struct shared_chunk, link, chunk)
        shared_chunk_unlink(d, chunk->entry);
}

struct pending *shared_chunk_prev(const struct pending *p)
{
    return p->chunk && p->chunk->prev ? p->chunk->prev->entry : NULL;
}

struct pending *shared_chunk_next(const struct pending *p)
{
    return p->chunk && p->chunk->next ? p->chunk->next->entry : NULL;
}
