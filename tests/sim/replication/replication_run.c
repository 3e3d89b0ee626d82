// replication_run.c - one seed: traffic under faults, and then the checks of the healed clusters.
#include "replication_run.h"

#include <stdio.h>

#include "mesh.h"
#include "operator.h"
#include "sim/sim_net.h"

#define QUIET_NS (100 * OX_SEC) // covers a replicator's longest backoff and a snapshot's timeout
#define RESTORE_TICKS_MIN 100U  // of the random phase that must be left for another backup and restore

uint32_t mesh_roll(struct mesh *m, uint32_t n)
{
    return (uint32_t)ox_random_below(&m->random, n);
}

struct ox_op *mesh_op(struct mesh *m, struct ox_op *op)
{
    ox_op_init(op, ox_sim_loop(m->clients), ox_sim_done, "mesh.client");
    return op;
}

void mesh_note(struct site *s, const char *what)
{
    ox_info(&s->world->watch, "mesh", "action=\"%s\"", what);
}

static const struct site *mesh_find_violator(struct mesh *m)
{
    for (struct site *s = m->sites; s < m->sites + MESH_SITES; s++)
        if (s->world && s->world->violation[0])
            return s;
    return NULL;
}

bool mesh_tick(struct mesh *m, uint64_t end_ns)
{
    if (ox_sim_now(m->sim) >= end_ns || mesh_find_violator(m))
        return false;
    ox_sim_run_for(m->sim, WORLD_TICK_NS);
    for (struct site *s = m->sites; s < m->sites + MESH_SITES; s++) {
        world_tick(s->world);
        auditor_tick(s);
    }
    for (uint32_t i = 0; i < MESH_PRODUCERS; i++)
        producer_tick(&m->producers[i]);
    failover_tick(m);
    return true;
}

void mesh_run(struct mesh *m, uint64_t ns)
{
    for (uint64_t end_ns = ox_sim_now(m->sim) + ns; mesh_tick(m, end_ns);) {}
}

// ---- the random phase

static void chaos_network(struct site *s)
{
    struct mesh *m = s->mesh;
    struct ox_sim_node *here = s->world->broker_node, *next = m->sites[(s->index + 1) % MESH_SITES].world->broker_node;
    if (s->cut_until_ns && ox_sim_now(m->sim) >= s->cut_until_ns) {
        mesh_note(s, "reaches the next cluster again");
        s->cut_until_ns = 0;
        ox_sim_net_partition(here, next, false);
    } else if (mesh_roll(m, 200) == 0) {
        mesh_note(s, "is cut off from the next cluster");
        s->cut_until_ns = ox_sim_now(m->sim) + mesh_roll(m, mesh_roll(m, 8) ? 4000 : 45000) * OX_MS;
        ox_sim_net_partition(here, next, true);
    } else if (mesh_roll(m, 200) == 0) {
        mesh_note(s, "loses its connections with the next cluster");
        ox_sim_net_reset(here, next);
    }
}

static void chaos_clients(struct mesh *m, uint32_t ticks)
{
    for (struct producer *p = m->producers; p < m->producers + MESH_PRODUCERS; p++) {
        uint32_t burst = mesh_roll(m, ticks) < (p->only_to ? 8U : 35U) ? 1 + mesh_roll(m, 4) : 0;
        p->due = OX_MIN(p->due + burst, MESH_MESSAGES_MAX - 1);
    }
    if (mesh_roll(m, 60) == 0)
        m->failover.pace = mesh_roll(m, 5);
    if (!m->failover.wanted || mesh_roll(m, 120) == 0) {
        m->failover.wanted = &m->sites[mesh_roll(m, MESH_SITES)];
        mesh_note(m->failover.wanted, "gets the failover consumer");
    }
}

// Ticks of the random phase. The operator's checks assume that no storage switch is undone, so a cluster that has an
// operator is not restored.
struct restore_plan {
    struct site *site; // NULL: none
    uint32_t backup_tick, restore_tick;
};

static struct restore_plan chaos_plan_restore(struct mesh *m, uint32_t from, uint32_t ticks)
{
    struct site *s = &m->sites[mesh_roll(m, MESH_SITES)];
    struct restore_plan plan = {.site = !s->world->oper && mesh_roll(m, 4) ? s : NULL};
    plan.backup_tick = from + mesh_roll(m, ticks / 2);
    plan.restore_tick = plan.backup_tick + mesh_roll(m, ticks / 2);
    return plan;
}

