// seeds_test.c - writers, readers, recoverers and repackers among random faults. Arguments: [FIRST-SEED [LAST-SEED]].
//
// The oracle: appends finish in order, and none succeeds after a failed one or after a delete. All clients see the same
// end of a closed ledger. Every entry that was acknowledged or shown to a reader lies before that end, and has the
// bytes as appended. No read calls an entry lost. Once the faults are over, every journal is repacked, and no
// row is left. Each seed runs without and with fast writes.
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "ledger/bucket/core/ledger.h"
#include "ledger/bucket/format/node.h"
#include "ledger/bucket/rig.h"

#define SEEDS 60
#define STEPS 300
#define LEDGERS_MAX 48
#define RECENT 6 // ledgers that most calls concern
#define NO_END INT64_C(-2)

// What is known of one ledger.
struct model {
    int64_t id;
    bool bulk, created, failed, doomed; // doomed: a delete has begun
    int64_t appended, answered;         // counts
    int64_t confirmed;                  // the last entry that was acknowledged or visible
    int64_t end;                        // where it was seen closed, or NO_END
    int64_t deleted_at;                 // `appended` when a delete succeeded, or INT64_MAX
    struct ox_ledger *writer, *reader;  // or NULL; the reader keeps a node that grows stale
    size_t writer_client, reader_client;
};

// What all seeds reached, so that the test notices when it stops reaching something.
struct reach {
    uint64_t seed, last_seed;
    uint64_t acknowledged, reads, fenced, timed_out, in_doubt, rescued, deleted, chunks, crashes;
    uint64_t by_rows, rescue_objects;
};

struct world {
    struct rig rig;
    struct reach *reach;
    struct ox_meta_memory_faults meta_faults;
    uint32_t meta_ppm;
    uint64_t blackout_ns; // until then every call of the metadata store fails, which leaves a lost answer unsettled
    struct model ledgers[LEDGERS_MAX];
    size_t count;
    uint32_t calls[RIG_CLIENTS];
    bool frozen[RIG_CLIENTS];
    uint64_t dead_sessions[RIG_CLIENTS]; // of crashed processes, until they expire; or 0
    bool flips;
};

