// cursor_recover.c - opening the cursors of a log from their nodes and ledgers, and ending them all.
#include <string.h>

#include "mledger/cursor/cursor_impl.h"
#include "mledger/nodes/named.h"
#include "mledger/pulsar.h"

#define RECOVERY_WORKERS_MAX 16u // cursors of one log that are opened or closed at the same time
#define DECODED_ON_LOOP_BYTES_MAX ((size_t)64 * 1024) // a worker thread decodes a larger record
#define RANGES_PER_WORK 16U
#define SLICE_RANGES ((size_t)OX_GATE_WORK * RANGES_PER_WORK)

// The cursors of one log, which the workers take in turn.
struct recovery_list {
    struct ox_mledger *ml;
    struct ox_op *op;
    struct ox_meta_children children;
    size_t next;     // index of the next name
    size_t workers;  // still running
    enum ox_err err; // the first error
};

// One worker.
struct cursor_recovery {
    struct ox_seq seq;
    struct ox_mledger *ml;
    struct recovery_list *list;
    struct ox_cursor *cursor; // being opened
    struct ox_location where; // its ledger
    struct ox_meta_get get;
    struct ox_ledger_open open;
    struct ox_read read;
    struct cursor_search search;
    struct ox_job decoding;
    enum ox_err decoded;
    struct cursor_intake intake;
    struct ox_ticket turn; // to take further ranges
};

static ox_step recovery_node(struct ox_seq *s);
static ox_step recovery_opened(struct ox_seq *s);
static ox_step recovery_try_entry(struct ox_seq *s);
static ox_step recovery_entry(struct ox_seq *s);
static ox_step recovery_settle(struct ox_seq *s);

static struct cursor_recovery *recovery_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct cursor_recovery, seq);
}

static struct ox_log *recovery_log(struct cursor_recovery *r)
{
    return r->ml->factory->log;
}

static ox_step recovery_next(struct ox_seq *s)
{
    struct cursor_recovery *r = recovery_of(s);
    if (r->list->next == r->list->children.count || r->list->err != OX_OK)
        return OX_FINISH(s, OX_OK);
    const char *encoded = r->list->children.names[r->list->next++];
    struct ox_str name = {0};
    if (ox_name_decode(&name, encoded) != OX_OK) {
        ox_warn(recovery_log(r), "cursor.name.bad", "log=%s node=%s", r->ml->name, encoded);
        ox_mledger_hold_trim(r->ml); // whoever it belongs to, its position is not known
        ox_str_fini(&name);
        return OX_GOTO(s, recovery_next);
    }
    r->cursor = cursor_new(r->ml, ox_str_get(&name), true, ox_ml_clamp(r->ml, OX_POS_EARLIEST));
    ox_str_fini(&name);
    cursor_impl(r->cursor)->failed = OX_E_SHUTDOWN; // until its position is known nothing may be written for it
    ox_seq_bind(s, &r->get.op, "cursor.node.read");
    ox_meta_get(r->ml->factory->meta, &r->get, cursor_impl(r->cursor)->path);
    return OX_WAIT(s, recovery_node);
}

// A cursor that can't be read keeps the topic from opening: guessing a position would lose or repeat messages.
static ox_step recovery_failed(struct ox_seq *s, enum ox_err err, const char *what)
{
    struct cursor_recovery *r = recovery_of(s);
    ox_error(recovery_log(r), "cursor.recover.failed", "log=%s cursor=%s reading=%s error=%s", r->ml->name,
             r->cursor->name, what, ox_err_name(err));
    return OX_FINISH(s, err);
}

static ox_step recovery_node(struct ox_seq *s)
{
    struct cursor_recovery *r = recovery_of(s);
    if (s->err != OX_OK)
        return recovery_failed(s, s->err, "node");
    enum ox_err err = cursor_take_node(r->cursor, r->get.value, &r->where);
    ox_buf_unref(&r->get.value);
    if (err != OX_OK)
        return recovery_failed(s, err, "node");
    struct cursor_impl *impl = cursor_impl(r->cursor);
    impl->node_version = r->get.stat.version;
    impl->where = r->where;
    r->cursor->cursor_ledger = r->where.id;
    if (r->ml->unread)
        return OX_GOTO(s, recovery_next); // it stays failed, so it can only be removed
    if (r->where.id < 0)
        return OX_GOTO(s, recovery_settle);
    struct ox_kv owner = {0};
    cursor_custom(r->cursor, &owner);
    ox_seq_bind(s, &r->open.op, "cursor.ledger.open");
    ox_router_open(r->ml->factory->router, &r->open, r->where, OX_OPEN_RECOVER, &owner);
    ox_kv_fini(&owner);
    return OX_WAIT(s, recovery_opened);
}

