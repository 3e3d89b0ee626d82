// departure.c - the old owner's side of a transfer, of an unload, and of a lost ownership.
//
// A transfer writes Releasing (version n), Assigning (n + 1) and Owned (n + 2). The destination's Owned and the
// source's rollback compete for the same version, so exactly one of the two brokers opens the ledgers afterwards.
#include "broker/maintenance/preload.h"
#include "move/ownership/protocol/protocol.h"

#define REST_TOPICS_MIN 100U
#define REST_FACTOR 3U // loading topics takes about so many times as long as closing them
#define REST_MAX_NS (3 * OX_SEC)

// The step that is running or, while `op` is idle, the last one that ran.
enum departure_step {
    DEPARTURE_LOCATE, // reads the registration of a destination that the view does not have yet
    DEPARTURE_PREPARE,
    DEPARTURE_RELEASE,
    DEPARTURE_COMPLETE, // this and the following steps end the departure
    DEPARTURE_RESUME,
    DEPARTURE_DROP,
};

struct departure {
    struct channel_bundle *bundle;
    struct ox_handover handover;
    enum departure_step step;
    bool direct;              // this broker yields, so the transfer does without a connection to the destination
    char *error;              // why the transfer is being rolled back, or NULL
    struct bundle_move *move; // NULL if the ownership was lost
    uint64_t began_ns, lap_ns;
};

static void departure_lap(struct departure *d, enum move_time time)
{
    uint64_t now_ns = ox_now_ns(d->handover.op.loop);
    if (d->move)
        d->move->times_ns[time] += now_ns - d->lap_ns;
    d->lap_ns = now_ns;
}

static void departure_step_done(struct ox_op *op)
{
    static const struct {
        enum move_time time;
        const char *failure;
    } steps[] = {
        [DEPARTURE_LOCATE] = {MOVE_WARM_UP, "the destination's registration could not be read"},
        [DEPARTURE_PREPARE] = {MOVE_WARM_UP, "the destination did not warm up"},
        [DEPARTURE_RELEASE] = {MOVE_RELEASE, "the topics could not be released"},
        [DEPARTURE_COMPLETE] = {MOVE_REDIRECT, "the held requests could not be relayed"},
        [DEPARTURE_RESUME] = {MOVE_REDIRECT, "the topics could not be reopened"},
        [DEPARTURE_DROP] = {MOVE_RELEASE, "the topics were not closed cleanly"},
    };
    struct departure *d = CONTAINER_OF(op, struct departure, handover.op);
    departure_lap(d, steps[d->step].time);
    if (op->err != OX_OK && !d->error)
        d->error = ox_asprintf("%s: %s", steps[d->step].failure, ox_err_text(op->err));
    ownership_wake(d->bundle->ns->ownership);
}

// Starts a step, with `to` (may be NULL) as the destination.
static void departure_run(struct departure *d, enum departure_step step, const struct member *to)
{
    struct ox_ownership *o = d->bundle->ns->ownership;
    const struct ox_handover_ops *ops = o->config.handover;
    void (*const run[])(struct ox_handover *) = {
        [DEPARTURE_PREPARE] = ops->prepare, [DEPARTURE_RELEASE] = ops->release, [DEPARTURE_COMPLETE] = ops->complete,
        [DEPARTURE_RESUME] = ops->resume,   [DEPARTURE_DROP] = ops->drop,
    };
    OX_ASSERT(step > d->step && d->step <= DEPARTURE_RELEASE);
    OX_CRASHPOINT(o->loop, "ownership.departure.step");
    departure_lap(d, d->step == DEPARTURE_RELEASE ? MOVE_ASSIGN : MOVE_WARM_UP);
    if (!to || !broker_id_equal(to->id, d->handover.destination.id)) {
        ox_broker_info_fini(&d->handover.destination);
        if (to)
            d->handover.destination = ox_broker_info_dup(&to->view.info);
    }
    bool untouched = step == DEPARTURE_RESUME && d->step == DEPARTURE_LOCATE;
    d->step = step;
    d->handover.lost = !d->move || d->move->kind != MOVE_UNLOAD;
    d->bundle->fenced = step != DEPARTURE_PREPARE && step != DEPARTURE_RESUME;
    if (!untouched)
        run[step](&d->handover);
    else
        ownership_wake(o);
}

