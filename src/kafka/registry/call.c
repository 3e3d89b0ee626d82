// call.c - takes a request to the owner of the topic, and repeats it while the topic moves or loads.
#include "kafka/registry/registry_int.h"

#define CALL_NS (30 * OX_SEC) // no attempt begins later

struct call {
    struct ox_seq seq;
    struct ox_registry *registry;
    struct ox_registry_call *caller;
    struct ox_peer_call peer;
    json_t *args;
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
    return registry->calls >= REGISTRY_REQUESTS_MAX ? REGISTRY_BUSY_TEXT : NULL;
}

void ox_registry_call(struct ox_registry *registry, struct ox_registry_call *call, const struct ox_registry_request *request)
{
    struct ox_loop *loop = registry->shard->loop;
    const char *obstacle = call_find_obstacle(registry);
    call->body = (struct ox_str){0};
    if (obstacle) {
        call_fail(call, message_error(REGISTRY_UNAVAILABLE, "%s", obstacle));
        ox_op_complete(&call->op, OX_OK);
        return;
    }
    struct call *c = ox_malloc(sizeof *c);
    *c = (struct call){.registry = registry, .caller = call, .deadline_ns = ox_now_ns(loop) + CALL_NS};
    c->args = message_encode(request, ox_loop_random(loop));
    registry->calls++;
    shard_work_begin(registry->shard);
    ox_seq_start_op(&c->seq, loop, &call->op, "registry.call", call_send, call_done);
}
