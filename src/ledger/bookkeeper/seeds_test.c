// seeds_test.c - a writer, readers and competing recoverers among random faults. Arguments: [FIRST-SEED [LAST-SEED]].
//
// The oracle: appends finish in order, and none succeeds after a failed one. All clients see the same end of a closed
// ledger. Every entry that was acknowledged or shown to a reader lies before that end, has the bytes as appended,
// and is on an ack quorum of the bookies that the metadata names. No read calls a confirmed entry missing.
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "ledger/bookkeeper/rig.h"
#include "sim/sim_net.h"

#define SEEDS 500
#ifdef __SANITIZE_ADDRESS__
#define LAST_SEED 100 // the release build runs all of them
#else
#define LAST_SEED SEEDS
#endif
#define STEPS 250
#define LEDGERS_MAX 40
#define NO_END INT64_C(-2)

// What is known of one ledger.
struct model {
    int64_t id;
    int64_t appended, answered; // counts
    int64_t confirmed;          // the last entry that was acknowledged or visible
    int64_t end;                // where it was seen closed, or NO_END
    bool failed;
};

// What all seeds reached, so that the test notices when it stops reaching something.
struct reach {
    uint64_t seed, last_seed;
    uint64_t acknowledged, fenced, short_of_bookies, segments, rescued, rereplicated, reads;
};

struct world {
    struct rig rig;
    struct reach *reach;
    struct ox_meta_memory_faults meta_faults;
    uint32_t meta_ppm;
    bool garbles;
    struct model ledgers[LEDGERS_MAX];
    size_t count;
    int64_t last_id;
    struct ox_ledger *writer; // of the last ledger, or NULL
    uint32_t calls[RIG_CLIENTS];
};

struct call {
    union {
        struct ox_op op;
        struct ox_append append;
        struct ox_ledger_close close;
        struct ox_ledger_open open;
        struct ox_read read;
    };
    struct world *world;
    struct model *model;
    size_t client;
};

static uint32_t world_random(struct world *w, uint64_t below)
{
    return (uint32_t)ox_random_below(ox_sim_random(w->rig.sim), below);
}

// Half of the time a fault is off, so that the others get far enough to matter.
static uint32_t world_rate(struct world *w, uint32_t ppm_max)
{
    return world_random(w, 2) ? world_random(w, ppm_max) : 0;
}

static void model_note(struct model *m, int64_t entry, bool is_end)
{
    if (is_end && m->end != NO_END)
        assert_int_equal(entry, m->end);
    if (is_end)
        m->end = entry;
    else
        m->confirmed = OX_MAX(m->confirmed, entry);
    assert_true(entry < m->appended);
    assert_true(m->end == NO_END || m->confirmed <= m->end);
}

// ---- calls

static struct call *call_new(struct world *w, struct model *m, size_t client, ox_op_fn done)
{
    struct call *c = ox_malloc(sizeof *c);
    c->world = w;
    c->model = m;
    c->client = client;
    ox_op_init(&c->op, w->rig.places[client]->loop, done, "call");
    w->calls[client]++;
    return c;
}

static void call_free(struct call *c)
{
    c->world->calls[c->client]--;
    ox_free(c);
}

static void call_appended(struct ox_op *op)
{
    struct call *c = CONTAINER_OF(op, struct call, op);
    struct reach *reach = c->world->reach;
    assert_int_equal(c->append.entry, c->model->answered++);
    if (op->err == OX_OK) {
        assert_false(c->model->failed);
        model_note(c->model, c->append.entry, false);
        reach->acknowledged++;
    } else if (!c->model->failed) {
        c->model->failed = true;
        reach->fenced += op->err == OX_E_FENCED;
        reach->short_of_bookies += op->err == OX_E_NOT_ENOUGH_BOOKIES;
    }
    ox_buf_unref(&c->append.parts[0]);
    call_free(c);
}

static void call_closed(struct ox_op *op)
{
    struct call *c = CONTAINER_OF(op, struct call, op);
    assert_int_equal(c->model->answered, c->model->appended);
    if (op->err == OX_OK)
        model_note(c->model, c->close.last_entry, true);
    call_free(c);
}

