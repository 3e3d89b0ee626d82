// services.c - what a broker reports about its coordinators and its loaded topics.
#include "admin/transactions/services.h"

#include "broker/subscription/txn_acks.h"
#include "io/gate.h"
#include "kafka/log/partition.h"
#include "mledger/format/txn_open.h"
#include "mledger/observer.h"
#include "transactions/transactions.h"

#define COORDINATOR_ROWS_A_TURN (TXN_ROWS_A_TURN / 4) // all coordinators are asked at once

// A copy of what a topic or a subscription holds, which a later loop iteration describes.
struct held {
    json_t *topic, *subscription; // the latter may be NULL
    struct ox_txn_acks_held txn;
};

struct serving {
    struct ox_txn_request step;
    struct ox_shard *shard;
    struct ox_peer_request *request;
    const json_t *args;
    bool is_for_one; // the request names a transaction
    size_t aborted;  // rows of the result
    struct ox_timer pause;
    json_t *selected; // a coordinator's transactions so far
    int64_t after;    // the last of them
    int64_t until;    // later ones have begun meanwhile
    struct held *held;
    size_t held_count, held_cap, described;
};

static struct serving *serving_new(const struct ox_admin *admin, struct ox_peer_request *request, const json_t *args)
{
    struct serving *v = ox_malloc_raw(sizeof *v);
    *v = (struct serving){.shard = admin->shard, .request = request, .args = args, .after = -1, .until = INT64_MAX};
    v->step.id = (struct ox_txn_id){ox_json_int_or(args, "most", -1), ox_json_int_or(args, "least", -1)};
    v->step.verb = ox_json_true(args, "abort") ? OX_TXN_ABORT : OX_TXN_CONNECT;
    v->step.is_superuser = true;
    v->is_for_one = v->step.verb == OX_TXN_ABORT || json_object_get(args, "least");
    return v;
}

static void serving_finish(struct serving *v, enum ox_err err)
{
    ox_op_finish(&v->request->op, err);
    json_decref(v->selected);
    ox_free(v->held);
    ox_free(v);
}

static void serving_pause(struct serving *v, void (*resume)(struct ox_timer *timer))
{
    ox_timer_init(&v->pause, v->shard->loop, resume);
    ox_timer_start(&v->pause, OX_AFTER_POLL_NS);
}

// ---- a coordinator

static json_t *coordinator_describe(const struct ox_txn *txn)
{
    json_t *produced = json_object(), *acked = json_object();
    for (size_t i = 0; i < txn->participant_count; i++) {
        const struct ox_txn_participant *p = &txn->participants[i];
        json_auto_t *topic = ox_json_string(p->topic), *subscription = ox_json_string(p->subscription);
        if (p->subscription)
            json_object_set_new(ox_json_object_at(acked, json_string_value(topic)), json_string_value(subscription),
                                json_object());
        else
            json_object_set_new(produced, json_string_value(topic), json_pack("{s:b}", "aborted", false));
    }
    return json_pack("{s:o, s:s, s:I, s:I, s:o, s:o, s:o*}", "txnId",
                     json_sprintf(OX_TXN_ID_FORMAT, OX_TXN_ID_ARGS(txn->id)), "status", ox_txn_status_name(txn->status),
                     "openTimestamp", (json_int_t)txn->start_ms, "timeoutAt", (json_int_t)txn->timeout_ms,
                     "producedPartitions", produced, "ackedPartitions", acked, "owner",
                     txn->owner ? ox_json_string(txn->owner) : NULL);
}

