// peer.c - sends a request to another broker, and repeats it until that broker answers or no longer matters.
#include "broker/core/peer.h"

#include <stdio.h>
#include <string.h>

#include "base/encoding/json.h"
#include "base/mem.h"
#include "base/text.h"
#include "client/http/call.h"

#define PEER_RETRY_FIRST_NS (20 * OX_MS)
#define PEER_RETRY_MAX_NS (400 * OX_MS)
#define PEER_GRACE_NS (50 * OX_MS)  // for the response of a broker that no longer matters
#define PEER_OWNER_NS (30 * OX_SEC) // the owner may have to load the topic
#define PEER_ALL_NS (10 * OX_SEC)
#define PEER_LOCAL_ATTEMPTS_MAX 4U

// The request to one broker.
struct peer {
    struct ox_shard *shard;
    struct ox_peer_call *call;
    const char *name;          // NULL for ox_peer_call_once
    const char *pulsar_method; // only for ox_peer_call_pulsar
    char *path;
    json_t *args;
    struct ox_str body;           // the arguments as they were at the start
    struct ox_topic_name topic;   // whose owner is asked; zeroed if `broker` is fixed
    struct ox_broker_info broker; // a copy
    uint64_t deadline_ns;
    struct ox_backoff backoff;
    bool is_patient; // see ox_peer_call_patiently
    bool canceled;
    struct ox_owner_lookup lookup;
    struct ox_http_call http;
    struct ox_shard_listener listener;
    struct ox_timer grace;
    struct ox_seq seq;

