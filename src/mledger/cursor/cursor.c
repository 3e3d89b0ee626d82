// cursor.c - what a cursor knows in memory: the mark-delete position, acknowledged entries behind it, the backlog.
#include "mledger/cursor/cursor_impl.h"

#include <string.h>

#include "base/sets/search.h"
#include "mledger/cursor_ranges.h"
#include "mledger/nodes/named.h"
#include "mledger/replaced.h"
#include "mledger/state_cursor.h"

struct cursor_impl *cursor_impl(const struct ox_cursor *c)
{
    struct cursor_impl *impl = (struct cursor_impl *)c->impl;
    OX_ASSERT(impl->magic == CURSOR_MAGIC);
    return impl;
}

static void cursor_timer(struct ox_timer *t)
{
    struct cursor_impl *impl = CONTAINER_OF(t, struct cursor_impl, timer);
    cursor_schedule(impl->cursor);
}

struct ox_cursor *cursor_new(struct ox_mledger *ml, const char *name, bool durable, struct ox_pos mark_delete)
{
    struct ox_cursor *c = ox_malloc(sizeof *c);
    struct cursor_impl *impl = ox_malloc(sizeof *impl);
    c->ml = ml;
    c->impl = impl;
    c->name = ox_strdup(name);
    c->durable = durable;
    c->state = OX_CURSOR_NO_LEDGER;
    c->mark_delete = mark_delete;
    c->read = cursor_after(ml, mark_delete);
    c->cursor_ledger = -1;
    c->last_active_ms = ox_wall_ms(ml->factory->loop);
    impl->magic = CURSOR_MAGIC;
    impl->path = ml_child_path(ml->path, name);
    impl->node_version = OX_META_ABSENT;
    impl->where.id = impl->where.physical = -1;
    impl->changes.base = -1;
    impl->cursor = c;
    ox_list_init(&impl->acks);
    ox_list_init(&impl->watchers);
    impl->stored_audited = OX_POS_EARLIEST;
    ox_timer_init(&impl->timer, ml->factory->loop, cursor_timer);
    ox_list_push_back(&ml->cursors, &c->link);
    if (durable)
        ml_follower_init(&impl->follower, &cursor_follower_ops, ml, c->name);
    return c;
}

// True for a position before the log, whose entry the compacted ledger may still hold.
static bool cursor_is_trimmed(const struct ox_mledger *ml, struct ox_pos p)
{
    return ml->compacted && p.ledger < ox_ml_first(ml).ledger;
}

struct ox_pos cursor_after(const struct ox_mledger *ml, struct ox_pos mark_delete)
{
    bool gone = cursor_is_trimmed(ml, mark_delete);
    return gone ? (struct ox_pos){mark_delete.ledger, mark_delete.entry + 1} : ox_ml_next(ml, mark_delete);
}

// Of several lost ledgers with no surviving one between them, only the newest has a gap.
static bool cursor_is_lost_horizon(const struct ox_cursor *c, struct ox_pos p)
{
    const struct ox_mledger *ml = c->ml;
    if (ml->lost.count == 0 || strcmp(c->name, ML_COMPACTION_CURSOR) != 0 || p.entry < 0)
        return false;
    const struct ox_gap *gap = ox_gaps_from(&ml->lost, p);
    size_t at = OX_LOWER_BOUND(i, ml->ledger_count, i < ml->hidden || ml->ledgers[i]->where.id < p.ledger);
    return gap && (ox_gaps_find(&ml->lost, p) || at == ml->ledger_count || ml->ledgers[at]->where.id > gap->ledger);
}

struct ox_pos cursor_clamp(const struct ox_cursor *c, struct ox_pos p)
{
    return cursor_is_lost_horizon(c, p) ? p : ox_ml_clamp(c->ml, p);
}