// Adds the next transactions. False if more are left. The coordinator may have been loaded again since the last call.
static bool coordinator_select(struct serving *v, const struct ox_txn_table *table)
{
    const struct ox_txn *named = v->after < 0 ? ox_txn_find(table, v->step.id.least) : NULL;
    json_int_t age_ms = ox_json_int_or(v->args, "olderThanMs", -1);
    uint64_t now_ms = ox_wall_ms(v->shard->loop);
    size_t rows = 0;
    if (named)
        json_array_append_new(v->selected, coordinator_describe(named));
    if (age_ms < 0)
        return true;
    OX_LIST_EACH_OF(&table->active, const struct ox_txn, link, txn) {
        if (txn->id.least > v->until)
            break;
        if (txn->id.least <= v->after || now_ms - OX_MIN(txn->start_ms, now_ms) < (uint64_t)age_ms)
            continue;
        if (rows++ == COORDINATOR_ROWS_A_TURN)
            return false;
        json_array_append_new(v->selected, coordinator_describe(txn));
        v->after = txn->id.least;
    }
    return true;
}

static void coordinator_answered(struct ox_op *op);

static void coordinator_resume(struct ox_timer *timer)
{
    coordinator_answered(&CONTAINER_OF(timer, struct serving, pause)->step.op);
}

static void coordinator_answered(struct ox_op *op)
{
    struct serving *v = CONTAINER_OF(op, struct serving, step.op);
    const struct ox_txn_table *table = op->err ? NULL : ox_txn_coordinator_find(v->shard, v->step.id.most);
    if (!table) {
        enum ox_err unavailable = v->step.is_damaged ? OX_E_CORRUPT : OX_E_TOPIC_FENCED;
        serving_finish(v, op->err && op->err != OX_E_NO_COORDINATOR ? op->err : unavailable);
        return;
    }
    v->until = OX_MIN(v->until, table->last_id);
    if (!coordinator_select(v, table)) {
        serving_pause(v, coordinator_resume);
        return;
    }
    struct ox_broker_info self = ox_owners_self(&v->shard->owners);
    const char *plain = ox_broker_address(self.service_url, self.tls.service_url, false);
    v->request->result = json_pack("{s:s?, s:{s:s, s:I, s:I, s:I}, s:O}", "url", plain ? plain : self.tls.service_url,
                                   "stats", "state", "Ready", "leastSigBits", (json_int_t)table->last_id,
                                   "lowWaterMark", (json_int_t)ox_txn_low_water_mark(table), "ongoingTxnSize",
                                   (json_int_t)table->active.count, "transactions", v->selected);
    serving_finish(v, OX_OK);
}

static void coordinator_serve(void *admin, struct ox_peer_request *request, const json_t *args)
{
    struct serving *v = serving_new(admin, request, args);
    v->selected = json_array();
    ox_op_init(&v->step.op, v->shard->loop, coordinator_answered, "admin.coordinator");
    ox_txn_request(v->shard, &v->step);
}

const struct ox_peer_service admin_coordinator_service = {"transaction-coordinator", coordinator_serve};

// ---- participants

static json_t *participants_add(struct serving *v, json_t *give_topic, const char *protocol, json_t *give_id, uint64_t age_ms)
{
    json_t *row = json_pack("{s:s, s:o, s:o, s:I}", "protocol", protocol, "id", give_id, "topic", give_topic, "ageMs",
                            (json_int_t)age_ms);
    json_array_append_new(v->request->result, row);
    return row;
}

static void participants_add_pulsar(struct serving *v, struct held give)
{
    uint64_t now_ms = ox_wall_ms(v->shard->loop);
    json_t *row = participants_add(v, give.topic, "pulsar", json_sprintf(OX_TXN_ID_FORMAT, OX_TXN_ID_ARGS(give.txn.txn)),
                                   now_ms - OX_MIN(give.txn.since_ms, now_ms));
    json_object_set_new(row, "subscription", give.subscription);
    if (give.txn.cumulative.ledger >= 0)
        json_object_set_new(row, "position", json_sprintf(OX_POS_FMT, OX_POS_ARG(give.txn.cumulative)));
}

// `txn` also describes messages that were sent, with their first position as `cumulative`.
static void participants_note(struct serving *v, json_t *topic, json_t *subscription, struct ox_txn_acks_held txn)
{
    if (!v->is_for_one || ox_txn_id_equal(txn.txn, v->step.id))
        *OX_APPEND(v->held, v->held_count, v->held_cap) = (struct held){json_incref(topic), json_incref(subscription), txn};
}

