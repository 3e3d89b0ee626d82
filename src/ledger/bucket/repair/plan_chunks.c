// plan_chunks.c - decides, without I/O, which chunks a ledger's node is to list.
//
// Chunks can overlap. A repack or a merge that has failed leaves its upload behind, and an interrupted merge leaves some
// of its sources. The backup may list the sources of a later merge, and an older bucket may lack a merge's result.
#include <stdlib.h>

#include "base/sets/search.h"
#include "ledger/bucket/repair/rebuild_int.h"

// ---- the candidates

// The chunks after a gap are chosen again, because the operator may have put the missing one back since the last run.
static void blocks_cut_at_gap(struct bp_extents *packed)
{
    size_t count = 0;
    while (count < packed->count && packed->items[count].first == (count ? bp_extent_end(&packed->items[count - 1]) : 0))
        count++;
    packed->count = count;
}

static struct bp_candidate *candidates_add(struct bp_draft *d, struct bp_key key)
{
    struct bp_candidate *c = OX_APPEND(d->chunks, d->count, d->cap);
    *c = (struct bp_candidate){.key = key, .blocks.nonce = d->node.nonce, .end = key.entry + 1};
    return c;
}

// Moves the chunk that holds an entry, and all later ones, from the node to the candidates.
static void candidates_add_recorded(struct bp_draft *d, int64_t entry)
{
    struct bp_extents *packed = &d->node.packed;
    size_t from = bp_extents_seek(packed, entry);
    while (from < packed->count && packed->items[from].offset != 0)
        from--;
    for (size_t at = from; at < packed->count;) {
        const struct bp_extent *start = &packed->items[at];
        struct bp_candidate *c = candidates_add(
            d, (struct bp_key){BP_KEY_CHUNK, start->object, .ledger = d->trace.ledger, .entry = start->first});
        do
            bp_extents_add(&c->blocks.packed, packed->items[at++]);
        while (at < packed->count && packed->items[at].offset != 0);
        c->end = bp_extents_end(&c->blocks.packed);
        c->is_recorded = true;
        c->is_missing = !bp_draft_lists_chunk(d, start);
    }
    packed->count = from;
}

static int candidate_compare(const void *a, const void *b)
{
    return bp_key_compare(&((const struct bp_candidate *)a)->key, &((const struct bp_candidate *)b)->key);
}

void bp_draft_find_candidates(struct bp_draft *d)
{
    blocks_cut_at_gap(&d->node.packed);
    d->recorded_end = bp_extents_end(&d->node.packed);
    for (size_t i = 0; i < d->trace.key_count; i++) {
        const struct bp_key *key = &d->trace.keys[i];
        if (key->kind == BP_KEY_CHUNK && !bp_node_has_chunk(&d->node, key->entry, key->object))
            (void)candidates_add(d, *key);
    }
    if (d->count == 0)
        return;
    candidates_add_recorded(d, d->chunks[0].key.entry);
    qsort(d->chunks, d->count, sizeof *d->chunks, candidate_compare);
}

// ---- the choice

// What makes one set of chunks better than another, the most important first.
enum merit {
    MERIT_UNIQUE,   // readable entries that come before the journal's
    MERIT_READABLE, // all readable entries
    MERIT_LOCATED,  // all entries, because the operator may put an intact object back
    MERIT_FEW,      // a merge's result beats its sources, whose delete may still take effect
    MERIT_RECORDED,
    MERITS,
};

// The best set of chunks without an overlap, among one candidate and those after it.
struct choice {
    int64_t merits[MERITS];
    bool has_first; // that candidate
};

static bool choice_beats(const struct choice *a, const struct choice *b)
{
    for (size_t i = 0; i < MERITS; i++)
        if (a->merits[i] != b->merits[i])
            return a->merits[i] > b->merits[i];
    return false;
}

static struct choice choice_with(struct choice rest, const struct bp_candidate *c, int64_t journal_start)
{
    int64_t entries = c->end - c->key.entry, unreadable = c->is_missing ? entries : c->damaged;
    rest.merits[MERIT_UNIQUE] += OX_MAX(OX_MIN(c->end, journal_start) - c->key.entry - unreadable, 0);
    rest.merits[MERIT_READABLE] += entries - unreadable;
    rest.merits[MERIT_LOCATED] += entries;
    rest.merits[MERIT_FEW]--;
    rest.merits[MERIT_RECORDED] += c->is_recorded;
    rest.has_first = true;
    return rest;
}

// The index of the first candidate that can follow this one.
static size_t candidates_after(const struct bp_draft *d, const struct bp_candidate *c)
{
    return OX_LOWER_BOUND(i, d->count, d->chunks[i].key.entry < c->end);
}

// One choice for each candidate. The caller frees them. A damaged chunk never replaces the journal.
static struct choice *choices_new(const struct bp_draft *d)
{
    const struct bp_extent *in_journal = bp_draft_find_extent(d, 0);
    int64_t journal_start = in_journal ? in_journal->first : INT64_MAX;
    struct choice *choices = ox_calloc(d->count + 1, sizeof *choices);
    for (size_t i = d->count; i-- > 0;) {
        const struct bp_candidate *c = &d->chunks[i];
        bool is_usable = c->blocks.packed.count > 0 && (c->damaged == 0 || c->is_recorded || c->key.entry < journal_start);
        struct choice with = choice_with(choices[candidates_after(d, c)], c, journal_start);
        choices[i] = choices[i + 1];
        choices[i].has_first = false;
        if (is_usable && choice_beats(&with, &choices[i]))
            choices[i] = with;
    }
    return choices;
}

// Entries that the journal still has are never skipped.
static bool candidate_skips_journal(const struct bp_draft *d, const struct bp_candidate *c)
{
    int64_t end = bp_extents_end(&d->node.packed);
    const struct bp_extent *in_journal = bp_draft_find_extent(d, end);
    return c->key.entry > end && in_journal && in_journal->first < c->key.entry;
}

void bp_draft_choose_chunks(struct bp_draft *d)
{
    OX_CLEANUP(ox_free_ptr)
    struct choice *choices = choices_new(d);
    for (size_t at = 0; at < d->count;) {
        const struct bp_candidate *c = &d->chunks[at];
        if (!choices[at++].has_first)
            continue;
        if (candidate_skips_journal(d, c))
            break;
        for (size_t i = 0; i < c->blocks.packed.count; i++)
            bp_extents_add(&d->node.packed, c->blocks.packed.items[i]);
        d->damaged += c->damaged;
        at = candidates_after(d, c);
    }
    if (bp_extents_end(&d->node.packed) < d->recorded_end)
        d->unpacked_end = OX_MAX(d->unpacked_end, d->recorded_end);
}
