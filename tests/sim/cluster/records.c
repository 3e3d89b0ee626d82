// records.c - each producer repeats a cycle of requests, and goes to the next broker after a failure.
#include "records.h"

#include <inttypes.h>
#include <string.h>

#include "client/kafka/client.h"
#include "wire/records/batch.h"

#define TRANSACTIONAL_ID "transfers"
#define TRANSACTION_TIMEOUT_MS 900000 // longer than a run
#define RECORDS_MAX 20000
#define READ_COMMITTED 1

enum topic_id { KEPT, TRIMMED, COMPACTED, LEFT, RIGHT, TOPICS };
static const char *const names[TOPICS] = {"kept", "trimmed", "compacted", "left", "right"};

enum request { FIND, INIT, ADD, PRODUCE, PRODUCE_RIGHT, END, DELETE, METADATA };

struct connection {
    struct rig *rig;
    size_t broker;
    struct ox_kafka_client *clients[RIG_BROKERS_MAX];
    struct ox_kafka_call call;
};

struct producer {
    struct records *all;
    struct connection connection;
    struct ox_timer pause;
    enum topic_id topic; // LEFT: it is the transactional one
    enum request request;
    int64_t id;
    int16_t epoch;
    int32_t number;   // of the record or transaction in hand
    int32_t first;    // the number that has the sequence 0
    bool may_restart; // the brokers may have lost a part of its state
    int32_t leader_epoch;
    int error; // of the last request; -1: it got no answer
};

struct receipt {
    int64_t offset;
    uint64_t at_ns;
    uint8_t broker;
    bool may_be_lost;
};

struct records {
    struct connection reader;
    struct producer producers[LEFT + 1];
    struct receipt receipts[TOPICS][RECORDS_MAX];
    int32_t sure_transactions; // no allowed loss has touched those before this number
    int64_t deleted;           // the start of TRIMMED that has been asked for
    uint64_t pause_ns;
    bool stopping, keeps_all, offsets_may_differ;
};

static void connection_call(struct connection *c, enum ox_kafka_api_key key, int16_t version, const void *request)
{
    if (!c->clients[c->broker])
        c->clients[c->broker] = ox_kafka_client_new(ox_sim_net(c->rig->outside),
                                                    ox_sim_node_name(c->rig->brokers[c->broker].node), 9092, "sim");
    c->call.key = key;
    c->call.version = version;
    c->call.timeout_ns = 5 * OX_SEC;
    ox_kafka_call(c->clients[c->broker], &c->call, request);
}

// The response, or NULL. Each call goes to another broker.
static const void *connection_ask(struct connection *c, enum ox_kafka_api_key key, int16_t version, const void *request)
{
    rig_run(c->rig, 20 * OX_MS);
    if (c->rig->violation[0])
        return NULL;
    c->broker = (c->broker + 1) % c->rig->count;
    connection_call(c, key, version, request);
    return rig_wait(c->rig, &c->call.op) == OX_OK ? c->call.response : NULL;
}

static void connection_close(struct connection *c)
{
    for (size_t i = 0; i < c->rig->count; i++) {
        struct ox_op op;
        if (!c->clients[i])
            continue;
        ox_op_init(&op, ox_sim_loop(c->rig->outside), ox_sim_done, "records.close");
        ox_kafka_client_close(c->clients[i], &op);
        rig_wait(c->rig, &op);
    }
    ox_kafka_call_fini(&c->call);
}

// The other records are aborted, or share one key in the compacted topic.
static bool record_lasts(int32_t number)
{
    return number % 3 != 0;
}

// ---- producing

static enum topic_id producer_target(const struct producer *p)
{
    return p->request == PRODUCE_RIGHT ? RIGHT : p->topic;
}

static void producer_send_record(struct producer *p, const char *transactional_id)
{
    struct ox_kbatch header = ox_kbatch_blank(0);
    struct ox_str plain = {0};
    int32_t key = record_lasts(p->number) ? p->number : 0;
    header.attributes |= transactional_id ? OX_KBATCH_TRANSACTIONAL : 0;
    header.producer_id = p->id;
    header.producer_epoch = p->epoch;
    header.base_sequence = p->number - p->first;
    ox_krecord_add(&header, &plain,
                   &(struct ox_krecord){.timestamp = (int64_t)ox_wall_ms(p->pause.loop),
                                        .key = {(const uint8_t *)&key, sizeof key},
                                        .value = {(const uint8_t *)&p->number, sizeof p->number}});
    struct ox_buf batch = ox_kbatch_build(&header, ox_span_of_str(&plain));
    struct oxk_produce_request_partition partition = {0, {&batch, 1}};
    struct oxk_produce_request_topic topic = {
        .name = names[producer_target(p)], .partition_data = &partition, .n_partition_data = 1};
    connection_call(&p->connection, OX_KAFKA_API_PRODUCE, 11,
                    &(struct oxk_produce_request){transactional_id, -1, 30000, &topic, 1});
    ox_buf_unref(&batch);
    ox_str_fini(&plain);
}

