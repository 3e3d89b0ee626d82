// transactions_test.c - Kafka transactions on three brokers, under crashes, freezes, transfers and lost connections.
//
// Each transaction writes its number to every partition and commits it as a group offset. Afterwards a read_committed
// reader must see each transaction exactly once in all partitions or in none, as its producer was told.
// Arguments: the first and the last seed. With a single seed, the brokers' logs are printed.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "../kafka_client.h"
#include "base/bytes.h"
#include "sim/sim_net.h"

#define BROKERS 3
#define PARTITIONS 4
#define IDS 3
#define PRODUCERS 4 // the first and the last share an id and fence each other
#define TRANSACTIONS_MAX 20000
#define TIMEOUT_MS 8000
#define REQUEST_TIMEOUT_NS (3 * OX_SEC)

enum step { INIT, ADD_PARTITIONS, ADD_OFFSETS, PRODUCE, COMMIT_OFFSET = PRODUCE + PARTITIONS, END, STEPS };
enum fate { NOT_COMMITTED, IN_DOUBT, COMMITTED };

struct producer {
    struct kafka_client kafka;
    struct kafka_producer state; // its transactional id is also its group
    size_t routes[STEPS];        // the broker to try for each step
    int step;
    bool sent, commit;
    int32_t sequence, number;
    uint64_t wake_ns;
};

struct world {
    struct rig *rig;
    struct producer producers[PRODUCERS];
    struct kafka_client reader;
    struct ox_ownership_request transfer;
    int32_t count, committed;
    struct {
        const char *name;
        enum fate fate;
        int seen[PARTITIONS];
    } transactions[TRANSACTIONS_MAX];
};

static const char *const names[IDS] = {"a", "b", "c"};

// ---- producers

static void producer_send(struct producer *p)
{
    struct kafka_client *c = &p->kafka;
    const char *group = p->state.transactional_id;
    struct kafka_batch batch = {"t", p->step - PRODUCE, p->sequence,
                                .values = {(const uint8_t *)&p->number, sizeof p->number}};
    c->broker = p->routes[p->step] % BROKERS;
    switch (p->step) {
    case INIT: kafka_init_producer(c, &p->state); break;
    case ADD_PARTITIONS: kafka_add_partitions(c, &p->state, &batch.topic, 1, PARTITIONS); break;
    case ADD_OFFSETS: kafka_add_offsets(c, &p->state, group); break;
    case COMMIT_OFFSET:
        kafka_commit_in_transaction(c, &p->state, (struct kafka_offset){group, "t", .offset = p->number});
        break;
    case END: kafka_end_transaction(c, &p->state, p->commit); break;
    default: kafka_produce(c, &p->state, &batch, 1);
    }
}

static void producer_begin(struct world *w, struct producer *p)
{
    OX_ASSERT(w->count < TRANSACTIONS_MAX);
    struct kafka_producer before = p->state;
    kafka_take_id(&p->kafka, &p->state);
    p->sequence = before.id == p->state.id && before.epoch == p->state.epoch ? p->sequence + 1 : 0;
    p->number = w->count++;
    p->commit = rig_roll(w->rig, 4) > 0;
    p->step = p->state.version_2 ? PRODUCE : ADD_PARTITIONS;
    w->transactions[p->number].name = p->state.transactional_id;
}

static void producer_succeed(struct world *w, struct producer *p)
{
    if (p->step == END) {
        w->transactions[p->number].fate = p->commit ? COMMITTED : NOT_COMMITTED;
        w->committed += p->commit;
    }
    if (p->step == INIT || p->step == END)
        producer_begin(w, p);
    else if (++p->step == END && p->commit)
        w->transactions[p->number].fate = IN_DOUBT;
}

