// index.c - the extents of each ledger in a journal, from its writer or from the footers.
#include "ledger/bucket/core/index.h"

#include <stdlib.h>
#include <string.h>

#include "base/sets/search.h"
#include "ledger/bucket/core/objects.h"
#include "ledger/bucket/format/summary.h"

#define INDEX_LIFE_NS (60 * OX_SEC)
#define LOAD_BATCH 128u // footers and summaries that are read at once

static void index_free(struct bp_index *index)
{
    OX_ASSERT(index->refs == 0);
    bp_index_trim(index, UINT32_MAX);
    ox_timer_stop(&index->expiry);
    ox_map_remove(&index->place->indexes, &index->node);
    bp_journal_node_fini(&index->state);
    ox_ranges_fini(&index->idle);
    ox_ranges_fini(&index->unseen);
    ox_free(index->holes);
    ox_free(index);
}

static void index_expire(struct ox_timer *t)
{
    struct bp_index *index = CONTAINER_OF(t, struct bp_index, expiry);
    if (index->refs == 0)
        index_free(index);
    else
        ox_timer_start(t, INDEX_LIFE_NS);
}

struct bp_index *bp_index_ref(struct bp_place *p, uint64_t journal)
{
    struct bp_index *index = CONTAINER_OR_NULL(ox_map_find_u64(&p->indexes, journal), struct bp_index, node);
    if (!index) {
        index = ox_malloc(sizeof *index);
        index->place = p;
        index->journal = journal;
        ox_list_init(&index->noters);
        ox_list_init(&index->fencers);
        ox_list_init(&index->sealers);
        ox_list_init(&index->loaders);
        ox_timer_init(&index->expiry, p->place.loop, index_expire);
        ox_timer_start(&index->expiry, INDEX_LIFE_NS);
        ox_map_put_u64(&p->indexes, &index->node, journal);
    }
    index->refs++;
    return index;
}

void bp_index_unref(struct bp_index **index)
{
    if (*index) {
        OX_ASSERT((*index)->refs > 0);
        (*index)->refs--;
    }
    *index = NULL;
}

void bp_indexes_fini(struct bp_place *p)
{
    OX_MAP_EACH_OF(&p->indexes, struct bp_index, node, index)
        index_free(index);
}

struct bp_trail *bp_index_find(const struct bp_index *index, uint64_t nonce)
{
    return CONTAINER_OR_NULL(ox_map_find_u64(&index->trails, nonce), struct bp_trail, node);
}

// False if a section repeats entries of another object, which no writer does.
static bool index_accepts(const struct bp_index *index, const struct bp_footer *footer)
{
    for (const struct bp_section *section = footer->sections; section < footer->sections + footer->count; section++) {
        const struct bp_trail *trail = bp_index_find(index, section->ledger.nonce);
        size_t at = trail ? bp_extents_seek(&trail->extents, section->extent.first) : 0;
        if (trail && at < trail->extents.count && trail->extents.items[at].first < bp_extent_end(&section->extent))
            return false;
    }
    return true;
}

// The extents have no gap between them.
static void index_insert(struct bp_index *index, struct bp_ref ledger, const struct bp_extent *extents, size_t count)
{
    struct bp_trail *trail = bp_index_find(index, ledger.nonce);
    if (!trail) {
        trail = ox_malloc(sizeof *trail);
        trail->ledger = ledger;
        ox_map_put_u64(&index->trails, &trail->node, ledger.nonce);
    }
    struct bp_extents *list = &trail->extents;
    size_t at = extents->first >= bp_extents_end(list) ? list->count : bp_extents_seek(list, extents->first);
    OX_RESERVE(list->items, list->cap, list->count + count);
    memmove(list->items + at + count, list->items + at, (list->count - at) * sizeof *extents);
    memcpy(list->items + at, extents, count * sizeof *extents);
    list->count += count;
    index->extent_count += count;
    for (size_t i = 0; i < count; i++)
        index->bytes += extents[i].bytes;
}

// How many of the extents are in the objects up to this one.
static size_t extents_upto(const struct bp_extents *list, uint32_t object)
{
    return OX_LOWER_BOUND(i, list->count, list->items[i].object <= object);
}

