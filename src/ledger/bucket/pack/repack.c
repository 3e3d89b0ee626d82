// repack.c - divides a journal's ledgers into groups, repacks each, and then trims the journal.
#include "ledger/bucket/pack/repack.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/sets/search.h"
#include "bucket/retry.h"
#include "ledger/bucket/core/note.h"
#include "ledger/bucket/core/objects.h"
#include "ledger/bucket/core/touch.h"
#include "ledger/bucket/pack/group.h"
#include "metastore/rows.h"

#define GROUP_LEDGERS_MAX 4096u
#define GROUP_EXTENTS_MAX 500000u
#define WRITTEN_RANGES_MAX 50000u
#define GROUP_RANGE_BYTES (320u << 10) // a group's share of each object, beyond which a larger group saves little

struct repack {
    struct bp_job job;
    struct bp_index *index;
    uint32_t from, to;         // it repacks the objects after `from` and up to `to`
    uint32_t hole;             // the object at which it must stop, or 0
    struct ox_ranges *damaged; // the result of a check; NULL in a repack
    struct bp_ref *ledgers;
    size_t ledger_count, next;
    int64_t resume; // the first entry of ledgers[next] that has not been in a group
    struct bp_group group;
    struct bp_keys garbage; // to delete after the trim; at first only the groups' orphans
    enum ox_err err;        // of the first group that failed for some of its ledgers
    char why[BP_WHY_BYTES];
    struct ox_ranges written; // for the note of the trim
    struct bp_touch touch;    // the ledgers in the objects, while that note waits for the generation
    struct bp_get noted;      // the note of the previous trim
    struct ox_op op;
    struct ox_meta_update update;
    struct ox_rows_call rows;
    struct ox_meta_del retire;
};

static ox_step repack_group(struct ox_seq *s);

// ---- the end

static ox_step repack_retired(struct ox_seq *s)
{
    return OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_OK : s->err);
}

static ox_step repack_rows_trimmed(struct ox_seq *s)
{
    struct repack *r = bp_job_of(s);
    if (s->err != OX_OK && s->err != OX_E_UNSUPPORTED)
        return OX_FINISH(s, s->err);
    OX_CLEANUP(ox_free_ptr)
    char *path = bp_journal_path(r->job.place, "pending", r->index->journal);
    ox_seq_bind(s, &r->retire.op, "bucket.repack.retire");
    ox_meta_del(r->job.place->meta, &r->retire, path, OX_META_ANY);
    return OX_WAIT(s, repack_retired);
}

static ox_step repack_retire(struct ox_seq *s)
{
    struct repack *r = bp_job_of(s);
    const struct bp_index *index = r->index;
    if (r->hole) {
        char key[BP_KEY_BYTES];
        bp_journal_key(key, index->journal, r->hole);
        snprintf(r->why, sizeof r->why, "object %s is missing, or its footer is damaged", key);
        return OX_FINISH(s, OX_E_CORRUPT);
    }
    if (!index->state.sealed || index->trimmed < index->state.head)
        return OX_FINISH(s, OX_OK);
    r->rows = (struct ox_rows_call){.kind = OX_ROWS_TRIM, .journal = index->journal, .object = UINT32_MAX};
    ox_seq_bind(s, &r->rows.op, "bucket.repack.rows");
    ox_meta_rows(r->job.place->meta, &r->rows);
    return OX_WAIT(s, repack_rows_trimmed);
}

static ox_step repack_delete(struct ox_seq *s)
{
    struct repack *r = bp_job_of(s);
    char key[BP_KEY_BYTES];
    OX_CRASHPOINT(s->loop, "bucket.repack.after_trim");
    bp_index_trim(r->index, r->to);
    for (uint32_t object = r->from + 1; object <= r->to; object++) {
        bp_journal_key(key, r->index->journal, object);
        bp_keys_add(&r->garbage, key);
    }
    bp_key_format(key, (struct bp_key){BP_KEY_TRIMMED, r->from, .journal = r->index->journal}); // the new note replaces it
    bp_keys_add(&r->garbage, key);
    ox_seq_bind(s, &r->op, "bucket.repack.delete");
    bp_delete_objects(r->job.place, &r->op, &r->garbage);
    return OX_THEN(s, repack_retire);
}

static enum ox_err repack_trim_change(struct ox_meta_update *u)
{
    const struct repack *r = CONTAINER_OF(u, struct repack, update);
    OX_CLEANUP(bp_journal_node_fini)
    struct bp_journal_node node = {0};
    enum ox_err err = bp_journal_node_decode(u->value, &node);
    if (err != OX_OK || node.trimmed >= r->to)
        return err;
    if (node.head < r->to)
        return OX_E_CORRUPT;
    node.trimmed = r->to;
    return ox_meta_update_put(u, bp_journal_node_encode(&node));
}

static ox_step repack_trim(struct ox_seq *s)
{
    struct repack *r = bp_job_of(s);
    bp_touch_end(r->job.place, &r->touch, s->err == OX_OK);
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err);
    bp_journal_update(&r->job, &r->update, r->index->journal, repack_trim_change);
    return OX_THEN(s, repack_delete);
}

