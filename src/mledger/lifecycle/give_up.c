// give_up.c - gives up ledgers of one log: unloads it, then changes its cursors' nodes and its record under its claim.
//
// Clients keep trying to load such a log, so an opening may be under way at any time. One that began after the claim
// waits for it. An earlier one either loses its compare-and-set or is unloaded again at the end.

#include "mledger/compacted.h"
#include "mledger/cursor/cursor_impl.h"
#include "mledger/gc/offline.h"
#include "mledger/lifecycle/loss.h"
#include "mledger/lifecycle/salvage_int.h"
#include "mledger/nodes/cursor_node.h"
#include "mledger/nodes/named.h"
#include "mledger/read/loss_signal.h"

struct giving_up {
    struct ox_seq seq;
    struct ox_ml_factory *factory;
    struct ox_ml_give_up *request;
    struct ml_claim claim;
    struct ox_op step;
    size_t at; // the loss in hand
    struct ox_kv owner;
    struct ox_ledger_open open;
    struct ox_meta_get get;
    struct ml_node_edit edit;
    char *path, *cursor_path;
    struct ox_location cursor_ledger; // that the edited cursor referenced
    struct ox_location rewound;       // the cursor ledger that went with a compacted ledger
    struct ox_record *record;
    struct ox_copies *dropped; // for each loss: the copies that go with it
    enum ox_err *outcomes;     // for each loss: of the last edit of the record
    struct ox_ml_salvage salvage;
    enum ox_err err;
};

static ox_step giving_up_next(struct ox_seq *s);
static ox_step giving_up_signal(struct ox_seq *s);
static ox_step giving_up_salvage(struct ox_seq *s);

static struct giving_up *giving_up_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct giving_up, seq);
}

static struct ox_ml_loss *giving_up_loss(const struct giving_up *g)
{
    return &g->request->losses[g->at];
}

static struct ox_mledger *giving_up_find_log(const struct giving_up *g)
{
    return CONTAINER_OR_NULL(ox_map_find_str(&g->factory->open, g->request->log), struct ox_mledger, by_name);
}

static bool giving_up_may_edit(const struct giving_up *g)
{
    const struct ox_mledger *ml = giving_up_find_log(g);
    return ox_ml_owns(g->factory, g->request->log) && (!ml || ml->state == OX_ML_OPENING);
}

// ---- the end

static ox_step giving_up_over(struct ox_seq *s)
{
    return OX_FINISH(s, giving_up_of(s)->err);
}

static ox_step giving_up_end(struct ox_seq *s, enum ox_err err)
{
    struct giving_up *g = giving_up_of(s);
    struct ox_ml_factory *f = g->factory;
    const struct ox_mledger *ml = giving_up_find_log(g);
    g->err = err;
    ml_claim_release(&g->claim);
    if (err != OX_OK || !ml || ml->node_version == OX_META_ABSENT || !f->unload)
        return OX_FINISH(s, g->err);
    ox_seq_bind(s, &g->step, "mledger.give_up.unload_stale");
    f->unload(f->unload_ctx, &g->step, g->request->log, false);
    return OX_WAIT(s, giving_up_over);
}

static void giving_up_report(const struct giving_up *g, const struct ox_ml_loss *loss)
{
    struct ox_ml_factory *f = g->factory;
    OX_CLEANUP(ox_free_ptr)
    char *ranges = ox_gaps_text(&loss->ranges);
    f->lost_ledgers.value += !ranges;
    ox_error(f->log, "mledger.given_up", "log=%s cursor=" OX_LOG_Q " place=%s ledger=%lld entries=%lld lost=%.200s",
             g->request->log, loss->cursor ? loss->cursor : "", ox_router_name(f->router, loss->where.place),
             (long long)loss->where.id, (long long)loss->entries, ranges ? ranges : "all");
}

static void giving_up_done(struct ox_seq *s)
{
    struct giving_up *g = giving_up_of(s);
    for (size_t i = 0; i < g->request->count; i++) {
        const struct ox_ml_loss *loss = &g->request->losses[i];
        if (s->err == OX_OK && loss->outcome == OX_OK && !loss->superseded)
            giving_up_report(g, loss);
        ox_copies_fini(&g->dropped[i]);
    }
    ox_record_free(g->record);
    ox_kv_fini(&g->owner);
    ox_free(g->dropped);
    ox_free(g->outcomes);
    ox_free(g->cursor_path);
    ox_free(g->path);
    ox_free(g);
}

// ---- a loaded log

static ox_step giving_up_unloaded(struct ox_seq *s)
{
    return giving_up_may_edit(giving_up_of(s)) ? OX_GOTO(s, giving_up_next) : giving_up_end(s, OX_E_BUSY);
}

