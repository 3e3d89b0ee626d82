// partition_faults_test.c - random writes of both protocols under storage faults and crashes, checked against a model.
//
// No acknowledged record is lost, none is stored twice, no offset changes its record, and no aborted record is shown.
// Compaction may remove a record only if its key has a later committed one. OX_SEEDS sets the number of seeds.
// A second test begins an outage of the metadata store at each call of a compaction and a rollover.
#include "kafka/log/partition/rig_test.h"

#define ROUNDS 40
#define SENDERS 3 // the first is idempotent, the others are transactional
#define DEPTH 2   // batches in flight per sender, of two records each
#define OFFSETS_MAX 8192
#define TEXT_BYTES 24

enum fate { UNKNOWN, OPEN, COMMITTED, ABORTED };

struct model {
    struct world w;
    struct ox_random random;
    bool compacted, faulty;
    struct sender senders[SENDERS];
    unsigned serial;
    int64_t start, deleted, end; // as last seen; `deleted` is the most that was asked for
    struct record {
        enum fate fate;
        int64_t sender;
        char text[TEXT_BYTES];
    } records[OFFSETS_MAX];
};

static unsigned draw(struct model *m, uint64_t n)
{
    return (unsigned)ox_random_below(&m->random, n);
}

static void place_fault(struct rig *r, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                        struct ox_sim_place_fault *fault)
{
    (void)ledger, (void)entry;
    struct model *m = r->ctx;
    fault->before_ns = draw(m, 5 * OX_MS);
    if (m->faulty && call != OX_SIM_CALL_DELETE && draw(m, 40) == 0) {
        fault->err = OX_E_PLACE_FAILED;
        fault->effect = call == OX_SIM_CALL_APPEND && draw(m, 2);
    }
}

static void meta_fault(struct ox_meta_memory_faults *f, bool write, const char *path, struct ox_meta_fault *fault)
{
    (void)path;
    struct model *m = CONTAINER_OF(f, struct rig, meta_faults)->ctx;
    if (m->faulty && draw(m, 30) == 0)
        fault->outcome = write && draw(m, 2) ? OX_META_FAIL_AFTER : OX_META_FAIL_BEFORE;
}

static void model_reconnect(struct model *m)
{
    struct rig *r = &m->w.rig;
    for (int tries = 0; !ox_sim_node_alive(r->node) || world_open(&m->w) != OX_OK; tries++) {
        assert_in_range(tries, 0, 100);
        if (ox_sim_node_alive(r->node))
            continue;
        bool faulty = m->faulty;
        m->faulty = false;
        world_release(&m->w);
        ox_sim_arm(r->node, NULL, 0, OX_SIM_CRASH_PROCESS);
        rig_crash(r);
        m->faulty = faulty;
    }
    assert_true(m->w.p->start >= m->start && m->w.p->start <= m->deleted && m->w.p->end >= m->end);
    m->start = m->w.p->start;
    m->end = m->w.p->end;
    assert_in_range(m->end, 0, OFFSETS_MAX - 100);
}

static void model_invent(struct model *m, char family, struct record pair[2], char spec[2 * TEXT_BYTES])
{
    for (size_t i = 0; i < 2; i++)
        snprintf(pair[i].text, TEXT_BYTES, "%c%02u=%u", family, draw(m, 30), m->serial++);
    snprintf(spec, 2 * TEXT_BYTES, "%s %s", pair[0].text, pair[1].text);
}

// Sends the batches between Pulsar entries, which are not retried. True if all were acknowledged.
static bool model_try(struct model *m, struct ox_partition_append *appends, size_t count)
{
    struct record ignored[2];
    char spec[2 * TEXT_BYTES];
    model_reconnect(m);
    for (size_t i = 0; i < count; i++) {
        world_send(&m->w, &appends[i]);
        model_invent(m, 'p', ignored, spec);
        if (draw(m, 4) == 0 && m->w.p->topic->state == OX_TOPIC_OPEN)
            pulsar_send(&m->w.rig, m->w.p->topic, spec);
    }
    ox_sim_run_for(m->w.rig.sim, draw(m, 8 * OX_MS));
    if (draw(m, 12) == 0)
        ox_sim_node_crash(m->w.rig.node, OX_SIM_CRASH_PROCESS);
    bool all = true;
    for (size_t i = 0; i < count; i++) {
        all &= rig_wait(&m->w.rig, &appends[i].op) == OX_OK;
        assert_int_equal(appends[i].check_result.code, 0);
    }
    return all;
}