// The previous owner may have moved the cursor and deleted its ledger since the node was read.
static ox_step recovery_missing(struct ox_seq *s)
{
    struct cursor_recovery *r = recovery_of(s);
    if (s->err != OX_OK)
        return recovery_failed(s, s->err, "node");
    ox_buf_unref(&r->get.value);
    if (r->get.stat.version != cursor_impl(r->cursor)->node_version)
        return recovery_failed(s, OX_E_FENCED, "node");
    r->cursor->fell_back = true;
    ox_warn(recovery_log(r), "cursor.ledger.missing", "log=%s cursor=%s ledger=%lld going_on_from=" OX_POS_FMT,
            r->ml->name, r->cursor->name, (long long)r->where.id, OX_POS_ARG(r->cursor->mark_delete));
    return OX_GOTO(s, recovery_settle);
}

static ox_step recovery_opened(struct ox_seq *s)
{
    struct cursor_recovery *r = recovery_of(s);
    if (s->err == OX_E_NO_LEDGER || (s->err == OX_E_CORRUPT && r->ml->factory->settings.skip_unrecoverable)) {
        ox_seq_bind(s, &r->get.op, "cursor.node.reread");
        ox_meta_get(r->ml->factory->meta, &r->get, cursor_impl(r->cursor)->path);
        return OX_WAIT(s, recovery_missing);
    }
    if (s->err != OX_OK)
        return recovery_failed(s, s->err, "ledger");
    r->search.entry = r->open.ledger->info.last_entry;
    return OX_GOTO(s, recovery_try_entry);
}

// From the last entry back to the first one that can be read; the node's snapshot if there is none.
static ox_step recovery_try_entry(struct ox_seq *s)
{
    struct cursor_recovery *r = recovery_of(s);
    if (r->search.entry < 0) {
        r->cursor->fell_back = true;
        ox_warn(recovery_log(r), "cursor.ledger.empty", "log=%s cursor=%s ledger=%lld going_on_from=" OX_POS_FMT,
                r->ml->name, r->cursor->name, (long long)r->where.id, OX_POS_ARG(r->cursor->mark_delete));
        ox_ledger_release(r->open.ledger);
        return OX_GOTO(s, recovery_settle);
    }
    ox_seq_bind(s, &r->read.op, "cursor.ledger.read");
    r->read.first = r->read.last = r->search.entry;
    r->read.bytes_max = UINT64_MAX;
    ox_ledger_read(r->open.ledger, &r->read);
    return OX_WAIT(s, recovery_entry);
}

// The entry is taken, or cannot be.
static ox_step recovery_entry_over(struct ox_seq *s, enum ox_err err)
{
    struct cursor_recovery *r = recovery_of(s);
    if (err == OX_E_CORRUPT || (err == OX_E_NO_ENTRY && r->ml->factory->settings.skip_unrecoverable)) {
        ox_warn(recovery_log(r), "cursor.entry.corrupt", "log=%s cursor=%s ledger=%lld entry=%lld where=\"%s\"",
                r->ml->name, r->cursor->name, (long long)r->where.id, (long long)r->search.entry, r->read.where);
        r->cursor->fell_back = true;
        cursor_search_go_back(&r->search);
        return OX_GOTO(s, recovery_try_entry);
    }
    cursor_impl(r->cursor)->changes.end_ledger = r->search.held.len > 0;
    ox_buf_unref(&r->search.held);
    ox_ledger_release(r->open.ledger);
    return err == OX_OK ? OX_GOTO(s, recovery_settle) : recovery_failed(s, err, "entry");
}

static ox_step recovery_taken(struct ox_seq *s)
{
    struct cursor_recovery *r = recovery_of(s);
    cursor_intake_end(&r->intake, r->cursor, r->search.held.len ? &r->search.changes : NULL);
    return recovery_entry_over(s, OX_OK);
}

// False if the rest of the ranges has to wait for its turn. Nobody uses the cursors, or changes the list of ledgers,
// before the log is open.
static bool recovery_take_ranges(struct cursor_recovery *r)
{
    struct ox_gate *gate = &r->ml->factory->cursor_loads;
    while (ox_gate_enter(gate, &r->turn)) {
        size_t taken = cursor_intake_continue(&r->intake, r->cursor, SLICE_RANGES);
        ox_gate_spend(gate, taken / RANGES_PER_WORK);
        if (taken < SLICE_RANGES)
            return true;
    }
    return false;
}