void cursor_free(struct ox_cursor *c)
{
    struct cursor_impl *impl = cursor_impl(c);
    OX_ASSERT(ox_list_empty(&impl->acks) && !impl->reading && !ox_seq_sleeping(&impl->seq));
    ox_timer_stop(&impl->timer);
    if (c->durable)
        ml_follower_fini(&impl->follower, impl->unloading ? OX_E_NOT_FOUND : OX_E_BUSY);
    ox_list_remove(&c->ml->cursors, &c->link);
    if (impl->handle)
        ox_ledger_release(impl->handle);
    if (impl->new_handle)
        ox_ledger_release(impl->new_handle);
    cursor_drop_blocks(c, 0, c->hole_count);
    cursor_changes_drop(c);
    ox_buf_unref(&impl->first_record);
    ox_buf_unref(&impl->node_value);
    ox_buf_unref(&impl->node_writing);
    ox_buf_unref(&impl->record);
    ox_kv_fini(&c->properties);
    ox_free(c->holes);
    ox_batch_acks_fini(&c->batches);
    ox_kv_fini(&c->position_properties);
    ox_op_finish_all(&impl->watchers, OX_OK);
    ox_free(impl->unacked);
    ox_free(impl->path);
    ox_free(c->name);
    impl->magic = 0;
    ox_free(impl);
    ox_free(c);
}

struct ox_cursor *ox_cursor_find(struct ox_mledger *ml, const char *name)
{
    OX_LIST_EACH_OF(&ml->cursors, struct ox_cursor, link, c)
        if (strcmp(c->name, name) == 0 && c->state != OX_CURSOR_CLOSING && c->state != OX_CURSOR_CLOSED)
            return c;
    return NULL;
}

void cursor_custom(const struct ox_cursor *c, struct ox_kv *ret)
{
    ox_ml_owner(c->ml->factory, c->ml->name, c->name, ret);
}

void cursor_add_hole(struct ox_cursor *c, int64_t ledger, int64_t first, int64_t last)
{
    cursor_add_range(c, ledger, first, last);
    cursor_changes_note_range(c, ledger, (struct ox_range){first, last});
}

static size_t unacked_index(const struct cursor_impl *impl, struct ox_pos p)
{
    return OX_LOWER_BOUND(i, impl->unacked_count, ox_pos_cmp(impl->unacked[i], p) < 0);
}

static bool unacked_has(const struct cursor_impl *impl, struct ox_pos p)
{
    size_t at = unacked_index(impl, p);
    return at < impl->unacked_count && ox_pos_equal(impl->unacked[at], p);
}

static void unacked_remove(struct cursor_impl *impl, size_t at, size_t count)
{
    impl->unacked_count -= count;
    if (count)
        memmove(impl->unacked + at, impl->unacked + at + count, (impl->unacked_count - at) * sizeof *impl->unacked);
}

// True if the log's replacement may have entries after the mark-delete position.
static bool cursor_is_in_replaced(const struct ox_cursor *c)
{
    return ox_ml_is_replaced(c->ml, (struct ox_pos){c->mark_delete.ledger, c->mark_delete.entry + 1});
}

// Replaced entries are not contiguous. Whatever precedes the first one that is unacknowledged or unread is done.
static void cursor_pass_replaced(struct ox_cursor *c)
{
    const struct cursor_impl *impl = cursor_impl(c);
    if (!cursor_is_in_replaced(c))
        return;
    struct ox_pos next = impl->unacked_count ? impl->unacked[0] : c->read;
    if (!cursor_is_trimmed(c->ml, next))
        next = ox_ml_first(c->ml);
    c->mark_delete = ox_pos_max(c->mark_delete, ox_ml_clamp(c->ml, (struct ox_pos){next.ledger, next.entry - 1}));
}

