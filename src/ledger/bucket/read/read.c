// read.c - reads entries extent by extent, and prefetches the extents that come next.
#include "ledger/bucket/read/read.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "ledger/bucket/core/edit.h"
#include "ledger/bucket/read/cache.h"
#include "ledger/bucket/read/neighbours.h"

#define AHEAD_BYTES (8u << 20) // beyond a read that continues the previous one
#define AHEAD_EXTENTS 32u
#define END_OBJECTS 84u // the 20 s between two snapshots (mledger/replay.h); half as many if rows acknowledged
#define END_BYTES (128u << 10)
#define PIECE_RECORDS_MIN 8u // the record at the end of a piece is fetched twice
#define STRIPE_OBJECTS 16u
#define STRIPE_EXTENTS_MIN 8u

struct reading {
    struct bp_job job;
    struct bp_ledger *ledger;
    struct ox_read *op;
    int64_t next, last; // the entries that are left
    uint64_t bytes;     // of those that it has
    size_t cap;         // of op->entries
    size_t shared;      // extents in journal objects that it has fetched
    bool sequential;
    struct bp_extent extent; // that holds `next`
    uint32_t skipped; // its bytes before the range that is fetched; unless that is 0, the range begins with `next`
    struct bp_fetch fetch;
    struct bp_edit edit;
    uint64_t least;    // the bytes to fetch from `next` on, after a piece that did not yield that entry; otherwise 0
    int64_t refreshed; // the entry for which the node was read again, or -1
    int64_t refetched; // the entry for which a damaged range was fetched again, or -1
};

static ox_step reading_locate(struct ox_seq *s);

struct ox_ledger *bp_ledger_hand_out(struct bp_ledger *l, bool writer)
{
    if (l->since == 0)
        l->since = bp_cache_serial(l->place->cache);
    bp_info_fill(&l->handle.info, l->ref.id, &l->node);
    ox_ledger_attach(&l->handle, &l->place->place, writer);
    bp_neighbours_add(l);
    return &l->handle;
}

void bp_ledger_take_back(struct bp_ledger *l)
{
    bp_cache_leave(l->place->cache, l);
    bp_neighbours_remove(l);
    ox_ledger_detach(&l->handle);
}

void bp_prefetch_end(const struct bp_index *index, uint64_t nonce, uint64_t since)
{
    const struct bp_trail *trail = bp_index_find(index, nonce);
    uint32_t objects = index->state.rows == BP_ROWS_RESCUED ? END_OBJECTS / 2 + BP_UNCOMMITTED_MAX : END_OBJECTS;
    uint64_t bytes = 0;
    for (size_t i = trail ? trail->extents.count : 0; i-- > 0;) {
        const struct bp_extent *extent = &trail->extents.items[i];
        struct bp_range range = {
            .offset = extent->offset, .bytes = extent->bytes, .since = since, .shared = true, .wide = true};
        bp_journal_key(range.key, index->journal, extent->object);
        bytes += extent->bytes;
        if (index->loaded - extent->object >= objects || bytes > END_BYTES || !bp_cache_prefetch(index->place->cache, &range))
            return;
    }
}

// The extent that holds an entry, or NULL if the handle knows of none.
static const struct bp_extent *reading_find(const struct reading *r, int64_t entry, struct bp_range *ret_range)
{
    const struct bp_ledger *l = r->ledger;
    bool packed = entry < bp_extents_end(&l->node.packed);
    const struct bp_extents *list = packed ? &l->node.packed : bp_ledger_tail(l);
    size_t at = bp_extents_seek(list, entry);
    if (at == list->count || list->items[at].first > entry)
        return NULL;
    const struct bp_extent *extent = &list->items[at];
    *ret_range = (struct bp_range){.offset = extent->offset, .bytes = extent->bytes, .since = l->since, .shared = !packed};
    if (r->op->mode != OX_FETCH_FRESH) {
        ret_range->since = l->damaged;
        ret_range->ledger = l;
        ret_range->object = extent->object;
    }
    if (packed)
        bp_node_chunk_key(ret_range->key, &l->node, l->ref.id, at);
    else
        bp_journal_key(ret_range->key, l->node.journal, extent->object);
    return extent;
}

