// transactions_test.c - Kafka transactions on three brokers, under crashes, freezes, transfers and lost connections.
//
// Each transaction writes its number to every partition and commits it as a group offset. Afterwards a read_committed
// reader must see each transaction exactly once in all partitions or in none, as its producer was told.
// Arguments: the first and the last seed. With a single seed, the brokers' logs are printed.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "client/kafka/client.h"
#include "rig.h"
#include "sim/sim_net.h"
#include "wire/records/batch.h"

#define BROKERS 3
#define PARTITIONS 4
#define IDS 3
#define PRODUCERS 4 // the first and the last share an id and fence each other
#define TRANSACTIONS_MAX 20000
#define TIMEOUT_MS 8000

enum step { INIT, ADD_PARTITIONS, ADD_OFFSETS, PRODUCE, COMMIT_OFFSET = PRODUCE + PARTITIONS, END, STEPS };
enum fate { NOT_COMMITTED, IN_DOUBT, COMMITTED };

struct caller {
    struct ox_kafka_client *brokers[BROKERS];
    struct ox_kafka_call call;
    size_t routes[STEPS]; // the broker to try for each step
    int step;
};

struct producer {
    struct caller caller;
    const char *name; // its transactional id and group
    bool version_2, sent, commit;
    int64_t id;
    int16_t epoch;
    int32_t sequence, number;
    uint64_t wake_ns;
};

struct world {
    struct rig *rig;
    struct producer producers[PRODUCERS];
    struct caller reader;
    struct ox_ownership_request transfer;
    int32_t count, committed;
    struct {
        const char *name;
        enum fate fate;
        int seen[PARTITIONS];
    } transactions[TRANSACTIONS_MAX];
};

static const char *const names[IDS] = {"a", "b", "c"};

static void caller_open(struct rig *r, struct caller *c)
{
    for (size_t i = 0; i < BROKERS; i++)
        c->brokers[i] = ox_kafka_client_new(ox_sim_net(r->outside), ox_sim_node_name(r->brokers[i].node), 9092, "sim");
    ox_op_init(&c->call.op, ox_sim_loop(r->outside), ox_sim_done, "call");
    c->call.timeout_ns = 3 * OX_SEC;
}

static void caller_close(struct rig *r, struct caller *c)
{
    for (size_t i = 0; i < BROKERS; i++) {
        struct ox_op op;
        ox_op_init(&op, ox_sim_loop(r->outside), ox_sim_done, "close");
        ox_kafka_client_close(c->brokers[i], &op);
        ox_sim_wait(r->sim, &op);
    }
    ox_kafka_call_fini(&c->call);
}

static void caller_send(struct caller *c, enum ox_kafka_api_key key, int version, const void *request)
{
    c->call.key = key;
    c->call.version = (int16_t)version;
    ox_kafka_call(c->brokers[c->routes[c->step] % BROKERS], &c->call, request);
}

// ---- producers

static void producer_send_record(struct producer *p)
{
    struct ox_kbatch header = ox_kbatch_blank(0);
    OX_CLEANUP(ox_str_fini)
    struct ox_str plain = {0};
    struct ox_krecord record = {.value = {(const uint8_t *)&p->number, sizeof p->number}};
    record.timestamp = (int64_t)ox_wall_ms(p->caller.call.op.loop);
    ox_krecord_add(&header, &plain, &record);
    header.attributes = OX_KBATCH_TRANSACTIONAL;
    header.producer_id = p->id;
    header.producer_epoch = p->epoch;
    header.base_sequence = p->sequence;
    struct ox_buf batch = ox_kbatch_build(&header, ox_span_of_str(&plain));
    struct oxk_produce_request_partition partition = {p->caller.step - PRODUCE, {&batch, 1}};
    struct oxk_produce_request_topic topic = {.name = "t", .partition_data = &partition, .n_partition_data = 1};
    caller_send(&p->caller, OX_KAFKA_API_PRODUCE, 11 + p->version_2,
                &(struct oxk_produce_request){p->name, -1, 30000, &topic, 1});
    ox_buf_unref(&batch);
}