    const struct ox_peer_service *service; // or NULL
    void *context;
    struct ox_peer_request local;
    unsigned local_attempts;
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

static bool peer_is_pointless(const struct peer *p)
{
    return p->name && (p->shard->state != OX_SHARD_RUNNING || (p->broker.id && !peer_matters(p)));
}

static void peer_grace_over(struct ox_timer *timer)
{
    struct peer *p = CONTAINER_OF(timer, struct peer, grace);
    if (peer_is_pointless(p))
        ox_op_cancel(&p->http.op);
}

static void peer_review(struct ox_shard_listener *listener)
{
    struct peer *p = CONTAINER_OF(listener, struct peer, listener);
    if (!peer_is_pointless(p))
        return;
    p->backoff = (struct ox_backoff){0}; // the next broker has not failed yet
    ox_seq_wake(&p->seq, OX_OK);
    if (ox_op_pending(&p->http.op) && !ox_timer_started(&p->grace))
        ox_timer_start(&p->grace, PEER_GRACE_NS);
}

// Where an attempt has ended.
enum peer_stage { PEER_LOOKUP, PEER_LOCAL_SERVICE, PEER_TRANSPORT, PEER_REMOTE_SERVICE };

// Decides for every outcome whether the request is repeated, and when. For another broker, peer_send checks the
// deadline, because that broker may no longer matter by then.
static ox_step peer_conclude(struct peer *p, enum peer_stage stage, enum ox_err err)
{
    uint64_t left_ns = p->deadline_ns - OX_MIN(ox_now_ns(p->seq.loop), p->deadline_ns);
    bool has_moved = err == OX_E_NOT_OWNER || err == OX_E_TOPIC_FENCED, repeats = false;
    bool waits = p->is_patient && left_ns > 0 && p->shard->state == OX_SHARD_RUNNING;
    if (stage == PEER_LOCAL_SERVICE && has_moved && ++p->local_attempts < PEER_LOCAL_ATTEMPTS_MAX)
        return OX_GOTO(&p->seq, peer_attempt);
    switch (stage) {
    case PEER_LOOKUP: repeats = waits && (has_moved || err == OX_E_TIMEOUT || err == OX_E_DISCONNECTED); break;
    case PEER_LOCAL_SERVICE: repeats = waits && has_moved; break;
    case PEER_TRANSPORT: repeats = p->name && err != OX_E_TOO_BIG; break;
    case PEER_REMOTE_SERVICE: repeats = has_moved || err == OX_E_SHUTDOWN; break;
    }
    if (!repeats)
        return OX_FINISH(&p->seq, err);
    uint64_t pause_ns = ox_backoff_next(&p->backoff, p->seq.loop, PEER_RETRY_FIRST_NS, PEER_RETRY_MAX_NS);
    return OX_SLEEP(&p->seq, OX_MIN(pause_ns, left_ns), peer_attempt);
}

static void call_add_result(struct ox_peer_call *call, json_t *result)
{
    if (call->result)
        json_array_extend(call->result, result);
    else
        call->result = json_incref(result);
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
    if (p->http.status == 200 && *ox_str_get(&p->http.body) == '=' && ox_json_true(p->args, "bare")) {
        json_auto_t *text = json_stringn_nocheck(p->http.body.data + 1, p->http.body.len - 1);
        call_add_result(p->call, text);
        return OX_OK;
    }
    json_auto_t *response = json_loadb(ox_str_get(&p->http.body), p->http.body.len, JSON_ALLOW_NUL, NULL);
    if (!p->name) {
        p->call->status = p->http.status;
        p->call->result = json_incref(response);
        return OX_OK;
    }
    if (p->http.status == 503)
        return OX_E_SHUTDOWN;
    if (p->http.status == 401 || p->http.status == 403) {
        ox_warn(p->shard->log, "peer.login.refused", "status=%u hint=" OX_LOG_Q, p->http.status,
                "brokerClientAuthenticationParameters must log in as one of superUserRoles");
        return OX_E_ACCESS;
    }
    enum ox_err err = error_named(ox_json_text(response, "error"));
    if (!err)
        call_add_result(p->call, json_object_get(response, "result"));
    return err;
}

static ox_step peer_answered(struct ox_seq *s)
{
    struct peer *p = peer_of(s);
    if (s->err)
        return peer_conclude(p, PEER_TRANSPORT, s->err);
    return peer_conclude(p, PEER_REMOTE_SERVICE, peer_take_response(p));
}

static ox_step peer_send(struct ox_seq *s)
{
    struct peer *p = peer_of(s);
    uint64_t now = ox_now_ns(s->loop);
    if (p->canceled)
        return OX_FINISH(s, OX_E_CANCELED);
    if (p->name && now >= p->deadline_ns) {
        ox_warn(p->shard->log, "peer.unreachable", "broker=%s request=%s error=%s", p->broker.id, p->name,
                ox_err_name(p->http.op.err));
        return OX_FINISH(s, OX_E_TIMEOUT);
    }
    p->http.timeout_ns = p->name ? p->deadline_ns - now : PEER_OWNER_NS;
    p->http.pool = p->name ? p->shard->owners.pool : NULL;
    ox_seq_bind(s, &p->http.op, "peer.http");
    const char *method = p->pulsar_method ? p->pulsar_method : "POST";
    ox_owners_http_call(&p->shard->owners, &p->broker, &p->http, method, p->path, ox_str_get(&p->body));
    peer_review(&p->listener);
    return OX_WAIT(s, peer_answered);
}

static ox_step peer_served_here(struct ox_seq *s)
{
    struct peer *p = peer_of(s);
    json_auto_t *result = p->local.result;
    if (!s->err)
        call_add_result(p->call, result);
    return peer_conclude(p, PEER_LOCAL_SERVICE, s->err);
}

static ox_step peer_serve_here(struct ox_seq *s)
{
    struct peer *p = peer_of(s);
    // Without the lease, the caller cannot do the work either, and would call again at once.
    if (!p->service)
        return OX_FINISH(s, ox_owners_may_be_stale(&p->shard->owners) ? OX_E_NOT_OWNER : OX_E_EXISTS);
    p->local.result = NULL;
    ox_seq_bind(s, &p->local.op, p->name);
    ox_op_begin(&p->local.op);
    p->service->serve(p->context, &p->local, p->args);
    return OX_WAIT(s, peer_served_here);
}

static ox_step peer_owner_found(struct ox_seq *s)
{
    struct peer *p = peer_of(s);
    if (s->err)
        return peer_conclude(p, PEER_LOOKUP, s->err);
    if (p->lookup.owner.state == OX_OWNER_LOCAL)
        return OX_GOTO(s, peer_serve_here);
    if (p->lookup.owner.pulsar != (p->pulsar_method != NULL))
        return OX_FINISH(s, p->pulsar_method ? OX_E_EXISTS : OX_E_TOPIC_FENCED);
    ox_broker_info_fini(&p->broker);
    p->broker = ox_broker_info_dup(&p->lookup.owner.broker);
    return OX_GOTO(s, peer_send);
}

static ox_step peer_attempt(struct ox_seq *s)
{
    struct peer *p = peer_of(s);
    bool alone = !ox_peers_exist(p->shard) && !p->shard->owners.guest;
    if (p->service && (!p->topic.full || alone || ox_owner_is_local(&p->shard->owners, &p->topic)))
        return OX_GOTO(s, peer_serve_here);
    if (p->shard->state != OX_SHARD_RUNNING || !p->shard->owners.net)
        return OX_FINISH(s, OX_E_SHUTDOWN);
    if (!p->topic.full)
        return !p->name || peer_matters(p) ? OX_GOTO(s, peer_send) : OX_FINISH(s, OX_OK);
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
    ox_list_remove(&p->shard->listeners, &p->listener.link);
    ox_timer_stop(&p->grace);
    shard_work_end(p->shard);
    ox_http_call_fini(&p->http);
    ox_owner_lookup_fini(&p->lookup);
    ox_broker_info_fini(&p->broker);
    ox_topic_name_fini(&p->topic);
    json_decref(p->args);
    ox_str_fini(&p->body);
    ox_free(p->path);
    ox_free(p);
}

// The caller then sets the topic or the broker.
static struct peer *peer_start(struct ox_shard *sh, struct ox_peer_call *call, const char *name, json_t *take_args,
                               uint64_t limit_ns)
{
    struct peer *p = ox_malloc(sizeof *p);
    *p = (struct peer){.shard = sh,
                       .call = call,
                       .name = name,
                       .path = name ? ox_asprintf(OX_PEER_PATH "/%s", name) : NULL,
                       .args = take_args,
                       .deadline_ns = ox_now_ns(sh->loop) + limit_ns,
                       .listener.changed = peer_review};
    if (take_args)
        ox_json_append(&p->body, take_args, 0);
    call->pending++;
    shard_work_begin(sh);
    ox_list_push_back(&sh->listeners, &p->listener.link);
    ox_timer_init(&p->grace, sh->loop, peer_grace_over);
    ox_seq_start(&p->seq, sh->loop, "peer.call", peer_attempt, peer_done);
    return p;
}

// Starts a call to one broker, which is the owner of `topic` unless that is NULL.
static struct peer *call_one(struct ox_shard *sh, struct ox_peer_call *call, const struct ox_topic_name *topic,
                             const char *name, json_t *take_args)
{
    call_begin(call);
    struct peer *p = call->only = peer_start(sh, call, name, take_args, PEER_OWNER_NS);
    if (topic)
        ox_topic_name_copy(&p->topic, topic);
    call_release(call);
    return p;
}

void ox_peer_call_owner(struct ox_shard *sh, struct ox_peer_call *call, const struct ox_topic_name *topic,
                        const char *name, json_t *take_args)
{
    call_one(sh, call, topic, name, take_args);
}

void ox_peer_call_service(struct ox_shard *sh, struct ox_peer_call *call, const struct ox_topic_name *topic,
                          const struct ox_peer_service *service, void *context, json_t *take_args)
{
    struct peer *p = call_one(sh, call, topic, service->name, take_args);
    p->service = service;
    p->context = context;
}

void ox_peer_call_patiently(struct ox_shard *sh, struct ox_peer_call *call, const struct ox_topic_name *topic,
                            const struct ox_peer_service *service, void *context, json_t *take_args)
{
    ox_peer_call_service(sh, call, topic, service, context, take_args);
    call->only->is_patient = true;
}

static void call_cancel(struct ox_op *op)
{
    struct peer *p = CONTAINER_OF(op, struct ox_peer_call, op)->only;
    p->canceled = true;
    ox_op_cancel(&p->lookup.op);
    ox_op_cancel(&p->http.op);
}

void ox_peer_call_once(struct ox_shard *sh, struct ox_peer_call *call, const struct ox_topic_name *topic,
                       const struct ox_broker_info *broker, const char *path, json_t *take_args)
{
    struct peer *p = call_one(sh, call, topic, NULL, take_args);
    p->path = ox_strdup(path);
    if (!topic)
        p->broker = ox_broker_info_dup(broker);
    call->op.cancel = call_cancel;
}

void ox_peer_call_pulsar(struct ox_shard *sh, struct ox_peer_call *call, const struct ox_topic_name *topic,
                         const char *method, const char *rest)
{
    struct peer *p = call_one(sh, call, topic, NULL, NULL);
    struct ox_str path = {0};
    ox_str_addf(&path, "/admin/v2/%s/%s/", topic->domain == OX_DOMAIN_PERSISTENT ? "persistent" : "non-persistent",
                topic->ns);
    ox_percent_encode(&path, topic->local);
    ox_str_adds(&path, rest);
    p->path = ox_str_take(&path);
    p->pulsar_method = method;
}

// `service` is NULL unless this broker is asked too.
static void call_many(struct ox_shard *sh, struct ox_peer_call *call, const char *name,
                      const struct ox_peer_service *service, void *context, json_t *take_args)
{
    struct ox_broker_info broker;
    call_begin(call);
    if (service) {
        struct peer *p = peer_start(sh, call, name, json_incref(take_args), PEER_ALL_NS);
        p->service = service;
        p->context = context;
    }
    for (size_t i = 0; ox_owners_broker_at(&sh->owners, i, &broker); i++)
        if (strcmp(broker.id, ox_owners_self(&sh->owners).id) != 0)
            peer_start(sh, call, name, json_incref(take_args), PEER_ALL_NS)->broker = ox_broker_info_dup(&broker);
    json_decref(take_args);
    call_release(call);
}

void ox_peer_call_all(struct ox_shard *sh, struct ox_peer_call *call, const char *name, json_t *take_args)
{
    call_many(sh, call, name, NULL, NULL, take_args);
}

void ox_peer_call_everywhere(struct ox_shard *sh, struct ox_peer_call *call, const struct ox_peer_service *service,
                             void *context, json_t *take_args)
{
    call_many(sh, call, service->name, service, context, take_args);
}

json_t *ox_peer_after(json_t *args, const char *path, int64_t version)
{
    json_object_set_new(args, "afterPath", json_string(path));
    json_object_set_new(args, "afterVersion", json_integer(version));
    return args;
}

bool ox_pulsar_may_serve(const struct ox_shard *sh, const struct ox_topic_name *topic)
{
    if (!sh->owners.guest)
        return false;
    struct ox_owner owner = ox_owner_check(&sh->owners, topic);
    return owner.pulsar || (owner.state != OX_OWNER_LOCAL && owner.state != OX_OWNER_REMOTE);
}

bool ox_peers_exist(const struct ox_shard *sh)
{
    struct ox_broker_info second;
    return ox_owners_broker_at(&sh->owners, 1, &second);
}
