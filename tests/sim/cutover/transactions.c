// transactions.c - a producer whose transactions write both topics, and mostly commit their number as a group offset.
#include "cutover_int.h"

#define TIMEOUT_MS 20000
#define OF_CLIENT(c) CONTAINER_OF(c, struct transactor, producer.client)

static struct transaction *transactor_current(struct transactor *t)
{
    return &t->transactions[t->count - 1];
}

// The application starts a new instance. Only a timeout, a delayed InitProducerId, the loss of the source or a demotion
// excuse that.
static void transactor_fail(struct transactor *t, int error)
{
    struct cutover *run = t->producer.client.run;
    bool timed_out = !run->is_planned && t->step != TXN_INIT && cutover_now(run) - t->began_ns >= TIMEOUT_MS * OX_MS;
    bool demoted = t->is_demoted || run->demoting || (run->demotes && run->in_doubt);
    t->is_demoted = false;
    if (!exempt(EXEMPT_TXN_DEMOTED, demoted) && !exempt(EXEMPT_TXN_SOURCE_LOST, run->source_lost) &&
        !exempt(EXEMPT_TXN_TIMED_OUT, timed_out) && !exempt(EXEMPT_TXN_FENCED, t->init_in_doubt))
        rig_violation(run->rig, "step %d of transaction %d fails with %s", (int)t->step, t->count - 1,
                      ox_kafka_error_name(error));
    if (t->step == TXN_END && t->attempts == 1 && !run->source_lost)
        transactor_current(t)->fate = NOT_COMMITTED;
    producer_reset(&t->producer, -1, -1);
    t->step = TXN_INIT;
}

static void transactor_begin(struct transactor *t)
{
    struct cutover *run = t->producer.client.run;
    OX_ASSERT(t->count < TRANSACTIONS_MAX);
    t->transactions[t->count].has_offset = rig_roll(run->rig, 3) && t->count <= run->ends[TRANSACTION_OFFSET_PARTITION];
    t->count++;
    t->began_ns = cutover_now(run);
    t->commits = rig_roll(run->rig, 5);
    t->batches_left = TOPICS + rig_roll(run->rig, 4);
    t->attempts = 0;
    t->step = t->producer.version_2 ? TXN_PRODUCE : TXN_ADD_PARTITIONS;
    cutover_note(run, "transaction %d begins, and will %s", t->count - 1, t->commits ? "commit" : "abort");
}

static void transactor_produce(struct transactor *t)
{
    struct producer *p = &t->producer;
    struct rig *r = p->client.run->rig;
    for (uint32_t n = rig_roll(r, 4); n > 0 && t->batches_left && !p->error; n--) {
        int partition = (int)(t->batches_left % TOPICS * TOPIC_PARTITIONS + rig_roll(r, TOPIC_PARTITIONS));
        t->batches_left -= producer_add(p, partition, t->count - 1);
    }
    producer_flush(p);
    if (producer_is_idle(p) && p->error)
        transactor_fail(t, p->error);
    else if (producer_is_idle(p) && !t->batches_left)
        t->step = !transactor_current(t)->has_offset ? TXN_END : p->version_2 ? TXN_COMMIT_OFFSET : TXN_ADD_OFFSETS;
}

static void transactor_end(struct transactor *t)
{
    struct producer *p = &t->producer;
    if (!client_call(&p->client, ROLE_TRANSACTION, OX_KAFKA_API_END_TXN, 4 + p->version_2,
                     &(struct oxk_end_txn_request){TRANSACTIONAL_ID, p->id, p->epoch, t->commits}))
        return;
    t->attempts++;
    transactor_current(t)->fate = t->commits ? IN_DOUBT : NOT_COMMITTED;
}

static void transactor_check_offset(const struct transactor *t, int64_t offset)
{
    struct cutover *run = t->producer.client.run;
    if (offset < t->committed || offset >= t->count || (offset >= 0 && t->transactions[offset].fate == NOT_COMMITTED))
        rig_violation(run->rig, "the transactional offset is %lld, but %lld was committed", (long long)offset,
                      (long long)t->committed);
}

