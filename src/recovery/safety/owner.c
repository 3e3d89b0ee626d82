// owner.c - reads and advances the generations while the broker runs.
#include "recovery/safety/owner.h"

#include <string.h>

#include "base/mem.h"
#include "metastore/url/metadata_url.h"
#include "recovery/safety/storage_names.h"

#define OWNER_TICK_NS OX_SEC // all storages follow a change of ledgers or storages this soon
#define OWNER_SLOW_TICKS 10  // other writes, and failures, after this many ticks
#define OWNER_TAKEOVER_TICKS 8
// The generation before the current one matches too, so a copy of a store is outdated only by two passes.
#define OWNER_STOP_PASSES 2
#define OWNER_STOP_WAIT_NS (6 * OX_SEC) // for one advance in a bucket, while the broker stops

static void owner_end(struct owner *o);

// ---- one storage

// A call that waits for the generation to cover so many of the slot's commits.
struct owner_request {
    struct ox_link link;
    struct ox_op *op;
    uint64_t commits;
    bool must_settle;
};

// Whether the data directory's record has a storage's name.
enum owner_listing { OWNER_UNLISTED, OWNER_LISTING, OWNER_LISTED };

struct owner_place {
    struct owner *owner;
    enum owner_listing listing;
    uint32_t slot;
    uint32_t advanced; // the place's opening at the last job; 0: that job failed; UINT32_MAX: there was none
    uint32_t named;    // its opening when it got the current names of the storages; 0: it may lack them
    bool mismatched;   // with the metadata, at the last job
    bool is_busy;      // with the job
    struct generation_job job;
    struct generation_progress progress;
    struct ox_list requests; // struct owner_request
    struct ox_list early;    // likewise: advances that wait until it is listed
};

static void place_start_job(struct owner_place *p);

static void place_answer(struct owner_place *p, uint64_t raised, uint64_t settled, enum ox_err err)
{
    OX_LIST_EACH_OF(&p->requests, struct owner_request, link, q) {
        if (q->commits > (q->must_settle ? settled : raised))
            continue;
        ox_op_finish(q->op, p->owner->meta->stale ? OX_E_SHUTDOWN : err);
        ox_list_remove(&p->requests, &q->link);
        ox_free(q);
    }
}

static void place_progressed(struct generation_progress *progress)
{
    place_answer(CONTAINER_OF(progress, struct owner_place, progress), progress->raised, progress->settled, OX_OK);
}

static void place_note_mismatch(struct owner_place *p)
{
    struct owner *o = p->owner;
    bool ahead = p->job.state == GENERATION_AHEAD;
    o->failed = o->failed || !ahead; // so it is compared again, because the current storage may be put back
    ox_error(o->router->loop->log, "oxbowd.generation.mismatch", "cluster=%s reason=" OX_LOG_Q,
             ox_router_name(o->router, p->slot),
             ahead ? "the storage is ahead of the metadata, so the metadata comes from a backup"
                   : "the storage is behind the metadata, so it comes from a backup");
    if (ahead)
        ox_meta_declare_stale(o->meta, OWNER_AHEAD);
}

static void place_job_done(struct ox_op *op)
{
    struct owner_place *p = CONTAINER_OF(op, struct owner_place, job.op);
    struct owner *o = p->owner;
    if (op->err != OX_OK && op->err != OX_E_SHUTDOWN && p->advanced)
        ox_warn(op->loop->log, "oxbowd.owner.failed", "cluster=%s error=%s", ox_router_name(o->router, p->slot),
                ox_err_name(op->err));
    p->advanced = op->err == OX_OK ? ox_router_opening(o->router, p->slot) : 0;
    o->failed = o->failed || op->err != OX_OK;
    if (op->err == OX_OK && p->job.mark.overtaken)
        ox_meta_declare_stale(o->meta, OX_PLACE_OVERTAKEN);
    p->mismatched = p->job.goal == GENERATION_ADVANCE && p->job.state != GENERATION_MATCHES;
    if (op->err == OX_OK && p->mismatched)
        place_note_mismatch(p);
    place_answer(p, p->job.announced, p->job.announced, op->err);
    p->is_busy = false;
    place_start_job(p);
    if (o->ending)
        owner_end(o);
}

