// skip.c - autoSkipNonRecoverableData: an open log gives up what is damaged. The record lists a gap before a reader passes it.
#include "io/age.h"
#include "mledger/observer.h"
#include "mledger/read/loss_signal.h"

struct skip {
    struct ml_edit edit;
    struct ox_op *op;
    struct ox_op signal;
    struct ox_gap gap;
    enum ox_err err; // why the draft does not list the gap
};

struct loss_signal {
    struct ox_seq seq;
    struct ox_ml_factory *factory;
    struct ox_meta_put put;
    uint64_t give_up_ns;
};

static ox_step signal_put(struct ox_seq *s);

static ox_step signal_written(struct ox_seq *s)
{
    const struct loss_signal *g = CONTAINER_OF(s, struct loss_signal, seq);
    if (s->err == OX_OK || s->err == OX_E_SHUTDOWN)
        return OX_FINISH(s, s->err);
    if (!g->factory->meta->stale && ox_now_ns(s->loop) < g->give_up_ns)
        return OX_SLEEP(s, ML_RETRY_NS, signal_put);
    return OX_FINISH(s, s->err);
}

static ox_step signal_put(struct ox_seq *s)
{
    struct loss_signal *g = CONTAINER_OF(s, struct loss_signal, seq);
    ox_seq_bind(s, &g->put.op, "mledger.loss.put");
    ox_meta_put(g->factory->meta, &g->put, OX_LOSS_SIGNAL_PATH, ox_buf_empty(), OX_META_ANY, 0);
    return OX_WAIT(s, signal_written);
}

static void signal_free(struct ox_seq *s)
{
    ox_free(CONTAINER_OF(s, struct loss_signal, seq));
}

void ml_signal_loss(struct ox_ml_factory *f, struct ox_op *op)
{
    struct loss_signal *g = ox_malloc(sizeof *g);
    *g = (struct loss_signal){.factory = f, .give_up_ns = ox_now_ns(f->loop) + ML_ROLL_RECORD_NS};
    ox_seq_start_op(&g->seq, f->loop, op, "mledger.loss.signal", signal_put, signal_free);
}

static bool gap_has_entries(struct ox_gap gap)
{
    return gap.first != OX_GAP_UNCOUNTED;
}

// An earlier edit may have trimmed or truncated the entries, which then need no gap.
static void skip_apply(struct ml_edit *e, struct ox_record *draft)
{
    struct skip *k = CONTAINER_OF(e, struct skip, edit);
    struct ox_gap gap = k->gap;
    if (gap_has_entries(gap)) {
        size_t i = ox_record_at(draft, gap.ledger);
        if (i == ox_record_count(draft))
            return;
        int64_t sealed = ox_record_get(draft, i).entries;
        gap.last = sealed > 0 ? OX_MIN(gap.last, sealed - 1) : gap.last;
    }
    if (gap.first <= gap.last)
        k->err = ox_record_add_gaps(draft, &(struct ox_gaps){&gap, 1});
    if (gap_has_entries(gap) && k->err == OX_OK)
        ox_record_date_loss(draft, gap, ox_age_stamp_ms(e->ml->factory->loop));
    ml_edit_index(e->ml, draft);
}

// Several readers can meet the same damage at once.
static void skip_take_effect(struct ox_mledger *ml, struct ox_gap gap)
{
    const struct ox_gap *known = ox_gaps_find(&ml->lost, (struct ox_pos){gap.ledger, gap.first});
    if (known && known->last >= gap.last)
        return;
    int64_t entries = gap_has_entries(gap) ? gap.last - gap.first + 1 : 0;
    ox_error(ml->factory->log, "mledger.skipped", "log=%s ledger=%lld first=%lld entries=%lld", ml->name,
             (long long)gap.ledger, (long long)(entries ? gap.first : -1), (long long)entries);
    ml->factory->lost_entries.value += entries;
    ox_gaps_add(&ml->lost, gap);
    ml->gaps_added++;
    if (ml->observer && ml->observer->gap_added)
        ml->observer->gap_added(ml->observer);
}

static void skip_end(struct skip *k, enum ox_err err)
{
    ox_op_finish(k->op, err);
    ml_move_ended(k->edit.ml);
    ox_free(k);
}

static void skip_written(struct ox_op *op)
{
    struct skip *k = CONTAINER_OF(op, struct skip, edit.op);
    struct ox_mledger *ml = k->edit.ml;
    enum ox_err err = op->err ? op->err : k->err;
    if (err == OX_OK)
        skip_take_effect(ml, k->gap);
    else
        ox_error(ml->factory->log, "mledger.skip.failed", "log=%s ledger=%lld error=%s hint=" OX_LOG_Q, ml->name,
                 (long long)k->gap.ledger, ox_err_name(err),
                 k->err == OX_E_LIMIT ? "the topic has too many lost ranges: run `oxbowctl storage give-up "
                                        "NAME --whole-ledgers`"
                                      : "the loss could not be stored, and the next read tries again");
    skip_end(k, op->err || !k->err ? op->err : OX_E_CORRUPT);
}

static void skip_signalled(struct ox_op *op)
{
    struct skip *k = CONTAINER_OF(op, struct skip, signal);
    enum ox_err err = op->err ? op->err : ml_refusal(k->edit.ml);
    ox_op_init(&k->edit.op, op->loop, skip_written, "mledger.skip");
    if (err == OX_OK)
        ml_edit_start(k->edit.ml, &k->edit);
    else
        ox_op_complete(&k->edit.op, err);
}

void ml_skip(struct ox_mledger *ml, struct ox_op *op, struct ox_gap gap)
{
    OX_ASSERT(gap.ledger >= 0 && gap.first >= 0 && gap.first <= gap.last);
    bool allowed = ml->factory->settings.skip_unrecoverable && gap.ledger <= ml_list_max(ml);
    enum ox_err err = allowed ? ml_refusal(ml) : OX_E_CORRUPT;
    ox_op_begin(op);
    if (err != OX_OK) {
        ox_op_finish(op, err);
        return;
    }
    struct skip *k = ox_malloc(sizeof *k);
    *k = (struct skip){.edit = {.apply = skip_apply, .ml = ml}, .op = op, .gap = gap};
    ml_impl(ml)->moves++;
    ox_op_init(&k->signal, ml->factory->loop, skip_signalled, "mledger.skip.signal");
    ml_signal_loss(ml->factory, &k->signal);
}

void ox_mledger_skip_missing(struct ox_mledger *ml, struct ox_op *op, int64_t ledger)
{
    ml_skip(ml, op, (struct ox_gap){OX_MAX(ledger, 0), OX_GAP_UNCOUNTED, OX_GAP_UNCOUNTED});
}
