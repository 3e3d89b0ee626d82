// merge.c - chooses a run of small chunks, reads and checks them, uploads them as one, and records that in the node.
#include "ledger/bucket/pack/merge.h"

#include <string.h>

#include "io/fan.h"
#include "ledger/bucket/pack/chunk.h"

#define RUN_CHUNKS_MAX 256u // bounds how long a repack waits for the memory
#define SOURCES_AT_ONCE 6u

// ---- what to merge

static bool block_is_small_chunk(const struct ox_bucket_place_config *config, const struct bp_extents *blocks, size_t at)
{
    bool is_whole = blocks->items[at].offset == 0 && (at + 1 == blocks->count || blocks->items[at + 1].offset == 0);
    return is_whole && blocks->items[at].bytes < config->block_bytes;
}

// The longest run that begins at a block. It may have fewer than two chunks.
static struct bp_run run_measure(const struct ox_bucket_place_config *config, const struct bp_extents *blocks, size_t from)
{
    struct bp_run run = {from, from};
    for (uint64_t bytes = 0; run.to < blocks->count && run.to - from < RUN_CHUNKS_MAX; run.to++) {
        const struct bp_extent *block = &blocks->items[run.to];
        bytes += block->bytes;
        if (!block_is_small_chunk(config, blocks, run.to) || bytes > config->chunk_bytes ||
            (run.to > from && block->first != bp_extent_end(block - 1)))
            break;
    }
    return run;
}

// Leaves out the leading chunks that are larger than all that follow them together. The result of a merge is thus
// copied again only to double its size.
static struct bp_run run_skip_large(const struct bp_extents *blocks, struct bp_run run)
{
    size_t first = run.to;
    uint64_t following = 0;
    for (size_t at = run.to; at-- > run.from; following += blocks->items[at].bytes)
        if (blocks->items[at].bytes <= following)
            first = at;
    return (struct bp_run){first, run.to};
}

// The writer of a bulk ledger relies on finding the chunks that it has recorded.
struct bp_run bp_merge_choose(const struct ox_bucket_place_config *config, const struct bp_node *node, size_t start)
{
    bool is_complete = node->state == BP_CLOSED && node->tail.count == 0;
    if (config->merge_chunks == 0 || node->state == BP_DELETING || (node->journal == 0 && !is_complete))
        return (struct bp_run){0};
    while (start < node->packed.count) {
        struct bp_run run = run_measure(config, &node->packed, start);
        if (run.to == node->packed.count && !is_complete) // it may still grow
            return run.to - run.from >= config->merge_chunks ? run_skip_large(&node->packed, run) : (struct bp_run){0};
        if (run.to - run.from >= 2)
            return run;
        start++;
    }
    return (struct bp_run){0};
}

// ---- merging it

struct source {
    struct ox_fan *fan;
    struct bp_get get;
};

struct merging {
    struct bp_job job;
    struct bp_merge *merge;
    struct bp_ref ledger;
    struct bp_edit read, edit; // the node before the merge, and later
    struct bp_run run;
    struct source *sources; // of the run, while they are being read
    size_t start;           // the block after the last damaged one
    struct ox_fan fan;
    struct bp_chunk chunk;
    struct ox_op upload;
};

static ox_step merging_fetch(struct ox_seq *s);
static ox_step merging_upload(struct ox_seq *s);
static ox_step merging_check_damage(struct ox_seq *s);
static ox_step merging_pass_damage(struct ox_seq *s);
static ox_step merging_record(struct ox_seq *s);
static ox_step merging_recorded(struct ox_seq *s);

static ox_step merging_read_node(struct ox_seq *s)
{
    struct merging *m = bp_job_of(s);
    ox_seq_bind(s, &m->read.op, "bucket.merge.node");
    bp_edit(m->job.place, &m->read, m->ledger, NULL);
    return OX_THEN(s, merging_fetch);
}

