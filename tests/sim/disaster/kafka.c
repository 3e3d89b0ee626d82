// kafka.c - Kafka records and group offsets. A request goes to each broker in turn until one accepts it.
#include <stdio.h>
#include <string.h>

#include "caller.h"

static uint64_t run_timeout_ns(const struct run *run)
{
    return run->calm ? 5 * CLIENT_TIMEOUT_NS : run->client_timeout_ns;
}

struct caller caller_open(struct run *run)
{
    struct caller c = {.run = run};
    kafka_open(&c.kafka, run->rig, run_timeout_ns(run));
    return c;
}

void caller_disconnect(struct caller *c)
{
    struct ox_op op;
    ox_kafka_call_fini(&c->kafka.call);
    ox_op_init(&op, ox_sim_loop(c->kafka.node), ox_sim_done, "kafka.close");
    if (kafka_disconnect(&c->kafka, &op))
        run_wait(c->run, &op);
}

int caller_wait(struct caller *c)
{
    run_wait(c->run, &c->kafka.call.op);
    c->kafka.timeout_ns = run_timeout_ns(c->run); // the wait may have ended a freeze
    return kafka_error(&c->kafka);
}

bool caller_try(struct caller *c, bool (*attempt)(struct caller *c, void *ctx), void *ctx)
{
    struct rig *r = c->run->rig;
    for (size_t tries = 0; tries < 2 * r->count && !r->violation[0]; tries++) {
        if (!r->brokers[c->kafka.broker].frozen && attempt(c, ctx)) // a simulated connect would wait until it thaws
            return true;
        caller_disconnect(c);
        kafka_next_broker(&c->kafka);
        rig_run(r, 100 * OX_MS);
    }
    return false;
}

static bool attempt_create(struct caller *c, void *ctx)
{
    struct oxk_create_topics_request_topic topics[] = {kafka_topic(item_topic(ITEM_RECORD), 1, false),
                                                       kafka_topic(item_topic(ITEM_COMPACTED_RECORD), 1, true)};
    (void)ctx;
    kafka_create(&c->kafka, topics, OX_COUNT(topics));
    caller_wait(c);
    const struct oxk_create_topics_response *response = KAFKA_RESPONSE(&c->kafka, create_topics);
    for (size_t i = 0; response && i < response->n_topics; i++)
        if (response->topics[i].error_code && response->topics[i].error_code != OX_KAFKA_TOPIC_ALREADY_EXISTS)
            return false;
    return response;
}

bool kafka_create_topics(struct run *run)
{
    struct caller c = caller_open(run);
    bool done = caller_try(&c, attempt_create, NULL);
    caller_disconnect(&c);
    return done;
}

// A request that is still under way could delete the next topic of that name, so the brokers then crash.
static bool attempt_delete(struct caller *c, void *ctx)
{
    struct rig *r = c->run->rig;
    if (!rig_serving(&r->brokers[c->kafka.broker]))
        return false;
    kafka_send(&c->kafka, OX_KAFKA_API_DELETE_TOPICS, 5,
               &(struct oxk_delete_topics_request){NULL, 0, ctx, 1, KAFKA_TIMEOUT_MS});
    int error = caller_wait(c);
    for (size_t i = 0; !c->kafka.call.response && i < r->count; i++)
        rig_kill(&r->brokers[i]);
    return !error || error == OX_KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
}

bool kafka_settle_topics(struct run *run)
{
    struct caller c = caller_open(run);
    if (run->deleting && caller_try(&c, attempt_delete, (void *)&run->deleting) && kafka_create_topics(run)) {
        run_note(run, "create %s again", run->deleting);
        run->deleting = NULL;
    }
    caller_disconnect(&c);
    return !run->deleting;
}

bool kafka_delete_topic(struct run *run, enum item_kind kind)
{
    struct caller c = caller_open(run);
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
    struct ox_span marker = {(const uint8_t *)item->marker, strlen(item->marker)};
    kafka_produce(&c->kafka, item->partner ? &c->run->transaction.producer : NULL,
                  &(struct kafka_batch){item_topic(item->kind), .key = marker, .values = marker}, 1);
    if (caller_wait(c))
        return false;
    item->position[0] = kafka_offset(&c->kafka);
    return true;
}