static void recovery_admitted(struct ox_ticket *ticket)
{
    struct cursor_recovery *r = CONTAINER_OF(ticket, struct cursor_recovery, turn);
    if (recovery_take_ranges(r))
        ox_seq_resume(&r->seq, OX_OK);
}

static ox_step recovery_decoded(struct ox_seq *s)
{
    struct cursor_recovery *r = recovery_of(s);
    ox_read_fini(&r->read);
    if (r->decoded != OX_OK)
        return recovery_entry_over(s, r->decoded);
    cursor_intake_begin(&r->intake, r->cursor);
    r->turn.admitted = recovery_admitted;
    return recovery_take_ranges(r) ? OX_GOTO(s, recovery_taken) : OX_WAIT(s, recovery_taken);
}

static void recovery_decode(struct ox_job *job)
{
    struct cursor_recovery *r = CONTAINER_OF(job, struct cursor_recovery, decoding);
    r->decoded = cursor_intake_decode(&r->intake, r->read.entries[0]);
}

static ox_step recovery_entry(struct ox_seq *s)
{
    struct cursor_recovery *r = recovery_of(s);
    if (s->err != OX_OK)
        return recovery_entry_over(s, s->err);
    if (cursor_search_holds(&r->search, r->read.entries[0])) {
        ox_read_fini(&r->read);
        return OX_GOTO(s, recovery_try_entry);
    }
    if (r->read.entries[0].len <= DECODED_ON_LOOP_BYTES_MAX) {
        recovery_decode(&r->decoding);
        return OX_GOTO(s, recovery_decoded);
    }
    r->decoded = OX_E_SHUTDOWN; // stays if the job never runs
    r->decoding = (struct ox_job){.run = recovery_decode, .lane = OX_LANE_DECODE};
    ox_seq_bind(s, &r->decoding.op, "cursor.decode");
    ox_job_submit(s->loop, &r->decoding);
    return OX_WAIT(s, recovery_decoded);
}

// Makes the position a legal one of this log. A ledger that was empty and dropped, at this opening or by a rollover, is no surprise; any other position that had
// to be moved is named, and stored anew with the next change or at the close.
static void recovery_clamp(struct cursor_recovery *r)
{
    struct ox_cursor *c = r->cursor;
    struct ox_pos found = c->mark_delete;
    c->mark_delete = cursor_clamp(c, found);
    if (ox_pos_equal(found, c->mark_delete))
        return;
    cursor_impl(c)->version++;
    cursor_impl(c)->was_trimmed = found.ledger < ox_ml_first(r->ml).ledger;
    bool was_empty = found.ledger == r->ml->dropped || (found.entry < 0 && found.ledger < ox_ml_first(r->ml).ledger);
    if (was_empty)
        return;
    if (cursor_impl(c)->was_trimmed) // a trim does not wait until the stored position has left its ledger
        ox_info(recovery_log(r), "cursor.clamped.trimmed", "log=%s cursor=%s found=" OX_POS_FMT " taken=" OX_POS_FMT,
                r->ml->name, c->name, OX_POS_ARG(found), OX_POS_ARG(c->mark_delete));
    else
        ox_warn(recovery_log(r), "cursor.clamped", "log=%s cursor=%s found=" OX_POS_FMT " taken=" OX_POS_FMT,
                r->ml->name, c->name, OX_POS_ARG(found), OX_POS_ARG(c->mark_delete));
}

static ox_step recovery_settle(struct ox_seq *s)
{
    struct cursor_recovery *r = recovery_of(s);
    struct ox_cursor *c = r->cursor;
    recovery_clamp(r);
    cursor_settle(c);
    cursor_forget_parts(c);
    ox_cursor_rewind(c);
    cursor_impl(c)->stored_pos = c->mark_delete;
    cursor_impl(c)->stored_audited = ox_bookmark_get(&c->position_properties, OX_BOOKMARK_AUDITED);
    cursor_impl(c)->failed = OX_OK;
    return OX_GOTO(s, recovery_next);
}

static void recovery_finish(struct recovery_list *list, enum ox_err err)
{
    ox_op_finish(list->op, err);
    ox_meta_names_free(list->children.names, list->children.count);
    ox_free(list);
}