// Steps over acknowledged entries that follow mark_delete without a gap.
static void cursor_advance(struct ox_cursor *c)
{
    struct cursor_impl *impl = cursor_impl(c);
    size_t passed = OX_LOWER_BOUND(i, impl->unacked_count, ox_pos_cmp(impl->unacked[i], c->mark_delete) <= 0);
    unacked_remove(impl, 0, passed);
    if (passed > 0)
        cursor_pass_replaced(c);
    if (cursor_is_trimmed(c->ml, c->mark_delete) && (impl->unacked_count || cursor_is_trimmed(c->ml, c->read)))
        return; // compacted entries before the log are unacknowledged, or may be unread
    for (;;) {
        struct ox_pos next = ox_ml_next(c->ml, c->mark_delete);
        const struct ox_range *range = cursor_range_find(c, next);
        if (!range)
            return;
        c->mark_delete = (struct ox_pos){next.ledger, range->last};
        c->advanced_ms = ox_wall_ms(c->ml->factory->loop);
    }
}

void cursor_settle(struct ox_cursor *c)
{
    cursor_advance(c);
    cursor_drop_passed(c);
    if (ox_pos_cmp(c->read, c->mark_delete) <= 0)
        c->read = cursor_after(c->ml, c->mark_delete);
}

// Answers an acknowledgement from the loop without touching the store.
static void cursor_end_ack(struct ox_cursor_ack *ack, enum ox_err err)
{
    if (ack)
        ox_op_complete(&ack->op, err);
}

// The acknowledgement ends when all changes so far are durable.
static void cursor_queue_ack(struct cursor_impl *impl, struct ox_cursor_ack *ack)
{
    ox_op_begin(&ack->op);
    ack->version = impl->version;
    ox_list_push_back(&impl->acks, &ack->link);
}

void cursor_changed(struct ox_cursor *c, struct ox_cursor_ack *ack)
{
    struct cursor_impl *impl = cursor_impl(c);
    impl->version++;
    ox_op_finish_all(&impl->watchers, OX_OK);
    c->last_active_ms = ox_wall_ms(c->ml->factory->loop);
    if (ack)
        cursor_queue_ack(impl, ack);
    if (c->durable) {
        cursor_schedule(c);
        return;
    }
    impl->stored_version = impl->version;
    cursor_answer(c, OX_OK);
}

struct ox_list *ox_cursor_watchers(const struct ox_cursor *c)
{
    return &cursor_impl(c)->watchers;
}

void cursor_unchanged(struct ox_cursor *c, struct ox_cursor_ack *ack)
{
    struct cursor_impl *impl = cursor_impl(c);
    if (!ack)
        return;
    if (impl->stored_version == impl->version || !c->durable) {
        cursor_end_ack(ack, impl->stored_in_part ? OX_E_NOT_ALLOWED : OX_OK);
        return;
    }
    cursor_queue_ack(impl, ack);
    cursor_schedule(c);
}

enum ox_err cursor_refuses(const struct ox_cursor *c)
{
    if (cursor_impl(c)->failed != OX_OK)
        return cursor_impl(c)->failed;
    return c->state == OX_CURSOR_CLOSING || c->state == OX_CURSOR_CLOSED ? OX_E_CLOSED : OX_OK;
}

// A cursor that has entered another ledger may let go of those behind it.
static void cursor_trim_behind(struct ox_cursor *c, struct ox_pos before)
{
    if (before.ledger != c->mark_delete.ledger)
        ox_mledger_trim(c->ml);
}

void cursor_track_trimmed(struct ox_cursor *c, const struct ox_ml_read *read)
{
    if (!cursor_is_trimmed(c->ml, read->from))
        return;
    struct cursor_impl *impl = cursor_impl(c);
    impl->unacked_count = unacked_index(impl, read->from);
    for (size_t i = 0; i < read->count && cursor_is_trimmed(c->ml, read->entries[i].pos); i++) {
        OX_RESERVE(impl->unacked, impl->unacked_cap, impl->unacked_count + 1);
        impl->unacked[impl->unacked_count++] = read->entries[i].pos;
    }
    struct ox_ml_replacement *replacement = ox_ml_is_replaced(c->ml, c->read) ? c->ml->observer->replacement : NULL;
    impl->replaced_unread = replacement ? replacement->count(replacement, c->read) : 0;
    struct ox_pos before = c->mark_delete;
    cursor_pass_replaced(c);
    cursor_settle(c);
    if (!ox_pos_equal(before, c->mark_delete))
        cursor_changed(c, NULL);
    cursor_trim_behind(c, before);
}