static ox_step reading_fail(struct reading *r, enum ox_err err, const char *cause)
{
    bp_explain(r->op->where, "ledger %" PRId64 " entry %" PRId64 ": %s", r->ledger->ref.id, r->next, cause);
    return OX_FINISH(&r->job.seq, err);
}

// ---- an entry that is not where the handle expects it may have been repacked

static enum ox_err refresh_check(struct bp_edit *e)
{
    e->action = BP_CONFIRM;
    return e->node.state == BP_DELETING ? OX_E_NO_LEDGER : OX_OK;
}

static ox_step reading_refreshed(struct ox_seq *s)
{
    struct reading *r = bp_job_of(s);
    struct bp_range range;
    bp_ledger_take_node(r->ledger, &r->edit.node);
    r->refreshed = r->next;
    if (r->fetch.op.err == OX_E_NOT_FOUND && reading_find(r, r->next, &range) && strcmp(range.key, r->fetch.range.key) == 0)
        return reading_fail(r, OX_E_CORRUPT, r->fetch.why);
    return OX_GOTO(s, reading_locate);
}

static ox_step reading_refresh(struct ox_seq *s)
{
    struct reading *r = bp_job_of(s);
    ox_seq_bind(s, &r->edit.op, "bucket.read.refresh");
    bp_edit(r->job.place, &r->edit, r->ledger->ref, refresh_check);
    return OX_THEN(s, reading_refreshed);
}

// ---- taking entries from a range

static bool reading_is_complete(const struct reading *r)
{
    return r->next > r->last || (r->op->count > 0 && r->bytes >= r->op->bytes_max);
}

// The offset of the record of `next` in its extent, if the last read ended there. Otherwise 0.
static uint32_t reading_resume_offset(const struct reading *r)
{
    const struct bp_ledger *l = r->ledger;
    bool continues = l->next_read == r->next && l->resume.start == r->extent.first && l->resume.object == r->extent.object;
    return continues && l->resume.offset < r->extent.bytes ? l->resume.offset : 0;
}

// The offset of the record of `next`. SIZE_MAX if damage hides it.
static size_t reading_seek(const struct reading *r, struct ox_buf records)
{
    if (r->skipped > 0)
        return 0;
    uint32_t resumed = reading_resume_offset(r);
    if (resumed > 0 && resumed <= records.len)
        return resumed;
    size_t offset = 0;
    for (int64_t entry = r->extent.first; entry < r->next; entry++) {
        size_t bytes = bp_record_bytes(records, offset);
        if (bytes == 0)
            return SIZE_MAX;
        offset += bytes;
    }
    return offset;
}

// The result gets a copy, so that entries which a consumer holds do not keep whole blocks in memory.
static void reading_copy(struct reading *r, struct ox_buf records, size_t from, size_t to, size_t first)
{
    if (from == to)
        return;
    struct ox_buf copy = ox_buf_copy(records.data + from, to - from);
    for (size_t i = first, offset = 0; i < r->op->count; i++) {
        size_t bytes = bp_record_bytes(copy, offset);
        r->op->entries[i] = ox_buf_sub(copy, offset + BP_RECORD_HEAD_BYTES, bytes - BP_RECORD_HEAD_BYTES);
        offset += bytes;
    }
    ox_buf_unref(&copy);
}