static void source_fetched(struct ox_op *op)
{
    ox_fan_done(CONTAINER_OF(op, struct source, get.op)->fan, op->err);
}

static void source_fetch(struct ox_fan *fan, size_t item)
{
    const struct merging *m = CONTAINER_OF(fan, struct merging, fan);
    const struct bp_extent *block = &m->read.node.packed.items[m->run.from + item];
    struct source *source = &m->sources[item];
    source->fan = fan;
    bp_chunk_key(source->get.key, m->ledger, block);
    ox_op_init(&source->get.op, fan->op.loop, source_fetched, "bucket.merge.source");
    bp_get_range(m->job.place, &source->get, 0, block->bytes);
}

static void sources_free(struct merging *m)
{
    for (size_t i = 0; i < m->run.to - m->run.from; i++)
        ox_buf_unref(&m->sources[i].get.data);
    ox_free_ptr(&m->sources);
}

static ox_step merging_fetch(struct ox_seq *s)
{
    struct merging *m = bp_job_of(s);
    m->ledger.nonce = m->read.node.nonce;
    m->run = bp_merge_choose(&m->job.place->config, &m->read.node, m->start);
    if (m->run.from == m->run.to)
        return OX_FINISH(s, OX_OK);
    m->sources = ox_calloc(m->run.to - m->run.from, sizeof *m->sources);
    ox_seq_bind(s, &m->fan.op, "bucket.merge.sources");
    ox_fan_start(&m->fan, m->run.to - m->run.from, SOURCES_AT_ONCE, OX_FAN_STOP, source_fetch);
    return OX_WAIT(s, merging_upload);
}

// Builds the chunk from the sources before the first that is missing or damaged, and ends the run there.
static void merging_gather(struct merging *m)
{
    size_t at = m->run.from;
    for (; at < m->run.to; at++) {
        const struct bp_extent *block = &m->read.node.packed.items[at];
        struct ox_buf records = m->sources[at - m->run.from].get.data;
        if (!bp_records_valid(records, m->ledger.nonce, block))
            break;
        bp_chunk_add(&m->chunk, m->job.place->config.block_bytes, block->first, block->count, ox_buf_ref(records));
    }
    sources_free(m);
    m->run.to = at;
}

// A restore keeps the node of a ledger that was deleted after the backup, so nothing is said if no source is left.
static ox_step merging_upload(struct ox_seq *s)
{
    struct merging *m = bp_job_of(s);
    bool is_gone = s->err == OX_E_NOT_FOUND;
    for (size_t i = 0; i < m->run.to - m->run.from; i++)
        is_gone &= m->sources[i].get.data.len == 0;
    merging_gather(m);
    if (is_gone)
        return OX_FINISH(s, OX_OK);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    if (m->run.to - m->run.from < 2)
        return OX_GOTO(s, merging_check_damage);
    m->chunk.replaced = m->read.node.packed.items[m->run.from].object;
    ox_seq_bind(s, &m->upload, "bucket.merge.upload");
    bp_chunk_upload(m->job.place, &m->upload, &m->chunk, m->ledger, &m->read.node.custom, true);
    return OX_THEN(s, merging_record);
}

static enum ox_err merging_confirm_change(struct bp_edit *e)
{
    e->action = BP_CONFIRM;
    return e->version == CONTAINER_OF(e, struct merging, edit)->read.version ? OX_OK : OX_E_CONFLICT;
}

// A delete or another merge may have removed the chunk.
static ox_step merging_check_damage(struct ox_seq *s)
{
    struct merging *m = bp_job_of(s);
    bp_chunk_fini(&m->chunk);
    ox_seq_bind(s, &m->edit.op, "bucket.merge.confirm");
    bp_edit(m->job.place, &m->edit, m->ledger, merging_confirm_change);
    return OX_THEN(s, merging_pass_damage);
}