// A compacted ledger is deleted once the cursor names its successor, so the fallback must never name an earlier one.
// `properties` gets the former ones.
static void cursor_replace_properties(struct ox_cursor *c, struct ox_kv *properties)
{
    struct cursor_impl *impl = cursor_impl(c);
    if (strcmp(c->name, ML_COMPACTION_CURSOR) == 0 || !properties->count != !c->position_properties.count)
        impl->fallback_version = impl->version + 1;
    struct ox_kv former = c->position_properties;
    c->position_properties = *properties;
    *properties = former;
    cursor_changes_drop(c);
}

// properties: is swapped with those kept with the position, where that does not go back; NULL: they stay.
static void cursor_mark(struct ox_cursor *c, struct ox_cursor_ack *ack, struct ox_pos p, struct ox_kv *properties)
{
    enum ox_err err = cursor_refuses(c);
    if (err != OX_OK) {
        cursor_end_ack(ack, err);
        return;
    }
    bool beyond = ox_pos_cmp(p, c->ml->last) > 0 && !cursor_is_lost_horizon(c, p);
    struct ox_pos before = c->mark_delete, to = cursor_clamp(c, p);
    if (beyond || ox_pos_cmp(to, before) < (properties ? 0 : 1)) {
        cursor_unchanged(c, ack);
        return;
    }
    if (properties)
        cursor_replace_properties(c, properties);
    c->mark_delete = to;
    if (!ox_pos_equal(before, to))
        c->advanced_ms = ox_wall_ms(c->ml->factory->loop);
    cursor_drop_passed(c);
    cursor_settle(c);
    ox_batch_acks_forget_upto(&c->batches, to);
    cursor_changed(c, ack);
    cursor_trim_behind(c, before);
}

// The position follows the log's end, so that each new ledger of the log renews the fallback.
void ox_cursor_store_state(struct ox_cursor *c, struct ox_cursor_ack *ack, const struct ox_kv *properties, bool rewinds)
{
    struct cursor_impl *impl = cursor_impl(c);
    OX_ASSERT(ox_cursor_is_state(c->name) && properties->count > 0);
    if (cursor_refuses(c) != OX_OK) {
        cursor_end_ack(ack, cursor_refuses(c));
        return;
    }
    if (rewinds)
        impl->rewind_version = impl->fallback_version = impl->version + 1;
    impl->properties_dirty |= c->position_properties.count == 0; // the first state needs no cursor ledger
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv copy = {0};
    ox_kv_copy(&copy, properties);
    cursor_replace_properties(c, &copy);
    c->mark_delete = c->ml->last;
    cursor_settle(c);
    cursor_changed(c, ack);
}

void ox_cursor_mark_delete(struct ox_cursor *c, struct ox_cursor_ack *ack, struct ox_pos p)
{
    cursor_mark(c, ack, p, NULL);
}

void ox_cursor_mark_delete_with(struct ox_cursor *c, struct ox_cursor_ack *ack, struct ox_pos p, const struct ox_kv *properties)
{
    struct ox_kv copy = {0};
    ox_kv_copy(&copy, properties);
    ox_cursor_mark_delete_taking(c, ack, p, &copy);
}

void ox_cursor_mark_delete_taking(struct ox_cursor *c, struct ox_cursor_ack *ack, struct ox_pos p, struct ox_kv *take_properties)
{
    cursor_mark(c, ack, p, take_properties);
    ox_kv_fini(take_properties);
}