struct call {
    union {
        struct ox_op op;
        struct ox_ledger_create create;
        struct ox_append append;
        struct ox_ledger_close close;
        struct ox_ledger_open open;
        struct ox_ledger_delete del;
        struct ox_read read;
    };
    struct world *world;
    struct model *model;
    size_t client;
    int64_t confirmed; // of the model, when the call began; -1 if the call may miss entries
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

static bool world_runs(const struct world *w, size_t client)
{
    return w->rig.places[client] && !w->frozen[client];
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

static void model_release(struct ox_ledger **handle)
{
    if (*handle)
        ox_ledger_release(*handle);
    *handle = NULL;
}

// ---- calls

static struct call *call_new(struct world *w, struct model *m, size_t client, ox_op_fn done)
{
    struct call *c = ox_malloc(sizeof *c);
    c->world = w;
    c->model = m;
    c->client = client;
    c->confirmed = m->confirmed;
    ox_op_init(&c->op, w->rig.places[client]->loop, done, "call");
    w->calls[client]++;
    return c;
}

static void call_free(struct call *c)
{
    c->world->calls[c->client]--;
    ox_free(c);
}

// No failure may claim a loss, because the faults destroy nothing. Only repeated damage in transit can look like one.
static void call_check_error(const struct call *c)
{
    enum ox_err err = c->op.err;
    bool damage = err == OX_E_CORRUPT || err == OX_E_LEDGER_END_DAMAGED || err == OX_E_PLACE_CHANGED;
    bool passing = ox_err_class(err) == OX_CLASS_RETRY || err == OX_E_UNKNOWN_OUTCOME || err == OX_E_SESSION_EXPIRED;
    if (err != OX_OK && !(damage ? c->world->flips : passing || (err == OX_E_NO_LEDGER && c->model->doomed)))
        fail_msg("ledger %" PRId64 ": %s", c->model->id, ox_err_name(err));
}

static void call_created(struct ox_op *op)
{
    struct call *c = CONTAINER_OF(op, struct call, op);
    c->model->created = op->err == OX_OK;
    c->model->writer = c->create.ledger;
    call_free(c);
}

static void call_appended(struct ox_op *op)
{
    struct call *c = CONTAINER_OF(op, struct call, op);
    struct model *m = c->model;
    struct reach *reach = c->world->reach;
    assert_int_equal(c->append.entry, m->answered++);
    assert_false(op->err == OX_OK && m->failed);
    if (op->err == OX_OK && !m->bulk) {
        assert_true(c->append.entry < m->deleted_at);
        model_note(m, c->append.entry, false);
        reach->acknowledged++;
    } else if (op->err != OX_OK && !m->failed) {
        m->failed = true;
        reach->fenced += op->err == OX_E_FENCED;
        reach->timed_out += op->err == OX_E_BUCKET_UNAVAILABLE || op->err == OX_E_PLACE_FAILED;
    }
    ox_buf_unref(&c->append.parts[0]);
    call_free(c);
}

static void call_closed(struct ox_op *op)
{
    struct call *c = CONTAINER_OF(op, struct call, op);
    assert_int_equal(c->model->answered, c->model->appended);
    if (op->err == OX_OK) {
        model_note(c->model, c->close.last_entry, true);
        assert_true(c->model->failed || c->close.last_entry == c->model->appended - 1);
    }
    c->world->reach->in_doubt += op->err == OX_E_UNKNOWN_OUTCOME;
    call_free(c);
}

static void call_read(struct ox_op *op)
{
    struct call *c = CONTAINER_OF(op, struct call, op);
    call_check_error(c);
    c->world->reach->reads += c->read.count;
    rig_check_read(c->model->id, &c->read);
    call_free(c);
}

static void world_read(struct world *w, struct model *m, size_t client, struct ox_ledger *l)
{
    if (!l || l->info.last_entry < 0 || !world_runs(w, client))
        return;
    struct call *c = call_new(w, m, client, call_read);
    c->read.first = world_random(w, (uint64_t)l->info.last_entry + 1);
    if (c->read.first % 2 && bp_ledger_of(l)->next_read > 0)
        c->read.first = OX_MIN(bp_ledger_of(l)->next_read, l->info.last_entry);
    c->read.last = c->read.first + world_random(w, 40);
    c->read.bytes_max = world_random(w, 20000);
    c->read.mode = (enum ox_fetch_mode)(c->read.bytes_max % (OX_FETCH_AHEAD + 1));
    ox_ledger_read(l, &c->read);
}

static void call_opened(struct ox_op *op)
{
    struct call *c = CONTAINER_OF(op, struct call, op);
    struct model *m = c->model;
    call_check_error(c);
    if (op->err == OX_OK) {
        struct ox_ledger *l = c->open.ledger;
        assert_true(l->info.last_entry >= c->confirmed);
        model_note(m, l->info.last_entry, l->info.state == OX_LEDGER_CLOSED);
        world_read(c->world, m, c->client, l);
        model_release(&m->reader);
        m->reader = l;
        m->reader_client = c->client;
    }
    call_free(c);
}

static void call_deleted(struct ox_op *op)
{
    struct call *c = CONTAINER_OF(op, struct call, op);
    call_check_error(c);
    if (op->err == OX_OK) {
        c->model->deleted_at = OX_MIN(c->model->deleted_at, c->model->appended);
        c->world->reach->deleted++;
    }
    call_free(c);
}

// ---- the workload

static void world_create(struct world *w, size_t client)
{
    if (w->count == LEDGERS_MAX)
        return;
    struct model *m = &w->ledgers[w->count++];
    *m = (struct model){.id = (int64_t)w->count, .confirmed = -1, .end = NO_END, .deleted_at = INT64_MAX};
    m->bulk = world_random(w, 8) == 0;
    m->writer_client = client;
    ox_ledger_create_placed(w->rig.places[client], &call_new(w, m, client, call_created)->create, m->id, &w->rig.owner,
                            &(struct ox_placement){.bulk = m->bulk});
}

static void world_write(struct world *w, struct model *m)
{
    size_t client = m->writer_client;
    if (!m->writer || !world_runs(w, client))
        return;
    if (m->failed || world_random(w, 40) == 0) {
        if (world_random(w, 4))
            ox_ledger_close(m->writer, &call_new(w, m, client, call_closed)->close);
        model_release(&m->writer);
        return;
    }
    for (uint32_t n = 1 + world_random(w, 4); n > 0; n--)
        rig_start_append(m->writer, &call_new(w, m, client, call_appended)->append, m->appended++, call_appended);
}

static void world_open(struct world *w, struct model *m, enum ox_open_mode mode)
{
    size_t client = world_random(w, RIG_CLIENTS);
    if (!m->created || !world_runs(w, client))
        return;
    struct call *c = call_new(w, m, client, call_opened);
    if (mode == OX_OPEN_READ_ONLY && w->rig.params.fast)
        c->confirmed = -1;
    ox_ledger_open(w->rig.places[client], &c->open, m->id, mode, &w->rig.owner);
}

static struct model *world_ledger(struct world *w)
{
    return &w->ledgers[w->count - 1 - world_random(w, world_random(w, 4) ? OX_MIN(w->count, RECENT) : w->count)];
}

static void world_work(struct world *w, size_t client)
{
    uint32_t dice = world_random(w, 100);
    struct model *m = w->count ? world_ledger(w) : NULL;
    if (dice < 16 || !m) {
        world_create(w, client);
    } else if (dice < 23) {
        for (uint32_t n = 1 + world_random(w, 3); n > 0; n--)
            world_open(w, m, OX_OPEN_RECOVER);
    } else if (dice < 35) {
        world_open(w, m, dice % 2 ? OX_OPEN_PEEK : OX_OPEN_READ_ONLY);
    } else if (dice < 50) {
        world_read(w, m, m->reader_client, m->reader);
        world_read(w, m, m->writer_client, m->writer);
    } else if (dice < 53 && m->created) {
        m->doomed = true;
        ox_ledger_delete(w->rig.places[client], &call_new(w, m, client, call_deleted)->del, m->id, &w->rig.owner);
    } else if (dice < 70) {
        ox_place_upkeep(w->rig.places[client]); // every client takes itself for the leader
    }
    for (uint32_t n = world_random(w, 5); n > 0; n--)
        world_write(w, world_ledger(w));
}

// ---- faults

static void world_choose_meta_fault(struct ox_meta_memory_faults *f, bool write, const char *path, struct ox_meta_fault *fault)
{
    struct world *w = CONTAINER_OF(f, struct world, meta_faults);
    uint64_t now = ox_sim_now(w->rig.sim);
    fault->before_ns = world_random(w, world_random(w, 10) ? OX_MS : 100 * OX_MS);
    fault->after_ns = world_random(w, world_random(w, 10) ? OX_MS : 100 * OX_MS);
    if (now < w->blackout_ns)
        fault->outcome = OX_META_FAIL_BEFORE;
    else if (world_random(w, 1000000) < (write ? w->meta_ppm : w->meta_ppm / 10))
        fault->outcome = OX_META_FAIL_BEFORE + world_random(w, 3);
    if (fault->outcome == OX_META_FAIL_AFTER && write && strstr(path, "/journals/") && world_random(w, 3) == 0)
        w->blackout_ns = now + world_random(w, 4 * OX_SEC);
}

static bool count_is_zero(void *count)
{
    return *(uint32_t *)count == 0;
}

static void world_freeze(struct world *w, size_t client, bool frozen)
{
    w->frozen[client] = frozen;
    ox_sim_node_freeze(w->rig.nodes[client], frozen);
}

static void world_expire_dead(struct world *w, size_t client)
{
    if (w->dead_sessions[client])
        ox_meta_memory_expire(w->rig.tree, w->dead_sessions[client]);
    w->dead_sessions[client] = 0;
}

// Waits for the client's calls, and closes its place. The session of a process that has crashed lives on for a while.
static void world_stop_client(struct world *w, size_t client)
{
    world_freeze(w, client, false);
    assert_true(ox_sim_run(w->rig.sim, count_is_zero, &w->calls[client], 600 * OX_SEC));
    for (struct model *m = w->ledgers; m < w->ledgers + w->count; m++) {
        if (m->writer_client == client)
            model_release(&m->writer);
        if (m->reader_client == client)
            model_release(&m->reader);
    }
    world_expire_dead(w, client);
    w->dead_sessions[client] = w->rig.metas[client] ? w->rig.metas[client]->session_id : 0;
    rig_disconnect(&w->rig, client);
    w->reach->crashes += !ox_sim_node_alive(w->rig.nodes[client]);
    ox_sim_node_restart(w->rig.nodes[client]);
}

static void world_heal(struct world *w)
{
    w->rig.faults->down = w->rig.faults->silent = false;
    for (size_t i = 0; i < RIG_CLIENTS; i++) {
        world_freeze(w, i, false);
        world_expire_dead(w, i);
        if (!ox_sim_node_alive(w->rig.nodes[i]))
            world_stop_client(w, i);
        if (w->rig.places[i])
            ox_meta_memory_reconnect(w->rig.metas[i]);
        else
            (void)rig_connect(&w->rig, i);
    }
}

static void world_break(struct world *w, size_t client)
{
    struct ox_sim_node *node = w->rig.nodes[client];
    struct ox_meta *meta = w->rig.metas[client];
    uint32_t dice = world_random(w, 12);
    if (dice < 4)
        world_freeze(w, client, true);
    switch (dice) {
    case 2:
    case 3:
    case 4: ox_meta_memory_expire(w->rig.tree, meta->session_id); break;
    case 5:
    case 6: ox_meta_memory_disconnect(meta); break;
    case 7: ox_sim_node_crash(node, OX_SIM_CRASH_PROCESS); break;
    case 8: ox_sim_arm(node, NULL, 1 + world_random(w, 12), OX_SIM_CRASH_PROCESS); break;
    case 9: w->rig.faults->down = true; break;
    case 10: w->rig.faults->silent = true; break;
    case 11: world_stop_client(w, client); break;
    default: break;
    }
}

static void world_flap(struct world *w)
{
    struct ox_rows_advice advice = {
        .obstacle = world_random(w, 8) ? NULL : "test", .why = "", .budget_percent = 1 + world_random(w, 100)};
    ox_meta_memory_tree_set_rows(w->rig.tree, advice);
    w->rig.fast.enabled = world_random(w, 8) != 0;
    w->rig.fast.bytes_per_s = UINT64_C(1000) << world_random(w, 20);
    w->rig.fast.pending_ns_max = advice.budget_percent % 2 ? 0 : advice.budget_percent * OX_SEC / 2;
    w->rig.fast.pending_bytes_max = w->rig.fast.bytes_per_s;
}

static void world_step(struct world *w)
{
    if (w->rig.params.fast && world_random(w, 15) == 0)
        world_flap(w);
    size_t client = world_random(w, RIG_CLIENTS);
    uint32_t dice = world_random(w, 100);
    if (dice < 9)
        world_heal(w);
    else if (world_runs(w, client) && ox_sim_node_alive(w->rig.nodes[client]))
        (dice < 16 ? world_break : world_work)(w, client);
    dice = world_random(w, 100);
    ox_sim_run_for(w->rig.sim, world_random(w, dice < 30 ? 2 * OX_MS : dice < 94 ? 150 * OX_MS : 4 * OX_SEC));
}

// ---- one seed

static void world_start(struct world *w, bool fast)
{
    rig_init(&w->rig, w->reach->seed);
    if (fast)
        rig_use_rows(&w->rig);
    struct ox_bucket_place_config *config = &w->rig.params.config;
    config->flush_interval_ns = world_rate(w, 250) * OX_MS;
    config->write_timeout_ns = (300 + world_random(w, 3000)) * OX_MS;
    config->window_ns = (1 + world_random(w, world_random(w, 4) ? 3000 : 60000)) * OX_MS;
    config->window_bytes = 20000 + world_random(w, 1000000);
    config->repack_bytes = 1 + world_random(w, 200000);
    config->cache_bytes = 1 + world_rate(w, 1000000);
    config->object_bytes = 100 + world_random(w, world_random(w, 2) ? 1000 : 200000);
    config->chunk_bytes = 100 + world_random(w, world_random(w, 2) ? 1000 : 100000);
    config->block_bytes = 1 + world_random(w, config->chunk_bytes);
    config->merge_chunks = world_random(w, 6);
    w->meta_faults.choose = world_choose_meta_fault;
    w->rig.meta_faults = &w->meta_faults;
    world_heal(w);
    w->meta_ppm = world_rate(w, 300000);
    struct ox_sim_bucket_faults *faults = w->rig.faults;
    faults->put_ns = (1 + world_random(w, 150)) * OX_MS;
    faults->other_ns = (1 + world_random(w, 40)) * OX_MS;
    faults->throttle = world_rate(w, 200000);
    faults->lost = world_rate(w, 200000);
    faults->late = world_rate(w, 200000);
    faults->late_ns = (1 + world_random(w, 30)) * OX_SEC;
    faults->short_body = world_rate(w, 100000);
    faults->slow = world_rate(w, 30000);
    faults->flip = world_random(w, 2) ? world_rate(w, 50000) : 0;
    w->flips = faults->flip > 0;
}

static void world_calm(struct world *w)
{
    w->meta_ppm = 0;
    w->blackout_ns = 0;
    ox_sim_bucket_heal(w->rig.bucket);
    for (size_t i = 0; i < RIG_CLIENTS; i++)
        ox_sim_arm(w->rig.nodes[i], NULL, 0, OX_SIM_CRASH_PROCESS);
    world_heal(w);
    for (size_t i = 0; i < RIG_CLIENTS; i++)
        assert_true(ox_sim_run(w->rig.sim, count_is_zero, &w->calls[i], 600 * OX_SEC));
    for (size_t i = 0; w->rig.params.fast && i < RIG_CLIENTS; i++)
        world_expire_dead(w, i); // until then, a peek cannot rescue the rows
    ox_sim_run_for(w->rig.sim, 10 * OX_SEC);
}

static void world_audit(struct world *w, struct model *m, enum ox_open_mode mode)
{
    struct ox_ledger *l;
    enum ox_err err = rig_open(&w->rig, world_random(w, RIG_CLIENTS), m->id, mode, &l);
    if (err == OX_E_NO_LEDGER && (m->doomed || !m->created))
        return;
    assert_int_equal(err, OX_OK);
    assert_int_equal(m->deleted_at, INT64_MAX);
    assert_true(l->info.last_entry >= m->confirmed);
    model_note(m, l->info.last_entry, l->info.state == OX_LEDGER_CLOSED);
    if (rig_read_all(&w->rig, l) != OX_OK)
        fail_msg("%s", w->rig.why);
    ox_ledger_release(l);
}

static void reach_count_rescue(void *reach, const char *path, struct ox_buf value)
{
    struct bp_journal_node node = {0};
    if (strstr(path, "/journals/") && bp_journal_node_decode(value, &node) == OX_OK)
        ((struct reach *)reach)->rescue_objects += node.rows == BP_ROWS_RESCUED;
    bp_journal_node_fini(&node);
}

static void world_run(struct reach *reach, bool fast)
{
    struct world w = {.reach = reach};
    struct ox_ledger *fresh;
    world_start(&w, fast);
    for (int step = 0; step < STEPS; step++)
        world_step(&w);
    world_calm(&w);
    assert_int_equal(rig_create(&w.rig, world_random(&w, RIG_CLIENTS), LEDGERS_MAX + 1, false, &fresh), OX_OK);
    assert_int_equal(rig_append(&w.rig, fresh, 5), OX_OK);
    for (struct model *m = w.ledgers; m < w.ledgers + w.count; m++) {
        int64_t confirmed = m->confirmed;
        world_audit(&w, m, world_random(&w, 2) ? OX_OPEN_RECOVER : OX_OPEN_PEEK);
        reach->rescued += !m->bulk && m->end > confirmed;
    }
    for (size_t i = 0; i < RIG_CLIENTS; i++) {
        world_stop_client(&w, i);
        world_expire_dead(&w, i);
    }
    for (int second = 0; second < 300 && rig_count_nodes(&w.rig, "/pending/") > 0; second++)
        rig_lead(&w.rig, 0, OX_SEC);
    assert_int_equal(rig_count_nodes(&w.rig, "/pending/"), 0);
    while (ox_sim_bucket_key(w.rig.bucket, "j/", 0)) // only late uploads are left, which nothing may need
        ox_sim_bucket_lose(w.rig.bucket, ox_sim_bucket_key(w.rig.bucket, "j/", 0));
    for (struct model *m = w.ledgers; m < w.ledgers + w.count; m++)
        world_audit(&w, m, OX_OPEN_RECOVER);
    reach->chunks += ox_sim_bucket_count(w.rig.bucket, "c/");
    reach->by_rows += w.rig.fast.entries_by_rows;
    ox_meta_memory_tree_visit(w.rig.tree, reach_count_rescue, reach);
    assert_int_equal(ox_meta_memory_tree_count_rows(w.rig.tree), 0);
    rig_fini(&w.rig);
}

static void test_acknowledged_entries_survive(void **state)
{
    struct reach *r = *state;
    uint64_t seeds = r->last_seed - r->seed + 1;
    for (; r->seed <= r->last_seed; r->seed++) {
        world_run(r, false);
        world_run(r, true);
    }
    print_message("%" PRIu64 " entries acknowledged by rows, %" PRIu64 " rescue objects\n", r->by_rows, r->rescue_objects);
    print_message("%" PRIu64 " seeds: %" PRIu64 " entries acknowledged, %" PRIu64 " read; %" PRIu64
                  " writers fenced, %" PRIu64 " timed out; %" PRIu64 " closes in doubt, %" PRIu64
                  " tails recovered, %" PRIu64 " deletes, %" PRIu64 " chunks, %" PRIu64 " crashes\n",
                  seeds, r->acknowledged, r->reads, r->fenced, r->timed_out, r->in_doubt, r->rescued, r->deleted,
                  r->chunks, r->crashes);
    if (seeds >= SEEDS)
        assert_true(r->acknowledged > 50 * seeds && r->reads > 20 * seeds && r->fenced > seeds && r->timed_out > seeds / 2 &&
                    r->in_doubt > 0 && r->rescued > 0 && r->deleted > seeds && r->chunks > 10 * seeds &&
                    r->crashes > seeds / 2 && r->by_rows > 10 * seeds && r->rescue_objects > seeds / 4);
}

int main(int argc, char **argv)
{
    struct reach reach = {.seed = argc > 1 ? strtoull(argv[1], NULL, 10) : 1,
                          .last_seed = argc > 1 ? strtoull(argv[argc - 1], NULL, 10) : SEEDS};
    const struct CMUnitTest tests[] = {cmocka_unit_test_prestate(test_acknowledged_entries_survive, &reach)};
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    if (failed)
        fprintf(stderr, "to repeat: %s %" PRIu64 "\n", argv[0], reach.seed);
    return failed;
}
