// chaos.c - each seed enables about half of the actions below. After the random phase the cluster must recover.
#include "chaos.h"

#include <inttypes.h>
#include <stdio.h>

#include "sim/sim_net.h"
#include "traffic.h"

struct rig_broker *chaos_broker(struct chaos *c)
{
    return &c->rig->brokers[rig_roll(c->rig, c->rig->count)];
}

static struct rig_broker *chaos_leader(struct chaos *c)
{
    for (struct rig_broker *b = c->rig->brokers; b < c->rig->brokers + c->rig->count; b++)
        if (rig_serving(b) && ox_ownership_leads(rig_serving(b)->ownership))
            return b;
    return chaos_broker(c);
}

// Schedules the end of a broker's fault, before or after the end of its session.
static struct rig_broker *chaos_victim(struct chaos *c, struct rig_broker *b)
{
    uint64_t *repair_ns = &c->repair_ns[b - c->rig->brokers];
    if (!*repair_ns)
        *repair_ns = ox_sim_now(c->rig->sim) + rig_roll(c->rig, rig_roll(c->rig, 2) ? 1500 : 7000) * OX_MS;
    return b;
}

static void chaos_repair(struct chaos *c, struct rig_broker *b)
{
    c->repair_ns[b - c->rig->brokers] = 0;
    ox_sim_arm(b->node, NULL, 0, OX_SIM_CRASH_PROCESS);
    rig_freeze(b, false);
    rig_cut(b, false);
    if (!b->process)
        rig_start(b);
}

struct ox_ownership_request *chaos_request(struct chaos *c, const struct rig_broker *via)
{
    for (size_t i = 0; rig_serving(via) && i < CHAOS_REQUESTS_MAX; i++)
        if (!ox_op_pending(&c->requests[i].op))
            return &c->requests[i];
    return NULL;
}

static struct ox_bundle chaos_bundle(struct chaos *c)
{
    struct ox_bundle range = OX_BUNDLE_ALL;
    rig_record(c->rig, rig_roll(c->rig, UINT32_MAX), &range);
    return range;
}

static void chaos_transfer(struct chaos *c, struct ox_bundle range, const char *to)
{
    struct rig_broker *via = chaos_broker(c);
    struct ox_ownership_request *q = chaos_request(c, via);
    if (q)
        rig_transfer(via, q, range, to);
}

static void chaos_reset(struct chaos *c, const struct rig_broker *b, struct ox_sim_node *other)
{
    ox_sim_net_reset(b->node, other);
    if (other == c->rig->outside)
        c->clients_reset_ns = ox_sim_now(c->rig->sim);
}

// ---- actions

static void act_transfer(struct chaos *c, struct rig_broker *b)
{
    chaos_transfer(c, chaos_bundle(c), rig_roll(c->rig, 4) ? b->id : NULL);
}

static void act_race(struct chaos *c, struct rig_broker *b)
{
    struct ox_bundle range = chaos_bundle(c);
    chaos_transfer(c, range, b->id);
    rig_run(c->rig, rig_roll(c->rig, 30 * OX_MS));
    chaos_transfer(c, range, chaos_broker(c)->id);
    chaos_transfer(c, range, chaos_broker(c)->id);
}

static void act_split(struct chaos *c, struct rig_broker *b)
{
    struct ox_ownership_request *q = chaos_request(c, b);
    struct ox_bundle range = chaos_bundle(c);
    if (q)
        rig_split(b, q, range, range.low + (range.high - range.low) / 2);
}

static void act_drain(struct chaos *c, struct rig_broker *b)
{
    struct ox_ownership_request *q = chaos_request(c, b);
    if (q)
        rig_drain(b, q, chaos_broker(c)->id, rig_roll(c->rig, 2));
}

static void act_stop(struct chaos *c, struct rig_broker *b)
{
    (void)c;
    if (!b->frozen)
        rig_stop(b);
}

void chaos_fail(struct chaos *c, struct rig_broker *b)
{
    chaos_victim(c, b);
    switch (rig_roll(c->rig, 4)) {
    case 0: rig_kill(b); break;
    case 1: rig_freeze(b, true); break;
    case 2: rig_cut(b, true); break;
    default: ox_sim_arm(b->node, NULL, 1 + rig_roll(c->rig, 20), OX_SIM_CRASH_MACHINE);
    }
}

static void act_fail_leader(struct chaos *c, struct rig_broker *b)
{
    (void)b;
    chaos_fail(c, chaos_leader(c));
}

static void act_fail_in_transfer(struct chaos *c, struct rig_broker *b)
{
    struct ox_bundle range = chaos_bundle(c);
    struct rig_broker *owner = rig_owner(c->rig, range.low);
    chaos_transfer(c, range, b->id);
    rig_run(c->rig, rig_roll(c->rig, 80 * OX_MS));
    chaos_fail(c, owner && rig_roll(c->rig, 2) ? owner : b);
}

static void act_partition(struct chaos *c, struct rig_broker *b)
{
    struct rig *r = c->rig;
    struct ox_sim_node *others[] = {chaos_broker(c)->node, r->outside, r->bookies[0]->bookies[rig_roll(r, 3)].node};
    struct ox_sim_node *other = others[rig_roll(r, 3)];
    if (other == b->node || rig_roll(r, 4) == 0)
        ox_sim_net_heal(r->sim);
    else if (rig_roll(r, 2))
        ox_sim_net_partition(b->node, other, true);
    else
        chaos_reset(c, b, other);
}