// Removes the extents in the objects after `after` and up to `last`.
static void index_remove(struct bp_index *index, uint32_t after, uint32_t last)
{
    OX_MAP_EACH_OF(&index->trails, struct bp_trail, node, trail) {
        struct bp_extents *list = &trail->extents;
        size_t from = extents_upto(list, after), count = extents_upto(list, last) - from;
        for (size_t i = from; i < from + count; i++)
            index->bytes -= list->items[i].bytes;
        index->extent_count -= count;
        memmove(list->items + count, list->items, from * sizeof *list->items);
        bp_extents_drop(list, count);
        if (list->count == 0) {
            ox_map_remove(&index->trails, &trail->node);
            ox_free(trail);
        }
    }
}

static void index_add_hole(struct bp_index *index, uint32_t object)
{
    size_t at = OX_LOWER_BOUND(i, index->hole_count, index->holes[i] < object);
    OX_RESERVE(index->holes, index->hole_cap, index->hole_count + 1);
    memmove(index->holes + at + 1, index->holes + at, (index->hole_count++ - at) * sizeof *index->holes);
    index->holes[at] = object;
}

// True if the object was a hole.
static bool index_fill_hole(struct bp_index *index, uint32_t object)
{
    size_t at = OX_LOWER_BOUND(i, index->hole_count, index->holes[i] < object);
    if (at == index->hole_count || index->holes[at] != object)
        return false;
    memmove(index->holes + at, index->holes + at + 1, (--index->hole_count - at) * sizeof *index->holes);
    return true;
}

void bp_index_add(struct bp_index *index, const struct bp_footer *footer)
{
    OX_ASSERT(footer->object <= index->loaded + 1);
    if (footer->object <= index->loaded && !index_fill_hole(index, footer->object))
        return;
    index->loaded = OX_MAX(index->loaded, footer->object);
    for (size_t i = 0; i < footer->count; i++)
        index_insert(index, footer->sections[i].ledger, &footer->sections[i].extent, 1);
}

void bp_index_trim(struct bp_index *index, uint32_t trimmed)
{
    if (trimmed <= index->trimmed)
        return;
    index->trimmed = trimmed;
    index->loaded = OX_MAX(index->loaded, trimmed);
    index_remove(index, 0, trimmed);
    (void)ox_ranges_remove(&index->unseen, 0, trimmed);
    size_t kept = 0;
    for (size_t i = 0; i < index->hole_count; i++)
        if (index->holes[i] > trimmed)
            index->holes[kept++] = index->holes[i];
    index->hole_count = kept;
}

void bp_index_reset(struct bp_index *index)
{
    OX_ASSERT(!index->loading);
    bp_index_trim(index, UINT32_MAX);
    bp_journal_node_fini(&index->state);
    index->trimmed = index->loaded = 0;
}

uint32_t bp_index_hole(const struct bp_index *index, uint32_t after)
{
    for (size_t i = 0; i < index->hole_count; i++)
        if (index->holes[i] > after && !bp_journal_node_is_lost(&index->state, index->holes[i]))
            return index->holes[i];
    return 0;
}

uint32_t bp_index_fill_tail(const struct bp_index *index, struct bp_node *node, uint32_t cut)
{
    const struct bp_trail *trail = bp_index_find(index, node->nonce);
    uint32_t last = node->after;
    bp_extents_fini(&node->tail);
    for (size_t i = 0; trail && i < trail->extents.count && trail->extents.items[i].object <= cut; i++) {
        last = trail->extents.items[i].object;
        if (trail->extents.items[i].first >= bp_extents_end(&node->packed))
            bp_extents_add(&node->tail, trail->extents.items[i]);
    }
    return last;
}

// ---- summaries

struct ox_buf bp_index_summarize(const struct bp_index *index, uint32_t carrier)
{
    struct bp_summary summary = {.last = carrier - OX_MIN(carrier, BP_UNCOMMITTED_MAX)};
    if (summary.last <= index->trimmed || summary.last > index->loaded || bp_summary_carrier(summary.last) != carrier ||
        index->hole_count > 0)
        return ox_buf_empty();
    summary.after = OX_MAX(summary.last - BP_SUMMARY_OBJECTS, index->trimmed);
    OX_MAP_EACH_OF(&index->trails, const struct bp_trail, node, trail) {
        size_t from = extents_upto(&trail->extents, summary.after), to = extents_upto(&trail->extents, summary.last);
        struct bp_extents borrowed = {.items = trail->extents.items + from, .count = to - from};
        if (to > from)
            *OX_APPEND(summary.ledgers, summary.count, summary.cap) = (struct bp_summary_ledger){trail->ledger, borrowed};
    }
    struct ox_buf bytes = bp_summary_encode(&summary);
    ox_free(summary.ledgers);
    return bytes;
}

