// inside.c - reads the brokers' memory and metadata, to aim faults and to see that nothing is left at the end.
#include <string.h>

#include "broker/subscription/txn_acks.h"
#include "mledger/format/record.h"
#include "mledger/txns.h"
#include "transactions/transactions.h"
#include "transactions_int.h"

#define TRIMMED_LEDGERS_MAX 2 // the one with the last record, and an empty one

struct rig_broker *inside_owner(const struct run *run, const struct ox_topic_name *name)
{
    for (size_t i = 0; i < BROKERS; i++) {
        struct rig_broker *b = &run->rig->brokers[i];
        const struct ox_topic *t = rig_serving(b) ? ox_topic_find(&rig_serving(b)->shard, name->full) : NULL;
        if (t && t->state == OX_TOPIC_OPEN)
            return b;
    }
    return NULL;
}

static struct ox_topic *inside_topic(const struct run *run, const struct ox_topic_name *name)
{
    const struct rig_broker *owner = inside_owner(run, name);
    return owner ? ox_topic_find(&rig_serving(owner)->shard, name->full) : NULL;
}

static const struct ox_txn_table *inside_coordinator(const struct run *run, int64_t number)
{
    const struct ox_topic *host = inside_topic(run, &run->coordinators[number]);
    return host ? ox_txn_coordinator_find(host->shard, number) : NULL;
}

// True if the workers' subscription holds messages for a transaction, or for any if `id` is NULL.
static bool inside_holds_acks(struct ox_topic *input, const struct ox_txn_id *id)
{
    const struct ox_subscription *s = ox_subscription_find(input, SUBSCRIPTION);
    size_t count = 0;
    OX_CLEANUP(ox_free_ptr)
    struct ox_txn_acks_held *held = s ? ox_txn_acks_list(s, &count) : NULL;
    for (size_t i = 0; i < count; i++)
        if (!id || ox_txn_id_equal(held[i].txn, *id))
            return true;
    return false;
}

// The participants that are loaded and no longer hold a worker's transaction.
static size_t inside_count_applied(const struct run *run, struct ox_txn_id id)
{
    size_t count = 0;
    for (size_t i = 0; i < TOPICS; i++) {
        struct ox_topic *t = inside_topic(run, &run->topics[i]);
        count += t && !(i == TOPIC_INPUT ? inside_holds_acks(t, &id) : ox_ml_txn_find(t->ml->txns, id) != NULL);
    }
    return count;
}

enum step inside_step(const struct app *a)
{
    enum step step = a->now.step;
    if (step == STEP_NONE || step == STEP_TIMEOUT)
        return step;
    if (!a->now.asked->caller || a->now.asked->request.len) // its request is not on the way
        return STEP_NONE;
    if (step != STEP_COMMIT && step != STEP_ABORT)
        return step;
    const struct ox_txn_table *table = inside_coordinator(a->run, a->now.txn->id.most);
    const struct ox_txn *txn = table ? ox_txn_find(table, a->now.txn->id.least) : NULL;
    if (!txn || a->now.held_count) // it has not reached all participants
        return STEP_NONE;
    if (txn->status == TXNPB__STATUS__OPEN)
        return step;
    bool commits = txn->status == TXNPB__STATUS__COMMITTING || txn->status == TXNPB__STATUS__COMMITTED;
    size_t applied = inside_count_applied(a->run, txn->id);
    return (commits ? STEP_COMMITTING : STEP_ABORTING) + (applied > 0) + (applied == TOPICS);
}

bool inside_is_idle(const struct run *run, struct ox_str *why)
{
    for (size_t i = 0; i < TOPICS && !why->len; i++) {
        struct ox_topic *t = inside_topic(run, &run->topics[i]);
        const struct ox_subscription *s = t ? ox_subscription_find(t, SUBSCRIPTION) : NULL;
        if (!t || ox_ml_txn_find_oldest(t->ml->txns) || inside_holds_acks(t, NULL))
            ox_str_addf(why, "%s %s", run->topics[i].full, t ? "still holds a transaction" : "is not loaded");
        else if (i == TOPIC_INPUT && (!s || !s->cursor || ox_cursor_backlog(s->cursor)))
            ox_str_addf(why, "the input has a backlog");
    }
    for (int i = 0; i < COORDINATORS && !why->len; i++) {
        const struct ox_txn_table *table = inside_coordinator(run, i);
        if (!table || !ox_list_empty(&table->active))
            ox_str_addf(why, "coordinator %d %s", i, table ? "has an active transaction" : "does not run");
    }
    return !why->len;
}

struct survey {
    size_t logs;
    struct ox_str *why;
};

static void inside_visit(void *ctx, const char *path, struct ox_buf value)
{
    struct survey *survey = ctx;
    const char *name = strrchr(path, '/');
    if (!strstr(path, "/managed-ledgers/") ||
        !(strstr(name, "__transaction_log_") || strstr(name, "__transaction_pending_ack")))
        return;
    struct ox_record *record = ox_record_new();
    OX_ASSERT(ox_record_decode(record, value) == OX_OK);
    survey->logs++;
    if (ox_record_count(record) > TRIMMED_LEDGERS_MAX && !survey->why->len)
        ox_str_addf(survey->why, "%s has %zu ledgers", path, ox_record_count(record));
    ox_record_free(record);
}

bool inside_is_trimmed(const struct run *run, struct ox_str *why)
{
    struct survey survey = {.why = why};
    ox_meta_memory_tree_visit(run->rig->tree, inside_visit, &survey);
    if (survey.logs <= COORDINATORS && !why->len)
        ox_str_addf(why, "only %zu record logs exist", survey.logs);
    return !why->len;
}
