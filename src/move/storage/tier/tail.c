// tail.c - has the open ledger of a quiet log closed, so that its entries can reach the cold storage.
//
// A record does not say whether its open ledger has entries, and sealing an unloaded log creates another open ledger.
// So the ledger itself is examined first, and one that is closed and empty is never examined again.
#include "mledger/history.h"
#include "move/storage/tier/pass.h"

#define TAIL_NS_MIN (2 * OX_SEC) // a new ledger stays open for at least this long
#define TAIL_GROWN_NS (OX_SEC * 7 * 24 * 3600)

struct tier_tail {
    struct ox_map_node by_log;
    char *log;
    int64_t ledger;
    uint64_t due_ns; // of the next check; OX_FOREVER: the ledger is closed and empty
    bool seen;       // since the last pruning
};

struct tail_check {
    struct ox_seq seq;
    struct tier_pass *pass;
    struct ox_storage *st;
    struct tier_tail *tail;
    struct ox_location where;
    bool first; // the ledger may have been created a moment ago
    struct ox_ledger_open open;
    struct ox_storage_call owner;
};

static struct tail_check *check_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct tail_check, seq);
}

static ox_step check_opened(struct ox_seq *s)
{
    struct tail_check *c = check_of(s);
    if (s->err != OX_OK)
        return OX_FINISH(s, OX_OK);
    bool closed = c->open.ledger->info.state == OX_LEDGER_CLOSED, empty = c->open.ledger->info.last_entry < 0;
    ox_ledger_release(c->open.ledger);
    if (closed && empty)
        c->tail->due_ns = OX_FOREVER;
    if ((closed ? empty : c->first) || tier_obstacle(c->st))
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &c->owner.op, "storage.tier.roll");
    storage_ask_owner(c->st, &c->owner, "roll-ledger",
                      json_pack("{s:s, s:I}", "topic", c->tail->log, "ledgerId", (json_int_t)c->where.id));
    return OX_WAIT(s, ox_seq_end);
}

static ox_step check_open(struct ox_seq *s)
{
    struct tail_check *c = check_of(s);
    struct ox_kv owner = {0};
    storage_owner(c->st->factory, c->tail->log, &owner);
    ox_seq_bind(s, &c->open.op, "storage.tier.tail");
    ox_router_open(c->st->p.router, &c->open, c->where, OX_OPEN_READ_ONLY, &owner);
    ox_kv_fini(&owner);
    return OX_WAIT(s, check_opened);
}

static void check_done(struct ox_seq *s, enum ox_err err)
{
    (void)err; // the next check tries again
    struct tail_check *c = check_of(s);
    tier_pass_job_ended(c->pass);
    ox_storage_call_fini(&c->owner);
    ox_free(c);
}

static struct tier_tail *tail_get(struct storage_tier *t, const char *log)
{
    struct tier_tail *tail = CONTAINER_OR_NULL(ox_map_find_str(&t->tails, log), struct tier_tail, by_log);
    if (tail)
        return tail;
    tail = ox_malloc(sizeof *tail);
    *tail = (struct tier_tail){.log = ox_strdup(log), .ledger = -1};
    ox_map_put_str(&t->tails, &tail->by_log, tail->log);
    return tail;
}

// The policy's age, but within the broker's limits for a rollover. Each ledger makes the record larger, so a log that
// has a long one already keeps its ledgers open for as long as the broker allows. Once they may grow, their owner knows
// that age, and only an unloaded log still needs the tier.
static uint64_t tail_wait_ns(const struct tier_pass *p, const struct tier_policy *policy)
{
    const struct ox_ml_settings *settings = &p->st->factory->settings;
    uint64_t wait_ns = settings->rollover_ns_max ? settings->rollover_ns_max : OX_ML_DEFAULT_AGE_NS;
    if (!settings->rollover_ns_max && p->walk.record_bytes > p->st->p.meta->write_bytes_max / 4)
        return TAIL_GROWN_NS;
    if (policy->limits.after_ms >= 0 && p->walk.record_bytes < p->st->p.meta->write_bytes_max / 8)
        wait_ns = OX_MIN((uint64_t)policy->limits.after_ms, wait_ns / OX_MS) * OX_MS;
    return OX_MAX(wait_ns, OX_MAX(settings->rollover_ns_min, TAIL_NS_MIN));
}

void tier_tail_check(struct tier_pass *p, const struct tier_policy *policy, const struct ox_ml_found *f)
{
    bool limited = policy->storage && (policy->limits.after_ms >= 0 || policy->limits.size_bytes >= 0);
    if (!limited || !f->known || strcmp(f->place, policy->storage) == 0)
        return;
    struct tier_tail *tail = tail_get(p->tier, p->walk.log);
    uint64_t now_ns = ox_now_ns(p->seq.loop);
    bool first = tail->ledger != f->where.id;
    tail->seen = true;
    if (!first && now_ns < tail->due_ns) {
        p->due_ns = OX_MIN(p->due_ns, tail->due_ns);
        return;
    }
    tail->ledger = f->where.id;
    tail->due_ns = now_ns + tail_wait_ns(p, policy);
    tier_pass_due_in(p, 0); // the next pass may find it sealed
    struct tail_check *c = ox_malloc(sizeof *c);
    *c = (struct tail_check){.pass = p, .st = p->st, .tail = tail, .where = f->where, .first = first};
    p->jobs++;
    ox_seq_start(&c->seq, p->seq.loop, "storage.tier.tail", check_open, check_done);
}

void tier_tails_prune(struct storage_tier *t, bool all)
{
    OX_MAP_EACH_OF(&t->tails, struct tier_tail, by_log, tail) {
        bool stays = tail->seen && !all;
        tail->seen = false;
        if (stays)
            continue;
        ox_map_remove(&t->tails, &tail->by_log);
        ox_free(tail->log);
        ox_free(tail);
    }
}