static void recovery_done(struct ox_seq *s, enum ox_err err)
{
    struct recovery_list *list = recovery_of(s)->list;
    ox_free(recovery_of(s));
    if (list->err == OX_OK)
        list->err = err;
    if (--list->workers == 0)
        recovery_finish(list, list->err);
}

static void recovery_listed(struct ox_op *op)
{
    struct recovery_list *list = CONTAINER_OF(op, struct recovery_list, children.op);
    if (list->children.count == 0) {
        recovery_finish(list, op->err == OX_E_NOT_FOUND ? OX_OK : op->err);
        return;
    }
    // A record written by Pulsar does not say that the log is compacted. Positions in trimmed ledgers must survive.
    for (size_t i = 0; i < list->children.count && ox_ml_may_inherit(list->ml->factory); i++)
        list->ml->compacted |= strcmp(list->children.names[i], ML_COMPACTION_CURSOR) == 0;
    for (; list->workers < OX_MIN(list->children.count, RECOVERY_WORKERS_MAX); list->workers++) {
        struct cursor_recovery *r = ox_malloc(sizeof *r);
        r->ml = list->ml;
        r->list = list;
        ox_seq_start(&r->seq, op->loop, "cursors.recover", recovery_next, recovery_done);
    }
}

void ox_cursors_recover(struct ox_mledger *ml, struct ox_op *op)
{
    struct recovery_list *list = ox_malloc(sizeof *list);
    ox_op_begin(op);
    list->ml = ml;
    list->op = op;
    ox_op_init(&list->children.op, ml->factory->loop, recovery_listed, "cursors.list");
    ox_meta_children(ml->factory->meta, &list->children, ml->path);
}

// ---- the end of all cursors -----------------------------------------------------------------------------------------

// Cursors close side by side, because a transfer's clients wait for it. They are removed one at a time.
struct cursor_ending {
    struct ox_mledger *ml;
    struct ox_op *op;
    enum ox_err err; // the first error
    bool remove;
    size_t running;
    struct ending_worker {
        struct ox_op op;
        struct cursor_ending *all;
    } workers[RECOVERY_WORKERS_MAX];
};

// False if every cursor has ended or is ending.
static bool ending_next(struct cursor_ending *e, struct ox_op *op)
{
    OX_LIST_EACH_OF(&e->ml->cursors, struct ox_cursor, link, c) {
        const struct ox_op *ending = cursor_impl(c)->ending;
        if (ending && ending->done == op->done)
            continue;
        (e->remove ? ox_cursor_remove : ox_cursor_close)(c, op);
        return true;
    }
    return false;
}

static void ending_finish_if_idle(struct cursor_ending *e)
{
    if (e->running)
        return;
    ox_op_finish(e->op, e->err);
    ox_free(e);
}

static void ending_one_done(struct ox_op *op)
{
    struct cursor_ending *e = CONTAINER_OF(op, struct ending_worker, op)->all;
    if (e->err == OX_OK)
        e->err = op->err;
    e->running -= !ending_next(e, op);
    ending_finish_if_idle(e);
}

static void cursors_end(struct ox_mledger *ml, struct ox_op *op, bool remove)
{
    struct cursor_ending *e = ox_malloc(sizeof *e);
    ox_op_begin(op);
    e->ml = ml;
    e->op = op;
    e->remove = remove;
    for (size_t i = 0; i < (remove ? 1 : OX_COUNT(e->workers)); i++) {
        e->workers[i].all = e;
        ox_op_init(&e->workers[i].op, ml->factory->loop, ending_one_done, "cursors.end");
        e->running += ending_next(e, &e->workers[i].op);
    }
    ending_finish_if_idle(e);
}

void ox_cursors_close(struct ox_mledger *ml, struct ox_op *op)
{
    cursors_end(ml, op, false);
}

void ox_cursors_remove(struct ox_mledger *ml, struct ox_op *op)
{
    cursors_end(ml, op, true);
}

void ox_cursors_fail(struct ox_mledger *ml, enum ox_err err)
{
    OX_LIST_EACH_OF(&ml->cursors, struct ox_cursor, link, c) {
        struct cursor_impl *impl = cursor_impl(c);
        if (impl->failed == OX_OK)
            impl->failed = err;
        cursor_follow_drop(impl, err);
        cursor_answer(c, err);
        if (impl->reading)
            ox_op_cancel(&impl->reading->op);
    }
}
