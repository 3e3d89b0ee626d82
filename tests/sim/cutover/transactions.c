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
    producer_reset(&t->producer);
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
    t->step = t->producer.state.version_2 ? TXN_PRODUCE : TXN_ADD_PARTITIONS;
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
        t->step = !transactor_current(t)->has_offset ? TXN_END
                  : p->state.version_2               ? TXN_COMMIT_OFFSET
                                                     : TXN_ADD_OFFSETS;
}

static void transactor_end(struct transactor *t)
{
    kafka_end_transaction(&t->producer.client.kafka, &t->producer.state, t->commits);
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
    const struct kafka_producer *p = &t->producer.state;
    struct kafka_offset offset = {c->group, TOPIC_OF(TRANSACTION_OFFSET_PARTITION),
                                  TRANSACTION_OFFSET_PARTITION % TOPIC_PARTITIONS, .offset = t->count - 1};
    bool is_for_group = t->step == TXN_READ_OFFSET || t->step == TXN_COMMIT_OFFSET;
    if (t->step != TXN_BEGIN && t->step != TXN_PRODUCE && !client_aim(c, is_for_group ? ROLE_GROUP : ROLE_TRANSACTION))
        return;
    switch (t->step) {
    case TXN_INIT: kafka_init_producer(&c->kafka, p); break;
    case TXN_READ_OFFSET: kafka_fetch_offset(&c->kafka, offset, true); break;
    case TXN_BEGIN:
        if (!c->run->finishing)
            transactor_begin(t);
        break;
    case TXN_ADD_PARTITIONS:
        kafka_add_partitions(&c->kafka, p, (const char *[]){"a", "b"}, TOPICS, TOPIC_PARTITIONS);
        break;
    case TXN_PRODUCE: transactor_produce(t); break;
    case TXN_ADD_OFFSETS: kafka_add_offsets(&c->kafka, p, c->group); break;
    case TXN_COMMIT_OFFSET: kafka_commit_in_transaction(&c->kafka, p, offset); break;
    case TXN_END: transactor_end(t); break;
    }
}

static void transactor_take_id(struct transactor *t)
{
    producer_reset(&t->producer);
    kafka_take_id(&t->producer.client.kafka, &t->producer.state);
}

static void transactor_answered(struct client *c, int error)
{
    struct transactor *t = OF_CLIENT(c);
    if (kafka_error_is_retriable(error)) {
        t->init_in_doubt |= t->step == TXN_INIT && error != OX_KAFKA_CONCURRENT_TRANSACTIONS;
    } else if (error) {
        transactor_fail(t, error);
    } else if (t->step == TXN_END) {
        transactor_current(t)->fate = t->commits ? COMMITTED : NOT_COMMITTED;
        if (t->commits && transactor_current(t)->has_offset) {
            t->committed = t->count - 1;
            c->progress++;
        }
        if (t->producer.state.version_2)
            transactor_take_id(t);
        t->init_in_doubt = false;
        t->step = TXN_READ_OFFSET;
    } else {
        if (t->step == TXN_INIT)
            transactor_take_id(t);
        if (t->step == TXN_READ_OFFSET)
            transactor_check_offset(t, kafka_offset(&c->kafka));
        t->step++;
    }
}

void transactor_start(struct transactor *t, struct cutover *run, bool version_2, const char *group)
{
    t->producer = (struct producer){.client = {.group = group, .act = transactor_act, .answered = transactor_answered},
                                    .state = {-1, -1, TRANSACTIONAL_ID, TIMEOUT_MS, version_2},
                                    .idempotent = true};
    t->committed = -1;
    producer_open(&t->producer, run);
}