// Bounds the note of a journal that has had very many ledgers, by closing the oldest gaps that have no idle ledger.
static void repack_bound_written(struct repack *r)
{
    for (size_t i = 1; i < r->written.count && r->written.count > WRITTEN_RANGES_MAX;) {
        int64_t first = r->written.items[i - 1].last + 1, last = r->written.items[i].first - 1;
        if (ox_ranges_count_in(&r->index->idle, first, last) > 0)
            i++;
        else
            ox_ranges_add(&r->written, first, last);
    }
}

// Without the note, a restore would take the deleted objects for lost.
static ox_step repack_note_trim(struct ox_seq *s)
{
    struct repack *r = bp_job_of(s);
    if (r->err != OX_OK)
        return OX_FINISH(s, r->err);
    if (r->from > 0 && r->noted.data.len == 0 && r->index->trimmed > r->from) // another repack has replaced that note
        return OX_FINISH(s, OX_E_CONFLICT);
    bp_touch_begin(r->job.place, &r->touch, &r->written);
    if (r->from > 0)
        bp_written_decode(r->noted.data, &r->written);
    if (!r->index->state.sealed) // only the writer knows the idle ledgers
        repack_bound_written(r);
    struct bp_key note = {BP_KEY_TRIMMED, r->to, .journal = r->index->journal};
    ox_seq_bind(s, &r->op, "bucket.repack.note_trim");
    bp_note_with(r->job.place, &r->op, note, bp_written_encode(&r->written));
    return OX_WAIT(s, repack_trim);
}

// A ledger without a node was taken for deleted. The load fails if the metadata has gone back instead.
static ox_step repack_confirm(struct ox_seq *s)
{
    struct repack *r = bp_job_of(s);
    if (r->damaged)
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &r->op, "bucket.repack.confirm");
    bp_index_load(r->index, &r->op, OX_BUCKET_BACKGROUND);
    return OX_THEN(s, repack_note_trim);
}

// ---- the groups

// Each group costs one request for each object. A window with few objects can therefore do with half the memory.
static uint64_t repack_group_bytes(const struct repack *r)
{
    uint64_t max = r->job.place->config.repack_bytes;
    return OX_MIN(max, OX_MAX(max / 2, (uint64_t)(r->to - r->from) * GROUP_RANGE_BYTES));
}

// Adds the next ledger to the group and takes its size from *room. False if the group is full. Only a ledger that is
// too large for a whole group is split.
static bool repack_add_piece(struct repack *r, uint64_t *room, size_t *extent_count)
{
    const struct bp_trail *trail = bp_index_find(r->index, r->ledgers[r->next].nonce);
    const struct bp_extents *all = trail ? &trail->extents : &(const struct bp_extents){0};
    size_t from = bp_extents_seek(all, r->resume), end = OX_LOWER_BOUND(i, all->count, all->items[i].object <= r->to);
    size_t to = from;
    uint64_t bytes = 0;
    for (; to < end && (bytes + all->items[to].bytes <= *room || (to == from && r->group.count == 0)); to++)
        bytes += all->items[to].bytes;
    if (to < end && r->group.count > 0)
        return false;
    if (to > from) {
        struct bp_extents extents = {ox_memdup(all->items + from, (to - from) * sizeof *all->items), to - from, to - from};
        *OX_APPEND(r->group.pieces, r->group.count, r->group.cap) = (struct bp_piece){r->ledgers[r->next], extents};
    }
    *room -= OX_MIN(bytes, *room);
    *extent_count += to - from;
    r->resume = to < end ? all->items[to].first : 0;
    r->next += to >= end;
    return to >= end && r->group.count < GROUP_LEDGERS_MAX && *extent_count < GROUP_EXTENTS_MAX;
}

static ox_step repack_group_done(struct ox_seq *s)
{
    struct repack *r = bp_job_of(s);
    bool local = s->err == OX_E_CORRUPT || s->err == OX_E_CONFLICT;
    r->job.place->repacking = false;
    ox_op_finish_all(&r->job.place->repackers, OX_OK);
    if (s->err != OX_OK && (r->err == OX_OK || !local)) {
        r->err = s->err;
        memcpy(r->why, r->group.why, sizeof r->why);
    }
    return s->err == OX_OK || local ? OX_SLEEP(s, 0, repack_group) : OX_FINISH(s, s->err); // a waiting repack goes first
}

static ox_step repack_group(struct ox_seq *s)
{
    struct repack *r = bp_job_of(s);
    struct bp_place *p = r->job.place;
    if (bp_stopping(p))
        return OX_FINISH(s, OX_E_SHUTDOWN);
    if (p->repacking)
        return OX_PARK(s, &p->repackers, OX_FOREVER, repack_group);
    uint64_t room = repack_group_bytes(r);
    size_t extent_count = 0;
    for (bool more = true; more && r->next < r->ledger_count;)
        more = repack_add_piece(r, &room, &extent_count);
    if (r->group.count == 0) {
        OX_ASSERT(r->next == r->ledger_count);
        return OX_GOTO(s, repack_confirm);
    }
    p->repacking = true;
    r->group.damaged = r->damaged;
    r->group.orphans = &r->garbage;
    ox_seq_bind(s, &r->group.op, "bucket.repack.group");
    bp_group_repack(r->index, &r->group);
    return OX_WAIT(s, repack_group_done);
}

