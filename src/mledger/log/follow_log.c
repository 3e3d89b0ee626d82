// follow_log.c - how a log follows its target: a rollover, then a checkpoint of the state that is rebuilt from it.
#include "mledger/checkpoint.h"
#include "mledger/log/mledger_int.h"

struct log_follow {
    struct ox_mledger *ml;
    struct ox_op *op, step;
};

static bool log_takes_appends(const struct ox_mledger *ml)
{
    const struct mledger_impl *impl = ml_impl(ml);
    return ml_is_open(ml) && impl->fail_err == OX_OK && !impl->term && !ml->terminated && !ml->full && impl->current;
}

static bool log_writes_elsewhere(const struct ox_mledger *ml)
{
    return ml_impl(ml)->current->where.place != ox_ml_target(ml->factory, ml->name);
}

static bool log_needs_checkpoint(const struct ox_mledger *ml)
{
    struct ox_ml_checkpoints *c = ml->factory->follow->checkpoints;
    return c && ml->factory->router->count > 1 && c->is_due(c, ml);
}

// A log that takes no appends is not waited for.
static bool log_is_elsewhere(const struct ml_follower *w)
{
    return log_takes_appends(w->ml) && (log_writes_elsewhere(w->ml) || log_needs_checkpoint(w->ml));
}

static bool log_is_ready_for_checkpoint(const struct ox_mledger *ml)
{
    return log_takes_appends(ml) && !log_writes_elsewhere(ml) && log_needs_checkpoint(ml);
}

static void follow_finish(struct log_follow *f, enum ox_err err)
{
    ox_op_finish(f->op, err);
    ml_move_ended(f->ml);
    ox_free(f);
}

// A checkpoint that leaves its cause in place is retried after a pause, like a failed one.
static void follow_checkpointed(struct ox_op *op)
{
    struct log_follow *f = CONTAINER_OF(op, struct log_follow, step);
    follow_finish(f, !op->err && log_is_ready_for_checkpoint(f->ml) ? OX_E_BUSY : op->err);
}

static void follow_rolled(struct ox_op *op)
{
    struct log_follow *f = CONTAINER_OF(op, struct log_follow, step);
    struct ox_ml_checkpoints *c = f->ml->factory->follow->checkpoints;
    if (op->err || !log_is_ready_for_checkpoint(f->ml)) {
        follow_finish(f, op->err);
        return;
    }
    ox_op_init(op, op->loop, follow_checkpointed, "mledger.follow.checkpoint");
    c->write(c, f->ml, op);
}

static void log_follow(struct ml_follower *w, struct ox_op *op)
{
    struct log_follow *f = ox_malloc(sizeof *f);
    *f = (struct log_follow){.ml = w->ml, .op = op};
    ox_op_begin(op);
    ml_impl(w->ml)->moves++;
    ox_op_init(&f->step, op->loop, follow_rolled, "mledger.follow.roll");
    if (log_writes_elsewhere(w->ml))
        ox_mledger_roll(w->ml, &f->step);
    else
        ox_op_complete(&f->step, OX_OK);
}

const struct ml_follower_ops ml_log_follower_ops = {log_is_elsewhere, log_follow};

void ox_ml_set_checkpoints(struct ox_ml_factory *f, struct ox_ml_checkpoints *c)
{
    f->follow->checkpoints = c;
}

void ox_ml_checkpoint_check(struct ox_mledger *ml)
{
    ml_follower_check(&ml_impl(ml)->follower);
}

bool ox_ml_has_entries_elsewhere(const struct ox_mledger *ml, struct ox_pos after)
{
    uint32_t target = ox_ml_target(ml->factory, ml->name);
    for (size_t i = ml->ledger_count; i-- > 0 && ml->ledgers[i]->where.id >= after.ledger;) {
        const struct ox_ml_ledger *l = ml->ledgers[i];
        int64_t first = l->where.id == after.ledger ? after.entry + 1 : 0;
        if (l->where.place != target && l->entries > first)
            return true;
    }
    return false;
}