// A snapshot needs all clusters, so some seeds spare the brokers or the network.
static void mesh_chaos(struct mesh *m)
{
    uint32_t ticks = 200 + mesh_roll(m, mesh_roll(m, 6) ? 300 : 1400), failing = mesh_roll(m, 1U << MESH_SITES);
    bool partitions = mesh_roll(m, 3) > 0;
    for (struct site *s = m->sites; s < m->sites + MESH_SITES; s++)
        s->world->healed = !(failing >> s->index & 1);
    if (mesh_roll(m, 3) == 0)
        *ox_sim_faults(m->sim) = (struct ox_sim_faults){.slow_disk = 10000, .net_slow = 30000, .net_refuse = 50000};
    if (mesh_roll(m, 2))
        ox_sim_net_set_delay(m->sim, OX_MS, 40 * OX_MS);
    m->failover.leaves_holes = mesh_roll(m, 2);
    struct restore_plan restore = chaos_plan_restore(m, 0, ticks);
    for (uint32_t i = 0; i < ticks && mesh_tick(m, UINT64_MAX); i++) {
        if (restore.site && i == restore.backup_tick)
            backup_take(restore.site);
        if (restore.site && i == restore.restore_tick) {
            backup_restore(m, mesh_roll(m, 2));
            if (ticks - i > RESTORE_TICKS_MIN)
                restore = chaos_plan_restore(m, i + 1, ticks - i - 1);
        }
        chaos_clients(m, ticks);
        for (uint32_t k = 0; partitions && k < MESH_SITES; k++)
            chaos_network(&m->sites[k]);
    }
}

static void mesh_heal(struct mesh *m)
{
    m->failover.wanted = NULL;
    m->failover.pace = 0;
    m->failover.leaves_holes = false;
    for (struct site *s = m->sites; s < m->sites + MESH_SITES; s++) {
        mesh_note(s, "is healed");
        world_heal(s->world);
    }
    for (struct site *s = m->sites; s < m->sites + MESH_SITES; s++)
        if (s->world->oper)
            operator_restore(s->world->oper);
}

// ---- the checks

static void check_arrival(struct site *s, const struct message *(*find_missing)(const struct site *), const char *what)
{
    MESH_AWAIT(s->mesh, !find_missing(s));
    if (find_missing(s) && !mesh_find_violator(s->mesh))
        message_violation(find_missing(s), s, what);
}

// The auditors start one by one, so a cluster may have to send its backlog although no client uses the topic.
static void check_nothing_is_lost(struct mesh *m)
{
    for (struct producer *p = m->producers; p < m->producers + MESH_PRODUCERS; p++) {
        MESH_AWAIT(m, producer_is_done(p));
        if (!producer_is_done(p) && !mesh_find_violator(m))
            world_violation(p->site->world, "producer %s does not finish: %s", p->name, p->open.call.text);
    }
    for (struct site *s = m->sites; s < m->sites + MESH_SITES; s++) {
        s->auditor.enabled = true;
        check_arrival(s, auditor_find_missing, "never arrives");
    }
}

static void check_visit(struct site *s)
{
    struct failover *f = &s->mesh->failover;
    mesh_note(s, "is checked by the failover consumer");
    f->wanted = s;
    MESH_AWAIT(s->mesh, f->site == s && attachment_find(&f->attachment));
    if (!attachment_find(&f->attachment) && !mesh_find_violator(s->mesh))
        world_violation(s->world, "the failover consumer cannot subscribe: %s", f->attachment.open.call.text);
    check_arrival(s, failover_find_missing, "is never delivered to the replicated subscription");
}

// The consumer then passes the expired messages, and the other clusters must keep them.
static void mesh_expire(struct site *s)
{
    struct mesh *m = s->mesh;
    mesh_note(s, "lets the backlog expire");
    m->expired = s;
    check_visit(s);
    site_tell(s, "POST", MESH_TOPIC_PATH "/subscription/failover/expireMessages/1", NULL);
    m->failover.wanted = NULL;
    MESH_AWAIT(m, !m->failover.site && !m->failover.attachment.open.consumer);
    check_visit(s);
    m->failover.pace = UINT32_MAX;
    mesh_run(m, 10 * OX_SEC);
    m->failover.pace = 0;
}

static void check_nothing_is_skipped(struct mesh *m)
{
    if (m->backup.site) // nothing has waited for the auditors to find the messages that may have been erased
        mesh_run(m, 10 * OX_SEC);
    if (mesh_roll(m, 5) == 0)
        mesh_expire(&m->sites[mesh_roll(m, MESH_SITES)]);
    for (struct site *s = m->sites; s < m->sites + MESH_SITES; s++)
        check_visit(s);
}