static void producer_send(struct ox_timer *timer)
{
    struct producer *p = CONTAINER_OF(timer, struct producer, pause);
    struct connection *c = &p->connection;
    const char *id = p->topic == LEFT ? TRANSACTIONAL_ID : NULL;
    struct oxk_add_partitions_to_txn_request_topic both[] = {{names[LEFT], (int32_t[]){0}, 1},
                                                             {names[RIGHT], (int32_t[]){0}, 1}};
    struct oxk_delete_records_request_topic start = {
        names[TRIMMED], &(struct oxk_delete_records_request_partition){0, p->all->deleted}, 1};
    struct oxk_metadata_request_topic own = {.name = names[p->topic]};
    switch (p->request) {
    case FIND:
        connection_call(c, OX_KAFKA_API_FIND_COORDINATOR, 3, &(struct oxk_find_coordinator_request){id, 1, NULL, 0});
        break;
    case INIT:
        connection_call(c, OX_KAFKA_API_INIT_PRODUCER_ID, 4,
                        &(struct oxk_init_producer_id_request){id, TRANSACTION_TIMEOUT_MS, -1, -1, false, false});
        break;
    case ADD:
        connection_call(c, OX_KAFKA_API_ADD_PARTITIONS_TO_TXN, 3,
                        &(struct oxk_add_partitions_to_txn_request){NULL, 0, id, p->id, p->epoch, both, 2});
        break;
    case PRODUCE:
    case PRODUCE_RIGHT: producer_send_record(p, id); break;
    case END:
        connection_call(c, OX_KAFKA_API_END_TXN, 3,
                        &(struct oxk_end_txn_request){id, p->id, p->epoch, record_lasts(p->number)});
        break;
    case DELETE:
        connection_call(c, OX_KAFKA_API_DELETE_RECORDS, 2, &(struct oxk_delete_records_request){&start, 1, 30000});
        break;
    case METADATA:
        connection_call(c, OX_KAFKA_API_METADATA, 9, &(struct oxk_metadata_request){.topics = &own, .n_topics = 1});
        break;
    }
}

static int producer_take_id(struct producer *p, const struct oxk_init_producer_id_response *response)
{
    p->id = response->producer_id;
    p->epoch = response->producer_epoch;
    return response->error_code;
}

static int producer_take_offset(struct producer *p, const struct oxk_produce_response *response)
{
    int error = response->responses->partition_responses->error_code;
    int64_t offset = response->responses->partition_responses->base_offset;
    OX_ASSERT(p->number < RECORDS_MAX);
    if (!error)
        p->all->receipts[producer_target(p)][p->number] =
            (struct receipt){offset, ox_now_ns(p->pause.loop), (uint8_t)p->connection.broker, false};
    if (!error && p->topic != LEFT && offset != p->number && !p->all->offsets_may_differ)
        rig_violation(p->connection.rig, "%s: record %d got offset %" PRId64, names[p->topic], p->number, offset);
    return error;
}

// Like Java's client, it ignores a leader whose epoch has gone back.
static int producer_take_leader(struct producer *p, const struct oxk_metadata_response *response)
{
    if (response->topics->n_partitions == 0 || response->topics->partitions->leader_epoch < p->leader_epoch)
        return OX_KAFKA_FENCED_LEADER_EPOCH;
    p->leader_epoch = response->topics->partitions->leader_epoch;
    return 0;
}

// Returns the response's error code.
static int producer_take(struct producer *p, const void *response)
{
    switch (p->request) {
    case FIND: return ((const struct oxk_find_coordinator_response *)response)->error_code;
    case INIT: return producer_take_id(p, response);
    case ADD:
        return ((const struct oxk_add_partitions_to_txn_response *)response)
            ->results_by_topic_v3_and_below->results_by_partition->partition_error_code;
    case END: return ((const struct oxk_end_txn_response *)response)->error_code;
    case DELETE: return ((const struct oxk_delete_records_response *)response)->topics->partitions->error_code;
    case METADATA: return producer_take_leader(p, response);
    case PRODUCE:
    case PRODUCE_RIGHT: break;
    }
    return producer_take_offset(p, response);
}

static enum request producer_advance(struct producer *p)
{
    p->number += p->request == METADATA;
    if (p->request == INIT || p->request == METADATA)
        return p->topic == LEFT ? ADD : PRODUCE;
    if (p->request == PRODUCE && p->topic == TRIMMED && p->number % 8 == 7 && !p->all->keeps_all) {
        p->all->deleted = p->number + 1 - (int64_t)rig_roll(p->connection.rig, 3);
        return DELETE;
    }
    return p->topic == LEFT && p->request != END ? p->request + 1 : METADATA;
}