static void model_produce(struct model *m)
{
    struct ox_partition_append appends[SENDERS * DEPTH] = {0};
    struct record sent[SENDERS * DEPTH][2];
    char spec[2 * TEXT_BYTES];
    for (size_t i = 0; i < OX_COUNT(appends); i++) {
        struct sender *s = &m->senders[i % SENDERS];
        sent[i][0] = sent[i][1] = (struct record){.fate = s->id ? OPEN : COMMITTED, .sender = s->id};
        model_invent(m, 'k', sent[i], spec);
        appends[i].batch = batch_of(&m->w.rig, s, spec);
    }
    for (bool done = false; !done;) {
        done = model_try(m, appends, OX_COUNT(appends));
        for (size_t i = 0; i < OX_COUNT(appends); i++) {
            if (appends[i].op.err)
                continue;
            struct record *at = &m->records[appends[i].base_offset];
            assert_true(at->fate == UNKNOWN || strcmp(at->text, sent[i][0].text) == 0);
            memcpy(at, sent[i], sizeof sent[i]);
        }
    }
    for (size_t i = 0; i < OX_COUNT(appends); i++)
        ox_buf_unref(&appends[i].batch);
}

static void model_decide(struct model *m, struct sender *s)
{
    bool commit = draw(m, 2);
    if (draw(m, 2)) {
        s->epoch++;
        s->sequence = 0;
    }
    do
        model_reconnect(m);
    while (world_end(&m->w, s, commit) < 0);
    for (struct record *r = m->records; r < m->records + m->end; r++)
        if (r->fate == OPEN && r->sender == s->id)
            r->fate = commit ? COMMITTED : ABORTED;
}

static bool model_is_superseded(const struct model *m, int64_t offset)
{
    for (int64_t later = offset + 1; later < m->end && m->compacted; later++)
        if (m->records[later].fate == COMMITTED && memcmp(m->records[later].text, m->records[offset].text, 3) == 0)
            return true;
    return false;
}

// Returns how many records a consumer gets.
static size_t model_check(struct model *m, int64_t from)
{
    bool shown[OFFSETS_MAX] = {0};
    size_t count = 0;
    int64_t previous = -1;
    for (const char *at = world_read(&m->w, from); *at; at += strcspn(at, " ") + 1, count++) {
        char *colon, text[TEXT_BYTES];
        int64_t offset = strtoll(at, &colon, 10);
        assert_true(offset > previous && offset < m->end);
        struct record *r = &m->records[previous = offset];
        snprintf(text, sizeof text, "%.*s", (int)strcspn(colon + 1, " "), colon + 1);
        if (r->fate == UNKNOWN && text[0] == 'p') {
            r->fate = COMMITTED;
            memcpy(r->text, text, sizeof text);
        }
        assert_int_equal(r->fate, COMMITTED);
        assert_string_equal(r->text, text);
        shown[offset] = true;
    }
    for (int64_t offset = from; offset < m->w.p->stable; offset++)
        assert_true(m->records[offset].fate != COMMITTED || shown[offset] || model_is_superseded(m, offset));
    return count;
}

static void model_heal(struct model *m, uint64_t seconds)
{
    m->faulty = false;
    ox_sim_arm(m->w.rig.node, NULL, 0, OX_SIM_CRASH_PROCESS);
    model_reconnect(m);
    ox_sim_run_for(m->w.rig.sim, seconds * OX_SEC);
    model_reconnect(m);
}

static void model_round(struct model *m)
{
    m->faulty = true;
    if (draw(m, 4) == 0)
        ox_sim_arm(m->w.rig.node, NULL, 1 + draw(m, 14), OX_SIM_CRASH_PROCESS);
    model_produce(m);
    model_decide(m, &m->senders[1 + draw(m, SENDERS - 1)]);
    if (draw(m, 20) == 0) {
        m->deleted += draw(m, (uint64_t)(m->end - m->deleted) / 2 + 1);
        while (world_delete_before(&m->w, m->deleted) != OX_OK)
            model_reconnect(m);
        m->start = m->deleted;
    }
    ox_sim_run_for(m->w.rig.sim, draw(m, 3 * OX_SEC));
    if (draw(m, 3))
        return;
    model_heal(m, 1);
    model_check(m, m->start + draw(m, (uint64_t)(m->end - m->start)));
}