// False if it stopped at a record that is damaged or incomplete.
static bool reading_take(struct reading *r, struct ox_buf records)
{
    struct bp_ledger *l = r->ledger;
    size_t from = reading_seek(r, records), to = from, first = r->op->count;
    bool intact = from != SIZE_MAX;
    while (intact && r->next < bp_extent_end(&r->extent) && !reading_is_complete(r)) {
        size_t bytes = bp_record_bytes(records, to);
        intact = bytes > 0 && bp_record_valid(records.data + to, l->ref.nonce, r->next);
        if (intact) {
            *OX_APPEND(r->op->entries, r->op->count, r->cap) = ox_buf_empty();
            r->bytes += bytes - BP_RECORD_HEAD_BYTES;
            r->next++;
            to += bytes;
        }
    }
    reading_copy(r, records, from, to, first);
    l->next_read = r->next;
    l->resume.start = r->extent.first;
    l->resume.object = r->extent.object;
    l->resume.offset = from == SIZE_MAX || (to == from && r->fetch.range.piece == 0) ? 0 : r->skipped + (uint32_t)to;
    return intact;
}

// Damage may have happened in transit, so only the second failure counts.
static ox_step reading_damaged(struct reading *r)
{
    char cause[BP_WHY_BYTES];
    if (r->refetched != r->next) {
        r->refetched = r->next;
        r->ledger->since = r->ledger->damaged = bp_cache_serial(r->job.place->cache);
        return OX_GOTO(&r->job.seq, reading_locate);
    }
    snprintf(cause, sizeof cause, "object %s is damaged", r->fetch.range.key);
    return reading_fail(r, OX_E_CORRUPT, cause);
}

static ox_step reading_fetched(struct ox_seq *s)
{
    struct reading *r = bp_job_of(s);
    if (s->err == OX_E_NOT_FOUND)
        return OX_GOTO(s, reading_refresh);
    if (s->err != OX_OK)
        return reading_fail(r, s->err, r->fetch.why);
    int64_t first = r->next;
    bool intact = reading_take(r, r->fetch.data);
    r->least = r->next == first ? 2 * OX_MAX(r->fetch.data.len, r->fetch.range.least) : 0;
    ox_buf_unref(&r->fetch.data);
    if (!intact && r->fetch.range.piece == 0)
        return reading_damaged(r);
    if (r->op->mode != OX_FETCH_AHEAD && (!intact || r->next == bp_extent_end(&r->extent)))
        bp_cache_pass(r->job.place->cache, &r->fetch.range);
    return reading_is_complete(r) ? OX_FINISH(s, OX_OK) : OX_GOTO(s, reading_locate);
}

// The bytes that the read may still return.
static uint64_t reading_room(const struct reading *r)
{
    return r->op->bytes_max - OX_MIN(r->bytes, r->op->bytes_max);
}

// Prefetches the rest of this read and, for a reader that goes through the ledger in order, its share of what follows.
static void reading_prefetch(const struct reading *r)
{
    uint64_t share = bp_cache_share(r->job.place->cache), room = reading_room(r), bytes = r->fetch.range.bytes;
    int64_t entry = bp_extent_end(&r->extent);
    for (unsigned i = 0; i < AHEAD_EXTENTS && bytes - r->fetch.range.bytes < AHEAD_BYTES; i++) {
        struct bp_range range;
        const struct bp_extent *extent = entry <= r->ledger->handle.info.last_entry ? reading_find(r, entry, &range) : NULL;
        if (!extent)
            return;
        bool is_needed = entry <= r->last && bytes < room;
        bytes += extent->bytes;
        bool fits = is_needed ? bytes - OX_MIN(bytes, room) <= share : r->sequential && bytes <= share;
        if (!fits || !bp_cache_prefetch(r->job.place->cache, &range))
            return;
        entry = bp_extent_end(extent);
    }
}

