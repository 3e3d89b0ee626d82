// replica.c - what the owner of __change_events sends to the other brokers:
//
//     {"next": [LEDGER, ENTRY], "complete": BOOL, "manyDoubts": BOOL, "doubts": {TOPIC: BITS}, "topics": {TOPIC: ...}}
//
// "next" is the first event that is not included. Unless the answer is complete, "topics" has only recent changes, with
// null for a removal.
#include "broker/policy/replica.h"

#include "base/mem.h"

#define RECENT_TOPICS_MAX 64

void replica_signal(const struct policy_scope *scope, struct ox_meta_put *put)
{
    char *path = ox_asprintf(OX_POLICY_SIGNAL_PATH "/%s", scope->ns);
    ox_meta_put(scope->shard->meta, put, path, ox_buf_empty(), OX_META_ANY, 0);
    ox_free(path);
}

struct late_signal {
    struct ox_meta_put put;
    struct policy_scope *scope;
};

static void late_signal_done(struct ox_op *op)
{
    struct late_signal *late = CONTAINER_OF(op, struct late_signal, put.op);
    if (op->err)
        ox_warn(late->scope->shard->log, "topic.policies.signal.failed", "namespace=%s error=%s", late->scope->ns,
                ox_err_name(op->err));
    else
        ox_free(late->put.path);
    scope_put(late->scope);
    ox_free(late);
}

void replica_signal_late(struct policy_scope *scope)
{
    struct late_signal *late = ox_malloc(sizeof *late);
    late->scope = scope;
    scope->refs++;
    ox_op_init(&late->put.op, scope->shard->loop, late_signal_done, "topic.policies.signal");
    replica_signal(scope, &late->put);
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

static struct ox_pos position_of(const json_t *object)
{
    const json_t *pair = json_object_get(object, "next");
    if (json_array_size(pair) != 2)
        return OX_POS_EARLIEST;
    return (struct ox_pos){json_integer_value(json_array_get(pair, 0)), json_integer_value(json_array_get(pair, 1))};
}

json_t *replica_request(const struct topic_events *e)
{
    return json_pack("{s:s, s:o}", "namespace", e->scope->ns, "next", position_json(e->next));
}

// json_object_set refuses a name that is not UTF-8. An event may hold one, but no topic has it.
json_t *replica_export(const struct topic_events *e, const json_t *request)
{
    const struct policy_scope *scope = e->scope;
    struct ox_pos from = position_of(request);
    bool complete = ox_pos_equal(from, OX_POS_EARLIEST) || ox_pos_cmp(from, e->recent_from) < 0;
    json_t *topics = json_object();
    json_t *doubts = json_object();
    const char *topic;
    json_t *value;
    if (complete) {
        OX_MAP_EACH(&scope->own, node) {
            const struct own_policies *own = CONTAINER_OF(node, struct own_policies, by_topic);
            json_object_set(topics, own->topic, own->policies);
        }
    } else {
        json_object_foreach(e->recent, topic, value)
        {
            json_t *own = scope_own(scope, topic);
            json_object_set(topics, topic, own ? own : json_null());
        }
    }
    json_object_foreach(scope->topic_doubts, topic, value)
    {
        json_object_set(doubts, topic, value);
    }
    return json_pack("{s:o, s:b, s:b, s:o, s:o}", "next", position_json(e->next), "complete", complete, "manyDoubts",
                     (scope->doubts & DOUBT_MANY_TOPICS) != 0, "doubts", doubts, "topics", topics);
}

// The whole scope is in doubt meanwhile, and clearing that doubt refreshes every topic.
enum ox_err replica_import(struct topic_events *e, json_t *answer)
{
    struct policy_scope *scope = e->scope;
    json_t *topics = json_object_get(answer, "topics");
    json_t *doubts = json_object_get(answer, "doubts");
    const char *topic;
    json_t *policies;
    if (!json_is_object(topics) || !json_is_object(doubts))
        return OX_E_MALFORMED;
    json_object_clear(scope->topic_doubts);
    json_object_update(scope->topic_doubts, doubts);
    scope_doubt(scope, DOUBT_MANY_TOPICS, json_is_true(json_object_get(answer, "manyDoubts")));
    if (json_is_true(json_object_get(answer, "complete"))) {
        OX_MAP_EACH(&scope->own, node) {
            topic = CONTAINER_OF(node, struct own_policies, by_topic)->topic;
            if (!json_object_get(topics, topic))
                json_object_set_new(topics, topic, json_null());
        }
    }
    json_object_foreach(topics, topic, policies)
    {
        if (!json_equal(policies, scope_own(scope, topic)))
            scope_set_own(scope, topic, json_is_object(policies) ? policies : NULL);
    }
    e->next = position_of(answer);
    replica_forget(e);
    return OX_OK;
}