static void producer_send(struct producer *p)
{
    struct caller *c = &p->caller;
    struct oxk_add_partitions_to_txn_request_topic all = {"t", (int32_t[PARTITIONS]){0, 1, 2, 3}, PARTITIONS};
    struct oxk_txn_offset_commit_request_topic offset = {
        "t", &(struct oxk_txn_offset_commit_request_partition){0, p->number, -1, ""}, 1};
    if (c->step == INIT)
        caller_send(c, OX_KAFKA_API_INIT_PRODUCER_ID, 5,
                    &(struct oxk_init_producer_id_request){p->name, TIMEOUT_MS, p->id, p->epoch, false, false});
    else if (c->step == ADD_PARTITIONS)
        caller_send(c, OX_KAFKA_API_ADD_PARTITIONS_TO_TXN, 3,
                    &(struct oxk_add_partitions_to_txn_request){NULL, 0, p->name, p->id, p->epoch, &all, 1});
    else if (c->step == ADD_OFFSETS)
        caller_send(c, OX_KAFKA_API_ADD_OFFSETS_TO_TXN, 4,
                    &(struct oxk_add_offsets_to_txn_request){p->name, p->id, p->epoch, p->name});
    else if (c->step == COMMIT_OFFSET)
        caller_send(c, OX_KAFKA_API_TXN_OFFSET_COMMIT, 4 + p->version_2,
                    &(struct oxk_txn_offset_commit_request){p->name, p->name, p->id, p->epoch, -1, "", NULL, &offset, 1});
    else if (c->step == END)
        caller_send(c, OX_KAFKA_API_END_TXN, 4 + p->version_2,
                    &(struct oxk_end_txn_request){p->name, p->id, p->epoch, p->commit});
    else
        producer_send_record(p);
}

static int producer_error(const struct caller *c)
{
    const void *response = c->call.response;
    switch (c->call.op.err ? STEPS : c->step) {
    case STEPS: return OX_KAFKA_NETWORK_EXCEPTION;
    case INIT: return ((const struct oxk_init_producer_id_response *)response)->error_code;
    case ADD_PARTITIONS:
        return ((const struct oxk_add_partitions_to_txn_response *)response)
            ->results_by_topic_v3_and_below->results_by_partition->partition_error_code;
    case ADD_OFFSETS: return ((const struct oxk_add_offsets_to_txn_response *)response)->error_code;
    case COMMIT_OFFSET:
        return ((const struct oxk_txn_offset_commit_response *)response)->topics->partitions->error_code;
    case END: return ((const struct oxk_end_txn_response *)response)->error_code;
    default: return ((const struct oxk_produce_response *)response)->responses->partition_responses->error_code;
    }
}

static void producer_begin(struct world *w, struct producer *p, int64_t id, int16_t epoch)
{
    OX_ASSERT(w->count < TRANSACTIONS_MAX);
    p->sequence = id == p->id && epoch == p->epoch ? p->sequence + 1 : 0;
    p->id = id;
    p->epoch = epoch;
    p->number = w->count++;
    p->commit = rig_roll(w->rig, 4) > 0;
    p->caller.step = p->version_2 ? PRODUCE : ADD_PARTITIONS;
    w->transactions[p->number].name = p->name;
}

static void producer_succeed(struct world *w, struct producer *p)
{
    const struct oxk_init_producer_id_response *init = p->caller.call.response;
    const struct oxk_end_txn_response *end = p->caller.call.response;
    if (p->caller.step == INIT) {
        producer_begin(w, p, init->producer_id, init->producer_epoch);
    } else if (p->caller.step == END) {
        w->transactions[p->number].fate = p->commit ? COMMITTED : NOT_COMMITTED;
        w->committed += p->commit;
        producer_begin(w, p, p->version_2 ? end->producer_id : p->id,
                       (int16_t)(p->version_2 ? end->producer_epoch : p->epoch));
    } else if (++p->caller.step == END && p->commit) {
        w->transactions[p->number].fate = IN_DOUBT;
    }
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
        if (p->caller.step == INIT)
            p->id = p->epoch = -1;
        p->caller.step = INIT;
        p->wake_ns += OX_SEC;
        break;
    case OX_KAFKA_NETWORK_EXCEPTION:
    case OX_KAFKA_NOT_COORDINATOR:
    case OX_KAFKA_NOT_LEADER_OR_FOLLOWER:
    case OX_KAFKA_COORDINATOR_NOT_AVAILABLE:
    case OX_KAFKA_COORDINATOR_LOAD_IN_PROGRESS:
    case OX_KAFKA_CONCURRENT_TRANSACTIONS:
    case OX_KAFKA_NOT_ENOUGH_REPLICAS:
    case OX_KAFKA_KAFKA_STORAGE_ERROR: p->caller.routes[p->caller.step]++; break;
    default:
        rig_violation(w->rig, "step %d of transaction %d: %s", p->caller.step, p->number, ox_kafka_error_name(error));
    }
}