// The close of a cursor that has changed writes its whole position again.
static ox_step giving_up_unload(struct ox_seq *s)
{
    struct giving_up *g = giving_up_of(s);
    struct ox_mledger *ml = giving_up_find_log(g);
    if (s->err != OX_OK && s->err != OX_E_TOPIC_TERMINATED)
        return giving_up_end(s, s->err);
    if (!ml || ml->state == OX_ML_OPENING)
        return OX_GOTO(s, giving_up_unloaded);
    for (size_t i = 0; i < g->request->count && ml_is_open(ml); i++) {
        const struct ox_ml_loss *loss = &g->request->losses[i];
        struct ox_cursor *c = loss->kind == OX_ML_KIND_CURSOR ? ox_cursor_find(ml, loss->cursor) : NULL;
        if (c)
            cursor_impl(c)->node_stale = true;
    }
    ox_seq_bind(s, &g->step, "mledger.give_up.unload");
    g->factory->unload(g->factory->unload_ctx, &g->step, g->request->log, true);
    return OX_WAIT(s, giving_up_unloaded);
}

// Only this process knows where the current ledger ends. The rollover records that, and shows that writes succeed.
static ox_step giving_up_claimed(struct ox_seq *s)
{
    struct giving_up *g = giving_up_of(s);
    struct ox_mledger *ml = giving_up_find_log(g);
    if (giving_up_may_edit(g))
        return OX_GOTO(s, giving_up_next);
    if (!ox_ml_owns(g->factory, g->request->log) || !g->factory->unload)
        return giving_up_end(s, OX_E_BUSY);
    if (!ml_is_open(ml) || ml->full)
        return OX_GOTO(s, giving_up_unload);
    ox_seq_bind(s, &g->step, "mledger.give_up.roll");
    ox_mledger_roll(ml, &g->step);
    return OX_WAIT(s, giving_up_unload);
}

static ox_step giving_up_claim(struct ox_seq *s)
{
    struct giving_up *g = giving_up_of(s);
    ox_seq_bind(s, &g->claim.op, "mledger.give_up.claim");
    ml_claim(g->factory, &g->claim, g->request->log);
    return OX_WAIT(s, giving_up_claimed);
}

void ox_ml_give_up(struct ox_ml_factory *f, struct ox_ml_give_up *request)
{
    struct giving_up *g = ox_malloc(sizeof *g);
    g->factory = f;
    g->request = request;
    g->rewound.physical = -1;
    g->path = ox_asprintf("/managed-ledgers/%s", request->log);
    g->record = ox_record_new();
    g->dropped = ox_calloc(request->count, sizeof *g->dropped);
    g->outcomes = ox_calloc(request->count, sizeof *g->outcomes);
    ox_ml_owner(f, request->log, NULL, &g->owner);
    ox_seq_start_op(&g->seq, f->loop, &request->op, "mledger.give_up", giving_up_claim, giving_up_done);
}

// ---- one loss after another: whatever must happen before the record changes

static ox_step giving_up_conclude(struct ox_seq *s, enum ox_err outcome)
{
    struct giving_up *g = giving_up_of(s);
    giving_up_loss(g)->outcome = outcome;
    g->at++;
    return OX_GOTO(s, giving_up_next);
}

// True if the compaction cursor references a later ledger. Pulsar does not update the record's list when it compacts.
static bool giving_up_is_replaced(struct ox_buf cursor_node, int64_t compacted)
{
    OX_CLEANUP(ox_arena_fini)
    struct ox_arena arena;
    struct ml_cursor_ledger l;
    ox_arena_init(&arena, CURSOR_ARENA_BYTES);
    return ml_cursor_ledger_find(&arena, cursor_node, &l) == OX_OK &&
           ml_compacted_id(l.info->properties, l.info->n_properties) > compacted;
}

static enum ox_err giving_up_edit_cursor(struct ml_node_edit *e, struct ox_buf value, struct ox_buf *ret_value)
{
    struct giving_up *g = CONTAINER_OF(e, struct giving_up, edit);
    const struct ox_ml_loss *loss = giving_up_loss(g);
    bool rewind = loss->kind == OX_ML_KIND_COMPACTED;
    if (!giving_up_may_edit(g))
        return OX_E_BUSY;
    if (rewind && giving_up_is_replaced(value, loss->where.id))
        return OX_E_NOT_FOUND;
    struct ox_location was = OX_NOWHERE;
    enum ox_err err = loss_edit_cursor(g->factory, value, rewind, &was, ret_value);
    e->nothing = err == OX_OK && e->unsure && was.id < 0 && g->cursor_ledger.id >= 0;
    if (err != OX_OK || e->nothing)
        return err;
    g->cursor_ledger = was;
    return rewind || (was.place == loss->where.place && was.physical == loss->where.physical) ? OX_OK : OX_E_NOT_FOUND;
}