static void place_start_job(struct owner_place *p)
{
    struct owner *o = p->owner;
    const struct ox_place *place = ox_router_place(o->router, p->slot);
    if (p->is_busy || ox_list_empty(&p->requests))
        return;
    if (!place) {
        place_answer(p, UINT64_MAX, UINT64_MAX, OX_E_PLACE_CLOSED);
        return;
    }
    p->is_busy = true;
    p->job = (struct generation_job){.meta = o->meta,
                                     .fs = o->fs,
                                     .synced = p->advanced == ox_router_opening(o->router, p->slot),
                                     .instance = o->instance,
                                     .router = o->router,
                                     .slot = p->slot,
                                     .progress = &p->progress,
                                     .goal = o->restoring || owner_dir(place->uri) ? GENERATION_RESET : GENERATION_ADVANCE};
    ox_op_init(&p->job.op, o->router->loop, place_job_done, "owner.place");
    generation_job_start(&p->job);
    if (o->stopped)
        ox_timer_start(&o->timer, OWNER_STOP_WAIT_NS);
}

static struct owner_place *owner_get_place(struct owner *o, uint32_t slot)
{
    OX_ASSERT(slot < o->router->count);
    while (o->place_count <= slot) {
        struct owner_place *p = ox_malloc(sizeof *p);
        *p = (struct owner_place){.owner = o, .slot = (uint32_t)o->place_count, .advanced = UINT32_MAX};
        p->progress.changed = place_progressed;
        ox_list_init(&p->requests);
        ox_list_init(&p->early);
        *OX_APPEND(o->places, o->place_count, o->place_cap) = p;
    }
    return o->places[slot];
}

static struct owner_request *request_new(struct ox_op *op, bool must_settle)
{
    struct owner_request *q = ox_malloc(sizeof *q);
    *q = (struct owner_request){.op = op, .must_settle = must_settle};
    ox_op_begin(op);
    return q;
}

static void request_end(struct owner_request *q, enum ox_err err)
{
    ox_op_finish(q->op, err);
    ox_free(q);
}

// A request that must settle counts as a commit. After the last pass, a bucket's background work is refused.
static void owner_submit(struct owner *o, uint32_t slot, struct owner_request *give_request)
{
    struct owner_request *q = give_request;
    if (o->ending) {
        request_end(q, OX_E_SHUTDOWN);
        return;
    }
    struct owner_place *p = owner_get_place(o, slot);
    q->commits = p->progress.wanted = o->router->slots[slot].commits += q->must_settle;
    if (q->commits <= p->progress.raised) {
        OX_ASSERT(!q->must_settle);
        request_end(q, OX_OK);
        return;
    }
    ox_list_push_back(&p->requests, &q->link);
    place_start_job(p);
}

static void owner_catch_up(struct ox_generations *g, struct ox_op *op, uint32_t slot)
{
    owner_submit(CONTAINER_OF(g, struct owner, generations), slot, request_new(op, false));
}

// A backup from before a storage was registered has no generation of it. Only the data directory's list of names can
// tell a restore that records are missing, so nothing is acknowledged in a storage before that list has it.
// The exception is a data directory that cannot be written, which home_advance only logs.
static void owner_advance(struct ox_generations *g, struct ox_op *op, uint32_t slot)
{
    struct owner *o = CONTAINER_OF(g, struct owner, generations);
    if (o->ending || o->meta->stale || op->loop->dead || owner_get_place(o, slot)->listing == OWNER_LISTED) {
        owner_submit(o, slot, request_new(op, true));
        return;
    }
    ox_list_push_back(&o->places[slot]->early, &request_new(op, true)->link);
    owner_hurry(o);
}

static void place_release_early(struct owner_place *p, enum ox_err err)
{
    OX_LIST_DRAIN(&p->early, struct owner_request, link, q) {
        if (err == OX_OK)
            owner_submit(p->owner, p->slot, q);
        else
            request_end(q, err);
    }
}

// ---- a pass over the data directory and all storages

static ox_step owner_next_store(struct ox_seq *s);

static struct owner *owner_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct owner, seq);
}

static ox_step owner_home_advanced(struct ox_seq *s)
{
    struct owner *o = owner_of(s);
    o->failed = s->err != OX_OK;
    for (size_t i = 0; i < o->place_count; i++) {
        struct owner_place *p = o->places[i];
        if (p->listing == OWNER_LISTING)
            p->listing = o->failed ? OWNER_UNLISTED : OWNER_LISTED;
        if (p->listing == OWNER_LISTED || o->failed || o->distrusted)
            place_release_early(p, o->meta->stale ? OX_E_SHUTDOWN : s->err);
    }
    return OX_GOTO(s, owner_next_store);
}

