// life.c - the two tenants in the course of a run, and which of their events belong to the one Kafka.
#include <string.h>

#include "cutover_int.h"

#define BIT(kind) (1U << EVENT_##kind)
#define USES (BIT(PRODUCE) | BIT(COMMIT) | BIT(RESUME))
#define UPHEAVALS (BIT(DELETE) | BIT(GROW))
#define MOVE_NS (700 * OX_MS) // longer than a promotion's quiet time
#define MOVE_NS_MAX (3 * OX_SEC)

#define X(name) #name,
const char *const event_names[] = {EVENT_KINDS(X)};
#undef X

// A broker of Kafka may lag, so it may show any state since all brokers last agreed.
struct event *life_add_event(struct cutover *run, enum event_kind kind, bool direct)
{
    struct life *l = &run->life;
    if (l->n_events == EVENTS_MAX) {
        rig_violation(run->rig, "the tenants do not come to an end. The last answer was: %s", ox_str_get(&run->rest.body));
        l->n_events--;
    }
    struct event *e = &l->events[l->n_events++];
    *e = (struct event){.kind = kind, .began_ns = cutover_now(run), .serial = l->n_events, .direct = direct};
    if (kind == EVENT_LOOK || kind == EVENT_DESCRIBE)
        e->began_ns = l->agreed_ns;
    return e;
}

int life_number_id(struct cutover *run, struct ox_kafka_uuid id)
{
    struct life *l = &run->life;
    for (int i = 0; i < l->n_ids; i++)
        if (ox_kafka_uuid_equal(l->ids[i], id))
            return i + 1;
    OX_ASSERT(l->n_ids < MODEL_IDS_MAX);
    l->ids[l->n_ids++] = id;
    return l->n_ids;
}

bool life_is_forwarded(const struct cutover *run)
{
    return run->life.active && !run->promoted_ns[0] && !run->promoted_ns[1];
}

// Waits until the tenant at Oxbow has done each of these.
static void life_await(struct cutover *run, unsigned kinds)
{
    run->life.moved.done = 0;
    RIG_UNTIL(run->rig, (run->life.moved.done & kinds) == kinds);
}

// ---- the start

// A mirror does not follow the deletion of a topic that it only copies.
void life_start(struct cutover *run)
{
    struct life *l = &run->life;
    if (!l->active)
        return;
    tenant_start(&l->direct, run, true);
    l->direct.barred = l->copied_first ? BIT(DELETE) : 0;
}

void life_forward(struct cutover *run)
{
    struct life *l = &run->life;
    if (!l->active)
        return;
    if (l->copied_first)
        operator_insist(run, "POST", "mirrors/" MIRROR "/forward", "{\"topics\":[\"" LIVING_TOPIC "\"]}");
    else
        operator_insist(run, "POST", "mirrors/" MIRROR, "{\"config\":{" LIVING_INCLUDE "}}");
    rig_run(run->rig, 100 * OX_MS); // every broker learns of it
    l->direct.barred = 0;
    tenant_start(&l->moved, run, false);
    life_await(run, BIT(COMMIT));
    rig_run(run->rig, client_roll(&l->moved.client, 4000) * OX_MS);
}

// ---- promotions

void life_prepare_promotion(struct cutover *run)
{
    struct life *l = &run->life;
    if (!life_is_forwarded(run))
        return;
    l->moved.barred = client_roll(&l->moved.client, 6) ? UPHEAVALS : 0;
    l->direct.barred = l->moved.barred | USES;
    l->direct.member.away = true;
    l->moved.done = 0;
    rig_run(run->rig, MOVE_NS);
    uint64_t end_ns = cutover_now(run) + MOVE_NS_MAX;
    RIG_UNTIL(run->rig, (l->moved.done & BIT(PRODUCE)) || cutover_now(run) > end_ns);
    l->moved.poised = client_roll(&l->moved.client, 3);
    l->direct.poised = client_roll(&l->moved.client, 3);
}

void life_note_call(struct cutover *run)
{
    struct life *l = &run->life;
    l->attempt = ox_op_pending(&l->direct.client.kafka.call.op) ? l->direct.event->serial - 1 : l->n_events;
}

void life_note_step(struct cutover *run, const char *point)
{
    struct life *l = &run->life;
    if (!l->active)
        return;
    int changes = l->moved.poised && tenant_change(&l->moved);
    changes += l->direct.poised && tenant_change(&l->direct);
    OX_CLEANUP(ox_free_ptr)
    char *what = ox_asprintf("changes at %s", point);
    cutover_count(run, what, changes);
}

void life_note_answer(struct cutover *run, bool refused)
{
    struct life *l = &run->life;
    if (!refused && !l->parting)
        l->parting = l->attempt + 1;
    l->moved.barred = l->direct.barred = 0;
    l->direct.member.away = l->moved.poised = l->direct.poised = false;
}

void life_note_homes(struct cutover *run)
{
    if (life_is_forwarded(run) && run->life.parting)
        run->life.parting = run->life.attempt + 1;
}