bool caller_find_coordinator(struct caller *c, const char *key, bool is_transactional)
{
    kafka_find_coordinator(&c->kafka, key, is_transactional);
    return caller_wait(c) != OX_KAFKA_NETWORK_EXCEPTION;
}

// The group is named after the marker.
static struct kafka_offset item_offset(const struct item *item)
{
    return (struct kafka_offset){item->marker, item_topic(ITEM_RECORD), .offset = item->in_empty_topic ? 0 : 1};
}

static bool attempt_commit(struct caller *c, void *ctx)
{
    struct kafka_offset offset = item_offset(ctx);
    if (!caller_find_coordinator(c, offset.group, false))
        return false;
    kafka_commit_offset(&c->kafka, offset, -1, "");
    return !caller_wait(c);
}

void kafka_write(struct run *run, struct item *items, size_t count)
{
    struct caller c = caller_open(run);
    if (!kafka_settle_topics(run))
        return;
    for (size_t i = 0; i < count && (i == 0 || items[i - 1].acknowledged); i++)
        items[i].acknowledged = caller_try(&c, items->kind == ITEM_OFFSET ? attempt_commit : caller_produce, &items[i]);
    caller_disconnect(&c);
}

static bool attempt_fetch_offset(struct caller *c, void *ctx)
{
    struct kafka_offset offset = item_offset(ctx);
    if (!caller_find_coordinator(c, offset.group, false))
        return false;
    kafka_fetch_offset(&c->kafka, offset, false);
    return !caller_wait(c) && kafka_offset(&c->kafka) == offset.offset;
}

struct reader {
    enum item_kind kind;
    struct kafka_reader position;
};

static void reader_take(struct caller *c, struct reader *reader)
{
    while (kafka_next_batch(&c->kafka, &reader->position)) {
        struct ox_kbatch *b = &reader->position.batch;
        if (reader->position.is_aborted || (b->attributes & OX_KBATCH_CONTROL))
            continue;
        for (struct ox_krecord record; ox_krecord_next(b, &b->records, &record);)
            clients_saw(c->run, reader->kind, record.value.data, record.value.len,
                        (int64_t[]){b->base_offset + record.offset_delta, -1});
    }
}

// True if the position has advanced. Like a consumer, it continues at the log's start if it is before that.
static bool attempt_fetch(struct caller *c, void *ctx)
{
    struct reader *reader = ctx;
    int64_t before = reader->position.offset;
    kafka_fetch(&c->kafka, &reader->position);
    int error = caller_wait(c);
    if (c->kafka.call.response && c->run->rig->verbose)
        fprintf(stderr, "<<< fetch at %lld: %s, end %lld\n", (long long)before, ox_kafka_error_name(error),
                (long long)kafka_fetched(&c->kafka)->high_watermark);
    reader_take(c, reader);
    if (error == OX_KAFKA_OFFSET_OUT_OF_RANGE) {
        kafka_list_offset(&c->kafka, reader->position.topic, KAFKA_EARLIEST);
        if (!caller_wait(c))
            reader->position.offset = OX_MAX(before, kafka_offset(&c->kafka));
    }
    return reader->position.offset > before;
}

void kafka_read(struct run *run, enum item_kind kind)
{
    struct caller c = caller_open(run);
    struct reader reader = {kind, {item_topic(kind), .read_committed = true}};
    for (const struct item *item; (item = clients_missing(run, kind));) {
        struct item wanted = *item;
        if (!(kind == ITEM_OFFSET ? caller_try(&c, attempt_fetch_offset, &wanted) : caller_try(&c, attempt_fetch, &reader)))
            break;
        if (kind == ITEM_OFFSET)
            clients_saw(run, kind, item->marker, strlen(item->marker), NULL);
    }
    caller_disconnect(&c);
}