static void departure_begin(struct channel_bundle *b)
{
    struct ox_ownership *o = b->ns->ownership;
    const struct bundle_record *r = &b->record;
    struct departure *d = b->departure = ox_malloc(sizeof *d);
    d->bundle = b;
    d->began_ns = d->lap_ns = ox_now_ns(o->loop);
    d->handover = (struct ox_handover){.shard = o->shard,
                                       .ns = b->ns->name,
                                       .bundle = b->range,
                                       .version = r->version,
                                       .patience_ns = o->config.settings->patience_ns};
    ox_op_init(&d->handover.op, o->loop, departure_step_done, "ownership.departure");
    if (r->state == OX_BUNDLE_RELEASING && ownership_is_self(o, r->source))
        d->move = bundle_move_new(b, r->destination ? MOVE_TRANSFER : MOVE_UNLOAD, r);
    if (!channel_bundle_is_mine(b))
        departure_run(d, DEPARTURE_DROP, NULL);
    else if (!members_find(o, r->destination))
        subtree_sync(&o->registry, &d->handover.op, r->destination);
}

static void departure_record(struct departure *d)
{
    uint64_t *times_ns = d->move->times_ns;
    enum move_outcome outcome = d->step == DEPARTURE_RESUME ? MOVE_ROLLED_BACK : MOVE_COMPLETED;
    if (d->step == DEPARTURE_DROP && d->move->kind == MOVE_TRANSFER && !(d->direct && d->handover.destination.id))
        outcome = MOVE_INTERRUPTED;
    times_ns[MOVE_TOTAL] = d->lap_ns - d->began_ns;
    times_ns[MOVE_PAUSE] = d->handover.pause_ns ? d->handover.pause_ns : times_ns[MOVE_TOTAL] - times_ns[MOVE_WARM_UP];
    if (!d->error && d->handover.close_err)
        d->error = ox_asprintf("a topic did not close cleanly, so messages may be redelivered: %s",
                               ox_err_text(d->handover.close_err));
    bundle_move_end(d->move, outcome, &d->handover, d->error);
}

// Kafka's clients load their partitions only after the transfer. If a stopping broker went on at once, those loads would
// queue up in the metadata store, and a send could wait for the whole drain. The rests end after a third of its time limit.
static void departure_rest(const struct departure *d)
{
    struct ox_ownership *o = d->bundle->ns->ownership;
    if (o->phase != OWNERSHIP_LEAVING || d->step != DEPARTURE_COMPLETE || d->handover.topics < REST_TOPICS_MIN)
        return;
    uint64_t until_ns = d->lap_ns + OX_MIN(REST_FACTOR * d->move->times_ns[MOVE_RELEASE], REST_MAX_NS);
    uint64_t latest_ns = o->leave_began_ns + (o->leave_by_ns - o->leave_began_ns) / 3;
    o->leave_rests_until_ns = OX_MAX(o->leave_rests_until_ns, OX_MIN(until_ns, latest_ns));
}

static void departure_end(struct departure *d)
{
    struct channel_bundle *b = d->bundle;
    if (d->move) {
        departure_rest(d);
        departure_record(d);
    }
    b->held = d->step == DEPARTURE_RESUME;
    b->fenced = false;
    b->departure = NULL;
    ox_broker_info_fini(&d->handover.destination);
    ox_free(d->error);
    ox_free(d);
}

