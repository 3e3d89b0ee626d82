// plan_ledger.c - decides, without I/O, what a ledger's node is to be: from the backup's node, the newer chunks, and its
// journal's index.
#include <stdlib.h>

#include "base/sets/search.h"
#include "ledger/bucket/repair/rebuild_int.h"

static void draft_lose(const struct bp_draft *d, enum loss_kind kind)
{
    losses_add(&d->found->request->losses, (struct loss){.kind = kind, .ledger = d->traces->ledger.id});
}

const struct bp_extent *bp_draft_find_extent(const struct bp_draft *d, int64_t entry)
{
    const struct bp_trail *trail = d->trace.index ? bp_index_find(d->trace.index, d->node.nonce) : NULL;
    size_t at = trail ? bp_extents_seek(&trail->extents, entry) : 0;
    return trail && at < trail->extents.count ? &trail->extents.items[at] : NULL;
}

// ---- which ledger keeps the id, and which of its chunks are in question

// A ledger that had entries before the backup, and has no node in it, had been deleted.
static bool trace_is_alive(const struct bp_trace *trace, const struct bp_node *stored)
{
    bool has_entries = trace->index || (trace->key_count > 0 && trace->keys[0].kind == BP_KEY_CHUNK);
    if (!has_entries && (trace->deleted || (trace->key_count == 0 && trace->amendment == 0)))
        return false;
    return trace->ledger.nonce == stored->nonce ? stored->state != BP_DELETING : !trace->predates;
}

enum claim { CLAIM_DELETED, CLAIM_FOUND, CLAIM_STORED }; // to an id, from weak to strong

// A closed node outweighs the note of a delete, because an earlier restore may have brought the ledger back.
static enum claim trace_claim(const struct bp_trace *trace, const struct bp_node *stored)
{
    if (trace->ledger.nonce == stored->nonce && (!trace->deleted || stored->state == BP_CLOSED))
        return CLAIM_STORED;
    return trace->deleted ? CLAIM_DELETED : CLAIM_FOUND;
}

// The strongest claim wins, and then the ledger with the most chunks. The others are reported unless they were deleted.
static const struct bp_trace *draft_choose(const struct bp_draft *d, const struct bp_node *stored)
{
    const struct bp_trace *best = NULL;
    enum claim best_claim = CLAIM_DELETED;
    for (const struct bp_trace *t = d->traces; t < d->traces + d->trace_count; t++) {
        if (!trace_is_alive(t, stored))
            continue;
        enum claim claim = trace_claim(t, stored);
        if (claim != CLAIM_DELETED && best_claim != CLAIM_DELETED)
            draft_lose(d, LOSS_NODE_CONTESTED);
        if (!best || claim > best_claim || (claim == best_claim && t->key_count > best->key_count)) {
            best = t;
            best_claim = claim;
        }
    }
    return best;
}

bool bp_draft_lists_chunk(const struct bp_draft *d, const struct bp_extent *block)
{
    struct bp_key key = {BP_KEY_CHUNK, block->object, .ledger = d->trace.ledger, .entry = block->first};
    return d->trace.key_count > 0 && bsearch(&key, d->trace.keys, d->trace.key_count, sizeof key, bp_key_compare);
}

static bool draft_lists_chunk_at(const struct bp_draft *d, int64_t entry)
{
    for (size_t i = 0; i < d->trace.key_count; i++)
        if (d->trace.keys[i].kind == BP_KEY_CHUNK && d->trace.keys[i].entry == entry)
            return true;
    return false;
}

// Takes the node back to the first chunk that the bucket lacks and can replace, with the journal or with a chunk that was
// made from it later. The tail follows all chunks, so this is not done if it would drop one whose entries the journal lacks.
static void draft_unpack(struct bp_draft *d)
{
    struct bp_extents *packed = &d->node.packed;
    int64_t end = bp_extents_end(packed);
    for (size_t i = packed->count; i-- > 0;) {
        const struct bp_extent *block = &packed->items[i], *in_journal = bp_draft_find_extent(d, block->first);
        if (block->offset != 0)
            continue;
        bool replaceable = in_journal && in_journal->first == block->first;
        if (bp_draft_lists_chunk(d, block)) {
            if (!replaceable)
                return;
        } else if (replaceable || draft_lists_chunk_at(d, block->first)) {
            packed->count = i;
            d->unpacked_end = end;
        }
    }
}

