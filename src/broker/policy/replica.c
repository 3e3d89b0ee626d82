// replica.c - what the owner of __change_events sends to the other brokers:
//
//     {"next": [LEDGER, ENTRY], "complete": BOOL, "manyDoubts": BOOL, "doubts": {TOPIC: BITS}, "topics": {TOPIC: ...}}
//
// "next" is the first event that is not included. Unless the answer is complete, "topics" has only recent changes, with
// null for a removal. A request names its "namespace" and the log's "partition". It also has "global": true,
// without which release 0.6.0 answers with a doubt about each topic that has global policies.
#include "broker/policy/replica.h"

#include "base/encoding/json.h"
#include "base/mem.h"

#define RECENT_TOPICS_MAX 64
#define SIGNAL_RETRY_NS (500 * OX_MS)

void replica_signal(const struct policy_scope *scope, struct ox_meta_put *put)
{
    char *path = ox_asprintf(OX_POLICY_SIGNAL_PATH "/%s", scope->ns);
    ox_meta_put(scope->shard->meta, put, path, ox_buf_empty(), OX_META_ANY, 0);
    ox_free(path);
}

struct late_signal {
    struct ox_seq seq;
    struct ox_meta_put put;
    struct policy_scope *scope;
};

static ox_step late_signal_send(struct ox_seq *s);

// Until a signal arrives, the other brokers delete by the former policies.
static ox_step late_signal_sent(struct ox_seq *s)
{
    const struct policy_scope *scope = CONTAINER_OF(s, struct late_signal, seq)->scope;
    if (s->err)
        ox_warn(scope->shard->log, "topic.policies.signal.failed", "namespace=%s error=%s", scope->ns, ox_err_name(s->err));
    if (!s->err || scope->shard->state != OX_SHARD_RUNNING)
        return OX_FINISH(s, OX_OK);
    return OX_SLEEP(s, SIGNAL_RETRY_NS, late_signal_send);
}

static ox_step late_signal_send(struct ox_seq *s)
{
    struct late_signal *late = CONTAINER_OF(s, struct late_signal, seq);
    ox_seq_bind(s, &late->put.op, "topic.policies.signal");
    replica_signal(late->scope, &late->put);
    return OX_WAIT(s, late_signal_sent);
}

static void late_signal_done(struct ox_seq *s, enum ox_err err)
{
    struct late_signal *late = CONTAINER_OF(s, struct late_signal, seq);
    (void)err;
    scope_put(late->scope);
    ox_free(late);
}

void replica_signal_late(struct policy_scope *scope)
{
    struct late_signal *late = ox_malloc(sizeof *late);
    late->scope = scope;
    scope->refs++;
    ox_seq_start(&late->seq, scope->shard->loop, "topic.policies.signal.late", late_signal_send, late_signal_done);
}

void replica_forget(struct topic_events *e)
{
    json_object_clear(e->recent);
    e->recent_from = e->next;
}

// The notes are dropped only between two reads, where e->next is exact.
void replica_note(struct topic_events *e, const char *topic)
{
    if (json_object_size(e->recent) >= RECENT_TOPICS_MAX && !ox_pos_equal(e->recent_read, e->next))
        replica_forget(e);
    e->recent_read = e->next;
    json_object_set_new_nocheck(e->recent, topic, json_null());
}

static json_t *position_json(struct ox_pos pos)
{
    return json_pack("[I, I]", (json_int_t)pos.ledger, (json_int_t)pos.entry);
}

struct ox_pos replica_next(const json_t *answer)
{
    const json_t *pair = json_object_get(answer, "next");
    if (json_array_size(pair) != 2)
        return OX_POS_EARLIEST;
    return (struct ox_pos){json_integer_value(json_array_get(pair, 0)), json_integer_value(json_array_get(pair, 1))};
}

int32_t replica_partition(const json_t *args)
{
    return (int32_t)ox_json_int_or(args, "partition", -1);
}

json_t *replica_request(const struct topic_events *e)
{
    return json_pack("{s:s, s:i, s:b, s:o}", "namespace", e->scope->ns, "partition", (int)e->name.partition, "global",
                     true, "next", position_json(e->loaded ? e->next : OX_POS_EARLIEST));
}