static void producers_run(struct world *w, uint64_t ns)
{
    for (uint64_t end = ox_sim_now(w->rig->sim) + ns; ox_sim_now(w->rig->sim) < end && rig_step(w->rig, UINT64_MAX, "");)
        for (struct producer *p = w->producers; p < w->producers + PRODUCERS; p++) {
            if (ox_op_pending(&p->caller.call.op) || ox_sim_now(w->rig->sim) < p->wake_ns)
                continue;
            if (p->sent)
                producer_react(w, p, producer_error(&p->caller));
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

// Asks the next broker in turn; NULL if the call fails.
static const void *reader_ask(struct world *w, enum ox_kafka_api_key key, int version, const void *request)
{
    w->reader.routes[0]++;
    caller_send(&w->reader, key, version, request);
    RIG_UNTIL(w->rig, !ox_op_pending(&w->reader.call.op));
    rig_run(w->rig, 100 * OX_MS);
    return w->reader.call.response;
}

// Filters as clients do: an aborted transaction lasts from its first offset to its producer's next marker.
static int64_t reader_count(struct world *w, const struct oxk_fetch_response_partition *p)
{
    struct ox_kbatch b = {0};
    for (struct ox_span rest = ox_span_of_buf(p->records.parts[0]); rest.len;) {
        OX_ASSERT(ox_kbatch_parse(rest, &b) == OX_OK);
        rest = (struct ox_span){b.records.data + b.records.len, rest.len - OX_KBATCH_HEADER_BYTES - b.records.len};
        bool control = b.attributes & OX_KBATCH_CONTROL, aborted = false;
        for (size_t i = 0; i < p->n_aborted_transactions; i++) {
            struct oxk_fetch_response_aborted_transaction *a = &p->aborted_transactions[i];
            if (a->producer_id == b.producer_id && a->first_offset <= b.base_offset) {
                aborted = true;
                a->producer_id = control ? -1 : a->producer_id;
            }
        }
        struct ox_krecord record;
        if (!control && !aborted && ox_krecord_next(&b, &b.records, &record))
            w->transactions[ox_get_le32(record.value.data)].seen[p->partition_index]++;
    }
    return ox_kbatch_end(&b);
}

// True at the end of the log, which no open transaction hides.
static bool reader_fetch(struct world *w, struct oxk_fetch_request_partition *position)
{
    struct oxk_fetch_request request = OX_KAFKA_DEFAULTS(oxk_fetch_request);
    request.topics = &(struct oxk_fetch_request_topic){.topic = "t", .partitions = position, .n_partitions = 1};
    request.n_topics = 1;
    request.isolation_level = 1;
    const struct oxk_fetch_response *response = reader_ask(w, OX_KAFKA_API_FETCH, 12, &request);
    const struct oxk_fetch_response_partition *p = response ? response->responses->partitions : NULL;
    if (p && p->records.parts && p->records.parts[0].len)
        position->fetch_offset = reader_count(w, p);
    return p && !p->error_code && position->fetch_offset == p->high_watermark;
}

static bool reader_check_offset(struct world *w, const char *name)
{
    struct oxk_offset_fetch_request_topic topic = {"t", (int32_t[]){0}, 1};
    struct oxk_offset_fetch_request request = {name, &topic, 1, .require_stable = true};
    const struct oxk_offset_fetch_response *response = reader_ask(w, OX_KAFKA_API_OFFSET_FETCH, 7, &request);
    if (!response || response->error_code || response->topics->partitions->error_code)
        return false;
    int32_t last = w->count - 1;
    while (last >= 0 && !(w->transactions[last].name == name && w->transactions[last].seen[0]))
        last--;
    if (response->topics->partitions->committed_offset != last)
        rig_violation(w->rig, "the offset of group %s is not that of its last committed transaction, %d", name, last);
    return true;
}

static void reader_check(struct world *w)
{
    for (int32_t i = 0; i < PARTITIONS; i++) {
        struct oxk_fetch_request_partition position = OX_KAFKA_DEFAULTS(oxk_fetch_request_partition);
        position.partition = i;
        position.partition_max_bytes = 1 << 20;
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
    caller_open(w->rig, &w->reader);
    struct oxk_create_topics_request_topic topic = {"t", PARTITIONS, .replication_factor = 1};
    reader_ask(w, OX_KAFKA_API_CREATE_TOPICS, 7, &(struct oxk_create_topics_request){&topic, 1, 30000, false});
    for (int8_t type = 0; type < 2; type++)
        reader_ask(w, OX_KAFKA_API_FIND_COORDINATOR, 3, &(struct oxk_find_coordinator_request){"a", type, NULL, 0});
    for (size_t i = 0; i < PRODUCERS; i++) {
        w->producers[i] = (struct producer){.name = names[i % IDS], .version_2 = i % 2, .id = -1, .epoch = -1};
        caller_open(w->rig, &w->producers[i].caller);
    }
}

// The producers vanish in mid-transaction and all brokers die. The coordinators must finish without being asked.
static void world_abandon(struct world *w)
{
    for (size_t i = 0; i < PRODUCERS; i++)
        caller_close(w->rig, &w->producers[i].caller);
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
    caller_close(r, &w->reader);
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
