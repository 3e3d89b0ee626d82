// evidence.c - the blocks of chunks, and the ends of ledgers.
#include "ledger/bucket/repair/evidence.h"

#include "ledger/bucket/core/objects.h"

// ---- blocks

struct verifier {
    struct bp_job job;
    int64_t id;
    const struct bp_node *node;
    size_t next, end;
    int64_t *damaged;
    bool repeats;
    struct bp_get get;
};

static ox_step verifier_fetch(struct ox_seq *s);

static int64_t block_count_damaged(struct ox_buf records, uint64_t nonce, const struct bp_extent *block)
{
    int64_t damaged = 0;
    size_t offset = 0;
    for (int64_t entry = block->first; entry < bp_extent_end(block); entry++) {
        size_t bytes = bp_record_bytes(records, offset);
        damaged += bytes == 0 || !bp_record_valid(records.data + offset, nonce, entry);
        offset += bytes;
    }
    return damaged;
}

// Damage may have happened in transit, so only the second failure counts.
static ox_step verifier_check(struct ox_seq *s)
{
    struct verifier *v = bp_job_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    int64_t damaged = block_count_damaged(v->get.data, v->node->nonce, &v->node->packed.items[v->next]);
    ox_buf_unref(&v->get.data);
    v->repeats = damaged > 0 && !v->repeats;
    if (!v->repeats) {
        *v->damaged += damaged;
        v->next++;
    }
    return OX_GOTO(s, verifier_fetch);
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

void bp_blocks_verify(struct bp_place *p, struct ox_op *op, int64_t id, const struct bp_node *node, size_t from,
                      size_t to, int64_t *damaged)
{
    OX_ASSERT(to <= node->packed.count);
    struct verifier *v = bp_job_start(p, sizeof *v, op, "bucket.verify", verifier_fetch, NULL);
    v->id = id;
    v->node = node;
    v->next = from;
    v->end = to;
    v->damaged = damaged;
    *damaged = 0;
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