struct ox_pos ox_cursor_skip_target(const struct ox_cursor *c, uint64_t n)
{
    struct ox_pos p = ox_pos_max(c->mark_delete, (struct ox_pos){ox_ml_first(c->ml).ledger, -1});
    while (n > 0) {
        struct ox_pos next = ox_ml_next(c->ml, p);
        const struct ox_ml_ledger *l = ox_ml_ledger(c->ml, next.ledger);
        if (!l || next.entry >= l->entries || ox_pos_cmp(next, c->ml->last) > 0)
            return p;
        int64_t entry = ox_cursor_nth_unacked(c, next, n);
        if (entry < l->entries)
            return (struct ox_pos){next.ledger, entry};
        p = (struct ox_pos){next.ledger, l->entries - 1};
        n -= (uint64_t)(l->entries - next.entry) - ox_cursor_acked_in(c, next.ledger, (struct ox_range){next.entry, p.entry});
    }
    return p;
}

bool cursor_has_entry(const struct ox_cursor *c, struct ox_pos p)
{
    const struct ox_ml_ledger *ledger = ox_ml_ledger(c->ml, p.ledger);
    bool there = p.entry >= 0 && ledger && ox_pos_cmp(p, c->ml->last) <= 0 && (!ledger->sealed || p.entry < ledger->entries);
    return (there || unacked_has(cursor_impl(c), p)) && !ox_cursor_is_deleted(c, p);
}

// Only a replaced ledger has ranges. In any other, an entry that is acknowledged out of order comes again after a rewind.
// A range begins at the unacknowledged entry before it, so that the removed entries between them do not split it.
static void cursor_delete_trimmed(struct ox_cursor *c, struct ox_pos p)
{
    struct cursor_impl *impl = cursor_impl(c);
    size_t at = unacked_index(impl, p);
    unacked_remove(impl, at, 1);
    if (at > 0) {
        struct ox_pos before = impl->unacked[at - 1];
        if (ox_ml_is_replaced(c->ml, p))
            cursor_add_hole(c, p.ledger, before.ledger == p.ledger ? before.entry + 1 : 0, p.entry);
        return;
    }
    c->mark_delete = p;
    cursor_pass_replaced(c);
    c->advanced_ms = ox_wall_ms(c->ml->factory->loop);
}

// Only a read shows which replaced entries exist, but a consumer may have one from before a rewind or a transfer.
static bool cursor_may_read_replaced(const struct ox_cursor *c, struct ox_pos p)
{
    return ox_ml_is_replaced(c->ml, p) && p.entry >= 0 && p.entry < INT32_MAX && ox_pos_cmp(p, c->read) >= 0 &&
           !ox_cursor_is_deleted(c, p);
}

// Adds one entry; true if it was not acknowledged before and exists.
static bool cursor_delete_one(struct ox_cursor *c, struct ox_pos p)
{
    if (!cursor_has_entry(c, p) && !cursor_may_read_replaced(c, p))
        return false;
    if (unacked_has(cursor_impl(c), p))
        cursor_delete_trimmed(c, p);
    else
        cursor_add_hole(c, p.ledger, p.entry, p.entry);
    ox_batch_acks_forget(&c->batches, p);
    return true;
}

void ox_cursor_delete(struct ox_cursor *c, struct ox_cursor_ack *ack, const struct ox_pos *positions, size_t count)
{
    enum ox_err err = cursor_refuses(c);
    if (err != OX_OK) {
        cursor_end_ack(ack, err);
        return;
    }
    struct ox_pos before = c->mark_delete;
    bool changed = false;
    for (size_t i = 0; i < count; i++)
        changed |= cursor_delete_one(c, positions[i]);
    if (!changed) {
        cursor_unchanged(c, ack);
        return;
    }
    cursor_settle(c);
    cursor_changed(c, ack);
    cursor_trim_behind(c, before);
}

void ox_cursor_delete_range(struct ox_cursor *c, int64_t ledger, struct ox_range entries)
{
    const struct ox_ml_ledger *l = ox_ml_ledger(c->ml, ledger);
    int64_t last = l ? l->entries - 1 : ox_ml_is_replaced(c->ml, (struct ox_pos){ledger, 0}) ? INT32_MAX - 1 : -1;
    if (cursor_refuses(c) != OX_OK || entries.first < 0 || entries.first > OX_MIN(entries.last, last))
        return;
    cursor_add_hole(c, ledger, entries.first, OX_MIN(entries.last, last));
    cursor_settle(c);
    cursor_changed(c, NULL);
}