static ox_step giving_up_cursor_written(struct ox_seq *s)
{
    struct giving_up *g = giving_up_of(s);
    const struct ox_ml_loss *loss = giving_up_loss(g);
    bool rewind = loss->kind == OX_ML_KIND_COMPACTED;
    if (s->err == OX_OK && g->cursor_ledger.id >= 0) {
        struct ox_kv owner = {0};
        ox_ml_owner(g->factory, g->request->log, rewind ? ML_COMPACTION_CURSOR : loss->cursor, &owner);
        ml_discard(g->factory, g->cursor_ledger, &owner);
        g->rewound = rewind ? g->cursor_ledger : g->rewound;
        ox_kv_fini(&owner);
    }
    return giving_up_conclude(s, rewind && s->err == OX_E_NOT_FOUND ? OX_OK : s->err);
}

static ox_step giving_up_cursor(struct ox_seq *s, const char *cursor)
{
    struct giving_up *g = giving_up_of(s);
    ox_free(g->cursor_path);
    g->cursor_path = ml_child_path(g->path, cursor);
    g->cursor_ledger.id = -1;
    g->edit = (struct ml_node_edit){.edit = giving_up_edit_cursor, .cursor = true};
    ox_seq_bind(s, &g->edit.op, "mledger.give_up.cursor");
    ml_node_edit_start(g->factory, &g->edit, g->cursor_path);
    return OX_WAIT(s, giving_up_cursor_written);
}

// The compaction cursor lets go of the ledger first. The record then lists a ledger that is not in use, as after a crash.
// A crash may also have left two finished ledgers listed. The next load then makes the cursor name the one that remains.
static ox_step giving_up_compacted(struct ox_seq *s)
{
    struct giving_up *g = giving_up_of(s);
    bool newest = false;
    enum ox_err err = s->err != OX_OK ? s->err : ox_record_decode(g->record, g->get.value);
    ox_buf_unref(&g->get.value);
    if (err == OX_OK)
        err = loss_edit_compacted(g->factory, g->record, giving_up_loss(g), &g->dropped[g->at], &newest);
    return err == OX_OK && newest ? giving_up_cursor(s, ML_COMPACTION_CURSOR) : giving_up_conclude(s, err);
}

static ox_step giving_up_recovered(struct ox_seq *s)
{
    struct giving_up *g = giving_up_of(s);
    if (s->err != OX_OK && !ox_ml_is_unreadable(s->err))
        return giving_up_conclude(s, s->err);
    if (s->err != OX_OK) // a gap would not let the log open
        return giving_up_conclude(s, giving_up_loss(g)->ranges.count > 0 ? OX_E_NOT_ALLOWED : OX_OK);
    ox_ledger_release(g->open.ledger);
    giving_up_loss(g)->entries = 0;
    return giving_up_conclude(s, OX_E_CLOSED);
}

// The caller could not try to recover the last ledger, because that would have fenced its writer.
static ox_step giving_up_next(struct ox_seq *s)
{
    struct giving_up *g = giving_up_of(s);
    if (g->at == g->request->count)
        return OX_GOTO(s, giving_up_signal);
    const struct ox_ml_loss *loss = giving_up_loss(g);
    bool rewound = g->rewound.place == loss->where.place && g->rewound.physical == loss->where.physical;
    if (loss->kind == OX_ML_KIND_CURSOR)
        return rewound ? giving_up_conclude(s, OX_OK) : giving_up_cursor(s, loss->cursor);
    if (ox_ml_loss_is_salvage(loss))
        return giving_up_conclude(s, OX_OK);
    if (loss->kind == OX_ML_KIND_COMPACTED) {
        ox_seq_bind(s, &g->get.op, "mledger.give_up.node");
        ox_meta_get(g->factory->meta, &g->get, g->path);
        return OX_WAIT(s, giving_up_compacted);
    }
    if (!loss->open || loss->entries >= 0)
        return giving_up_conclude(s, OX_OK);
    if (!giving_up_may_edit(g))
        return giving_up_conclude(s, OX_E_BUSY);
    ox_seq_bind(s, &g->open.op, "mledger.give_up.recover");
    ox_router_open(g->factory->router, &g->open, loss->where, OX_OPEN_RECOVER, &g->owner);
    return OX_WAIT(s, giving_up_recovered);
}

// ---- salvages, which come last so that they do not wait for originals that this request gives up