bool bp_draft_begin(struct bp_draft *d, struct bp_node *stored)
{
    OX_ASSERT(d->trace_count > 0 && !d->chunks);
    const struct bp_trace *trace = draft_choose(d, stored);
    if (!trace && (stored->nonce == 0 || stored->state == BP_DELETING))
        return false;
    d->trace = trace ? *trace : (struct bp_trace){.ledger = {d->traces->ledger.id, stored->nonce}};
    d->named = d->stored = d->trace.ledger.nonce == stored->nonce;
    d->node = (struct bp_node){.nonce = d->trace.ledger.nonce, .last_entry = -1};
    if (d->named) {
        d->node = *stored;
        *stored = (struct bp_node){.nonce = d->node.nonce};
    }
    if (d->trace.index)
        d->node.journal = d->trace.index->journal;
    draft_unpack(d);
    bp_draft_find_candidates(d);
    return true;
}

// ---- its node

const struct bp_found_journal *bp_findings_find_journal(const struct bp_findings *found, uint64_t id)
{
    size_t at = OX_LOWER_BOUND(i, found->journal_count, found->journals[i].id < id);
    return at < found->journal_count && found->journals[at].id == id ? &found->journals[at] : NULL;
}

// Chunks do not name a journal, but the note of a trim names the ledgers that the journal may have had.
static void draft_find_short_journal(struct bp_draft *d)
{
    for (size_t i = 0; !d->stored && d->node.journal == 0 && i < d->found->journal_count; i++) {
        const struct bp_found_journal *j = &d->found->journals[i];
        if ((j->ending.is_short || j->short_noted) && ox_ranges_has(&j->written, d->trace.ledger.id))
            d->node.journal = j->id;
    }
}

static void draft_apply_cut(struct bp_draft *d)
{
    const struct bp_findings *found = d->found;
    const struct bp_key *keys = found->keys.items;
    struct bp_node *node = &d->node;
    size_t at = OX_LOWER_BOUND(i, found->keys.count,
                               keys[i].journal < node->journal ||
                                   (keys[i].journal == node->journal && keys[i].ledger.nonce < node->nonce));
    if (node->state != BP_OPEN || at == found->keys.count || keys[at].kind != BP_KEY_CUT ||
        keys[at].ledger.nonce != node->nonce)
        return;
    node->state = BP_FENCED;
    node->cut = keys[at].object;
}

// The journal may also have void entries after the end of a closed ledger.
static void draft_refill_tail(struct bp_draft *d)
{
    struct bp_node *node = &d->node;
    (void)bp_index_fill_tail(d->trace.index, node, d->trace.index->state.head);
    while (node->tail.count > 0 && node->tail.items[node->tail.count - 1].first > node->last_entry)
        node->tail.count--;
}

// A compacted ledger stays open if it was never finished.
static void draft_close(struct bp_draft *d, const struct bp_found_journal *j)
{
    const struct bp_index *index = j ? j->index : NULL;
    struct bp_node *node = &d->node;
    const struct bp_key *last = d->trace.key_count ? &d->trace.keys[d->trace.key_count - 1] : NULL;
    bool was_closed = node->state == BP_CLOSED, finished = last && last->kind == BP_KEY_END, end_lost = false;
    if (was_closed && d->unpacked_end > 0 && d->trace.index)
        draft_refill_tail(d);
    if (!was_closed && index) {
        draft_apply_cut(d);
        end_lost = bp_node_find_tail(node, index) && !finished;
    }
    if (!was_closed && !finished && bp_end_is_noted(&node->custom))
        return;
    bp_node_close(node, end_lost);
    node->last_entry = OX_MAX(node->last_entry, d->unpacked_end - 1);
    if (finished)
        node->last_entry = OX_MAX(node->last_entry, last->entry - 1);
    for (size_t i = 0; i < d->count; i++)
        node->last_entry = OX_MAX(node->last_entry, d->chunks[i].end - 1);
}

// How many of the node's entries are in objects that the bucket has, and are not known to be damaged.
static int64_t draft_count_present(const struct bp_draft *d, const struct bp_index *index)
{
    const struct bp_node *node = &d->node;
    int64_t present = -d->damaged;
    for (size_t i = 0; i < d->trace.key_count; i++) {
        const struct bp_key *key = &d->trace.keys[i];
        if (key->kind != BP_KEY_CHUNK || !bp_node_has_chunk(node, key->entry, key->object))
            continue;
        size_t at = bp_extents_seek(&node->packed, key->entry);
        do
            present += node->packed.items[at++].count;
        while (at < node->packed.count && node->packed.items[at].offset != 0);
    }
    for (size_t i = 0; index && i < node->tail.count; i++) {
        uint32_t object = node->tail.items[i].object;
        if (object > index->trimmed && object <= index->state.head && bp_index_hole(index, object - 1) != object &&
            !bp_journal_node_is_lost(&index->state, object))
            present += node->tail.items[i].count;
    }
    return present;
}