static int repack_compare(const void *a, const void *b)
{
    return bp_ref_compare(*(const struct bp_ref *)a, *(const struct bp_ref *)b);
}

static ox_step repack_sort(struct ox_seq *s)
{
    struct repack *r = bp_job_of(s);
    const struct bp_index *index = r->index;
    r->ledgers = ox_calloc(ox_map_count(&index->trails), sizeof *r->ledgers);
    OX_MAP_EACH_OF(&index->trails, struct bp_trail, node, trail)
        r->ledgers[r->ledger_count++] = trail->ledger;
    if (r->ledger_count > 0)
        qsort(r->ledgers, r->ledger_count, sizeof *r->ledgers, repack_compare);
    return OX_GOTO(s, repack_group);
}

// A hole that was given up may have had entries of any ledger.
static ox_step repack_find_written(struct ox_seq *s)
{
    struct repack *r = bp_job_of(s);
    const struct bp_index *index = r->index;
    if (index->hole_count > 0 && index->holes[0] <= r->to)
        ox_ranges_add(&r->written, 0, INT64_MAX);
    OX_MAP_EACH_OF(&index->trails, const struct bp_trail, node, trail) {
        if (trail->extents.items[0].object <= r->to)
            ox_ranges_add(&r->written, trail->ledger.id, trail->ledger.id);
    }
    if (r->from == 0)
        return OX_GOTO(s, repack_sort);
    r->noted.traffic = OX_BUCKET_BACKGROUND;
    ox_seq_bind(s, &r->noted.op, "bucket.repack.noted");
    bp_get_note(r->job.place, &r->noted, (struct bp_key){BP_KEY_TRIMMED, r->from, .journal = index->journal});
    return OX_THEN(s, repack_sort);
}

// Nothing shows which ledgers had entries in a hole, so no object from there on is deleted.
static ox_step repack_plan(struct ox_seq *s)
{
    struct repack *r = bp_job_of(s);
    const struct bp_index *index = r->index;
    r->hole = bp_index_hole(index, 0);
    r->from = index->trimmed;
    r->to = r->hole ? r->hole - 1 : index->loaded;
    if (r->to <= r->from)
        return OX_GOTO(s, repack_retire);
    return repack_find_written(s);
}

static ox_step repack_note_seal(struct ox_seq *s)
{
    struct repack *r = bp_job_of(s);
    if (!r->index->state.sealed)
        return OX_GOTO(s, repack_plan);
    ox_seq_bind(s, &r->op, "bucket.repack.note_seal");
    bp_note(r->job.place, &r->op, (struct bp_key){BP_KEY_SEALED, r->index->state.head, .journal = r->index->journal});
    return OX_THEN(s, repack_plan);
}

static ox_step repack_load(struct ox_seq *s)
{
    struct repack *r = bp_job_of(s);
    ox_seq_bind(s, &r->op, "bucket.repack.load");
    bp_index_load(r->index, &r->op, OX_BUCKET_BACKGROUND);
    return OX_THEN(s, repack_note_seal);
}

static void repack_fini(struct bp_job *job)
{
    struct repack *r = CONTAINER_OF(job, struct repack, job);
    struct bp_place *p = job->place;
    enum ox_err err = job->seq.err;
    if (err != OX_OK && err != OX_E_CONFLICT && !r->damaged && !bp_stopping(p)) {
        const struct ox_bucket_seen *seen = ox_bucket_retry_seen(p->bucket);
        bool refused = err == OX_E_BUCKET_DENIED || err == OX_E_BUCKET_MISCONFIGURED;
        const char *why = refused && !*r->why ? seen->refusals[seen->last_refused] : r->why;
        p->repack_failures.value++;
        ox_warn(p->place.loop->log, "bucket.repack.failed", "place=%s journal=%016" PRIx64 " error=%s why=" OX_LOG_Q,
                p->place.name, r->index->journal, ox_err_name(err), *why ? why : ox_err_text(err));
    }
    bp_index_unref(&r->index);
    bp_keys_fini(&r->garbage);
    ox_ranges_fini(&r->written);
    ox_buf_unref(&r->noted.data);
    ox_free(r->ledgers);
    ox_free(r->group.pieces);
}

void bp_repack(struct bp_index *index, struct ox_op *op)
{
    struct repack *r = bp_job_start(index->place, sizeof *r, op, "bucket.repack", repack_load, repack_fini);
    r->index = bp_index_ref(index->place, index->journal);
}

void bp_repack_check(struct bp_index *index, struct ox_op *op, struct ox_ranges *damaged)
{
    struct repack *r = bp_job_start(index->place, sizeof *r, op, "bucket.repack.check", repack_sort, repack_fini);
    r->index = bp_index_ref(index->place, index->journal);
    r->from = index->trimmed;
    r->to = index->loaded;
    r->damaged = damaged;
}