// True while the record is still this transfer's Releasing or Assigning, and this broker can act on it.
static bool transfer_is_open(const struct departure *d)
{
    const struct ox_ownership *o = d->bundle->ns->ownership;
    const struct bundle_record *r = &d->bundle->record;
    uint64_t since = bundle_record_since(r, d->handover.version);
    return !o->suspended && o->phase != OWNERSHIP_LEFT && ownership_is_self(o, r->source) &&
           ((since == 0 && r->state == OX_BUNDLE_RELEASING) || (since == 1 && r->state == OX_BUNDLE_ASSIGNING));
}

// After version n + 2, another broker may have served the topics in between, so what is in memory is out of date.
static void transfer_conclude(struct departure *d)
{
    const struct channel_bundle *b = d->bundle;
    const struct ox_ownership *o = b->ns->ownership;
    const struct member *owner = members_find(o, bundle_record_owner(&b->record));
    bool unbroken = d->step < DEPARTURE_RELEASE || bundle_record_since(&b->record, d->handover.version) <= 2;
    if (owner && !owner->view.self)
        departure_run(d, d->step == DEPARTURE_RELEASE && !d->direct ? DEPARTURE_COMPLETE : DEPARTURE_DROP, owner);
    else if (channel_bundle_is_mine(b) && unbroken && o->phase != OWNERSHIP_LEFT)
        departure_run(d, DEPARTURE_RESUME, NULL);
    else
        departure_run(d, DEPARTURE_DROP, NULL);
}

static void transfer_advance(struct departure *d)
{
    struct channel_bundle *b = d->bundle;
    struct ox_ownership *o = b->ns->ownership;
    bool running = ox_op_pending(&d->handover.op);
    bool open = transfer_is_open(d);
    const char *failure = open && !(running && d->step == DEPARTURE_LOCATE) ? bundle_destination_failure(b) : NULL;
    if (failure && !d->error)
        d->error = ox_strdup(failure);
    if (running) {
        if (!open && d->step == DEPARTURE_LOCATE)
            subtree_cancel(&o->registry, &d->handover.op);
        else if (!open || d->error)
            ox_op_cancel(&d->handover.op);
    } else if (!open) {
        transfer_conclude(d);
    } else if (!d->error && d->step < DEPARTURE_RELEASE) {
        d->direct = members_self_yields(o);
        departure_run(d, d->direct ? DEPARTURE_RELEASE : d->step + 1, members_find(o, b->record.destination));
    } else if (write_slot_ready(o, &b->slot)) {
        if (d->error)
            bundle_roll_back(b, d->error);
        else if (b->record.state == OX_BUNDLE_RELEASING)
            bundle_proceed(b, OX_BUNDLE_ASSIGNING);
    }
}

bool departure_resumes_in_vain(const struct channel_bundle *b)
{
    return b->departure && b->departure->step == DEPARTURE_RESUME && !channel_bundle_is_mine(b);
}

void departure_advance(struct channel_bundle *b)
{
    const struct ox_ownership *o = b->ns->ownership;
    if (b->departure && b->departure->step > DEPARTURE_RELEASE && !ox_op_pending(&b->departure->handover.op))
        departure_end(b->departure);
    if (!b->departure && o->phase != OWNERSHIP_LEFT) {
        bool mine = channel_bundle_is_mine(b);
        if (mine && !b->held && (b->record.source || o->guest.active))
            ox_preload_again(o->shard);
        if (mine && !b->held && b->taken_over && o->shard->config.preload)
            takeover_load(b->ns);
        o->shard->owners.bundles_gained += mine && !b->held;
        b->held |= mine;
        if (b->held && (!mine || b->record.state == OX_BUNDLE_RELEASING))
            departure_begin(b);
    }
    if (b->departure && b->departure->step <= DEPARTURE_RELEASE)
        transfer_advance(b->departure);
    else if (departure_resumes_in_vain(b))
        ox_op_cancel(&b->departure->handover.op);
}
