// peer.c - sends a request to another broker, and repeats it until that broker answers or no longer matters.
#include "broker/core/peer.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "broker/core/topic_int.h"
#include "client/http/call.h"

#define PEER_TICK_NS (50 * OX_MS)
#define PEER_OWNER_NS (30 * OX_SEC) // the owner may have to load the topic
#define PEER_ALL_NS (10 * OX_SEC)

// The request to one broker.
struct peer {
    struct ox_shard *shard;
    struct ox_peer_call *call;
    const char *name;
    char *args;
    struct ox_topic_name topic;   // whose owner is asked; zeroed if `broker` is fixed
    struct ox_broker_info broker; // a copy
    uint64_t deadline_ns;
    struct ox_owner_lookup lookup;
    struct ox_http_call http;
    struct ox_timer tick; // checks the attempt in progress, or starts the next one
    struct ox_seq seq;
};

static ox_step peer_attempt(struct ox_seq *s);

static struct peer *peer_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct peer, seq);
}

static bool peer_matters(const struct peer *p)
{
    struct ox_broker_info live;
    if (!p->topic.full)
        return ox_owners_find_broker(&p->shard->owners, p->broker.id, &live);
    struct ox_owner owner = ox_owner_check(&p->shard->owners, &p->topic);
    return owner.state == OX_OWNER_MOVING || (owner.state == OX_OWNER_REMOTE && strcmp(owner.broker.id, p->broker.id) == 0);
}

static void peer_tick(struct ox_timer *timer)
{
    struct peer *p = CONTAINER_OF(timer, struct peer, tick);
    if (!ox_op_pending(&p->http.op))
        ox_seq_resume(&p->seq, OX_OK);
    else if (p->shard->state == OX_SHARD_RUNNING && peer_matters(p))
        ox_timer_start(timer, PEER_TICK_NS);
    else
        ox_op_cancel(&p->http.op);
}

static enum ox_err error_named(const char *name)
{
    for (enum ox_err err = OX_OK; name && err < OX_ERR_COUNT; err++)
        if (strcmp(ox_err_name(err), name) == 0)
            return err;
    return OX_E_MALFORMED;
}

static enum ox_err peer_take_response(struct peer *p)
{
    if (p->http.status == 503)
        return OX_E_SHUTDOWN;
    if (p->http.status == 401 || p->http.status == 403) {
        ox_warn(p->shard->log, "peer.login.refused", "status=%u hint=" OX_LOG_Q, p->http.status,
                "brokerClientAuthenticationParameters must log in as one of superUserRoles");
        return OX_E_ACCESS;
    }
    json_t *response = json_loadb(ox_str_get(&p->http.body), p->http.body.len, JSON_ALLOW_NUL, NULL);
    json_t *result = json_object_get(response, "result");
    enum ox_err err = error_named(json_string_value(json_object_get(response, "error")));
    if (!err && !p->call->result)
        p->call->result = json_incref(result);
    else if (!err)
        json_array_extend(p->call->result, result);
    json_decref(response);
    return err;
}

static ox_step peer_answered(struct ox_seq *s)
{
    struct peer *p = peer_of(s);
    enum ox_err err = s->err ? s->err : peer_take_response(p);
    bool passing = s->err || err == OX_E_SHUTDOWN || err == OX_E_NOT_OWNER || err == OX_E_TOPIC_FENCED;
    if (!passing || err == OX_E_TOO_BIG)
        return OX_FINISH(s, err);
    ox_timer_start(&p->tick, PEER_TICK_NS);
    return OX_WAIT(s, peer_attempt);
}

static void peer_http_done(struct ox_op *op)
{
    struct peer *p = CONTAINER_OF(op, struct peer, http.op);
    ox_timer_stop(&p->tick);
    ox_seq_resume(&p->seq, op->err);
}

static ox_step peer_send(struct ox_seq *s)
{
    struct peer *p = peer_of(s);
    uint64_t now = ox_now_ns(s->loop);
    if (now >= p->deadline_ns) {
        ox_warn(p->shard->log, "peer.unreachable", "broker=%s request=%s error=%s", p->broker.id, p->name,
                ox_err_name(p->http.op.err));
        return OX_FINISH(s, OX_E_TIMEOUT);
    }
    char *url = ox_asprintf(OX_PEER_PATH "/%s", p->name);
    p->http.timeout_ns = p->deadline_ns - now;
    ox_op_init(&p->http.op, s->loop, peer_http_done, p->name);
    ox_owners_http_call(&p->shard->owners, &p->broker, &p->http, "POST", url, p->args);
    ox_free(url);
    ox_timer_start(&p->tick, PEER_TICK_NS);
    return OX_WAIT(s, peer_answered);
}