static void call_read(struct ox_op *op)
{
    struct call *c = CONTAINER_OF(op, struct call, op);
    assert_true(op->err == OX_OK || ox_err_class(op->err) == OX_CLASS_RETRY ||
                (op->err == OX_E_CORRUPT && c->world->garbles));
    c->world->reach->reads += c->read.count;
    rig_check_read(c->model->id, &c->read);
    call_free(c);
}

static void world_read(struct world *w, struct model *m, size_t client, struct ox_ledger *l)
{
    if (l->info.last_entry < 0)
        return;
    struct call *c = call_new(w, m, client, call_read);
    c->read.first = world_random(w, (uint64_t)l->info.last_entry + 1);
    c->read.last = c->read.first + world_random(w, 40);
    c->read.bytes_max = world_random(w, 20000);
    ox_ledger_read(l, &c->read);
}

static void call_opened(struct ox_op *op)
{
    struct call *c = CONTAINER_OF(op, struct call, op);
    struct ox_ledger *l = c->open.ledger;
    assert_true(op->err == OX_OK || ox_err_class(op->err) == OX_CLASS_RETRY);
    if (op->err == OX_OK) {
        model_note(c->model, l->info.last_entry, l->info.state == OX_LEDGER_CLOSED);
        world_read(c->world, c->model, c->client, l);
        ox_ledger_release(l);
    }
    call_free(c);
}

// ---- the workload

static struct model *world_recent_ledger(struct world *w)
{
    return &w->ledgers[world_random(w, 3) ? w->count - 1 : world_random(w, w->count)];
}

static void world_open(struct world *w, struct model *m, enum ox_open_mode mode)
{
    size_t client = world_random(w, RIG_CLIENTS);
    ox_ledger_open(w->rig.places[client], &call_new(w, m, client, call_opened)->open, m->id, mode, &w->rig.owner);
}

static void world_drop_writer(struct world *w, bool close)
{
    if (w->writer && close)
        ox_ledger_close(w->writer, &call_new(w, &w->ledgers[w->count - 1], 0, call_closed)->close);
    if (w->writer)
        ox_ledger_release(w->writer);
    w->writer = NULL;
}

static void world_write(struct world *w)
{
    if (w->writer && (w->ledgers[w->count - 1].failed || world_random(w, 25) == 0))
        world_drop_writer(w, world_random(w, 2));
    if (!w->writer) {
        if (w->count == LEDGERS_MAX || rig_create(&w->rig, ++w->last_id, NULL, &w->writer) != OX_OK)
            return;
        w->ledgers[w->count++] = (struct model){.id = w->last_id, .confirmed = -1, .end = NO_END};
    }
    struct model *m = &w->ledgers[w->count - 1];
    for (uint32_t n = 1 + world_random(w, 5); n > 0; n--)
        rig_start_append(w->writer, &call_new(w, m, 0, call_appended)->append, m->appended++, call_appended);
    if (world_random(w, 8) == 0)
        world_read(w, m, 0, w->writer);
}

// ---- faults

static void world_choose_meta_fault(struct ox_meta_memory_faults *f, bool write, const char *path, struct ox_meta_fault *fault)
{
    struct world *w = CONTAINER_OF(f, struct world, meta_faults);
    (void)path;
    fault->before_ns = world_random(w, world_random(w, 10) ? OX_MS : 50 * OX_MS);
    fault->after_ns = world_random(w, world_random(w, 10) ? OX_MS : 50 * OX_MS);
    if (world_random(w, 1000000) < (write ? w->meta_ppm : w->meta_ppm / 10))
        fault->outcome = OX_META_FAIL_BEFORE + world_random(w, 3);
}

static bool count_is_zero(void *count)
{
    return *(uint32_t *)count == 0;
}

static void world_drain(struct world *w, size_t client)
{
    assert_true(ox_sim_run(w->rig.sim, count_is_zero, &w->calls[client], 120 * OX_SEC));
}

static void world_connect(struct world *w, size_t client)
{
    while (rig_connect(&w->rig, client) != OX_OK)
        ox_sim_run_for(w->rig.sim, OX_MS);
}