static ox_step merging_pass_damage(struct ox_seq *s)
{
    struct merging *m = bp_job_of(s);
    char key[BP_KEY_BYTES];
    bp_node_chunk_key(key, &m->read.node, m->ledger.id, m->run.to);
    if (m->start == 0)
        ox_warn(s->loop->log, "bucket.merge.skipped", "place=%s object=%s hint=" OX_LOG_Q, m->job.place->place.name,
                key, "it could not be read intact, and is not merged; run `oxbowctl storage verify`");
    m->start = m->run.to + 1;
    return OX_GOTO(s, merging_fetch);
}

static void blocks_copy(struct bp_extents *to, const struct bp_extents *from, size_t first, size_t end)
{
    for (size_t i = first; i < end; i++)
        bp_extents_add(to, from->items[i]);
}

// Any write of the node is a conflict. That is how the sweep stops a frozen merge before it deletes that merge's chunk.
static enum ox_err merging_record_change(struct bp_edit *e)
{
    const struct merging *m = CONTAINER_OF(e, struct merging, edit);
    const struct bp_extent *start = m->chunk.blocks.items;
    if (bp_node_has_chunk(&e->node, start->first, start->object))
        return OX_OK; // by an earlier attempt, whose answer was lost
    if (e->node.state == BP_DELETING)
        return OX_E_NO_LEDGER;
    if (e->version != m->read.version)
        return OX_E_CONFLICT;
    const struct bp_extents *before = &m->read.node.packed;
    if (e->node.packed.count != before->count ||
        memcmp(e->node.packed.items, before->items, before->count * sizeof *start) != 0)
        return OX_E_CONFLICT; // the metadata has been replaced, and the version is the same by chance
    e->node.packed.count = 0;
    blocks_copy(&e->node.packed, before, 0, m->run.from);
    blocks_copy(&e->node.packed, &m->chunk.blocks, 0, m->chunk.blocks.count);
    blocks_copy(&e->node.packed, before, m->run.to, before->count);
    OX_ASSERT(bp_extents_length(&e->node.packed) == bp_extents_length(before));
    e->action = BP_PUT;
    return OX_OK;
}

static ox_step merging_record(struct ox_seq *s)
{
    struct merging *m = bp_job_of(s);
    OX_CRASHPOINT(s->loop, "bucket.merge.after_upload");
    ox_seq_bind(s, &m->edit.op, "bucket.merge.record");
    bp_edit(m->job.place, &m->edit, m->ledger, merging_record_change);
    return OX_WAIT(s, merging_recorded);
}

// After any other failure, the node may list either the sources or the result. The sweep deletes what it does not list.
static ox_step merging_recorded(struct ox_seq *s)
{
    struct merging *m = bp_job_of(s);
    const struct bp_extents sources = {.items = m->read.node.packed.items + m->run.from, .count = m->run.to - m->run.from};
    if (s->err == OX_E_NO_LEDGER)
        bp_chunks_add_keys(m->merge->garbage, m->ledger, &m->chunk.blocks);
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err);
    OX_CRASHPOINT(s->loop, "bucket.merge.after_record");
    bp_chunks_add_keys(m->merge->garbage, m->ledger, &sources);
    struct bp_run next = bp_merge_choose(&m->job.place->config, &m->edit.node, m->start);
    m->merge->merged = sources.count;
    m->merge->has_more = next.from < next.to;
    return OX_FINISH(s, OX_OK);
}

static void merging_fini(struct bp_job *job)
{
    struct merging *m = CONTAINER_OF(job, struct merging, job);
    OX_ASSERT(!m->sources);
    bp_chunk_fini(&m->chunk);
    bp_node_fini(&m->read.node);
    bp_node_fini(&m->edit.node);
}

void bp_merge(struct bp_place *p, struct bp_merge *merge)
{
    struct merging *m = bp_job_start(p, sizeof *m, &merge->op, "bucket.merge", merging_read_node, merging_fini);
    m->merge = merge;
    m->ledger.id = merge->id;
    merge->merged = 0;
    merge->has_more = false;
}
