// move.c - one ledger on its way to the cold storage or back. A job of the data stage does the work.
#include "move/storage/copy/data_job.h"
#include "move/storage/tier/pass.h"

#define MOVE_STARTS_NS (600 * OX_SEC) // a pass starts moves for this long, so that it also gets to free copies
#define MOVE_GRACE_NS (600 * OX_SEC)  // for a move whose rule has changed
#define MOVE_STAMPS_BYTES 512u        // at most this much is added to the record, with names of a usual length

struct move {
    struct tier_pass *pass;
    struct data_job *job;
    char *cold; // the ledger's new stamp: where it goes, or where it returns from
    bool returns, was_cold;
    bool requested; // by Pulsar's offload command
    uint64_t keep_ms;
    uint64_t wanted_ns; // when the rules last asked for it
};

static struct tier_count *move_waiting(struct tier_pass *p, bool returns)
{
    return returns ? &p->report.returning : &p->report.pending;
}

// ---- while it runs

static bool move_is_wanted(const struct move *m)
{
    const struct ox_storage *st = m->pass->st;
    if (m->returns)
        return storage_home(st, m->job->log) == m->job->to;
    const char *storage = tier_policy_of(tier_rules(st), m->job->log, NULL).storage;
    return storage && strcmp(storage, m->cold) == 0;
}

// A rule also goes when its topic is deleted. Only a move that reaches its end may then delete its finished copy.
static bool move_goes_on(void *move)
{
    struct move *m = move;
    uint64_t now_ns = ox_now_ns(m->pass->seq.loop);
    if (move_is_wanted(m))
        m->wanted_ns = now_ns;
    return !tier_obstacle(m->pass->st) && now_ns - m->wanted_ns < MOVE_GRACE_NS;
}

// ---- its end

static void move_succeed(const struct move *m, const char *to)
{
    struct tier_pass *p = m->pass;
    const struct data_job *j = m->job;
    tier_count_add(&p->report.retained, j->ledger.bytes);
    if (m->returns)
        tier_count_remove(&p->report.cold, j->ledger.bytes);
    else if (!m->was_cold)
        tier_count_add(&p->report.cold, j->ledger.bytes);
    tier_pass_due_in(p, m->keep_ms);
    data_job_count(j);
    ox_info(p->st->p.log, "storage.tier.moved", "log=\"%s\" ledger=%lld to=%s bytes=%llu", j->log,
            (long long)j->ledger.primary.id, to, (unsigned long long)j->ledger.bytes);
}

// A ledger that its place lacks may have been trimmed meanwhile, which the next pass sees.
static void move_fail(const struct move *m, const char *to)
{
    struct tier_report *r = &m->pass->report;
    const struct data_job *j = m->job;
    const char *why = j->outcome == DATA_LATER ? "the topic's owner is busy, unreachable or too old" : ox_str_get(&j->why);
    bool may_pass = j->outcome == DATA_LOST || j->outcome == DATA_LATER;
    data_count_error(data_get(m->pass->st), j->err);
    if (m->requested && (!may_pass || tier_report_has_failed(r, j->log, j->ledger.primary.id)))
        tier_report_fail_request(r, j->log, why);
    if (j->outcome == DATA_BLOCKED) {
        json_object_set_new(r->usable, to, ox_json_string(why));
        tier_pass_due_in(m->pass, DATA_BLOCKED_NS / OX_MS);
        return;
    }
    tier_report_fail(r, j->log, j->ledger.primary.id, why, j->outcome == DATA_REFUSED ? TIER_RETRY_SELDOM : TIER_RETRY_SOON);
}

static void move_ended(struct ox_op *op)
{
    struct data_job *j = CONTAINER_OF(op, struct data_job, op);
    struct move *m = j->run;
    struct tier_pass *p = m->pass;
    const char *to = ox_router_name(p->st->p.router, j->to);
    if (j->outcome == DATA_MOVED)
        move_succeed(m, to);
    else if (j->outcome == DATA_GONE || j->outcome == DATA_CANCELED)
        tier_pass_due_in(p, 0);
    else
        move_fail(m, to);
    if (j->outcome != DATA_MOVED)
        json_object_set_new(p->tier->unswept, to, json_true());
    if (j->outcome == DATA_MOVED || j->outcome == DATA_GONE)
        tier_count_remove(move_waiting(p, m->returns), j->ledger.bytes);
    struct storage_place *place = storage_place_find(p->st, to);
    if (place && place->tier_moves > 0) // a former leader may have seen it unregistered
        place->tier_moves--;
    p->jobs_bytes -= j->ledger.bytes;
    data_job_free(j);
    ox_free(m->cold);
    ox_free(m);
    tier_pass_job_ended(p);
}