// A hole may have lost only its footer. A closed node locates its entries without that, so only a read can tell.
static bool draft_may_read_hole(const struct bp_draft *d, const struct bp_found_journal *j)
{
    for (size_t i = 0; j && d->node.state == BP_CLOSED && i < d->node.tail.count; i++)
        if (bp_index_hole(j->index, d->node.tail.items[i].object - 1) == d->node.tail.items[i].object)
            return true;
    return false;
}

// Adds the chunks and journal objects that the node lacks. True if the ledger may have got entries after the backup.
static bool draft_extend(struct bp_draft *d, const struct bp_found_journal *j)
{
    struct bp_node *node = &d->node;
    bool was_closed = node->state == BP_CLOSED, had_grown = node->cut == BP_CUT_GROWN;
    int64_t packed_end = OX_MAX(d->recorded_end, d->unpacked_end);
    bp_draft_choose_chunks(d);
    bp_node_trim_tail(node);
    draft_close(d, j);
    int64_t end = bp_node_end(node);
    if (was_closed || had_grown || end <= packed_end)
        return had_grown;
    if (!d->stored || !j)
        return true;
    const struct bp_extent *last = bp_draft_find_extent(d, end - 1);
    return (last ? last->object : j->index->trimmed) > j->backup_head;
}

// Without a node, the id would be unknown to the layers above. It stays open, so that chunks can still be put back.
static bool draft_plan_gone(struct bp_draft *d)
{
    ox_ranges_add(&d->found->request->gone, d->trace.ledger.id, d->trace.ledger.id);
    d->node.state = BP_OPEN;
    d->node.last_entry = -1;
    return !d->stored;
}

bool bp_plan_ledger(struct bp_draft *d)
{
    struct bp_node *node = &d->node;
    struct ox_rebuild *request = d->found->request;
    OX_ASSERT(node->nonce == d->trace.ledger.nonce && node->state != BP_DELETING && (d->named || !d->stored));
    draft_find_short_journal(d);
    const struct bp_found_journal *j = bp_findings_find_journal(d->found, node->journal);
    int64_t id = d->trace.ledger.id, recorded_last = node->last_entry;
    // An open ledger without entries may have been written and repacked after the backup, and have lost its chunks.
    bool repacked = node->state != BP_CLOSED && j && j->index->trimmed > node->after && ox_ranges_has(&j->written, id);
    bool grown = draft_extend(d, j);
    int64_t entries = OX_MAX(node->last_entry + 1, bp_node_end(node));
    int64_t present = draft_count_present(d, j ? j->index : NULL);
    if (!d->named) {
        if (entries > 0 && !d->trace.deleted)
            draft_lose(d, LOSS_NODE_UNNAMED);
        return false;
    }
    if (present == 0 && (d->stored || bp_node_end(node) == 0) && (entries > 0 || repacked) && !draft_may_read_hole(d, j))
        return draft_plan_gone(d);
    if (present < entries)
        ox_ranges_add(&request->damaged, id, id);
    if (present < entries && !d->trace.deleted)
        draft_lose(d, LOSS_NODE_INCOMPLETE);
    if (j && (j->ending.is_short || j->short_noted))
        ox_ranges_add(&request->short_ends, id, id);
    if (grown)
        ox_ranges_add(&request->grown, id, id);
    if (grown && node->state != BP_FENCED)
        node->cut = BP_CUT_GROWN;
    if (node->state != BP_CLOSED)
        bp_extents_fini(&node->tail);
    OX_ASSERT(node->last_entry >= recorded_last);
    OX_ASSERT(node->state == BP_CLOSED ? bp_node_end(node) <= node->last_entry + 1 : bp_end_is_noted(&node->custom));
    return true;
}

void bp_draft_fini(struct bp_draft *d)
{
    for (size_t i = 0; i < d->count; i++)
        bp_node_fini(&d->chunks[i].blocks);
    ox_free(d->chunks);
    bp_node_fini(&d->node);
}