static bool giving_up_goes_on(void *ctx)
{
    return giving_up_may_edit(ctx);
}

static ox_step giving_up_salvaged(struct ox_seq *s)
{
    struct giving_up *g = giving_up_of(s);
    ox_gaps_fini(&g->salvage.offsets);
    g->request->losses[g->at++].outcome = s->err;
    return OX_GOTO(s, giving_up_salvage);
}

static ox_step giving_up_salvage(struct ox_seq *s)
{
    struct giving_up *g = giving_up_of(s);
    while (g->at < g->request->count && !ox_ml_loss_is_salvage(giving_up_loss(g)))
        g->at++;
    if (g->at == g->request->count)
        return giving_up_end(s, OX_OK);
    const struct ox_ml_loss *loss = giving_up_loss(g);
    g->salvage = (struct ox_ml_salvage){.log = g->request->log,
                                        .ledger = loss->where.id,
                                        .holes = &loss->ranges,
                                        .count_offsets = g->request->count_offsets,
                                        .go_on = giving_up_goes_on,
                                        .ctx = g};
    ox_seq_bind(s, &g->salvage.op, "mledger.give_up.salvage");
    salvage_start(g->factory, &g->salvage);
    return OX_WAIT(s, giving_up_salvaged);
}

// ---- the record

static bool giving_up_is_due(const struct ox_ml_loss *loss)
{
    return loss->kind != OX_ML_KIND_CURSOR && !ox_ml_loss_is_salvage(loss) && loss->outcome == OX_OK;
}

static enum ox_err giving_up_edit_record(struct ml_node_edit *e, struct ox_buf value, struct ox_buf *ret_value)
{
    struct giving_up *g = CONTAINER_OF(e, struct giving_up, edit);
    enum ox_err err = giving_up_may_edit(g) ? ox_record_decode(g->record, value) : OX_E_BUSY;
    e->nothing = true;
    for (size_t i = 0; err == OX_OK && i < g->request->count; i++) {
        struct ox_ml_loss *loss = &g->request->losses[i];
        bool newest = false;
        if (!giving_up_is_due(loss))
            continue;
        enum ox_err now = loss->kind == OX_ML_KIND_DATA
                              ? loss_edit_data(g->factory, g->record, loss, &g->dropped[i])
                              : loss_edit_compacted(g->factory, g->record, loss, &g->dropped[i], &newest);
        e->nothing &= now != OX_OK;
        if (!e->unsure || now != OX_E_NOT_FOUND) // otherwise an earlier try may be what removed it
            g->outcomes[i] = now;
    }
    if (err != OX_OK || e->nothing)
        return err;
    *ret_value = ml_record_bytes(g->factory, g->record);
    return OX_OK;
}

static void giving_up_discard(struct giving_up *g, const struct ox_ml_loss *loss, const struct ox_copies *copies)
{
    struct ox_kv owner = {0};
    if (loss->kind == OX_ML_KIND_COMPACTED)
        ox_ml_compacted_owner(g->factory, g->request->log, &owner);
    else
        ox_kv_copy(&owner, &g->owner);
    ml_discard_copies(g->factory, copies, loss->where.id, &owner);
    ml_discard(g->factory, loss->where, &owner);
    ox_kv_fini(&owner);
}

static ox_step giving_up_recorded(struct ox_seq *s)
{
    struct giving_up *g = giving_up_of(s);
    for (size_t i = 0; i < g->request->count; i++) {
        struct ox_ml_loss *loss = &g->request->losses[i];
        if (!giving_up_is_due(loss))
            continue;
        loss->outcome = s->err != OX_OK ? s->err : g->outcomes[i];
        if (loss->outcome == OX_OK && loss->ranges.count == 0)
            giving_up_discard(g, loss, &g->dropped[i]);
    }
    g->at = 0;
    return OX_GOTO(s, giving_up_salvage);
}

static ox_step giving_up_record(struct ox_seq *s)
{
    struct giving_up *g = giving_up_of(s);
    if (s->err != OX_OK)
        return giving_up_recorded(s);
    g->edit = (struct ml_node_edit){.edit = giving_up_edit_record};
    ox_seq_bind(s, &g->edit.op, "mledger.give_up.record");
    ml_node_edit_start(g->factory, &g->edit, g->path);
    return OX_WAIT(s, giving_up_recorded);
}

static ox_step giving_up_signal(struct ox_seq *s)
{
    struct giving_up *g = giving_up_of(s);
    ox_seq_bind(s, &g->step, "mledger.give_up.signal");
    ml_signal_loss(g->factory, &g->step);
    return OX_WAIT(s, giving_up_record);
}