// A restore learns from these names that its backup lacks a cluster.
static void owner_note_clusters(struct owner *o)
{
    struct ox_str names = {0};
    for (uint32_t slot = 0; slot < o->router->count; slot++) {
        struct owner_place *p = owner_get_place(o, slot);
        if (ox_router_place(o->router, slot) || o->router->slots[slot].err != OX_E_NO_PLACE) {
            ox_str_addf(&names, "%s%s", names.len ? " " : "", ox_router_name(o->router, slot));
            p->listing = OX_MAX(p->listing, OWNER_LISTING);
        } else {
            p->listing = OWNER_UNLISTED;
            place_release_early(p, OX_E_PLACE_CLOSED);
        }
    }
    if (!home_clusters(o->home) || strcmp(home_clusters(o->home), ox_str_get(&names)) != 0)
        for (size_t i = 0; i < o->place_count; i++)
            o->places[i]->named = 0;
    home_set_clusters(o->home, ox_str_get(&names));
    ox_str_fini(&names);
}

// Such a storage lets brokers recover by themselves, which a crash in the middle of a pass must not prevent.
static bool owner_has_heartbeats(const struct owner *o)
{
    const struct ox_place *active = ox_router_place(o->router, o->router->active);
    return active && active->body->users && metadata_url_kind(o->home->url) == METADATA_POSTGRES;
}

static ox_step owner_confirm_home(struct ox_seq *s)
{
    struct owner *o = owner_of(s);
    if (!o->home->trails || o->failed || o->meta->stale)
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &o->op, "owner.home.confirm");
    home_confirm(o->home, &o->op);
    return OX_WAIT(s, ox_seq_end);
}

static ox_step owner_advance_home(struct ox_seq *s)
{
    struct owner *o = owner_of(s);
    ox_seq_bind(s, &o->op, "owner.home");
    o->distrusted = o->meta->stale != NULL;
    if (o->distrusted) {
        home_distrust(o->home, &o->op);
    } else {
        owner_note_clusters(o);
        o->home->trails = owner_has_heartbeats(o);
        home_advance(o->home, &o->op, o->meta, o->instance, o->restoring);
    }
    return OX_WAIT(s, owner_home_advanced);
}

static ox_step owner_names_stored(struct ox_seq *s)
{
    struct owner *o = owner_of(s);
    o->places[o->slot - 1]->named = s->err == OX_OK ? ox_router_opening(o->router, o->slot - 1) : 0;
    o->failed = o->failed || s->err != OX_OK;
    return OX_GOTO(s, owner_next_store);
}

// Outdated metadata must not replace the names, so they follow the comparison.
static ox_step owner_store_names(struct ox_seq *s)
{
    struct owner *o = owner_of(s);
    const struct owner_place *p = owner_get_place(o, o->slot - 1);
    if (s->err != OX_OK || p->mismatched || !p->job.is_bucket || p->listing != OWNER_LISTED ||
        p->named == ox_router_opening(o->router, p->slot))
        return OX_GOTO(s, owner_next_store);
    ox_seq_bind(s, &o->op, "owner.names");
    storage_names_store(o->router, &o->op, p->slot, home_clusters(o->home));
    return OX_WAIT(s, owner_names_stored);
}

static ox_step owner_next_store(struct ox_seq *s)
{
    struct owner *o = owner_of(s);
    const struct ox_place *place = NULL;
    while (!place && o->slot < o->router->count)
        place = ox_router_place(o->router, o->slot++);
    if (!place || o->meta->session != OX_META_CONNECTED) {
        o->failed = o->failed || place;
        return OX_GOTO(s, owner_confirm_home);
    }
    ox_seq_bind(s, &o->op, "owner.advance");
    owner_submit(o, o->slot - 1, request_new(&o->op, true));
    return OX_WAIT(s, owner_store_names);
}

// Changes when a ledger is created, closed or deleted, or a cluster is opened.
static uint64_t owner_ledgers(const struct owner *o)
{
    uint64_t sum = 0;
    for (uint32_t slot = 0; slot < o->router->count; slot++) {
        const struct ox_place *place = ox_router_place(o->router, slot);
        sum += place ? ((uint64_t)ox_router_opening(o->router, slot) << 32) + place->changes : 0;
    }
    return sum;
}

// Changes when a store is written to.
static uint64_t owner_appends(const struct owner *o)
{
    uint64_t sum = 0;
    for (uint32_t slot = 0; slot < o->router->count; slot++) {
        const struct ox_place *place = ox_router_place(o->router, slot);
        sum += place ? place->appends : 0;
    }
    return sum;
}

static void owner_pass_done(struct ox_seq *s, enum ox_err err);

static void owner_pass(struct owner *o)
{
    o->ledgers = owner_ledgers(o);
    o->appends = owner_appends(o);
    o->slot = o->ticks = 0;
    o->failed = false;
    o->stop_passes += o->stopped != NULL;
    ox_seq_start(&o->seq, o->router->loop, "oxbowd.owner", owner_advance_home, owner_pass_done);
}