// False unless the summary continues the index.
static bool index_accepts_summary(const struct bp_index *index, const struct bp_summary *summary)
{
    for (const struct bp_summary_ledger *l = summary->ledgers; l < summary->ledgers + summary->count; l++) {
        const struct bp_trail *trail = bp_index_find(index, l->ledger.nonce);
        size_t from = extents_upto(&l->extents, index->loaded);
        if (trail && from < l->extents.count && l->extents.items[from].first < bp_extents_end(&trail->extents))
            return false;
    }
    return summary->after <= index->loaded && index->loaded < summary->last;
}

// False if the bytes are not a usable summary that ends with the object `last`.
static bool index_add_summary(struct bp_index *index, struct ox_buf bytes, uint32_t last)
{
    OX_CLEANUP(bp_summary_fini)
    struct bp_summary summary = {0};
    if (bp_summary_decode(bytes, &summary) != OX_OK || summary.last != last || summary.count == 0 ||
        !index_accepts_summary(index, &summary))
        return false;
    for (const struct bp_summary_ledger *l = summary.ledgers; l < summary.ledgers + summary.count; l++) {
        size_t from = extents_upto(&l->extents, index->loaded);
        if (from < l->extents.count)
            index_insert(index, l->ledger, l->extents.items + from, l->extents.count - from);
    }
    ox_ranges_add(&index->unseen, index->loaded + 1, last);
    index->loaded = last;
    return true;
}

// ---- loading

// One request of a batch.
struct load_item {
    uint32_t object;
    bool for_summary;
    struct bp_get get;
};

struct load {
    struct bp_job job;
    struct bp_index *index;
    enum ox_bucket_traffic traffic;
    uint64_t reads; // of the index, when the call began
    uint32_t known; // the last object of the index, when the read of the node began
    bool thorough;  // it must see the footer of each object
    bool skims;     // it uses summaries; cleared by the first one that is missing or damaged
    bool leading;   // it has set index->loading
    bool new_holes; // since the node was read; a repack may have deleted those objects meanwhile
    bool rechecked; // in this turn: the holes and unseen objects that earlier loads have left
    struct ox_meta_get get;
    struct load_item *batch;
    uint32_t count; // of the batch
};

static ox_step load_begin(struct ox_seq *s);
static ox_step load_batch(struct ox_seq *s);

// What a summary has said about a missing object is dropped, so all processes agree on the holes.
static void load_take_footer(struct load *l, uint32_t sequence, const struct bp_footer *footer)
{
    struct bp_index *index = l->index;
    bool was_unseen = ox_ranges_count_in(&index->unseen, sequence, sequence) > 0;
    (void)ox_ranges_remove(&index->unseen, sequence, sequence);
    while (bp_journal_node_is_skipped(&index->state, index->loaded + 1))
        index->loaded++;
    if (footer && !was_unseen && index_accepts(index, footer))
        bp_index_add(index, footer);
    if (was_unseen && !footer)
        index_remove(index, sequence - 1, sequence);
    else if (sequence > index->loaded)
        index->loaded++;
    else
        return;
    index_add_hole(index, sequence);
    l->new_holes = true;
}

static enum ox_err load_take(struct load *l, const struct load_item *item)
{
    const struct bp_get *get = &item->get;
    if (get->op.err != OX_OK && get->op.err != OX_E_NOT_FOUND && get->op.err != OX_E_CORRUPT)
        return get->op.err;
    bool intact = get->op.err == OX_OK && get->footer.journal == l->index->journal && get->footer.object == item->object;
    if (item->for_summary)
        l->skims = intact && index_add_summary(l->index, get->data, item->object - BP_UNCOMMITTED_MAX);
    else
        load_take_footer(l, item->object, intact ? &get->footer : NULL);
    return OX_OK;
}