// A cluster for which this one's statistics show no drained replicator, or NULL.
static const struct site *check_find_backlog(struct site *s)
{
    json_auto_t *stats = site_get(s, MESH_TOPIC_PATH "/stats");
    for (struct site *remote = s->mesh->sites; remote < s->mesh->sites + MESH_SITES; remote++) {
        const json_t *replicator = json_object_get(json_object_get(stats, "replication"), remote->name);
        const json_t *backlog = json_object_get(replicator, "replicationBacklog");
        if (remote != s && (!backlog || json_integer_value(backlog) != 0))
            return remote;
    }
    return NULL;
}

// Only new messages start a snapshot, so each producer sends one more. A replicator can still be reconnecting after the
// faults have ended, and an update that overtakes it leaves its cluster's messages to the next update.
static void check_position_follows(struct mesh *m)
{
    for (struct site *s = m->sites; s < m->sites + MESH_SITES; s++)
        MESH_AWAIT(m, !check_find_backlog(s));
    check_visit(&m->sites[mesh_roll(m, MESH_SITES)]);
    m->failover.pace = UINT32_MAX;
    for (uint32_t i = 0; i < MESH_PRODUCERS; i++)
        m->producers[i].due++;
    check_nothing_is_lost(m);
    mesh_run(m, QUIET_NS);
    m->failover.pace = 0;
    for (struct site *s = m->sites; s < m->sites + MESH_SITES; s++) {
        check_visit(s);
        mesh_run(m, OX_SEC);
        if (!mesh_find_violator(m))
            failover_check_position(s);
    }
}

static json_int_t check_count_entries(struct site *s)
{
    json_auto_t *stats = site_get(s, MESH_TOPIC_PATH "/internalStats");
    const json_t *count = json_object_get(stats, "entriesAddedCounter");
    OX_ASSERT(!stats || json_is_integer(count));
    return json_integer_value(count);
}

static void check_idle(struct mesh *m)
{
    json_int_t before[MESH_SITES];
    m->failover.pace = UINT32_MAX;
    mesh_run(m, 10 * OX_SEC);
    for (struct site *s = m->sites; s < m->sites + MESH_SITES; s++)
        before[s->index] = check_count_entries(s);
    mesh_run(m, 40 * OX_SEC);
    for (struct site *s = m->sites; s < m->sites + MESH_SITES; s++) {
        if (check_count_entries(s) != before[s->index])
            world_violation(s->world, "the idle topic keeps growing");
        const struct site *remote = check_find_backlog(s);
        if (remote)
            world_violation(s->world, "the statistics show no drained replicator to %s", remote->name);
        auditor_check_copies(s);
    }
}

// ---- one seed

static void mesh_start(struct mesh *m)
{
    m->clients = ox_sim_node_new(m->sim, "clients");
    ox_list_init(&m->failover.deliveries);
    for (uint32_t i = 0; i < MESH_SITES; i++)
        site_launch(m, i);
    for (uint32_t i = 0; i < MESH_PRODUCERS; i++)
        producer_init(m, i);
}

static void mesh_close_consumers(struct mesh *m)
{
    m->failover.wanted = NULL;
    for (struct site *s = m->sites; s < m->sites + MESH_SITES; s++)
        s->auditor.enabled = false;
    mesh_run(m, 2 * OX_SEC);
}

static void mesh_stop(struct mesh *m)
{
    for (struct site *s = m->sites; s < m->sites + MESH_SITES; s++) {
        struct ox_op close;
        ox_client_close(s->client, mesh_op(m, &close));
        ox_sim_wait(m->sim, &close);
        if (world_end(s->world))
            s->world = NULL;
    }
}

bool replication_run(uint64_t seed, bool verbose, uint64_t *ret_hash)
{
    static void (*const phases[])(struct mesh *) = {mesh_start,
                                                    mesh_chaos,
                                                    mesh_heal,
                                                    check_nothing_is_lost,
                                                    check_nothing_is_skipped,
                                                    check_position_follows,
                                                    check_idle,
                                                    mesh_close_consumers,
                                                    mesh_stop};
    struct mesh *m = ox_malloc(sizeof *m);
    m->sim = ox_sim_new(seed, NULL);
    m->verbose = verbose;
    m->variant = variant_draw(seed, VARIANT_ONE_BROKER, 0);
    ox_random_seed(&m->random, ~seed);
    for (size_t i = 0; i < OX_COUNT(phases); i++) {
        phases[i](m);
        const struct site *s = mesh_find_violator(m);
        if (s) {
            printf("seed %llu: %s: %s\n", (unsigned long long)seed, s->name, s->world->violation);
            return false; // the worlds stay as they are, for a debugger
        }
    }
    *ret_hash = ox_sim_hash(m->sim);
    ox_sim_free(m->sim);
    ox_free(m);
    return true;
}
