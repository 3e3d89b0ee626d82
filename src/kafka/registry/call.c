// call.c - takes a request to the owner of the topic, and repeats it while the topic moves or loads.
#include "kafka/registry/registry_int.h"

#define CALL_NS (30 * OX_SEC) // no attempt begins later
#define BATCH_CALLS_MAX 128U

struct call {
    struct ox_seq seq;
    struct ox_registry *registry;
    struct ox_registry_call *caller;
    struct ox_peer_call peer;
    json_t *args;
    struct ox_link link; // in one of the lists of look-ups
    uint64_t deadline_ns;
};

static ox_step call_send(struct ox_seq *s);

static void call_fail(struct ox_registry_call *caller, json_t *give_error)
{
    bool valid = message_read_answer(give_error, caller);
    OX_ASSERT(valid);
    json_decref(give_error);
}

static bool error_may_pass(enum ox_err err)
{
    return err == OX_E_NOT_OWNER || err == OX_E_TOPIC_FENCED || err == OX_E_TIMEOUT || err == OX_E_DISCONNECTED;
}

static ox_step call_answered(struct ox_seq *s)
{
    struct call *c = CONTAINER_OF(s, struct call, seq);
    json_auto_t *result = c->peer.result;
    if (!s->err && message_read_answer(result, c->caller))
        return OX_FINISH(s, OX_OK);
    if (error_may_pass(s->err) && ox_now_ns(s->loop) < c->deadline_ns && c->registry->shard->state == OX_SHARD_RUNNING)
        return OX_SLEEP(s, REGISTRY_RETRY_NS, call_send);
    const char *cause = ox_err_text(s->err ? s->err : OX_E_MALFORMED);
    if (s->err == OX_E_UNSUPPORTED)
        cause = "its release has no schema registry, so upgrade it";
    call_fail(c->caller,
              message_error(REGISTRY_UNAVAILABLE, "the owner of the topic " REGISTRY_TOPIC "%s%s does not serve it: %s",
                            *c->peer.broker ? " at " : "", c->peer.broker, cause));
    return OX_FINISH(s, OX_OK);
}

static ox_step call_send(struct ox_seq *s)
{
    struct call *c = CONTAINER_OF(s, struct call, seq);
    struct ox_registry *registry = c->registry;
    ox_seq_bind(s, &c->peer.op, "registry.owner");
    ox_peer_call_service(registry->shard, &c->peer, &registry->name, &ox_registry_service, registry, json_incref(c->args));
    return OX_WAIT(s, call_answered);
}

// ---- look-ups by id, in batches (lookup.c)

static void batch_send(struct ox_registry *registry);

// After a failure, the waiting calls go on alone too, so that none waits for more than one batch to time out.
static void batch_answered(struct ox_op *op)
{
    struct ox_registry *registry = CONTAINER_OF(op, struct ox_registry, lookups.call.op);
    json_auto_t *results = registry->lookups.call.result;
    size_t index = 0;
    if (op->err)
        ox_list_splice(&registry->lookups.sent, &registry->lookups.waiting);
    OX_LIST_EACH_OF(&registry->lookups.sent, struct call, link, c) {
        ox_list_remove(&registry->lookups.sent, &c->link);
        c->peer.result = json_incref(json_array_get(results, index++));
        ox_seq_resume(&c->seq, op->err);
    }
    batch_send(registry);
}

static void batch_send(struct ox_registry *registry)
{
    struct ox_peer_call *call = &registry->lookups.call;
    if (ox_op_pending(&call->op) || ox_list_empty(&registry->lookups.waiting))
        return;
    json_t *calls = json_array();
    OX_LIST_EACH_OF(&registry->lookups.waiting, struct call, link, c)
        if (json_array_size(calls) < BATCH_CALLS_MAX) {
            ox_list_remove(&registry->lookups.waiting, &c->link);
            ox_list_push_back(&registry->lookups.sent, &c->link);
            json_array_append(calls, c->args);
        }
    ox_op_init(&call->op, registry->shard->loop, batch_answered, "registry.lookups");
    ox_peer_call_service(registry->shard, call, &registry->name, &ox_registry_service, registry,
                         json_pack("{s:o}", "lookUps", calls));
}

static ox_step call_batched(struct ox_seq *s)
{
    const struct call *c = CONTAINER_OF(s, struct call, seq);
    return json_is_null(c->peer.result) ? OX_GOTO(s, call_send) : OX_GOTO(s, call_answered);
}

static ox_step call_join_batch(struct ox_seq *s)
{
    struct call *c = CONTAINER_OF(s, struct call, seq);
    ox_list_push_back(&c->registry->lookups.waiting, &c->link);
    batch_send(c->registry);
    return OX_WAIT(s, call_batched);
}

// ---- the call

static void call_done(struct ox_seq *s)
{
    struct call *c = CONTAINER_OF(s, struct call, seq);
    c->registry->calls--;
    shard_work_end(c->registry->shard);
    json_decref(c->args);
    ox_free(c);
}

static const char *call_find_obstacle(const struct ox_registry *registry)
{
    if (registry->shard->state != OX_SHARD_RUNNING)
        return "the broker is starting or stopping; try again";
    if (registry->shard->owners.guest)
        return "the schema registry is stored in a Kafka topic, and a guest of a Pulsar cluster has no Kafka topics "
               "before `oxbowctl pulsar finish`";
    return registry_is_full(registry, registry->calls) ? REGISTRY_BUSY_TEXT : NULL;
}

void ox_registry_call(struct ox_registry *registry, struct ox_registry_call *call, const struct ox_registry_request *request)
{
    struct ox_loop *loop = registry->shard->loop;
    const char *obstacle = call_find_obstacle(registry);
    call->body = (struct ox_str){0};
    call->status = 200;
    if (obstacle)
        call_fail(call, message_error(REGISTRY_UNAVAILABLE, "%s", obstacle));
    if (obstacle || lookup_serve(registry, request, &call->body)) {
        ox_op_complete(&call->op, OX_OK);
        return;
    }
    struct call *c = ox_malloc(sizeof *c);
    *c = (struct call){.registry = registry, .caller = call, .deadline_ns = ox_now_ns(loop) + CALL_NS};
    c->args = message_encode(request, ox_loop_random(loop));
    registry->calls++;
    shard_work_begin(registry->shard);
    ox_seq_start_op(&c->seq, loop, &call->op, "registry.call",
                    lookup_find_id(request) >= 0 ? call_join_batch : call_send, call_done);
}