// After a summary that is of no use, the rest of the batch does not continue the index.
static ox_step load_apply(struct ox_seq *s)
{
    struct load *l = bp_job_of(s);
    enum ox_err err = OX_OK;
    bool skimmed = l->skims;
    for (struct load_item *item = l->batch; item < l->batch + l->count; item++) {
        if (err == OX_OK && l->skims == skimmed)
            err = load_take(l, item);
        bp_footer_fini(&item->get.footer);
        ox_buf_unref(&item->get.data);
    }
    return err == OX_OK ? OX_GOTO(s, load_batch) : OX_FINISH(s, err);
}

static ox_step load_node_read(struct ox_seq *s)
{
    struct load *l = bp_job_of(s);
    struct bp_journal_node state;
    enum ox_err err = s->err == OX_OK || s->err == OX_E_NOT_FOUND ? bp_journal_node_decode(l->get.value, &state) : s->err;
    ox_buf_unref(&l->get.value);
    if (err != OX_OK)
        return OX_FINISH(s, err);
    if (state.head < l->known) {
        bp_journal_node_fini(&state);
        return OX_FINISH(s, bp_journal_went_back(l->job.place));
    }
    bp_journal_node_fini(&l->index->state);
    l->index->state = state;
    bp_index_trim(l->index, state.trimmed);
    return OX_GOTO(s, load_batch);
}

static ox_step load_node(struct ox_seq *s)
{
    struct load *l = bp_job_of(s);
    OX_CLEANUP(ox_free_ptr)
    char *path = bp_journal_path(l->job.place, "journals", l->index->journal);
    l->new_holes = false;
    l->known = l->index->loaded;
    l->index->reads++;
    ox_seq_bind(s, &l->get.op, "bucket.index.node");
    bp_node_get(l->job.place, &l->job.place->planned_journals, l->index->journal, &l->get, path);
    return OX_WAIT(s, load_node_read);
}

static void load_request(struct load *l, uint32_t object, bool for_summary)
{
    if (!l->batch)
        l->batch = ox_calloc(LOAD_BATCH, sizeof *l->batch);
    struct load_item *item = &l->batch[l->count++];
    *item = (struct load_item){object, for_summary, {.traffic = l->traffic}};
    bp_journal_key(item->get.key, l->index->journal, object);
    ox_seq_fork(&l->job.seq, &item->get.op, "bucket.index.footer");
    (for_summary ? bp_get_summary : bp_get_footer)(l->job.place, &item->get);
}

// Each load looks at the first holes again, because their objects may have been put back.
static void load_request_covered(struct load *l)
{
    const struct bp_index *index = l->index;
    for (size_t i = 0; i < index->hole_count && l->count < LOAD_BATCH / 2; i++)
        if (!bp_journal_node_is_lost(&index->state, index->holes[i]))
            load_request(l, index->holes[i], false);
    if (!l->thorough || index->unseen.count == 0)
        return;
    for (int64_t object = index->unseen.items->first; object <= index->unseen.items->last && l->count < LOAD_BATCH; object++)
        load_request(l, (uint32_t)object, false);
}

// A summary would still list the entries of an object that has been given up.
static void load_request_new(struct load *l)
{
    const struct bp_journal_node *state = &l->index->state;
    for (uint32_t object = l->index->loaded + 1; object <= state->head && l->count < LOAD_BATCH; object++) {
        uint64_t carrier = bp_summary_carrier(object);
        if (l->skims && state->lost_count == 0 && carrier < state->head &&
            !bp_journal_node_is_skipped(state, (uint32_t)carrier)) {
            load_request(l, (uint32_t)carrier, true);
            object = (uint32_t)carrier - BP_UNCOMMITTED_MAX;
        } else if (!bp_journal_node_is_skipped(state, object)) {
            load_request(l, object, false);
        }
    }
}

// A recovery must not close a ledger whose last entries are missing, so a summary does not suffice for those.
static void load_request_ends(struct load *l)
{
    struct bp_index *index = l->index;
    struct ox_ranges requested = {0};
    OX_MAP_EACH_OF(&index->trails, const struct bp_trail, node, trail) {
        uint32_t last = trail->extents.items[trail->extents.count - 1].object;
        if (l->count == LOAD_BATCH || ox_ranges_count_in(&index->unseen, last, last) == 0 ||
            ox_ranges_count_in(&requested, last, last) > 0 || bp_index_hole(index, last) != 0)
            continue;
        ox_ranges_add(&requested, last, last);
        load_request(l, last, false);
    }
    ox_ranges_fini(&requested);
}