// Like an application after a fatal error, it continues with a new id or epoch.
static void producer_restart_after_loss(struct producer *p)
{
    bool is_fatal = p->error == OX_KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER || p->error == OX_KAFKA_UNKNOWN_PRODUCER_ID ||
                    p->error == OX_KAFKA_INVALID_TXN_STATE || p->error == OX_KAFKA_TRANSACTION_ABORTABLE ||
                    p->error == OX_KAFKA_PRODUCER_FENCED || p->error == OX_KAFKA_INVALID_PRODUCER_EPOCH;
    if (!is_fatal || !exempt(EXEMPT_ROW_PRODUCER, p->may_restart))
        return;
    p->may_restart = p->topic == LEFT; // a new coordinator also aborts a transaction that began shortly after the loss
    p->first = p->number;
    p->request = INIT;
}

static void producer_answered(struct ox_op *op)
{
    struct producer *p = CONTAINER_OF(op, struct producer, connection.call.op);
    struct connection *c = &p->connection;
    if (p->all->stopping)
        return;
    p->error = op->err == OX_OK ? producer_take(p, c->call.response) : -1;
    producer_restart_after_loss(p);
    if (p->error)
        c->broker = (c->broker + 1) % c->rig->count;
    else
        p->request = producer_advance(p);
    ox_timer_start(&p->pause, p->error ? 50 * OX_MS : rig_roll(c->rig, p->all->pause_ns));
}

// ---- reading

struct reader {
    struct records *all;
    enum topic_id topic;
    int32_t next, end; // numbers of records
    struct oxk_fetch_request_partition position;
};

// As in Kafka's consumer, an aborted transaction lasts from its first offset to the next abort marker. Here it has one
// batch.
static bool batch_is_hidden(const struct oxk_fetch_response_partition *p, const struct ox_kbatch *b)
{
    struct ox_kmarker marker;
    bool hidden = ox_kmarker_parse(b, &marker);
    for (size_t i = 0; i < p->n_aborted_transactions; i++)
        hidden |= p->aborted_transactions[i].first_offset == b->base_offset;
    return hidden;
}

static bool reader_may_skip(const struct reader *r, int32_t found)
{
    if (r->topic >= COMPACTED && !record_lasts(r->next) && (r->topic != COMPACTED || found != r->next))
        return true;
    return found > r->next && exempt(EXEMPT_ROW_LOST, r->all->receipts[r->topic][r->next].may_be_lost);
}

static void reader_see(struct reader *r, int32_t number, int64_t offset)
{
    while (reader_may_skip(r, number))
        r->next++;
    int64_t acknowledged = r->all->receipts[r->topic][r->next].offset;
    if (r->next < r->end && (number != r->next || offset != acknowledged))
        rig_violation(r->all->reader.rig, "%s: offset %" PRId64 " has record %d, but %d was acknowledged at %" PRId64,
                      names[r->topic], offset, number, r->next, acknowledged);
    r->next++;
}

static void reader_take(struct reader *r, const struct oxk_fetch_response_partition *p)
{
    struct ox_span rest = ox_span_of_buf(p->records.parts[0]);
    for (struct ox_kbatch b; rest.len > 0 && ox_kbatch_parse(rest, &b) == OX_OK;) {
        struct ox_krecord record;
        int32_t number;
        rest = (struct ox_span){b.records.data + b.records.len, rest.len - OX_KBATCH_HEADER_BYTES - b.records.len};
        r->position.fetch_offset = ox_kbatch_end(&b);
        if (batch_is_hidden(p, &b) || b.records.len == 0 || !ox_krecord_next(&b, &b.records, &record))
            continue;
        memcpy(&number, record.value.data, sizeof number);
        reader_see(r, number, b.base_offset + record.offset_delta);
    }
}

static void records_read(struct records *all, enum topic_id id)
{
    struct reader r = {all, id, 0, all->producers[id == RIGHT ? LEFT : id].number,
                       OX_KAFKA_DEFAULTS(oxk_fetch_request_partition)};
    struct oxk_fetch_request request = OX_KAFKA_DEFAULTS(oxk_fetch_request);
    struct oxk_fetch_request_topic topic = {.topic = names[id], .partitions = &r.position, .n_partitions = 1};
    if (id >= LEFT && exempt(EXEMPT_ROW_TRANSACTIONS, all->sure_transactions < r.end))
        r.end = all->sure_transactions - !record_lasts(all->sure_transactions - 1);
    r.position.partition_max_bytes = 1 << 20;
    request.topics = &topic;
    request.n_topics = 1;
    request.isolation_level = READ_COMMITTED;
    RIG_UNTIL(all->reader.rig, r.next >= r.end)
    {
        if (id == TRIMMED && r.next < all->deleted)
            r.position.fetch_offset = r.next = (int32_t)all->deleted;
        const struct oxk_fetch_response *response = connection_ask(&all->reader, OX_KAFKA_API_FETCH, 12, &request);
        if (response && response->responses->partitions->records.parts)
            reader_take(&r, response->responses->partitions);
    }
}

