// kafka.c - Kafka records and group offsets. A request goes to each broker in turn until one accepts it.
#include <stdio.h>
#include <string.h>

#include "caller.h"
#include "wire/records/batch.h"

#define READ_COMMITTED 1

void caller_disconnect(struct caller *c)
{
    struct ox_op op;
    ox_kafka_call_fini(&c->call);
    if (!c->client)
        return;
    ox_op_init(&op, ox_sim_loop(c->run->rig->outside), ox_sim_done, "kafka.close");
    ox_kafka_client_close(c->client, &op);
    run_wait(c->run, &op);
    c->client = NULL;
}

const void *caller_ask(struct caller *c, enum ox_kafka_api_key key, int version, const void *request)
{
    struct rig *r = c->run->rig;
    if (!c->client)
        c->client = ox_kafka_client_new(ox_sim_net(r->outside), ox_sim_node_name(r->brokers[c->broker].node), 9092, "sim");
    ox_op_init(&c->call.op, ox_sim_loop(r->outside), ox_sim_done, "kafka.call");
    c->call.key = key;
    c->call.version = (int16_t)version;
    c->call.timeout_ns = c->run->calm ? 5 * CLIENT_TIMEOUT_NS : c->run->client_timeout_ns;
    ox_kafka_call(c->client, &c->call, request);
    return run_wait(c->run, &c->call.op) == OX_OK ? c->call.response : NULL;
}

bool caller_try(struct caller *c, bool (*attempt)(struct caller *c, void *ctx), void *ctx)
{
    struct rig *r = c->run->rig;
    for (size_t tries = 0; tries < 2 * r->count && !r->violation[0]; tries++) {
        if (!r->brokers[c->broker].frozen && attempt(c, ctx)) // a simulated connect would wait until it thaws
            return true;
        caller_disconnect(c);
        c->broker = (c->broker + 1) % r->count;
        rig_run(r, 100 * OX_MS);
    }
    return false;
}

static bool attempt_create(struct caller *c, void *ctx)
{
    struct oxk_create_topics_request_config compact[] = {{"cleanup.policy", "compact"}, {"min.cleanable.dirty.ratio", "0"}};
    struct oxk_create_topics_request_topic topics[] = {{item_topic(ITEM_RECORD), 1, .replication_factor = 1},
                                                       {item_topic(ITEM_COMPACTED_RECORD), 1, .replication_factor = 1,
                                                        .configs = compact, .n_configs = OX_COUNT(compact)}};
    (void)ctx;
    const struct oxk_create_topics_response *response =
        caller_ask(c, OX_KAFKA_API_CREATE_TOPICS, 7, &(struct oxk_create_topics_request){topics, 2, 30000, false});
    for (size_t i = 0; response && i < response->n_topics; i++)
        if (response->topics[i].error_code && response->topics[i].error_code != OX_KAFKA_TOPIC_ALREADY_EXISTS)
            return false;
    return response;
}

bool kafka_create_topics(struct run *run)
{
    struct caller c = {.run = run};
    bool done = caller_try(&c, attempt_create, NULL);
    caller_disconnect(&c);
    return done;
}