// With more readers than the cache has blocks, the rest of a block would be evicted before its reader returns.
// A reader that knows where its next record is therefore fetches from there, and no more than it needs or may keep.
static void reading_narrow(struct reading *r)
{
    struct bp_range *range = &r->fetch.range;
    r->skipped = range->shared ? 0 : reading_resume_offset(r);
    range->offset += r->skipped;
    range->bytes -= r->skipped;
    if (range->shared || r->least >= range->bytes || (r->skipped == 0 && r->next != r->extent.first))
        return;
    uint64_t record = r->extent.bytes / r->extent.count + 1;
    uint64_t entries = (uint64_t)OX_MIN(r->last + 1 - r->next, r->extent.count);
    uint64_t needed = OX_MIN(reading_room(r), entries * record) + 2 * record;
    uint64_t piece = OX_MAX(OX_MAX(needed, bp_cache_share(r->job.place->cache)), PIECE_RECORDS_MIN * record);
    range->piece = (uint32_t)OX_MIN(OX_MAX(piece, r->least), range->bytes);
    range->least = (uint32_t)OX_MIN(OX_MAX(PIECE_RECORDS_MIN / 2 * record, r->least), range->bytes);
}

static ox_step reading_take_kept(struct reading *r, const struct bp_kept *kept)
{
    r->extent = kept->extent;
    r->skipped = 0;
    if (!reading_take(r, kept->records))
        return reading_fail(r, OX_E_CORRUPT, "the writer's copy in memory is damaged");
    return reading_is_complete(r) ? OX_FINISH(&r->job.seq, OX_OK) : OX_GOTO(&r->job.seq, reading_locate);
}

// A read of many journal objects ends at a multiple of STRIPE_OBJECTS. Readers of different ledgers that take turns then
// need the same few objects. Otherwise each would pull the whole journal through the cache.
static bool reading_leaves_stripe(const struct reading *r, const struct bp_extent *next)
{
    return r->shared >= STRIPE_EXTENTS_MIN && r->op->count > 0 && r->op->bytes_max != UINT64_MAX &&
           next->object / STRIPE_OBJECTS != r->extent.object / STRIPE_OBJECTS;
}

static ox_step reading_locate(struct ox_seq *s)
{
    struct reading *r = bp_job_of(s);
    const struct bp_kept *kept = bp_ledger_find_kept(r->ledger, r->next);
    if (kept)
        return reading_take_kept(r, kept);
    const struct bp_extent *extent = reading_find(r, r->next, &r->fetch.range);
    if (!extent && r->refreshed == r->next)
        return reading_fail(r, OX_E_CORRUPT, "the journal object that held it is lost");
    if (!extent)
        return OX_GOTO(s, reading_refresh);
    if (reading_leaves_stripe(r, extent))
        return OX_FINISH(s, OX_OK);
    r->extent = *extent;
    reading_narrow(r);
    ox_seq_bind(s, &r->fetch.op, "bucket.read.fetch");
    bp_cache_fetch(r->job.place->cache, &r->fetch);
    if (r->shared % STRIPE_OBJECTS == 0 || extent->bytes > AHEAD_BYTES / AHEAD_EXTENTS) // else it is far enough ahead
        reading_prefetch(r);
    r->shared += r->fetch.range.shared;
    return OX_WAIT(s, reading_fetched);
}

static void reading_fini(struct bp_job *job)
{
    struct reading *r = CONTAINER_OF(job, struct reading, job);
    if (job->seq.err != OX_OK)
        ox_read_fini(r->op);
    if (r->next > r->ledger->handle.info.last_entry)
        bp_cache_leave(job->place->cache, r->ledger);
    bp_node_fini(&r->edit.node);
    bp_ledger_unref(r->ledger);
}

void bp_read(struct ox_ledger *handle, struct ox_read *op)
{
    struct bp_ledger *l = bp_ledger_of(handle);
    if (op->first < 0 || op->first > op->last || op->first > handle->info.last_entry) {
        ox_op_finish(&op->op, OX_E_NO_ENTRY);
        return;
    }
    struct reading *r =
        bp_job_busy(bp_job_start(l->place, sizeof *r, &op->op, "bucket.read", reading_locate, reading_fini));
    r->ledger = bp_ledger_ref(l);
    r->op = op;
    r->next = op->first;
    r->last = OX_MIN(op->last, handle->info.last_entry);
    r->sequential = op->first == l->next_read;
    r->refreshed = r->refetched = -1;
    if (r->sequential || r->last > r->next)
        bp_cache_join(l->place->cache, l);
}