static void model_run(uint64_t seed)
{
    OX_CLEANUP(ox_free_ptr)
    struct model *m = ox_malloc(sizeof *m);
    struct rig *r = &m->w.rig;
    ox_random_seed(&m->random, seed);
    m->compacted = seed % 3 != 0;
    world_init(&m->w, m->compacted ? NATIVE SET("segment.ms", "1500") SET("cleanup.policy", "compact,delete")
                                         SET("min.cleanable.dirty.ratio", "0") SET("delete.retention.ms", "3000")
                                   : NATIVE SET("segment.ms", "4000"));
    r->settings.broker_entry_metadata = draw(m, 2);
    if (seed % 3 == 2)
        r->config.compaction_keys_bytes = 2000;
    world_restart(&m->w, rig_restart);
    r->ctx = m;
    r->on_place = place_fault;
    r->meta_faults.choose = meta_fault;
    for (int i = 0; i < SENDERS; i++)
        m->senders[i] =
            (struct sender){.id = i, .attributes = (uint16_t)(draw(m, OX_KCODECS) | (i ? OX_KBATCH_TRANSACTIONAL : 0))};
    for (int i = 0; i < ROUNDS; i++)
        model_round(m);
    for (int i = 1; i < SENDERS; i++)
        model_decide(m, &m->senders[i]);
    model_heal(m, 150);
    assert_int_equal(m->w.p->stable, m->end);
    assert_in_range(model_check(m, m->start), 1, m->compacted ? 60 : OFFSETS_MAX);
    world_fini(&m->w);
}

static void test_model(void **state)
{
    (void)state;
    const char *seeds = getenv("OX_SEEDS");
    for (uint64_t seed = 1; seed <= (seeds ? strtoull(seeds, NULL, 10) : 12); seed++) {
        print_message("seed %llu\n", (unsigned long long)seed);
        model_run(seed);
    }
}

// ---- an outage of the metadata store that does not end

struct outage {
    unsigned first_call;          // it begins with this call, counted from 1
    enum ox_meta_outcome outcome; // of that call
    uint64_t length_ns;           // until the broker stops
    bool goes_back;               // the store is then found to be stale
    unsigned calls;               // so far
};

static void outage_fault(struct ox_meta_memory_faults *f, bool write, const char *path, struct ox_meta_fault *fault)
{
    (void)write;
    struct outage *o = CONTAINER_OF(f, struct rig, meta_faults)->ctx;
    if (!o || ++o->calls < o->first_call)
        return;
    fault->outcome = o->calls == o->first_call ? o->outcome : OX_META_FAIL_BEFORE;
    if (o->calls == o->first_call)
        print_message("the outage begins at call %u, on %s\n", o->calls, path);
}

static void outage_stop_broker(struct rig *r, const struct outage *o)
{
    struct ox_op stop;
    ox_meta_memory_disconnect(r->meta);
    ox_sim_run_for(r->sim, o->length_ns);
    if (o->goes_back)
        ox_meta_memory_tree_went_back(r->tree, NULL);
    rig_op(r, &stop);
    ox_shard_stop(&r->shard, &stop);
    ox_sim_run_for(r->sim, (o->goes_back ? 1 : 30) * OX_SEC);
    assert_int_equal(r->shard.state, OX_SHARD_STOPPED);
}

// Returns false if the partition made too few calls for the outage to begin.
static bool outage_run(struct outage o)
{
    struct world w;
    world_init(&w, NATIVE SET("cleanup.policy", "compact") SET("segment.ms", "2000"));
    assert_int_equal(world_put(&w, NULL, "a=1 b=1 a=2"), 0);
    world_restart(&w, rig_restart);
    assert_int_equal(world_put(&w, NULL, "c=1"), 3);
    world_release(&w);
    w.rig.ctx = &o;
    w.rig.meta_faults.choose = outage_fault;
    for (int i = 0; i < 100 && o.calls < o.first_call; i++)
        ox_sim_run_for(w.rig.sim, 100 * OX_MS);
    bool has_begun = o.calls >= o.first_call;
    outage_stop_broker(&w.rig, &o);

    w.rig.ctx = NULL;
    world_restart(&w, rig_restart);
    ox_sim_run_for(w.rig.sim, 10 * OX_SEC);
    assert_string_equal(world_read(&w, 0), "1:b=1 2:a=2 3:c=1 ");
    world_fini(&w);
    return has_begun;
}

static void outage_sweep(bool goes_back)
{
    static const enum ox_meta_outcome outcomes[] = {OX_META_FAIL_UNKNOWN, OX_META_FAIL_AFTER, OX_META_FAIL_BEFORE};
    for (size_t i = 0; i < 2 * OX_COUNT(outcomes); i++) {
        struct outage o = {
            .first_call = 1, .outcome = outcomes[i / 2], .length_ns = i % 2 ? OX_SEC : 50 * OX_SEC, .goes_back = goes_back};
        while (outage_run(o))
            o.first_call++;
        assert_in_range(o.first_call, 8, 100);
    }
}

static void test_broker_stops_after_the_metadata_went_back_during_a_compaction(void **state)
{
    (void)state;
    outage_sweep(true);
}

static void test_broker_stops_while_the_metadata_is_away_during_a_compaction(void **state)
{
    (void)state;
    outage_sweep(false);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_model),
        cmocka_unit_test(test_broker_stops_after_the_metadata_went_back_during_a_compaction),
        cmocka_unit_test(test_broker_stops_while_the_metadata_is_away_during_a_compaction),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