static void owner_end(struct owner *o)
{
    o->ending = true;
    for (size_t i = 0; i < o->place_count; i++)
        place_release_early(o->places[i], OX_E_SHUTDOWN);
    for (size_t i = 0; i < o->place_count; i++)
        if (o->places[i]->is_busy)
            return; // the job's end calls this again
    for (size_t i = 0; i < o->place_count; i++)
        ox_free(o->places[i]);
    ox_timer_stop(&o->timer);
    ox_free(o->places);
    ox_op_finish(o->stopped, OX_OK);
}

static bool owner_has_early_requests(const struct owner *o)
{
    for (size_t i = 0; i < o->place_count; i++)
        if (!ox_list_empty(&o->places[i]->early))
            return true;
    return false;
}

static void owner_pass_done(struct ox_seq *s, enum ox_err err)
{
    struct owner *o = owner_of(s);
    if (o->started)
        ox_op_finish(o->started, err);
    o->started = NULL;
    if (o->stop_passes == OWNER_STOP_PASSES)
        owner_end(o);
    else if (o->stopped)
        owner_pass(o);
    else
        ox_timer_start(&o->timer, owner_has_early_requests(o) ? 0 : OWNER_TICK_NS);
}

// The repack of a dead broker's journal would compete with the loads of its topics. Brokers that keep leaving cannot
// prolong the pause.
static bool owner_awaits_takeover(struct owner *o)
{
    size_t before = o->brokers;
    o->brokers = o->count_brokers(o);
    if (o->takeover_ticks > 0)
        o->takeover_ticks--;
    else if (o->brokers < before)
        o->takeover_ticks = OWNER_TAKEOVER_TICKS;
    return o->takeover_ticks > 0;
}

// Upkeep deletes objects that the metadata does not know. Every open place has passed the guard.
static void owner_upkeep(struct owner *o)
{
    if (owner_awaits_takeover(o))
        return;
    if (o->meta->stale || o->meta->session != OX_META_CONNECTED || !o->leads(o))
        return;
    for (uint32_t slot = 0; slot < o->router->count; slot++)
        if (ox_router_place(o->router, slot))
            ox_place_upkeep(ox_router_place(o->router, slot));
}

static void owner_tick(struct ox_timer *timer)
{
    struct owner *o = CONTAINER_OF(timer, struct owner, timer);
    bool slow = ++o->ticks % OWNER_SLOW_TICKS == 0;
    for (size_t i = 0; o->router->loop->dead && i < o->place_count; i++)
        place_release_early(o->places[i], OX_E_SHUTDOWN);
    if (o->router->loop->dead || o->distrusted)
        return;
    owner_upkeep(o);
    if (o->ticked)
        o->ticked(o);
    bool due = o->again || o->meta->stale || (o->ticks >= OWNER_IDLE_TICKS && o->leads(o));
    o->again = owner_ledgers(o) != o->ledgers || (slow && owner_appends(o) != o->appends);
    if (due || o->again || (slow && o->failed))
        owner_pass(o);
    else
        ox_timer_start(timer, OWNER_TICK_NS);
}

void owner_start(struct owner *o, struct ox_op *op)
{
    ox_op_begin(op);
    o->started = op;
    o->generations.advance = owner_advance;
    o->generations.catch_up = owner_catch_up;
    o->router->generations = &o->generations;
    ox_timer_init(&o->timer, o->router->loop, owner_tick);
    owner_pass(o);
}

void owner_hurry(struct owner *o)
{
    o->again = true;
    if (!o->stopped && ox_timer_started(&o->timer))
        ox_timer_start(&o->timer, 0);
}

static void owner_abandon_slow_places(struct ox_timer *timer)
{
    struct owner *o = CONTAINER_OF(timer, struct owner, timer);
    for (uint32_t slot = 0; slot < o->place_count; slot++)
        if (ox_op_pending(&o->places[slot]->job.mark.op) && ox_router_place(o->router, slot))
            ox_place_abandon(ox_router_place(o->router, slot));
    ox_timer_start(timer, OWNER_STOP_WAIT_NS);
}

void owner_stop(struct owner *o, struct ox_op *op)
{
    ox_op_begin(op);
    o->stopped = op;
    ox_timer_stop(&o->timer);
    ox_timer_init(&o->timer, o->router->loop, owner_abandon_slow_places);
    ox_timer_start(&o->timer, OWNER_STOP_WAIT_NS);
    if (!o->seq.active)
        owner_pass(o);
}