// json_object_set refuses a name that is not UTF-8. An event may hold one, but no topic has it.
static json_t *export_doubts(const struct topic_events *e, json_t *keys)
{
    json_t *doubts = json_object();
    OX_JSON_MEMBERS(keys, key, value) {
        json_t *doubt = json_object_get(e->scope->topic_doubts, key);
        if (doubt)
            json_object_set(doubts, key, doubt);
    }
    return doubts;
}

static json_t *export_from(const struct topic_events *e, struct ox_pos from)
{
    bool complete = ox_pos_equal(from, OX_POS_EARLIEST) || ox_pos_cmp(from, e->recent_from) < 0;
    bool needs_keys = complete || json_object_size(e->scope->topic_doubts) > 0;
    json_auto_t *keys = needs_keys ? topic_events_keys(e) : json_object();
    json_t *changed = complete ? keys : e->recent;
    json_t *topics = json_object();
    OX_JSON_MEMBERS(changed, key, value) {
        json_t *own = scope_own(e->scope, key);
        json_object_set(topics, key, own ? own : json_null());
    }
    json_t *doubts = export_doubts(e, keys);
    return json_pack("{s:o, s:b, s:b, s:o, s:o}", "next", position_json(e->next), "complete", complete, "manyDoubts",
                     e->doubts_all, "doubts", doubts, "topics", topics);
}

json_t *replica_offer(const struct topic_events *e)
{
    json_t *offer = export_from(e, OX_POS_EARLIEST);
    json_object_set_new(offer, "namespace", json_string(e->scope->ns));
    json_object_set_new(offer, "partition", json_integer(e->name.partition));
    return offer;
}

struct serving {
    struct ox_topic_policies_update update;
    struct ox_op *op;
    const json_t *request;
    json_t **ret;
};

static void serving_run(struct ox_topic_policies_update *u, struct ox_op *op)
{
    const struct serving *v = CONTAINER_OF(u, struct serving, update);
    *v->ret = export_from(u->log, replica_next(v->request));
    ox_op_complete(op, OX_OK);
}

static void serving_done(struct ox_op *op)
{
    struct serving *v = CONTAINER_OF(op, struct serving, update.op);
    ox_op_finish(v->op, op->err);
    ox_free(v);
}

void replica_serve(struct ox_shard *sh, struct ox_op *op, const char *ns, const json_t *request, json_t **ret)
{
    struct serving *v = ox_malloc(sizeof *v);
    *v = (struct serving){.op = op, .request = request, .ret = ret};
    v->update.run = serving_run;
    v->update.partition = replica_partition(request);
    ox_op_begin(op);
    ox_op_init(&v->update.op, sh->loop, serving_done, "topic.policies.export");
    topic_policies_request(sh, &v->update, ns);
}

// The whole scope is in doubt meanwhile, and clearing that doubt refreshes every topic.
enum ox_err replica_import(struct topic_events *e, const json_t *answer)
{
    struct policy_scope *scope = e->scope;
    json_t *topics = json_object_get(answer, "topics");
    json_t *doubts = json_object_get(answer, "doubts");
    if (!json_is_object(topics) || !json_is_object(doubts))
        return OX_E_MALFORMED;
    if (ox_json_true(answer, "complete"))
        topic_events_unconfirm(e);
    OX_JSON_MEMBERS(topics, key, value) {
        json_object_del(e->unconfirmed, key);
        if (!json_equal(value, scope_own(scope, key)))
            scope_set_own(scope, key, json_is_object(value) ? value : NULL);
    }
    topic_events_sweep(e);
    OX_JSON_MEMBERS(scope->topic_doubts, key, value) {
        if (topic_events_holds(e, key))
            json_object_del(scope->topic_doubts, key);
    }
    json_object_update(scope->topic_doubts, doubts);
    e->doubts_all = ox_json_true(answer, "manyDoubts");
    e->next = replica_next(answer);
    e->horizon = OX_POS_EARLIEST;
    replica_forget(e);
    return OX_OK;
}