static ox_step peer_owner_found(struct ox_seq *s)
{
    struct peer *p = peer_of(s);
    if (s->err || p->lookup.owner.state == OX_OWNER_LOCAL)
        return OX_FINISH(s, s->err ? s->err : OX_E_EXISTS);
    ox_broker_info_fini(&p->broker);
    p->broker = ox_broker_info_dup(&p->lookup.owner.broker);
    return OX_GOTO(s, peer_send);
}

static ox_step peer_attempt(struct ox_seq *s)
{
    struct peer *p = peer_of(s);
    if (p->shard->state != OX_SHARD_RUNNING || !p->shard->owners.net)
        return OX_FINISH(s, OX_E_SHUTDOWN);
    if (!p->topic.full)
        return peer_matters(p) ? OX_GOTO(s, peer_send) : OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &p->lookup.op, "peer.owner");
    ox_owner_lookup(&p->shard->owners, &p->lookup, &p->topic);
    return OX_WAIT(s, peer_owner_found);
}

static void call_begin(struct ox_peer_call *call)
{
    *call = (struct ox_peer_call){.op = call->op, .pending = 1};
    ox_op_begin(&call->op);
}

static void call_release(struct ox_peer_call *call)
{
    if (--call->pending > 0)
        return;
    if (call->err) {
        json_decref(call->result);
        call->result = NULL;
    }
    ox_op_finish(&call->op, call->err);
}

static void peer_done(struct ox_seq *s, enum ox_err err)
{
    struct peer *p = peer_of(s);
    if (err && !p->call->err) {
        p->call->err = err;
        snprintf(p->call->broker, sizeof p->call->broker, "%s", p->broker.id ? p->broker.id : "");
    }
    call_release(p->call);
    shard_work_end(p->shard);
    ox_http_call_fini(&p->http);
    ox_owner_lookup_fini(&p->lookup);
    ox_broker_info_fini(&p->broker);
    ox_topic_name_fini(&p->topic);
    free(p->args);
    ox_free(p);
}

// The caller then sets the topic or the broker.
static struct peer *peer_start(struct ox_shard *sh, struct ox_peer_call *call, const char *name, const json_t *args,
                               uint64_t limit_ns)
{
    struct peer *p = ox_malloc(sizeof *p);
    *p = (struct peer){.shard = sh,
                       .call = call,
                       .name = name,
                       .args = json_dumps(args, JSON_COMPACT),
                       .deadline_ns = ox_now_ns(sh->loop) + limit_ns};
    call->pending++;
    shard_work_begin(sh);
    ox_timer_init(&p->tick, sh->loop, peer_tick);
    ox_seq_start(&p->seq, sh->loop, "peer.call", peer_attempt, peer_done);
    return p;
}

void ox_peer_call_owner(struct ox_shard *sh, struct ox_peer_call *call, const struct ox_topic_name *topic,
                        const char *name, json_t *take_args)
{
    call_begin(call);
    ox_topic_name_copy(&peer_start(sh, call, name, take_args, PEER_OWNER_NS)->topic, topic);
    json_decref(take_args);
    call_release(call);
}

void ox_peer_call_all(struct ox_shard *sh, struct ox_peer_call *call, const char *name, json_t *take_args)
{
    struct ox_broker_info broker;
    call_begin(call);
    for (size_t i = 0; ox_owners_broker_at(&sh->owners, i, &broker); i++)
        if (strcmp(broker.id, ox_owners_self(&sh->owners).id) != 0)
            peer_start(sh, call, name, take_args, PEER_ALL_NS)->broker = ox_broker_info_dup(&broker);
    json_decref(take_args);
    call_release(call);
}

json_t *ox_peer_after(json_t *args, const char *path, int64_t version)
{
    json_object_set_new(args, "afterPath", json_string(path));
    json_object_set_new(args, "afterVersion", json_integer(version));
    return args;
}

bool ox_peers_exist(const struct ox_shard *sh)
{
    struct ox_broker_info second;
    return ox_owners_broker_at(&sh->owners, 1, &second);
}