bool ox_cursor_is_deleted(const struct ox_cursor *c, struct ox_pos p)
{
    return ox_pos_cmp(p, c->mark_delete) <= 0 || cursor_range_find(c, p);
}

// The acknowledged entries after the mark-delete position that are in the log.
static uint64_t cursor_acked_in_log(const struct ox_cursor *c)
{
    uint64_t acked = c->acked_behind;
    for (size_t i = 0; i < c->hole_count && cursor_is_trimmed(c->ml, (struct ox_pos){c->holes[i].ledger, 0}); i++)
        acked -= c->holes[i].entries;
    return acked;
}

// A cursor that has not read the replacement since its load or a seek knows only that something may be left there.
static uint64_t cursor_add_replaced_backlog(const struct ox_cursor *c, uint64_t in_log)
{
    if (!cursor_is_in_replaced(c) || ox_cursor_is_state(c->name))
        return in_log;
    const struct cursor_impl *impl = cursor_impl(c);
    const struct ox_ml_replacement *replacement = c->ml->observer->replacement;
    uint64_t unread = c->read.ledger < 0 ? replacement->count(replacement, c->read) : impl->replaced_unread;
    return OX_MAX(in_log + impl->unacked_count + (ox_ml_is_replaced(c->ml, c->read) ? unread : 0), 1U);
}

static uint64_t cursor_backlog_in_log(const struct ox_cursor *c)
{
    if (c->ml->lost.count > 0 && ox_pos_cmp(ox_ml_next(c->ml, c->mark_delete), c->ml->last) > 0)
        return 0; // only a gap is left, which no consumer can acknowledge
    uint64_t behind = ox_ml_count(c->ml, c->mark_delete, c->ml->last), acked = cursor_acked_in_log(c);
    return behind > acked ? behind - acked : 0;
}

uint64_t ox_cursor_backlog(const struct ox_cursor *c)
{
    return cursor_add_replaced_backlog(c, cursor_backlog_in_log(c));
}

uint64_t ox_cursor_backlog_upto(const struct ox_cursor *c, struct ox_pos upto)
{
    if (ox_pos_cmp(upto, c->ml->last) >= 0)
        return ox_cursor_backlog(c);
    if (ox_pos_cmp(upto, c->mark_delete) <= 0)
        return 0;
    uint64_t entries = ox_ml_count(c->ml, c->mark_delete, upto);
    uint64_t acked = cursor_is_trimmed(c->ml, upto) ? 0 : ox_cursor_acked_in(c, upto.ledger, (struct ox_range){0, upto.entry});
    for (const struct ox_cursor_holes *h = c->holes; h < c->holes + c->hole_count && h->ledger < upto.ledger; h++)
        if (!cursor_is_trimmed(c->ml, (struct ox_pos){h->ledger, 0}))
            acked += h->entries;
    return cursor_add_replaced_backlog(c, entries > acked ? entries - acked : 0);
}

// A change that an operation of somebody else's waits for.
struct cursor_change {
    struct ox_cursor_ack ack;
    struct ox_op *op;
};

static void cursor_change_done(struct ox_op *op)
{
    struct cursor_change *change = CONTAINER_OF(op, struct cursor_change, ack.op);
    ox_op_finish(change->op, op->err);
    ox_free(change);
}

void cursor_change_with_op(struct ox_cursor *c, struct ox_op *op)
{
    struct cursor_change *change = ox_malloc(sizeof *change);
    ox_op_begin(op);
    change->op = op;
    ox_op_init(&change->ack.op, c->ml->factory->loop, cursor_change_done, "cursor.change");
    enum ox_err err = cursor_refuses(c);
    if (err == OX_OK)
        cursor_changed(c, &change->ack);
    else
        cursor_end_ack(&change->ack, err);
}

