// chunks.c - collects chunks by their message's uuid, in bounded memory.
#include "oxbowctl/messages/chunks.h"

#include <string.h>

#include "base/mem.h"
#include "wire/compress.h"

static size_t chunked_bytes(const struct ctl_chunked *m)
{
    return sizeof *m + m->uuid.len + m->joined.len + m->id_count * sizeof *m->ids;
}

void ctl_chunked_free(struct ctl_chunked *m)
{
    ox_buf_unref(&m->payload);
    ox_str_fini(&m->uuid);
    ox_str_fini(&m->joined);
    ox_free(m->ids);
    ox_free(m);
}

// Takes the message out of the list, or begins a new one.
static struct ctl_chunked *chunks_take(struct ctl_chunks *c, struct ox_span uuid)
{
    OX_LIST_EACH_OF(&c->messages, struct ctl_chunked, link, m) {
        if (m->uuid.len == uuid.len && (uuid.len == 0 || memcmp(m->uuid.data, uuid.data, uuid.len) == 0)) {
            ox_list_remove(&c->messages, &m->link);
            c->bytes -= chunked_bytes(m);
            return m;
        }
    }
    struct ctl_chunked *m = ox_malloc(sizeof *m);
    ox_str_add(&m->uuid, uuid.data, uuid.len);
    return m;
}

// A producer that reconnects may start the message again, or repeat some of its chunks.
static void chunked_add(struct ctl_chunked *m, const struct ox_received *chunk)
{
    *OX_APPEND(m->ids, m->id_count, m->id_cap) = chunk->id;
    if (chunk->meta->chunk_id == 0) {
        ox_str_fini(&m->joined);
        m->next_chunk = 0;
    }
    if (chunk->meta->chunk_id == m->next_chunk) {
        ox_str_add(&m->joined, chunk->payload.data, chunk->payload.len);
        m->next_chunk++;
    }
}

static enum ox_err chunked_finish(struct ctl_chunked *m, const struct ox_message_meta *meta)
{
    if (m->next_chunk != meta->num_chunks)
        return OX_E_NOT_FOUND;
    if (meta->compression != OX_COMPRESSION_NONE && !meta->is_encrypted)
        return ox_decompress(meta->compression, ox_str_get(&m->joined), m->joined.len, meta->uncompressed_size,
                             OX_CLIENT_PLAIN_BYTES_MAX, &m->payload);
    m->payload = ox_buf_static(ox_str_get(&m->joined), m->joined.len);
    return OX_OK;
}

enum ox_err ctl_chunks_add(struct ctl_chunks *c, const struct ox_received *chunk, struct ctl_chunked **ret)
{
    struct ctl_chunked *m = chunks_take(c, chunk->meta->uuid);
    chunked_add(m, chunk);
    bool is_last = chunk->meta->chunk_id >= chunk->meta->num_chunks - 1;
    bool fits = c->bytes + chunked_bytes(m) <= OX_CLIENT_PLAIN_BYTES_MAX;
    enum ox_err err = is_last ? chunked_finish(m, chunk->meta) : fits ? OX_OK : OX_E_TOO_BIG;
    if (err != OX_OK) {
        ctl_chunked_free(m);
        return err;
    }
    *ret = is_last ? m : NULL;
    if (!is_last) {
        ox_list_push_back(&c->messages, &m->link);
        c->bytes += chunked_bytes(m);
    }
    return OX_OK;
}

void ctl_chunks_fini(struct ctl_chunks *c)
{
    OX_LIST_DRAIN(&c->messages, struct ctl_chunked, link, chunked)
        ctl_chunked_free(chunked);
}