// A request that is still under way could delete the next topic of that name, so the brokers then crash.
static bool attempt_delete(struct caller *c, void *ctx)
{
    struct rig *r = c->run->rig;
    if (!rig_serving(&r->brokers[c->broker]))
        return false;
    const struct oxk_delete_topics_response *response =
        caller_ask(c, OX_KAFKA_API_DELETE_TOPICS, 5, &(struct oxk_delete_topics_request){NULL, 0, ctx, 1, 30000});
    for (size_t i = 0; !response && i < r->count; i++)
        rig_kill(&r->brokers[i]);
    return response &&
           (!response->responses->error_code || response->responses->error_code == OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
}

bool kafka_settle_topics(struct run *run)
{
    struct caller c = {.run = run};
    if (run->deleting && caller_try(&c, attempt_delete, (void *)&run->deleting) && kafka_create_topics(run)) {
        run_note(run, "create %s again", run->deleting);
        run->deleting = NULL;
    }
    caller_disconnect(&c);
    return !run->deleting;
}

bool kafka_delete_topic(struct run *run, enum item_kind kind)
{
    struct caller c = {.run = run};
    if (!kafka_settle_topics(run))
        return false;
    model_delete_topic(&run->model, kind);
    run->deleting = item_topic(kind);
    bool done = caller_try(&c, attempt_delete, (void *)&run->deleting);
    caller_disconnect(&c);
    run->half_deleted = done ? run->half_deleted : run->deleting;
    run_note(run, "delete %s: %s", run->deleting, done ? "done" : "failed");
    return done;
}

bool caller_produce(struct caller *c, void *ctx)
{
    struct item *item = ctx;
    struct ox_kbatch header = ox_kbatch_blank(0);
    struct ox_str plain = {0};
    struct ox_span marker = {(const uint8_t *)item->marker, strlen(item->marker)};
    int64_t now_ms = (int64_t)ox_wall_ms(ox_sim_loop(c->run->rig->outside));
    if (item->partner) {
        header.attributes |= OX_KBATCH_TRANSACTIONAL;
        header.producer_id = c->run->transaction.producer_id;
        header.producer_epoch = c->run->transaction.epoch;
        header.base_sequence = 0;
    }
    ox_krecord_add(&header, &plain, &(struct ox_krecord){.timestamp = now_ms, .key = marker, .value = marker});
    struct ox_buf batch = ox_kbatch_build(&header, ox_span_of_str(&plain));
    struct oxk_produce_request_partition partition = {0, {&batch, 1}};
    struct oxk_produce_request_topic topic = {
        .name = item_topic(item->kind), .partition_data = &partition, .n_partition_data = 1};
    struct oxk_produce_request request = {item->partner ? TRANSACTIONAL_ID : NULL, -1, 30000, &topic, 1};
    const struct oxk_produce_response *response = caller_ask(c, OX_KAFKA_API_PRODUCE, 11, &request);
    ox_buf_unref(&batch);
    ox_str_fini(&plain);
    if (!response || response->responses->partition_responses->error_code)
        return false;
    item->position[0] = response->responses->partition_responses->base_offset;
    return true;
}

static bool caller_find_coordinator(struct caller *c, const char *group)
{
    return caller_ask(c, OX_KAFKA_API_FIND_COORDINATOR, 3, &(struct oxk_find_coordinator_request){group, 0, NULL, 0});
}

static int64_t item_offset(const struct item *item)
{
    return item->in_empty_topic ? 0 : 1;
}

// The group is named after the marker.
static bool attempt_commit(struct caller *c, void *ctx)
{
    const struct item *item = ctx;
    struct oxk_offset_commit_request_partition partition = {0, item_offset(item), -1, ""};
    struct oxk_offset_commit_request_topic topic = {
        .name = item_topic(ITEM_RECORD), .partitions = &partition, .n_partitions = 1};
    struct oxk_offset_commit_request request = {item->marker, -1, "", NULL, -1, &topic, 1};
    const struct oxk_offset_commit_response *response =
        caller_find_coordinator(c, item->marker) ? caller_ask(c, OX_KAFKA_API_OFFSET_COMMIT, 8, &request) : NULL;
    return response && !response->topics->partitions->error_code;
}

void kafka_write(struct run *run, struct item *items, size_t count)
{
    struct caller c = {.run = run};
    if (!kafka_settle_topics(run))
        return;
    for (size_t i = 0; i < count && (i == 0 || items[i - 1].acknowledged); i++)
        items[i].acknowledged = caller_try(&c, items->kind == ITEM_OFFSET ? attempt_commit : caller_produce, &items[i]);
    caller_disconnect(&c);
}

static bool attempt_fetch_offset(struct caller *c, void *ctx)
{
    const struct item *item = ctx;
    struct oxk_offset_fetch_request_topic topic = {item_topic(ITEM_RECORD), (int32_t[]){0}, 1};
    struct oxk_offset_fetch_request request = {item->marker, &topic, 1, .require_stable = false};
    const struct oxk_offset_fetch_response *response =
        caller_find_coordinator(c, item->marker) ? caller_ask(c, OX_KAFKA_API_OFFSET_FETCH, 7, &request) : NULL;
    return response && !response->error_code && response->topics->partitions->committed_offset == item_offset(item);
}

struct reader {
    enum item_kind kind;
    struct oxk_fetch_request_partition position;
};

// As in Kafka's consumer, an aborted transaction lasts from its first offset to its producer's next abort marker.
static bool reader_skips(const struct oxk_fetch_response_partition *p, const struct ox_kbatch *b)
{
    struct ox_kmarker marker;
    bool is_marker = ox_kmarker_parse(b, &marker), is_aborted = false;
    for (size_t i = 0; i < p->n_aborted_transactions; i++) {
        struct oxk_fetch_response_aborted_transaction *aborted = &p->aborted_transactions[i];
        if (aborted->producer_id != b->producer_id || aborted->first_offset >= ox_kbatch_end(b))
            continue;
        is_aborted = true;
        if (is_marker && !marker.commit)
            aborted->first_offset = INT64_MAX;
    }
    return is_marker || (is_aborted && (b->attributes & OX_KBATCH_TRANSACTIONAL));
}

static void reader_take(struct run *run, struct reader *reader, const struct oxk_fetch_response_partition *p)
{
    struct ox_span rest = ox_span_of_buf(p->records.parts[0]);
    struct ox_kbatch b;
    while (rest.len > 0 && ox_kbatch_parse(rest, &b) == OX_OK) {
        rest = (struct ox_span){b.records.data + b.records.len, rest.len - OX_KBATCH_HEADER_BYTES - b.records.len};
        reader->position.fetch_offset = ox_kbatch_end(&b);
        if (reader_skips(p, &b))
            continue;
        for (struct ox_krecord record; b.records.len > 0 && ox_krecord_next(&b, &b.records, &record);)
            clients_saw(run, reader->kind, record.value.data, record.value.len,
                        (int64_t[]){b.base_offset + record.offset_delta, -1});
    }
}

static void reader_reset(struct caller *c, struct reader *reader)
{
    struct oxk_list_offsets_request_partition earliest = {0, -1, -2};
    struct oxk_list_offsets_request_topic topic = {item_topic(reader->kind), &earliest, 1};
    const struct oxk_list_offsets_response *response =
        caller_ask(c, OX_KAFKA_API_LIST_OFFSETS, 7, &(struct oxk_list_offsets_request){-1, 0, &topic, 1, 0});
    if (response && !response->topics->partitions->error_code)
        reader->position.fetch_offset = OX_MAX(reader->position.fetch_offset, response->topics->partitions->offset);
}

// True if the position has advanced. Like a consumer, it continues at the log's start if it is before that.
static bool attempt_fetch(struct caller *c, void *ctx)
{
    struct reader *reader = ctx;
    int64_t before = reader->position.fetch_offset;
    struct oxk_fetch_request request = OX_KAFKA_DEFAULTS(oxk_fetch_request);
    struct oxk_fetch_request_topic topic = {
        .topic = item_topic(reader->kind), .partitions = &reader->position, .n_partitions = 1};
    request.topics = &topic;
    request.n_topics = 1;
    request.isolation_level = READ_COMMITTED;
    const struct oxk_fetch_response *response = caller_ask(c, OX_KAFKA_API_FETCH, 12, &request);
    const struct oxk_fetch_response_partition *p = response ? response->responses->partitions : NULL;
    if (p && c->run->rig->verbose)
        fprintf(stderr, "<<< fetch at %lld: %s, end %lld\n", (long long)before, ox_kafka_error_name(p->error_code),
                (long long)p->high_watermark);
    if (p && p->records.parts)
        reader_take(c->run, reader, p);
    if (p && p->error_code == OX_KAFKA_OFFSET_OUT_OF_RANGE)
        reader_reset(c, reader);
    return reader->position.fetch_offset > before;
}

void kafka_read(struct run *run, enum item_kind kind)
{
    struct caller c = {.run = run};
    struct reader reader = {kind, OX_KAFKA_DEFAULTS(oxk_fetch_request_partition)};
    reader.position.partition_max_bytes = 1 << 20;
    for (const struct item *item; (item = clients_missing(run, kind));) {
        struct item wanted = *item;
        if (!(kind == ITEM_OFFSET ? caller_try(&c, attempt_fetch_offset, &wanted) : caller_try(&c, attempt_fetch, &reader)))
            break;
        if (kind == ITEM_OFFSET)
            clients_saw(run, kind, item->marker, strlen(item->marker), NULL);
    }
    caller_disconnect(&c);
}
