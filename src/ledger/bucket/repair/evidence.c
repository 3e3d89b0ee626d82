// evidence.c - the blocks of chunks, and the ends of ledgers.
#include "ledger/bucket/repair/evidence.h"

#include "ledger/bucket/core/objects.h"

// ---- blocks

struct verifier {
    struct bp_job job;
    int64_t id;
    const struct bp_node *node;
    size_t next, end;
    struct bp_get get;
};

static ox_step verifier_fetch(struct ox_seq *s);

static ox_step verifier_check(struct ox_seq *s)
{
    struct verifier *v = bp_job_of(s);
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_E_CORRUPT : s->err);
    bool valid = bp_records_valid(v->get.data, v->node->nonce, &v->node->packed.items[v->next++]);
    ox_buf_unref(&v->get.data);
    return valid ? OX_GOTO(s, verifier_fetch) : OX_FINISH(s, OX_E_CORRUPT);
}

static ox_step verifier_fetch(struct ox_seq *s)
{
    struct verifier *v = bp_job_of(s);
    if (v->next >= v->end)
        return OX_FINISH(s, OX_OK);
    const struct bp_extent *block = &v->node->packed.items[v->next];
    bp_node_chunk_key(v->get.key, v->node, v->id, v->next);
    ox_seq_bind(s, &v->get.op, "bucket.verify.block");
    bp_get_range(v->job.place, &v->get, block->offset, block->bytes);
    return OX_WAIT(s, verifier_check);
}

void bp_blocks_verify(struct bp_place *p, struct ox_op *op, int64_t id, const struct bp_node *node, size_t from, size_t to)
{
    OX_ASSERT(to <= node->packed.count);
    struct verifier *v = bp_job_start(p, sizeof *v, op, "bucket.verify", verifier_fetch, NULL);
    v->id = id;
    v->node = node;
    v->next = from;
    v->end = to;
}

bool bp_node_has_chunk(const struct bp_node *node, const struct bp_key *chunk)
{
    size_t at = bp_extents_seek(&node->packed, chunk->entry);
    const struct bp_extent *block = at < node->packed.count ? &node->packed.items[at] : NULL;
    return block && block->first == chunk->entry && block->object == chunk->object;
}

// ---- ends

bool bp_node_find_tail(struct bp_node *node, const struct bp_index *index)
{
    OX_ASSERT(index->state.sealed && node->state < BP_CLOSED);
    uint32_t cut = node->state == BP_FENCED ? node->cut : index->state.head;
    uint32_t hole = bp_index_hole(index, bp_index_fill_tail(index, node, cut));
    return hole != 0 && hole <= cut;
}

void bp_node_close(struct bp_node *node, bool end_lost)
{
    node->state = BP_CLOSED;
    node->last_entry = OX_MAX(node->last_entry, bp_node_end(node) - 1 + end_lost);
    node->length = OX_MAX(node->length, bp_node_length(node));
}