static void participants_list_pulsar(struct serving *v, const struct ox_topic *t)
{
    json_auto_t *topic = ox_json_string(t->name.full);
    OX_MAP_EACH_OF(&t->ml->txns->open, const struct ox_ml_txn, by_id, txn) {
        uint64_t since_ms = ox_wall_ms(v->shard->loop) - (ox_now_ns(v->shard->loop) - txn->since_ns) / OX_MS;
        participants_note(v, topic, NULL, (struct ox_txn_acks_held){txn->id, since_ms, .cumulative = txn->first});
    }
    OX_MAP_EACH_OF(&t->subscriptions, const struct ox_subscription, by_name, s) {
        size_t count = 0;
        struct ox_txn_acks_held *held = ox_txn_acks_list(s, &count);
        json_auto_t *subscription = count ? ox_json_string(s->name) : NULL;
        for (size_t i = 0; i < count; i++)
            participants_note(v, topic, subscription, held[i]);
        ox_free(held);
    }
}

static void participants_list_kafka(struct serving *v, const struct ox_partition *p)
{
    const struct ox_partition_producer *oldest = NULL;
    for (const struct ox_partition_producer *x = NULL; (x = ox_partition_next_producer(p, x));)
        if (x->transaction_start >= 0 && (!oldest || x->transaction_start < oldest->transaction_start))
            oldest = x;
    if (oldest)
        participants_add(v, ox_json_string(p->topic->name.full), "kafka",
                         json_sprintf("producer %lld", (long long)oldest->id),
                         (ox_now_ns(v->shard->loop) - p->topic->ml->observer->undecided_ns) / OX_MS);
}

static void participants_abort_next(struct ox_op *op)
{
    struct serving *v = CONTAINER_OF(op, struct serving, step.op);
    const json_t *row = json_array_get(v->request->result, v->aborted++);
    if (op->err || !row || v->step.verb != OX_TXN_ABORT) {
        serving_finish(v, op->err);
        return;
    }
    const char *subscription = ox_json_text(row, "subscription");
    struct ox_txn_participant p = {ox_strdup(ox_json_text(row, "topic")), subscription ? ox_strdup(subscription) : NULL};
    ox_warn(v->shard->log, "admin.transaction.aborted", "topic=%s id=" OX_TXN_ID_FORMAT, p.topic,
            OX_TXN_ID_ARGS(v->step.id));
    ox_op_init(op, v->shard->loop, participants_abort_next, "admin.participant.abort");
    ox_txn_apply(v->shard, op, &p, &(struct ox_txn_outcome){.id = v->step.id, .low_water_mark = -1});
    ox_free(p.topic);
    ox_free(p.subscription);
}

static void participants_describe(struct ox_timer *timer)
{
    struct serving *v = CONTAINER_OF(timer, struct serving, pause);
    for (size_t rows = 0; rows < TXN_ROWS_A_TURN && v->described < v->held_count; rows++)
        participants_add_pulsar(v, v->held[v->described++]);
    if (v->described < v->held_count)
        serving_pause(v, participants_describe);
    else
        participants_abort_next(&v->step.op);
}

static void participants_serve(void *admin, struct ox_peer_request *request, const json_t *args)
{
    struct serving *v = serving_new(admin, request, args);
    request->result = json_array();
    OX_MAP_EACH_OF(&v->shard->topics, const struct ox_topic, by_name, t) {
        const struct ox_partition *p = v->is_for_one ? NULL : ox_partition_find(t);
        if (t->state == OX_TOPIC_OPEN && t->ml && t->ml->txns)
            participants_list_pulsar(v, t);
        if (p && p->stable < p->end)
            participants_list_kafka(v, p);
    }
    participants_describe(&v->pause);
}

const struct ox_peer_service admin_participants_service = {"transaction-participants", participants_serve};