static void world_crash_client(struct world *w, size_t client)
{
    ox_sim_node_crash(w->rig.nodes[client], world_random(w, 2) ? OX_SIM_CRASH_PROCESS : OX_SIM_CRASH_MACHINE);
    if (client == 0)
        world_drop_writer(w, false);
    world_drain(w, client);
    rig_disconnect(&w->rig, client);
    ox_sim_node_restart(w->rig.nodes[client]);
    world_connect(w, client);
}

static void world_heal(struct world *w)
{
    ox_sim_net_heal(w->rig.sim);
    for (size_t i = 0; i < w->rig.cluster->count; i++) {
        ox_sim_bookie_start(&w->rig.cluster->bookies[i], false);
        ox_sim_bookie_freeze(&w->rig.cluster->bookies[i], false);
    }
    for (size_t i = 0; i < RIG_CLIENTS; i++)
        if (bk_cluster_of(w->rig.places[i])->meta->session != OX_META_CONNECTED)
            ox_meta_memory_reconnect(bk_cluster_of(w->rig.places[i])->meta);
}

static void world_break(struct world *w)
{
    struct ox_sim_bookie *b = &w->rig.cluster->bookies[world_random(w, w->rig.cluster->count)];
    size_t client = world_random(w, RIG_CLIENTS);
    struct ox_meta *meta = bk_cluster_of(w->rig.places[client])->meta;
    switch (world_random(w, 10)) {
    case 0: ox_sim_bookie_freeze(b, true); break;
    case 1: ox_sim_bookie_start(b, true); break;
    case 2: ox_sim_bookie_unregister(b); break;
    case 3: ox_sim_net_partition(b->node, w->rig.nodes[client], true); break;
    case 4: ox_sim_net_reset(b->node, NULL); break;
    case 5: world_crash_client(w, client); break;
    case 6: ox_meta_memory_disconnect(meta); break;
    case 7: ox_meta_memory_expire(w->rig.cluster->tree, meta->session_id); break;
    default: ox_sim_bookie_kill(b);
    }
}

static void world_step(struct world *w)
{
    uint32_t dice = world_random(w, 100);
    if (dice < 8) {
        world_break(w);
    } else if (dice < 14) {
        world_heal(w);
    } else if (dice < 82 || w->count == 0) {
        world_write(w);
    } else if (dice < 89) {
        struct model *m = world_recent_ledger(w);
        for (uint32_t n = 1 + world_random(w, 3); n > 0; n--)
            world_open(w, m, OX_OPEN_RECOVER);
    } else if (dice < 94) {
        world_open(w, world_recent_ledger(w), OX_OPEN_READ_ONLY);
    } else {
        int64_t id = world_recent_ledger(w)->id;
        size_t segment = world_random(w, 8);
        w->reach->rereplicated += rig_rereplicate(&w->rig, id, segment, world_random(w, 8));
    }
    dice = world_random(w, 100);
    ox_sim_run_for(w->rig.sim, world_random(w, dice < 60 ? OX_MS : dice < 97 ? 60 * OX_MS : 4 * OX_SEC));
}

// ---- one seed

static void world_start(struct world *w)
{
    static const struct ox_quorums shapes[] = {{3, 3, 2}, {2, 2, 2}, {3, 2, 2}, {3, 3, 2}, {5, 3, 2},
                                               {1, 1, 1}, {3, 2, 1}, {4, 4, 3}, {3, 3, 3}};
    uint64_t seed = w->reach->seed;
    struct ox_quorums quorums = shapes[seed % OX_COUNT(shapes)];
    rig_init(&w->rig, seed, quorums.ensemble + seed % 4, quorums);
    w->meta_faults.choose = world_choose_meta_fault;
    w->rig.faults = &w->meta_faults;
    w->rig.params.config.timeout_ns = (1 + world_random(w, 3)) * OX_SEC;
    w->rig.params.config.speculative_read_ns = world_rate(w, 200) * OX_MS;
    w->rig.params.config.lag_bytes_max = world_random(w, 3) ? 1u << 20 : 1000;
    for (size_t i = 0; i < RIG_CLIENTS; i++)
        world_connect(w, i);
    w->meta_ppm = world_rate(w, 300000);
    ox_sim_faults(w->rig.sim)->net_reset = world_rate(w, 5000);
    ox_sim_faults(w->rig.sim)->net_chop = world_rate(w, 20000);
    ox_sim_faults(w->rig.sim)->net_slow = world_rate(w, 5000);
    for (size_t i = 0; i < w->rig.cluster->count; i++) {
        struct ox_sim_bookie *b = &w->rig.cluster->bookies[i];
        b->no_batch = world_random(w, 8) == 0;
        b->faults.slow = world_rate(w, 500000);
        b->faults.error = world_rate(w, 40000);
        b->faults.lose = world_rate(w, 4000);
        b->faults.lose_reply = world_rate(w, 4000);
        b->faults.garble = world_rate(w, 50000);
        w->garbles |= b->faults.garble > 0;
    }
}