void ox_cursor_reset_into(struct ox_cursor *c, struct ox_op *op, struct ox_pos mark, struct ox_pos entry,
                          const uint64_t *bits, size_t words)
{
    if (ox_pos_cmp(mark, c->mark_delete) < 0 || c->acked_behind > 0 || ox_batch_acks_count(&c->batches) > 0)
        cursor_impl(c)->rewind_version = cursor_impl(c)->version + 1;
    cursor_changes_drop(c);
    if (cursor_refuses(c) == OX_OK) {
        cursor_drop_blocks(c, 0, c->hole_count);
        ox_batch_acks_fini(&c->batches);
        if (ox_pos_cmp(mark, c->mark_delete) < 0) // a fallback ahead of the position would skip messages
            cursor_impl(c)->fallback_version = cursor_impl(c)->version + 1;
        c->mark_delete = ox_ml_clamp(c->ml, mark);
        ox_cursor_rewind(c);
        cursor_impl(c)->replaced_unread = 0;
        if (words && cursor_has_entry(c, entry))
            ox_batch_acks_set(&c->batches, entry, bits, words);
    }
    cursor_change_with_op(c, op);
    ox_mledger_trim(c->ml);
}

void ox_cursor_reset(struct ox_cursor *c, struct ox_op *op, struct ox_pos p)
{
    ox_cursor_reset_into(c, op, p, p, NULL, 0);
}

void ox_cursor_figures(const struct ox_cursor *c, struct ox_cursor_figures *ret)
{
    const struct cursor_impl *impl = cursor_impl(c);
    struct ox_loop *loop = c->ml->factory->loop;
    bool made = c->cursor_ledger >= 0 && impl->ledger_since_ns;
    *ret = (struct ox_cursor_figures){.waits = impl->reading != NULL,
                                      .ledger_last = c->cursor_ledger >= 0 ? impl->next_entry - 1 : -1};
    if (made)
        ret->switched_ms = ox_wall_ms(loop) - (ox_now_ns(loop) - impl->ledger_since_ns) / OX_MS;
    ret->acked_ranges = c->range_count;
}

void ox_cursors_ledger_gone(struct ox_mledger *ml, int64_t ledger)
{
    OX_LIST_EACH_OF(&ml->cursors, struct ox_cursor, link, c) {
        size_t from = cursor_block_index(c, (struct ox_pos){ledger, 0});
        size_t end = cursor_block_index(c, (struct ox_pos){ledger + 1, 0});
        bool had = from < end;
        struct ox_pos before = c->mark_delete;
        cursor_drop_blocks(c, from, end);
        if (c->mark_delete.ledger == ledger)
            c->mark_delete = cursor_clamp(c, c->mark_delete);
        cursor_settle(c);
        cursor_forget_parts(c);
        if (had || !ox_pos_equal(before, c->mark_delete)) {
            cursor_changes_drop(c);
            cursor_changed(c, NULL);
        }
        if (c->trimmed && !ox_pos_equal(before, c->mark_delete))
            c->trimmed(c);
    }
}

// What is kept with the position stands for the entries before it: they are needed until the store holds it.
static struct ox_pos cursor_passed(const struct ox_cursor *c)
{
    struct ox_pos stored = cursor_impl(c)->stored_pos, audited = cursor_impl(c)->stored_audited;
    if (audited.ledger >= 0 && ox_pos_cmp(audited, stored) < 0)
        stored = audited;
    return c->position_properties.count && ox_pos_cmp(stored, c->mark_delete) < 0 ? stored : c->mark_delete;
}

bool ox_cursors_slowest(const struct ox_mledger *ml, struct ox_pos *ret)
{
    bool found = false;
    OX_LIST_EACH_OF(&ml->cursors, const struct ox_cursor, link, c) {
        struct ox_pos passed = cursor_passed(c);
        if (!c->durable || ox_cursor_is_state(c->name) || (found && ox_pos_cmp(passed, *ret) >= 0))
            continue;
        *ret = passed;
        found = true;
    }
    return found;
}
