// transactions.c - one transactional producer. Each transaction writes a record to both Kafka topics.
#include "caller.h"

#define TIMEOUT_MS 900000 // longer than a run

static bool attempt_init(struct caller *c, void *ctx)
{
    struct kafka_producer fresh = {-1, -1, TRANSACTIONAL_ID, TIMEOUT_MS, false};
    if (!caller_find_coordinator(c, TRANSACTIONAL_ID, true))
        return false;
    kafka_init_producer(&c->kafka, &fresh);
    if (caller_wait(c))
        return false;
    kafka_take_id(&c->kafka, &fresh);
    ((struct transaction *)ctx)->producer = fresh;
    return true;
}

static bool attempt_add_partition(struct caller *c, void *ctx)
{
    const struct item *item = ctx;
    kafka_add_partitions(&c->kafka, &c->run->transaction.producer, (const char *[]){item_topic(item->kind)}, 1, 1);
    return !caller_wait(c);
}

static bool attempt_end(struct caller *c, void *ctx)
{
    kafka_end_transaction(&c->kafka, &c->run->transaction.producer, *(const bool *)ctx);
    return !caller_wait(c);
}

bool transaction_begin(struct run *run)
{
    struct caller c = caller_open(run);
    struct item *items = model_add(&run->model, ITEM_RECORD);
    items[0].partner = model_add(&run->model, ITEM_COMPACTED_RECORD);
    items[1].partner = items;
    run->transaction.is_used = true;
    bool done = kafka_settle_topics(run) && caller_try(&c, attempt_init, &run->transaction);
    for (size_t i = 0; done && i < 2; i++)
        done = caller_try(&c, attempt_add_partition, &items[i]) && caller_try(&c, caller_produce, &items[i]);
    caller_disconnect(&c);
    run->transaction.open = done ? items : NULL;
    run_note(run, "begin a transaction: %s", done ? "done" : "failed");
    model_audit(&run->model, CAUSE_BROKER, "the start of a transaction");
    return done;
}

bool transaction_end(struct run *run, bool commit)
{
    struct caller c = caller_open(run);
    struct transaction *t = &run->transaction;
    t->open->may_commit = t->open->partner->may_commit = commit;
    bool done = caller_try(&c, attempt_end, &commit);
    caller_disconnect(&c);
    if (done && commit)
        item_commit(t->open);
    t->open = NULL;
    run_note(run, "%s a transaction: %s", commit ? "commit" : "abort", done ? "done" : "failed");
    model_audit(&run->model, CAUSE_BROKER, "the end of a transaction");
    return done;
}

// Does what `kafka-transactions.sh find-hanging` and `abort` do. True if the topic has no open transaction.
static bool attempt_abort_hanging(struct caller *c, void *ctx)
{
    struct oxk_describe_producers_request_topic *topic = ctx;
    kafka_send(&c->kafka, OX_KAFKA_API_DESCRIBE_PRODUCERS, 0, &(struct oxk_describe_producers_request){topic, 1});
    if (caller_wait(c))
        return false;
    const struct oxk_describe_producers_response *response = KAFKA_RESPONSE(&c->kafka, describe_producers);
    for (size_t i = 0; i < response->topics->partitions->n_active_producers; i++) {
        struct oxk_describe_producers_response_active_producer p = response->topics->partitions->active_producers[i];
        struct oxk_write_txn_markers_request_topic where = {topic->name, topic->partition_indexes, 1};
        struct oxk_write_txn_markers_request_marker marker = {
            p.producer_id, (int16_t)p.producer_epoch, false, &where, 1, OX_MAX(p.coordinator_epoch, 0), 0};
        if (p.current_txn_start_offset < 0)
            continue;
        if (!exempt(EXEMPT_HANGING, c->run->model.may_hang))
            rig_violation(c->run->rig, "a transaction hangs in %s at offset %lld", topic->name,
                          (long long)p.current_txn_start_offset);
        run_note(c->run, "abort a hanging transaction");
        kafka_send(&c->kafka, OX_KAFKA_API_WRITE_TXN_MARKERS, 1, &(struct oxk_write_txn_markers_request){&marker, 1});
        caller_wait(c);
        return false;
    }
    return true;
}

bool transaction_settle(struct run *run)
{
    struct caller c = caller_open(run);
    if (!run->transaction.is_used)
        return true;
    if (run->transaction.open)
        transaction_end(run, true);
    bool done = caller_try(&c, attempt_init, &run->transaction); // which waits for the markers of the last transaction
    for (enum item_kind kind = ITEM_RECORD; done && kind <= ITEM_COMPACTED_RECORD; kind++)
        done = caller_try(&c, attempt_abort_hanging,
                          &(struct oxk_describe_producers_request_topic){item_topic(kind), (int32_t[]){0}, 1});
    caller_disconnect(&c);
    return done;
}
