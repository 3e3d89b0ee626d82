// index.c - the extents of each ledger in a journal, from its writer or from the footers.
#include "ledger/bucket/core/index.h"

#include <stdlib.h>
#include <string.h>

#include "base/sets/search.h"
#include "ledger/bucket/core/objects.h"

#define INDEX_LIFE_NS (60 * OX_SEC)
#define LOAD_BATCH 64u // footers that are read at once

static void index_free(struct bp_index *index)
{
    OX_ASSERT(index->refs == 0);
    bp_index_trim(index, UINT32_MAX);
    ox_timer_stop(&index->expiry);
    ox_map_remove(&index->place->indexes, &index->node);
    bp_journal_node_fini(&index->state);
    ox_ranges_fini(&index->idle);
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

static void index_insert(struct bp_index *index, const struct bp_section *section)
{
    struct bp_trail *trail = bp_index_find(index, section->ledger.nonce);
    if (!trail) {
        trail = ox_malloc(sizeof *trail);
        trail->ledger = section->ledger;
        ox_map_put_u64(&index->trails, &trail->node, section->ledger.nonce);
    }
    struct bp_extents *list = &trail->extents;
    size_t at = section->extent.first >= bp_extents_end(list) ? list->count : bp_extents_seek(list, section->extent.first);
    OX_RESERVE(list->items, list->cap, list->count + 1);
    memmove(list->items + at + 1, list->items + at, (list->count++ - at) * sizeof *list->items);
    list->items[at] = section->extent;
    index->bytes += section->extent.bytes;
    index->extent_count++;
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
        index_insert(index, &footer->sections[i]);
}

void bp_index_trim(struct bp_index *index, uint32_t trimmed)
{
    if (trimmed <= index->trimmed)
        return;
    index->trimmed = trimmed;
    index->loaded = OX_MAX(index->loaded, trimmed);
    OX_MAP_EACH_OF(&index->trails, struct bp_trail, node, trail) {
        size_t count = 0;
        for (; count < trail->extents.count && trail->extents.items[count].object <= trimmed; count++)
            index->bytes -= trail->extents.items[count].bytes;
        index->extent_count -= count;
        bp_extents_drop(&trail->extents, count);
        if (trail->extents.count == 0) {
            ox_map_remove(&index->trails, &trail->node);
            ox_free(trail);
        }
    }
    size_t kept = 0;
    for (size_t i = 0; i < index->hole_count; i++)
        if (index->holes[i] > trimmed)
            index->holes[kept++] = index->holes[i];
    index->hole_count = kept;
}

void bp_index_reset(struct bp_index *index, struct bp_journal_node *give_state)
{
    OX_ASSERT(!index->loading);
    bp_index_trim(index, UINT32_MAX);
    bp_journal_node_fini(&index->state);
    index->rehearsing = give_state != NULL;
    if (give_state) {
        index->state = *give_state;
        *give_state = (struct bp_journal_node){0};
    }
    index->trimmed = index->loaded = index->state.trimmed;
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

// ---- loading

struct load {
    struct bp_job job;
    struct bp_index *index;
    enum ox_bucket_traffic traffic;
    uint64_t reads; // of the index, when the call began
    uint32_t known; // the last object of the index, when the read of the node began
    bool leading;   // it has set index->loading
    bool new_holes; // since the node was read; a repack may have deleted those objects meanwhile
    bool rechecked; // the holes that earlier loads have found
    struct ox_meta_get get;
    struct bp_get *batch;
    uint32_t objects[LOAD_BATCH], count; // of the batch
};

static ox_step load_batch(struct ox_seq *s);

static enum ox_err load_take(struct load *l, uint32_t sequence, const struct bp_get *get)
{
    struct bp_index *index = l->index;
    if (get->op.err != OX_OK && get->op.err != OX_E_NOT_FOUND && get->op.err != OX_E_CORRUPT)
        return get->op.err;
    while (bp_journal_node_is_skipped(&index->state, index->loaded + 1))
        index->loaded++;
    if (get->op.err == OX_OK && get->footer.journal == index->journal && get->footer.object == sequence &&
        index_accepts(index, &get->footer))
        bp_index_add(index, &get->footer);
    if (sequence <= index->loaded)
        return OX_OK;
    *OX_APPEND(index->holes, index->hole_count, index->hole_cap) = sequence;
    index->loaded++;
    l->new_holes = true;
    return OX_OK;
}

static ox_step load_apply(struct ox_seq *s)
{
    struct load *l = bp_job_of(s);
    enum ox_err err = OX_OK;
    for (uint32_t i = 0; i < l->count; i++) {
        if (err == OX_OK)
            err = load_take(l, l->objects[i], &l->batch[i]);
        bp_footer_fini(&l->batch[i].footer);
    }
    ox_free(l->batch);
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
    if (l->index->rehearsing)
        return OX_GOTO(s, load_batch);
    ox_seq_bind(s, &l->get.op, "bucket.index.node");
    ox_meta_get(l->job.place->meta, &l->get, path);
    return OX_WAIT(s, load_node_read);
}

// Each load looks at the first holes again, because their objects may have been put back.
static void load_choose(struct load *l)
{
    const struct bp_index *index = l->index;
    l->count = 0;
    for (size_t i = 0; !l->rechecked && i < index->hole_count && l->count < LOAD_BATCH; i++)
        if (!bp_journal_node_is_lost(&index->state, index->holes[i]))
            l->objects[l->count++] = index->holes[i];
    l->rechecked = true;
    for (uint32_t object = index->loaded + 1; object <= index->state.head && l->count < LOAD_BATCH; object++)
        if (!bp_journal_node_is_skipped(&index->state, object))
            l->objects[l->count++] = object;
}

static ox_step load_batch(struct ox_seq *s)
{
    struct load *l = bp_job_of(s);
    const struct bp_index *index = l->index;
    if (l->new_holes)
        return OX_GOTO(s, load_node);
    load_choose(l);
    if (l->count == 0)
        return OX_FINISH(s, OX_OK);
    l->batch = ox_calloc(l->count, sizeof *l->batch);
    for (uint32_t i = 0; i < l->count; i++) {
        l->batch[i].traffic = l->traffic;
        bp_journal_key(l->batch[i].key, index->journal, l->objects[i]);
        ox_seq_fork(s, &l->batch[i].op, "bucket.index.footer");
        bp_get_footer(l->job.place, &l->batch[i]);
    }
    return OX_JOIN(s, load_apply);
}

// Those that waited for a load share its failure, or each of them would wait for the same timeout in turn.
static ox_step load_begin(struct ox_seq *s)
{
    struct load *l = bp_job_of(s);
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err);
    if (l->index->loading)
        return OX_PARK(s, &l->index->loaders, OX_FOREVER, load_begin);
    if (l->index->reads_completed > l->reads) // a load that read the node after this call began has completed
        return OX_FINISH(s, OX_OK);
    l->leading = l->index->loading = true;
    return OX_GOTO(s, load_node);
}

static void load_fini(struct bp_job *job)
{
    struct load *l = CONTAINER_OF(job, struct load, job);
    if (l->leading) {
        l->index->loading = false;
        if (job->seq.err == OX_OK)
            l->index->reads_completed = l->index->reads;
        ox_op_finish_all(&l->index->loaders, job->seq.err);
    }
    bp_index_unref(&l->index);
}

void bp_index_load(struct bp_index *index, struct ox_op *op, enum ox_bucket_traffic traffic)
{
    struct load *l = bp_job_start(index->place, sizeof *l, op, "bucket.index", load_begin, load_fini);
    l->index = bp_index_ref(index->place, index->journal);
    l->traffic = traffic;
    l->reads = index->reads;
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