static void producer_react(struct world *w, struct producer *p, int error)
{
    p->wake_ns = ox_sim_now(w->rig->sim) + (rig_roll(w->rig, 1000) ? rig_roll(w->rig, 60) : TIMEOUT_MS) * OX_MS;
    switch (error) {
    case OX_KAFKA_NONE:
        if (rig_roll(w->rig, 20)) // else the response counts as lost
            producer_succeed(w, p);
        break;
    case OX_KAFKA_PRODUCER_FENCED:
    case OX_KAFKA_INVALID_PRODUCER_EPOCH:
        if (p->step == INIT)
            p->state.id = -1;
        p->step = INIT;
        p->wake_ns += OX_SEC;
        break;
    case OX_KAFKA_NETWORK_EXCEPTION:
    case OX_KAFKA_NOT_COORDINATOR:
    case OX_KAFKA_NOT_LEADER_OR_FOLLOWER:
    case OX_KAFKA_COORDINATOR_NOT_AVAILABLE:
    case OX_KAFKA_COORDINATOR_LOAD_IN_PROGRESS:
    case OX_KAFKA_CONCURRENT_TRANSACTIONS:
    case OX_KAFKA_NOT_ENOUGH_REPLICAS:
    case OX_KAFKA_KAFKA_STORAGE_ERROR: p->routes[p->step]++; break;
    default: rig_violation(w->rig, "step %d of transaction %d: %s", p->step, p->number, ox_kafka_error_name(error));
    }
}

static void producers_run(struct world *w, uint64_t ns)
{
    for (uint64_t end = ox_sim_now(w->rig->sim) + ns; ox_sim_now(w->rig->sim) < end && rig_step(w->rig, UINT64_MAX, "");)
        for (struct producer *p = w->producers; p < w->producers + PRODUCERS; p++) {
            if (ox_op_pending(&p->kafka.call.op) || ox_sim_now(w->rig->sim) < p->wake_ns)
                continue;
            if (p->sent)
                producer_react(w, p, kafka_error(&p->kafka));
            else
                producer_send(p);
            p->sent = !p->sent;
        }
}

static void inject_fault(struct world *w)
{
    struct rig *r = w->rig;
    struct rig_broker *b = &r->brokers[rig_roll(r, BROKERS)];
    struct ox_bundle range;
    uint32_t kind = rig_roll(r, 7);
    if (!b->process) {
        rig_start(b);
    } else if (!rig_serving(b) || kind == 0) {
        ox_sim_net_reset(b->node, NULL);
    } else if (kind == 1 || kind == 2) {
        (kind == 1 ? rig_kill : rig_stop)(b);
    } else if (kind == 3 || kind == 4) {
        (kind == 3 ? rig_freeze : rig_cut)(b, true);
        producers_run(w, rig_roll(r, 7000) * OX_MS);
        (kind == 3 ? rig_freeze : rig_cut)(b, false);
    } else if (!ox_op_pending(&w->transfer.op)) {
        rig_record(r, rig_roll(r, UINT32_MAX), &range);
        rig_transfer(b, &w->transfer, range, b->id);
    }
}

// ---- the reader

// Waits for the request, and turns to the next broker. Returns the error.
static int reader_wait(struct world *w)
{
    kafka_wait(&w->reader);
    rig_run(w->rig, 100 * OX_MS);
    kafka_next_broker(&w->reader);
    return kafka_error(&w->reader);
}

// True at the end of the log, which no open transaction hides.
static bool reader_fetch(struct world *w, struct kafka_reader *r)
{
    kafka_fetch(&w->reader, r);
    if (reader_wait(w))
        return false;
    for (struct ox_krecord record; kafka_next_batch(&w->reader, r);)
        if (!(r->batch.attributes & OX_KBATCH_CONTROL) && !r->is_aborted &&
            ox_krecord_next(&r->batch, &r->batch.records, &record))
            w->transactions[ox_get_le32(record.value.data)].seen[r->partition]++;
    return r->offset == kafka_fetched(&w->reader)->high_watermark;
}

