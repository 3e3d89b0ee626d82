// chunk.c - builds, uploads and records chunks.
#include "ledger/bucket/pack/chunk.h"

#include <stdio.h>
#include <string.h>

#include "ledger/bucket/core/objects.h"

static void chunk_add_part(struct bp_chunk *chunk, struct ox_buf give_part)
{
    if (chunk->part_count == 0 || !ox_buf_extend(&chunk->parts[chunk->part_count - 1], give_part))
        *OX_APPEND(chunk->parts, chunk->part_count, chunk->part_cap) = give_part;
}

static void chunk_drop_parts(struct bp_chunk *chunk)
{
    while (chunk->part_count > 0)
        ox_buf_unref(&chunk->parts[--chunk->part_count]);
}

void bp_chunk_add(struct bp_chunk *chunk, uint32_t block_bytes, int64_t first, uint32_t count, struct ox_buf give_records)
{
    struct bp_extent *last = chunk->blocks.count ? &chunk->blocks.items[chunk->blocks.count - 1] : NULL;
    uint32_t bytes = (uint32_t)give_records.len;
    OX_ASSERT(chunk->bytes + give_records.len <= UINT32_MAX && (!last || first == bp_extent_end(last)));
    if (last && last->bytes < block_bytes) {
        last->count += count;
        last->bytes += bytes;
    } else {
        bp_extents_add(&chunk->blocks, (struct bp_extent){first, count, .offset = (uint32_t)chunk->bytes, .bytes = bytes});
    }
    chunk->bytes += bytes;
    chunk_add_part(chunk, give_records);
}

void bp_chunk_fini(struct bp_chunk *chunk)
{
    chunk_drop_parts(chunk);
    ox_free(chunk->parts);
    bp_extents_fini(&chunk->blocks);
    *chunk = (struct bp_chunk){0};
}

// ---- uploading

struct upload {
    struct bp_job job;
    struct bp_chunk *chunk;
    bool read_back;
    struct ox_bucket_call put;
    struct bp_get get; // has the key
};

static bool chunk_equals(const struct bp_chunk *chunk, struct ox_buf object)
{
    size_t offset = 0;
    for (size_t i = 0; i < chunk->part_count; i++) {
        struct ox_buf part = chunk->parts[i];
        if (part.len > object.len - offset || memcmp(object.data + offset, part.data, part.len) != 0)
            return false;
        offset += part.len;
    }
    return offset == object.len;
}

static ox_step upload_compare(struct ox_seq *s)
{
    struct upload *u = bp_job_of(s);
    if (s->err != OX_OK) {
        memcpy(u->chunk->why, u->get.why, sizeof u->chunk->why);
        return OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_E_CHECKSUM : s->err);
    }
    if (chunk_equals(u->chunk, u->get.data))
        return OX_FINISH(s, OX_OK);
    snprintf(u->chunk->why, sizeof u->chunk->why, "object %s differs from what was uploaded", u->get.key);
    return OX_FINISH(s, OX_E_CHECKSUM);
}

static ox_step upload_read_back(struct ox_seq *s)
{
    struct upload *u = bp_job_of(s);
    if (s->err != OX_OK) {
        bp_explain(u->chunk->why, "%s", u->put.why);
        bp_trouble(u->job.place, s->err, u->put.why);
    }
    if (s->err != OX_OK || !u->read_back)
        return OX_FINISH(s, s->err);
    ox_seq_bind(s, &u->get.op, "bucket.chunk.read_back");
    bp_get_range(u->job.place, &u->get, 0, u->put.request.length + 1);
    return OX_WAIT(s, upload_compare);
}

static ox_step upload_put(struct ox_seq *s)
{
    struct upload *u = bp_job_of(s);
    u->put = (struct ox_bucket_call){.key = u->get.key, .timeout_ns = u->job.place->config.write_timeout_ns};
    ox_seq_bind(s, &u->put.op, "bucket.chunk.put");
    ox_bucket_put(u->job.place->bucket, &u->put, u->chunk->parts, u->chunk->part_count);
    return OX_WAIT(s, upload_read_back);
}

static void upload_fini(struct bp_job *job)
{
    struct upload *u = CONTAINER_OF(job, struct upload, job);
    ox_bucket_call_fini(&u->put);
    ox_buf_unref(&u->get.data);
    chunk_drop_parts(u->chunk);
}

void bp_chunk_upload(struct bp_place *p, struct ox_op *op, struct bp_chunk *chunk, struct bp_ref ledger,
                     const struct ox_kv *custom, bool read_back)
{
    OX_ASSERT(chunk->blocks.count > 0);
    struct bp_footer footer = {.object = (uint32_t)ox_loop_random(p->place.loop)};
    footer.object += footer.object == chunk->replaced;
    for (size_t i = 0; i < chunk->blocks.count; i++) {
        chunk->blocks.items[i].object = footer.object;
        bp_footer_add(&footer, ledger, chunk->blocks.items[i], i == 0 ? custom : NULL);
    }
    chunk_add_part(chunk, bp_footer_encode(&footer));
    bp_footer_fini(&footer);
    struct upload *u = bp_job_start(p, sizeof *u, op, "bucket.chunk", upload_put, upload_fini);
    u->chunk = chunk;
    u->read_back = read_back;
    bp_chunk_key(u->get.key, ledger, chunk->blocks.items);
}

void bp_chunks_add_keys(struct bp_keys *keys, struct bp_ref ledger, const struct bp_extents *blocks)
{
    char key[BP_KEY_BYTES];
    for (size_t i = 0; i < blocks->count; i++) {
        if (blocks->items[i].offset != 0)
            continue;
        bp_chunk_key(key, ledger, &blocks->items[i]);
        bp_keys_add(keys, key);
    }
}

// ---- recording

enum ox_err bp_chunks_record(struct bp_edit *e, int64_t basis, const struct bp_extents *blocks)
{
    struct bp_extents *packed = &e->node.packed;
    const struct bp_extent *start = blocks->items;
    if (e->node.state == BP_DELETING)
        return OX_E_NO_LEDGER;
    if (bp_node_has_chunk(&e->node, start->first, start->object))
        return OX_OK; // by an earlier attempt, whose answer was lost
    if (bp_extents_end(packed) != basis)
        return OX_E_CONFLICT;
    for (size_t i = 0; i < blocks->count; i++)
        bp_extents_add(packed, blocks->items[i]);
    bp_node_trim_tail(&e->node);
    e->action = BP_PUT;
    return OX_OK;
}