// ---- its start

static void move_start(struct tier_pass *p, const struct tier_policy *policy, const struct ox_ml_found *f,
                       struct storage_place *to, bool returns)
{
    struct move *m = ox_malloc(sizeof *m);
    struct data_job *j = ox_malloc(sizeof *j);
    *m = (struct move){.pass = p,
                       .job = j,
                       .cold = ox_strdup(returns ? f->place : to->name),
                       .returns = returns,
                       .was_cold = tier_is_cold(f),
                       .requested = !returns && f->where.id < policy->offload_before,
                       .wanted_ns = ox_now_ns(p->seq.loop),
                       .keep_ms = (uint64_t)policy->limits.keep_ms};
    *j = (struct data_job){.run = m,
                           .go_on = move_goes_on,
                           .log = ox_strdup(p->walk.log),
                           .ledger = data_ledger_of(f),
                           .to = to->index,
                           .physical = -1,
                           .tier = m->cold};
    p->jobs++;
    p->jobs_bytes += f->bytes;
    p->record_bytes += MOVE_STAMPS_BYTES;
    to->tier_moves++;
    ox_op_init(&j->op, p->seq.loop, move_ended, "storage.tier.move");
    data_job_start(j, data_get(p->st));
}

// NULL, with the reason in p->report.usable, if a storage takes no copy of this ledger.
static struct storage_place *move_find_room(struct tier_pass *p, const char *name, const struct ox_ml_found *f)
{
    if (!json_is_true(json_object_get(p->report.usable, name)))
        return NULL;
    struct storage_place *to = storage_place_find(p->st, name);
    struct ox_place *place = to ? ox_router_place(p->st->p.router, to->index) : NULL;
    struct ox_capacity has = {0};
    if (place)
        ox_place_capacity(place, &has);
    if (place && (data_copy_in(f, name) || storage_has_room(&has, p->jobs_bytes + f->bytes)))
        return to;
    const char *why = !place         ? "it is not open"
                      : has.writable ? "it has too little free space"
                                     : storage_capacity_reason(&has);
    json_object_set_new(p->report.usable, name, json_sprintf("storage %s takes no copies: %s", name, why));
    return NULL;
}

// A record that the metadata store refuses would stop the topic at its next rollover. The tier therefore takes new
// ledgers only up to three quarters of the limit, and leaves room for them to come back.
static const char *move_obstacle(const struct tier_pass *p, const struct ox_ml_found *f)
{
    size_t bytes_max = p->st->p.meta->write_bytes_max / 8 * (f->tier ? 7 : 6);
    if (!f->known)
        return "its storage is not registered: register it";
    if (p->record_bytes > bytes_max)
        return "the topic's list of ledgers is close to the metadata store's limit for a value: shorten its retention";
    return NULL;
}

void tier_move(struct tier_pass *p, const struct tier_policy *policy, const struct ox_ml_found *f, const char *to,
               enum tier_action action)
{
    bool returns = action == TIER_RETURNS;
    const char *log = p->walk.log, *obstacle = move_obstacle(p, f);
    tier_count_add(move_waiting(p, returns), f->bytes);
    if (tier_report_skips(&p->report, log, f->where.id))
        return;
    bool is_late = ox_now_ns(p->seq.loop) - p->begun_ns > MOVE_STARTS_NS;
    bool goes_next_pass = obstacle && f->known && p->walk.record_bytes < p->record_bytes; // the sum was only a bound
    if (is_late || goes_next_pass) {
        p->tier->again = true;
        return;
    }
    struct storage_place *place = obstacle ? NULL : move_find_room(p, to, f);
    if (place)
        move_start(p, policy, f, place, returns);
    else if (obstacle)
        tier_report_fail(&p->report, log, f->known ? -1 : f->where.id, obstacle, TIER_RETRY_NEXT_PASS);
    if (!place && !returns && f->where.id < policy->offload_before)
        tier_report_fail_request(&p->report, log, obstacle ? obstacle : ox_json_text(p->report.usable, to));
}