void records_await_progress(struct records *all)
{
    struct rig *r = all->reader.rig;
    int32_t goals[OX_COUNT(all->producers)];
    uint64_t deadline_ns = ox_sim_now(r->sim) + 60 * OX_SEC;
    for (size_t i = 0; i < OX_COUNT(goals); i++)
        goals[i] = all->producers[i].number + 2;
    for (const struct producer *p = all->producers; p < all->producers + OX_COUNT(goals); p++)
        while (p->number < goals[p->topic] && rig_step(r, UINT64_MAX, ""))
            if (ox_sim_now(r->sim) > deadline_ns)
                rig_violation(r, "%s: request %d of record %d keeps failing with %d", names[p->topic], (int)p->request,
                              p->number, p->error);
}

void records_check(struct records *all)
{
    records_await_progress(all);
    for (enum topic_id id = 0; id < TOPICS; id++)
        records_read(all, id);
}

// ---- starting and stopping

static void records_create_topics(struct records *all)
{
    struct oxk_create_topics_request_config compact[] = {{"cleanup.policy", "compact"}, {"min.cleanable.dirty.ratio", "0"}};
    struct oxk_create_topics_request_topic topics[TOPICS];
    for (enum topic_id id = 0; id < TOPICS; id++)
        topics[id] = (struct oxk_create_topics_request_topic){names[id], 1, .replication_factor = 1, .configs = compact,
                                                              .n_configs = id == COMPACTED ? OX_COUNT(compact) : 0};
    if (!connection_ask(&all->reader, OX_KAFKA_API_CREATE_TOPICS, 7,
                        &(struct oxk_create_topics_request){topics, TOPICS, 30000, false}))
        rig_violation(all->reader.rig, "the Kafka topics cannot be created");
}

struct records *records_start(struct rig *r, uint64_t pause_ns)
{
    struct ox_loop *loop = ox_sim_loop(r->outside);
    struct records *all = ox_malloc(sizeof *all);
    all->reader.rig = r;
    all->pause_ns = pause_ns;
    all->sure_transactions = RECORDS_MAX;
    ox_op_init(&all->reader.call.op, loop, ox_sim_done, "records.read");
    records_create_topics(all);
    for (enum topic_id id = 0; id <= LEFT; id++) {
        struct producer *p = &all->producers[id];
        *p = (struct producer){.all = all, .connection.rig = r, .topic = id, .request = id == LEFT ? FIND : INIT};
        ox_op_init(&p->connection.call.op, loop, producer_answered, "records.produce");
        ox_timer_init(&p->pause, loop, producer_send);
        ox_timer_start(&p->pause, 0);
    }
    return all;
}

void records_keep_all(struct records *all)
{
    all->keeps_all = true;
}

// A transaction also rests on its coordinator's log and on its markers, which are written until the next one begins.
static void records_doubt_transactions(struct records *all, uint64_t since_ns)
{
    const struct receipt *receipts = all->receipts[LEFT];
    int32_t number = all->producers[LEFT].number;
    while (number > 0 && (!receipts[number].at_ns || receipts[number].at_ns >= since_ns))
        number--;
    all->sure_transactions = OX_MIN(all->sure_transactions, number);
    all->producers[LEFT].may_restart = true;
}

void records_allow_jump(struct records *all)
{
    all->offsets_may_differ = true;
    records_doubt_transactions(all, ox_sim_now(all->reader.rig->sim));
}

void records_allow_loss(struct records *all, unsigned brokers, uint64_t since_ns)
{
    for (struct producer *p = all->producers; p < all->producers + LEFT; p++)
        for (struct receipt *r = all->receipts[p->topic]; r <= &all->receipts[p->topic][p->number]; r++)
            if (r->at_ns >= since_ns && (brokers >> r->broker & 1U))
                r->may_be_lost = p->may_restart = all->offsets_may_differ = true;
    records_doubt_transactions(all, since_ns);
}

void records_free(struct records *all)
{
    all->stopping = true;
    for (struct producer *p = all->producers; p < all->producers + OX_COUNT(all->producers); p++) {
        ox_timer_stop(&p->pause);
        connection_close(&p->connection);
    }
    connection_close(&all->reader);
    ox_free(all);
}