// Once the topic is promoted, the source is another Kafka. A request that it got meanwhile may belong to either.
static void life_part(struct cutover *run)
{
    struct life *l = &run->life;
    if (life_is_forwarded(run))
        return;
    uint64_t promoted_ns = OX_MIN(run->promoted_ns[0] - 1, run->promoted_ns[1] - 1) + 1;
    for (struct event *e = &l->events[l->parting - 1]; e < l->events + l->n_events; e++) {
        bool writes = e->kind < EVENT_LOOK && (e->outcome == OUTCOME_DONE || e->outcome == OUTCOME_UNKNOWN);
        if (!e->direct)
            continue;
        e->answered = e->outcome == OUTCOME_DONE;
        e->outcome = writes && e->began_ns < promoted_ns ? OUTCOME_UNKNOWN : OUTCOME_VOID;
    }
}

// ---- the end

static const struct event *life_ask(struct cutover *run, struct rig_broker *b, enum event_kind kind)
{
    struct tenant *t = b == run->source ? &run->life.direct : &run->life.moved;
    const struct event *e = tenant_send(t, b, kind);
    rig_wait(run->rig, &t->client.kafka.call.op);
    return e;
}

static bool life_is_agreed(struct cutover *run, enum event_kind kind)
{
    struct rig *r = run->rig;
    const struct event *first = life_ask(run, r->brokers, kind);
    for (struct rig_broker *b = r->brokers + 1; b < run->source + life_is_forwarded(run) && !*r->violation; b++) {
        const struct event *e = life_ask(run, b, kind);
        if (e->outcome == OUTCOME_UNKNOWN || e->outcome != first->outcome || e->id != first->id ||
            e->partitions != first->partitions || e->seen != first->seen)
            return false;
    }
    return true;
}

// Leaves the tenants at rest.
static void life_agree(struct cutover *run)
{
    struct life *l = &run->life;
    struct rig *r = run->rig;
    l->resting = true;
    RIG_UNTIL(r, !ox_op_pending(&l->moved.client.kafka.call.op) && !ox_op_pending(&l->direct.client.kafka.call.op));
    uint64_t began_ns = cutover_now(run);
    do {
        if (cutover_now(run) > began_ns + RIG_LIMIT_NS / 5)
            rig_violation(r, "the brokers and the source do not come to show the same topic " LIVING_TOPIC);
        rig_run(r, 500 * OX_MS);
    } while (!*r->violation && !(life_is_agreed(run, EVENT_LOOK) && life_is_agreed(run, EVENT_DESCRIBE)));
    l->agreed_ns = began_ns;
}

void life_settle(struct cutover *run)
{
    if (!run->life.active)
        return;
    operator_await_homes(run);
    life_agree(run);
    run->life.resting = false;
}

static void life_keep_record(struct cutover *run, const struct kafka_reader *r)
{
    struct event *e = &run->life.events[batch_serial(r->batch) - 1];
    int64_t offset = r->batch.base_offset;
    if (e->kept || e->outcome == OUTCOME_VOID || e->partitions != r->partition ||
        (e->outcome == OUTCOME_DONE && e->offset != offset))
        rig_violation(run->rig, "the record of event %d must not be at offset %lld", e->serial, (long long)offset);
    e->kept = true;
    e->offset = offset;
}

static void life_read(struct cutover *run, int partition)
{
    struct kafka_reader reader = {.topic = LIVING_TOPIC, .partition = partition};
    struct client c = {.random = &run->life.random};
    client_open(&c, run);
    do {
        while (client_must_ask(&c, ROLES))
            kafka_fetch(&c.kafka, &reader);
        while (kafka_next_batch(&c.kafka, &reader))
            life_keep_record(run, &reader);
    } while (!*run->rig->violation && reader.offset != kafka_fetched(&c.kafka)->high_watermark);
    client_close(&c);
}

static void life_count(struct cutover *run)
{
    for (const struct event *e = run->life.events; e < run->life.events + run->life.n_events; e++) {
        OX_CLEANUP(ox_free_ptr)
        char *what = ox_asprintf("done %s: %s", e->direct ? "at the source" : "at Oxbow", event_names[e->kind]);
        cutover_count(run, what, e->outcome == OUTCOME_DONE);
    }
}

void life_finish(struct cutover *run)
{
    struct life *l = &run->life;
    if (!l->active)
        return;
    operator_await_homes(run);
    l->moved.barred = l->direct.barred = BIT(DELETE);
    RIG_UNTIL(run->rig, !l->moved.deleting && !l->direct.deleting);
    life_agree(run);
    l->resting = false;
    life_await(run, USES);
    life_agree(run);
    if (life_is_forwarded(run)) // a partition that has just appeared has yet to copy what was written at the source
        rig_run(run->rig, OX_SEC);
    if (*run->rig->violation)
        return;
    const struct event *last = life_ask(run, run->rig->brokers, EVENT_LOOK);
    tenant_close(&l->moved);
    tenant_close(&l->direct);
    life_part(run);
    struct event *read = life_add_event(run, EVENT_READ, false);
    for (int i = 0; i < last->partitions; i++)
        life_read(run, i);
    read->id = last->id;
    read->outcome = OUTCOME_DONE;
    read->ended_ns = cutover_now(run);
    const struct event *e = *run->rig->violation ? NULL : model_check(l->events, (size_t)l->n_events);
    if (e)
        rig_violation(run->rig, "one Kafka could not have given the answer to event %d (%s)", e->serial,
                      event_names[e->kind]);
    life_count(run);
    l->active = false;
}