static void transactor_act(struct client *c)
{
    struct transactor *t = OF_CLIENT(c);
    struct producer *p = &t->producer;
    int32_t indexes[TOPIC_PARTITIONS] = {0, 1};
    struct oxk_add_partitions_to_txn_request_topic all[] = {{"a", indexes, TOPIC_PARTITIONS},
                                                            {"b", indexes, TOPIC_PARTITIONS}};
    struct oxk_txn_offset_commit_request_partition offset = {TRANSACTION_OFFSET_PARTITION % TOPIC_PARTITIONS,
                                                             t->count - 1, -1, ""};
    struct oxk_txn_offset_commit_request_topic topic = {TOPIC_OF(TRANSACTION_OFFSET_PARTITION), &offset, 1};
    struct oxk_offset_fetch_request_topic fetch = {topic.name, &offset.partition_index, 1};
    switch (t->step) {
    case TXN_INIT:
        client_call(c, ROLE_TRANSACTION, OX_KAFKA_API_INIT_PRODUCER_ID, 4 + p->version_2,
                    &(struct oxk_init_producer_id_request){TRANSACTIONAL_ID, TIMEOUT_MS, -1, -1, false, false});
        break;
    case TXN_READ_OFFSET:
        client_call(c, ROLE_GROUP, OX_KAFKA_API_OFFSET_FETCH, 7,
                    &(struct oxk_offset_fetch_request){c->group, &fetch, 1, .require_stable = true});
        break;
    case TXN_BEGIN:
        if (!c->run->finishing)
            transactor_begin(t);
        break;
    case TXN_ADD_PARTITIONS:
        client_call(c, ROLE_TRANSACTION, OX_KAFKA_API_ADD_PARTITIONS_TO_TXN, 3,
                    &(struct oxk_add_partitions_to_txn_request){NULL, 0, TRANSACTIONAL_ID, p->id, p->epoch, all, TOPICS});
        break;
    case TXN_PRODUCE: transactor_produce(t); break;
    case TXN_ADD_OFFSETS:
        client_call(c, ROLE_TRANSACTION, OX_KAFKA_API_ADD_OFFSETS_TO_TXN, 3,
                    &(struct oxk_add_offsets_to_txn_request){TRANSACTIONAL_ID, p->id, p->epoch, c->group});
        break;
    case TXN_COMMIT_OFFSET:
        client_call(c, ROLE_GROUP, OX_KAFKA_API_TXN_OFFSET_COMMIT, 4 + p->version_2,
                    &(struct oxk_txn_offset_commit_request){TRANSACTIONAL_ID, c->group, p->id, p->epoch, -1, "", NULL,
                                                            &topic, 1});
        break;
    case TXN_END: transactor_end(t); break;
    }
}

static void transactor_answered(struct client *c, int error)
{
    struct transactor *t = OF_CLIENT(c);
    const struct oxk_init_producer_id_response *init = c->call.response;
    const struct oxk_end_txn_response *end = c->call.response;
    const struct oxk_offset_fetch_response *fetched = c->call.response;
    if (error_is_retriable(error)) {
        t->init_in_doubt |= t->step == TXN_INIT && error != OX_KAFKA_CONCURRENT_TRANSACTIONS;
    } else if (error) {
        transactor_fail(t, error);
    } else if (t->step == TXN_END) {
        transactor_current(t)->fate = t->commits ? COMMITTED : NOT_COMMITTED;
        if (t->commits && transactor_current(t)->has_offset) {
            t->committed = t->count - 1;
            c->progress++;
        }
        if (t->producer.version_2)
            producer_reset(&t->producer, end->producer_id, end->producer_epoch);
        t->init_in_doubt = false;
        t->step = TXN_READ_OFFSET;
    } else {
        if (t->step == TXN_INIT)
            producer_reset(&t->producer, init->producer_id, init->producer_epoch);
        if (t->step == TXN_READ_OFFSET)
            transactor_check_offset(t, fetched->topics->partitions->committed_offset);
        t->step++;
    }
}

void transactor_start(struct transactor *t, struct cutover *run, bool version_2, const char *group)
{
    t->producer = (struct producer){.client = {.group = group, .act = transactor_act, .answered = transactor_answered},
                                    .idempotent = true,
                                    .version_2 = version_2,
                                    .transactional_id = TRANSACTIONAL_ID};
    t->committed = -1;
    producer_open(&t->producer, run);
}