static void world_calm(struct world *w)
{
    w->meta_ppm = 0;
    *ox_sim_faults(w->rig.sim) = (struct ox_sim_faults){0};
    for (size_t i = 0; i < w->rig.cluster->count; i++)
        w->rig.cluster->bookies[i].faults = (struct ox_sim_bookie_faults){0};
    world_heal(w);
    for (size_t i = 0; i < RIG_CLIENTS; i++)
        world_drain(w, i);
    world_drop_writer(w, false);
    ox_sim_run_for(w->rig.sim, 15 * OX_SEC);
}

static void world_audit(struct world *w, struct model *m)
{
    struct ox_ledger *l;
    struct ox_bk_metadata stored;
    assert_int_equal(rig_open(&w->rig, world_random(w, RIG_CLIENTS), m->id, OX_OPEN_RECOVER, &l), OX_OK);
    model_note(m, l->info.last_entry, true);
    assert_int_equal(rig_read_all(&w->rig, l), OX_OK);
    rig_metadata(&w->rig, m->id, &stored);
    assert_int_equal(stored.state, OX_BK_CLOSED);
    for (int64_t entry = 0; entry <= m->end; entry++)
        assert_true(rig_copies(&w->rig, &stored, m->id, entry) >= stored.ack);
    w->reach->segments += stored.segment_count - 1;
    w->reach->rescued += m->end > m->confirmed;
    ox_bk_metadata_fini(&stored);
}

static void world_run(struct reach *reach)
{
    struct world w = {.reach = reach};
    struct ox_ledger *fresh;
    world_start(&w);
    for (int step = 0; step < STEPS; step++)
        world_step(&w);
    world_calm(&w);
    for (size_t i = 0; i < w.count; i++)
        world_audit(&w, &w.ledgers[i]);
    assert_int_equal(rig_create(&w.rig, ++w.last_id, NULL, &fresh), OX_OK);
    assert_int_equal(rig_append(&w.rig, fresh, 5), OX_OK);
    rig_fini(&w.rig);
}

static void test_acknowledged_entries_survive(void **state)
{
    struct reach *r = *state;
    uint64_t seeds = r->last_seed - r->seed + 1;
    for (; r->seed <= r->last_seed; r->seed++)
        world_run(r);
    print_message(
        "%" PRIu64 " seeds: %" PRIu64 " entries acknowledged, %" PRIu64 " read; %" PRIu64 " writers fenced, %" PRIu64
        " short of bookies; %" PRIu64 " ensemble changes, %" PRIu64 " tails recovered, %" PRIu64 " segments moved\n",
        seeds, r->acknowledged, r->reads, r->fenced, r->short_of_bookies, r->segments, r->rescued, r->rereplicated);
    if (seeds >= SEEDS)
        assert_true(r->acknowledged > 50 * seeds && r->reads > seeds && r->fenced > seeds && r->short_of_bookies > 0 &&
                    r->segments > seeds && r->rescued > seeds && r->rereplicated > seeds);
}

int main(int argc, char **argv)
{
    struct reach reach = {.seed = argc > 1 ? strtoull(argv[1], NULL, 10) : 1,
                          .last_seed = argc > 1 ? strtoull(argv[argc - 1], NULL, 10) : LAST_SEED};
    const struct CMUnitTest tests[] = {cmocka_unit_test_prestate(test_acknowledged_entries_survive, &reach)};
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    if (failed)
        fprintf(stderr, "to repeat: %s %" PRIu64 "\n", argv[0], reach.seed);
    return failed;
}