static bool reader_check_offset(struct world *w, const char *name)
{
    kafka_fetch_offset(&w->reader, (struct kafka_offset){.group = name, .topic = "t"}, true);
    if (reader_wait(w))
        return false;
    int32_t last = w->count - 1;
    while (last >= 0 && !(w->transactions[last].name == name && w->transactions[last].seen[0]))
        last--;
    if (kafka_offset(&w->reader) != last)
        rig_violation(w->rig, "the offset of group %s is not that of its last committed transaction, %d", name, last);
    return true;
}

static void reader_check(struct world *w)
{
    for (int32_t i = 0; i < PARTITIONS; i++) {
        struct kafka_reader position = {"t", i, .read_committed = true};
        RIG_UNTIL(w->rig, *w->rig->violation || reader_fetch(w, &position));
    }
    for (int32_t n = 0; n < w->count; n++) {
        const int *seen = w->transactions[n].seen;
        enum fate fate = w->transactions[n].fate;
        for (int i = 0; i < PARTITIONS; i++)
            if (seen[i] != (fate == COMMITTED || (fate == IN_DOUBT && seen[0])))
                rig_violation(w->rig, "transaction %d (fate %d) is in partition %d %d times", n, fate, i, seen[i]);
    }
    for (size_t i = 0; i < IDS; i++)
        RIG_UNTIL(w->rig, *w->rig->violation || reader_check_offset(w, names[i]));
}

// ---- a run

static void world_start(struct world *w)
{
    rig_set(w->rig, "kafkaServicePort", "9092");
    rig_start_all(w->rig);
    w->reader.broker = 1;
    kafka_open(&w->reader, w->rig, REQUEST_TIMEOUT_NS);
    struct oxk_create_topics_request_topic topic = kafka_topic("t", PARTITIONS, false);
    kafka_create(&w->reader, &topic, 1);
    reader_wait(w);
    for (int is_transactional = 0; is_transactional < 2; is_transactional++) {
        kafka_find_coordinator(&w->reader, "a", is_transactional);
        reader_wait(w);
    }
    for (size_t i = 0; i < PRODUCERS; i++) {
        w->producers[i].state = (struct kafka_producer){-1, -1, names[i % IDS], TIMEOUT_MS, i % 2};
        kafka_open(&w->producers[i].kafka, w->rig, REQUEST_TIMEOUT_NS);
    }
}

// The producers vanish in mid-transaction and all brokers die. The coordinators must finish without being asked.
static void world_abandon(struct world *w)
{
    for (size_t i = 0; i < PRODUCERS; i++)
        kafka_close(&w->producers[i].kafka);
    for (struct rig_broker *b = w->rig->brokers; b < w->rig->brokers + BROKERS; b++) {
        if (b->process)
            rig_kill(b);
        RIG_UNTIL(w->rig, !b->process);
    }
    w->rig->meta_fault_rate = 0;
    rig_start_all(w->rig);
}

static bool run_seed(uint64_t seed, bool verbose)
{
    OX_CLEANUP(ox_free_ptr)
    struct world *w = ox_malloc(sizeof *w);
    struct rig *r = w->rig = rig_new(seed, BROKERS);
    r->verbose = verbose;
    world_start(w);
    r->meta_fault_rate = seed % 2 ? 10 : 0;
    for (int round = 0; round < 20 && !*r->violation; round++) {
        producers_run(w, (round ? rig_roll(r, 3000) : 5000) * OX_MS);
        inject_fault(w);
    }
    world_abandon(w);
    reader_check(w);
    kafka_close(&w->reader);
    bool passed = rig_stop_all(r) && w->committed > 0;
    printf("seed %llu: %d transactions, %d committed %s\n", (unsigned long long)seed, w->count, w->committed, r->violation);
    if (passed)
        rig_free(r);
    return passed;
}

int main(int argc, char **argv)
{
    uint64_t first = argc > 1 ? strtoull(argv[1], NULL, 10) : 1, last = argc > 1 ? strtoull(argv[argc - 1], NULL, 10) : 6;
    setvbuf(stdout, NULL, _IOLBF, 0);
    for (uint64_t seed = first; seed <= last; seed++)
        if (!run_seed(seed, argc == 2))
            return 1;
    return 0;
}