static void act_switch(struct chaos *c, struct rig_broker *b)
{
    struct rig_broker *via = rig_roll(c->rig, 4) ? chaos_leader(c) : b;
    const char *target = rig_roll(c->rig, 3) ? "two" : "default";
    if (!rig_serving(via) || ox_op_pending(&c->storage.op))
        return;
    struct ox_storage *storage = rig_serving(via)->backend.storage;
    ox_storage_call_fini(&c->storage);
    rig_op(via, &c->storage.op);
    switch (ox_storage_activated(storage) ? rig_roll(c->rig, 6) : 0) {
    case 0: ox_storage_register(storage, &c->storage, "two", RIG_URI("two"), NULL); break;
    case 1:
    case 2: ox_storage_switch(storage, &c->storage, target, true); break;
    case 3: ox_storage_cleanup(storage, &c->storage, "default", false, true, 0); break;
    default: ox_storage_move_data(storage, &c->storage, target);
    }
}

static const struct {
    void (*run)(struct chaos *c, struct rig_broker *b);
    uint32_t per_thousand_ticks;
} actions[] = {
    {act_transfer, 60},  {act_race, 30},   {act_split, 8},       {act_drain, 10},
    {act_stop, 6},       {chaos_fail, 8},  {act_fail_leader, 4}, {act_fail_in_transfer, 10},
    {act_partition, 30}, {act_switch, 30},
};
_Static_assert(CHAOS_SWITCH == 1U << (OX_COUNT(actions) - 1), "the storage switch is the last action");

// ---- a seed

void chaos_tick(struct chaos *c)
{
    struct rig *r = c->rig;
    for (size_t i = 0; i < r->count; i++) {
        if (!r->brokers[i].process)
            chaos_victim(c, &r->brokers[i]);
        if (c->repair_ns[i] && ox_sim_now(r->sim) >= c->repair_ns[i])
            chaos_repair(c, &r->brokers[i]);
    }
    for (size_t i = 0; i < OX_COUNT(actions); i++)
        if ((c->enabled >> i & 1U) && rig_roll(r, 1000) < actions[i].per_thousand_ticks)
            actions[i].run(c, chaos_broker(c));
    rig_run(r, RIG_TICK_NS);
}

void chaos_begin(struct chaos *c, uint64_t seed)
{
    struct rig *r = c->rig;
    rig_use_variant(r, variant_draw(seed, VARIANT_ALL, 0));
    c->enabled = rig_roll(r, 1U << OX_COUNT(actions)) | 1U;
    rig_set(r, "brokerDeduplicationEnabled", rig_roll(r, 2) ? "true" : "false");
    rig_set(r, "defaultNumberOfNamespaceBundles", rig_roll(r, 2) ? "1" : "4");
    rig_set(r, "managedLedgerMaxEntriesPerLedger", rig_roll(r, 2) ? "11" : "200");
    rig_set(r, "managedLedgerCursorMaxEntriesPerLedger", rig_roll(r, 2) ? "5" : "200");
    rig_set(r, "keepAliveIntervalSeconds", rig_roll(r, 2) ? "2" : "30");
    for (struct rig_broker *b = r->brokers; b < r->brokers + r->count; b++) {
        ox_sim_node_skew(b->node, rig_roll(r, 2000));
        rig_start(b);
    }
    for (struct rig_broker *b = r->brokers; b < r->brokers + r->count; b++)
        RIG_UNTIL(r, rig_serving(b))
        {
        }
}

void chaos_heal(struct chaos *c)
{
    struct rig *r = c->rig;
    r->meta_fault_rate = 0;
    ox_sim_net_heal(r->sim);
    for (size_t i = 0; i < r->count; i++)
        chaos_repair(c, &r->brokers[i]);
    rig_run(r, OX_SEC);
    rig_start_all(r);
    for (size_t i = 0; i < CHAOS_REQUESTS_MAX; i++)
        rig_wait(r, &c->requests[i].op);
    rig_wait(r, &c->storage.op);
}

bool chaos_run(uint64_t seed, bool verbose, uint64_t *ret_hash)
{
    struct rig *r = rig_new(seed, 3 + seed % 3);
    struct chaos c = {.rig = r};
    r->verbose = verbose;
    chaos_begin(&c, seed);
    struct traffic *traffic = traffic_start(r, 4, 10 * OX_MS, NULL);
    r->meta_fault_rate = rig_roll(r, 3) ? 0 : 20;
    for (uint32_t ticks = 200 + rig_roll(r, 500); ticks > 0 && !r->violation[0]; ticks--)
        chaos_tick(&c);
    chaos_heal(&c);
    RIG_UNTIL(r, rig_settled(r))
    {
    }
    traffic_await_progress(traffic);
    traffic_finish(traffic);
    *ret_hash = ox_sim_hash(r->sim);
    if (r->violation[0] || !rig_stop_all(r)) {
        printf("seed %" PRIu64 ": %s\n", seed, r->violation);
        return false;
    }
    ox_storage_call_fini(&c.storage);
    rig_free(r);
    return true;
}