static bool load_has_unseen(const struct load *l)
{
    return l->thorough && l->index->unseen.count > 0;
}

static void load_release(struct load *l, enum ox_err err)
{
    l->leading = l->index->loading = l->rechecked = false;
    if (err == OX_OK)
        l->index->reads_completed = l->index->reads;
    ox_op_finish_all(&l->index->loaders, err);
}

// A load checks one batch of unseen objects in each turn, so that a repack does not hold up the opening of ledgers.
static ox_step load_batch(struct ox_seq *s)
{
    struct load *l = bp_job_of(s);
    if (l->new_holes)
        return OX_GOTO(s, load_node);
    l->count = 0;
    if (!l->rechecked)
        load_request_covered(l);
    l->rechecked = true;
    load_request_new(l);
    if (l->count == 0 && l->index->unseen.count > 0)
        load_request_ends(l);
    if (l->count > 0)
        return OX_JOIN(s, load_apply);
    load_release(l, OX_OK);
    s->err = OX_OK;
    return load_has_unseen(l) ? OX_SLEEP(s, 0, load_begin) : OX_FINISH(s, OX_OK);
}

// Those that waited for a load share its failure, or each of them would wait for the same timeout in turn.
static ox_step load_begin(struct ox_seq *s)
{
    struct load *l = bp_job_of(s);
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err);
    if (l->index->loading)
        return OX_PARK(s, &l->index->loaders, OX_FOREVER, load_begin);
    // A load that read the node after this call began may have completed.
    if (l->index->reads_completed > l->reads && !load_has_unseen(l))
        return OX_FINISH(s, OX_OK);
    l->leading = l->index->loading = true;
    return OX_GOTO(s, load_node);
}

static void load_fini(struct bp_job *job)
{
    struct load *l = CONTAINER_OF(job, struct load, job);
    if (l->leading)
        load_release(l, job->seq.err);
    ox_free(l->batch);
    bp_index_unref(&l->index);
}

static struct load *load_start(struct bp_index *index, struct ox_op *op, enum ox_bucket_traffic traffic)
{
    struct load *l = bp_job_start(index->place, sizeof *l, op, "bucket.index", load_begin, load_fini);
    l->index = bp_index_ref(index->place, index->journal);
    l->traffic = traffic;
    l->reads = index->reads;
    return l;
}

void bp_index_load(struct bp_index *index, struct ox_op *op, enum ox_bucket_traffic traffic)
{
    load_start(index, op, traffic)->thorough = true;
}

void bp_index_skim(struct bp_index *index, struct ox_op *op)
{
    load_start(index, op, OX_BUCKET_READ)->skims = true;
}

// ---- loading all journals

struct preload {
    struct bp_job job;
    struct ox_meta_children pending;
    struct ox_op *loads;
};

static ox_step preload_start(struct ox_seq *s)
{
    struct preload *l = bp_job_of(s);
    l->loads = ox_calloc(l->pending.count, sizeof *l->loads);
    for (size_t i = 0; i < l->pending.count; i++) {
        struct bp_index *index = bp_index_ref(l->job.place, strtoull(l->pending.names[i], NULL, 16));
        ox_seq_fork(s, &l->loads[i], "bucket.preload.index");
        bp_index_load(index, &l->loads[i], OX_BUCKET_READ);
        bp_index_unref(&index);
    }
    return OX_JOIN(s, ox_seq_end);
}

static ox_step preload_list(struct ox_seq *s)
{
    struct preload *l = bp_job_of(s);
    ox_seq_bind(s, &l->pending.op, "bucket.preload.list");
    ox_meta_childrenf(l->job.place->meta, &l->pending, "%s/pending", l->job.place->root);
    return OX_THEN(s, preload_start);
}

static void preload_fini(struct bp_job *job)
{
    struct preload *l = CONTAINER_OF(job, struct preload, job);
    ox_meta_children_fini(&l->pending);
    ox_free(l->loads);
}

void bp_indexes_preload(struct bp_place *p, struct ox_op *op)
{
    (void)bp_job_start(p, sizeof(struct preload), op, "bucket.preload", preload_list, preload_fini);
}
