// remote_topic.c - asks the remote for the topic's partitions, calls its REST API if they are too few, and asks again.
#include "replication/remote_topic.h"

#include <stdio.h>

#include "base/mem.h"
#include "broker/catalog/partitions.h"
#include "broker/format/policy_event.h"
#include "client/http/call.h"

// A remote gets one call at a time. All partitions of a topic want the same one, so each asks again before it calls.
enum preparation_stage {
    PREPARATION_ASKING,
    PREPARATION_MAY_CALL, // from here on, remote->is_calling is ours
    PREPARATION_CALLED,
};

struct preparation {
    struct ox_seq seq;
    struct remote_topic *result;
    struct remote *remote;
    const struct ox_topic_name *name;
    struct ox_topic_name base; // without the partition's suffix
    enum preparation_stage stage;
    bool is_canceled;
    bool only_configures;
    struct ox_op describe;
    json_t *description;
    struct ox_partitions_get here;
    struct ox_client_partitions there;
    struct ox_http_call call;
};

static ox_step preparation_ask(struct ox_seq *s);

static struct preparation *preparation_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct preparation, seq);
}

static void preparation_explain_call(const struct preparation *p, struct ox_str *why)
{
    if (!p->remote->web_url) {
        ox_str_addf(why, ", and the cluster's record has no %s through which to change that",
                    p->remote->credentials.tls ? "serviceUrlTls" : "serviceUrl");
    } else if (p->call.op.err) {
        ox_str_addf(why, ", whose REST API cannot be reached: %s", ox_err_text(p->call.op.err));
    } else {
        json_auto_t *body = ox_json_parse(ox_buf_static(p->call.body.data, p->call.body.len));
        ox_str_addf(why, ", whose REST API answered %u: %.300s", p->call.status,
                    ox_json_text_or(body, "reason", "no reason"));
    }
}

static void preparation_explain_missing(const struct preparation *p, struct ox_str *why)
{
    if (p->there.call.op.err)
        ox_str_addf(why, "the topic does not exist in %s", p->remote->name);
    else if (!p->there.count)
        ox_str_addf(why, "the topic is partitioned here, but not in %s: consume and delete it there, so that it can be created with partitions in %s",
                    p->remote->name, p->remote->name);
    else
        ox_str_addf(why, "the topic has %u partitions here and %u in %s", p->here.partitions, p->there.count,
                    p->remote->name);
    if (p->stage == PREPARATION_CALLED || (p->result->create && !p->remote->web_url))
        preparation_explain_call(p, why);
}

static ox_step preparation_called(struct ox_seq *s)
{
    struct preparation *p = preparation_of(s);
    p->stage = PREPARATION_CALLED;
    p->remote->failed_calls += s->err != OX_OK;
    return OX_GOTO(s, preparation_ask);
}

static ox_step preparation_call_pulsar(struct ox_seq *s)
{
    struct preparation *p = preparation_of(s);
    if (p->is_canceled)
        return OX_FINISH(s, OX_E_CANCELED);
    OX_CLEANUP(ox_str_fini)
    struct ox_str url = remote_topic_url(p->remote, p->name);
    if (p->here.partitions)
        ox_str_addf(&url, "/partitions?%sLocalTopicOnly=true", p->there.count ? "update" : "create");
    char count[16];
    (void)snprintf(count, sizeof count, "%u", p->here.partitions);
    p->call.credentials = &p->remote->credentials;
    ox_seq_bind(s, &p->call.op, "replication.topic.create");
    ox_http_call(p->remote->net, &p->call, p->there.count ? "POST" : "PUT", url.data, p->here.partitions ? count : "{}");
    return OX_WAIT(s, preparation_called);
}

// Pulsar and a broker without a Kafka listener lack the route, and a guest answers 409.
// Any other failure must not lead to a topic without configs, which would keep less than this one.
static ox_step preparation_configured(struct ox_seq *s)
{
    struct preparation *p = preparation_of(s);
    bool lacks_route = !s->err && (p->call.status == 404 || p->call.status == 405);
    if (!p->only_configures)
        return lacks_route || (!s->err && p->call.status == 409) ? OX_GOTO(s, preparation_call_pulsar)
                                                                 : preparation_called(s);
    p->remote->failed_calls += s->err != OX_OK;
    if (!s->err && p->call.status < 300)
        return OX_FINISH(s, OX_OK);
    ox_str_addf(&p->result->why, "the topic's Kafka configs were not copied to %s", p->remote->name);
    preparation_explain_call(p, &p->result->why);
    return OX_FINISH(s, s->err ? s->err : lacks_route ? OX_E_UNSUPPORTED : OX_E_NOT_ALLOWED);
}

static ox_step preparation_described(struct ox_seq *s)
{
    struct preparation *p = preparation_of(s);
    if (s->err)
        ox_str_addf(&p->result->why, "the topic's Kafka configs cannot be read: %s", ox_err_text(s->err));
    if (s->err || p->is_canceled)
        return OX_FINISH(s, s->err ? s->err : OX_E_CANCELED);
    if (!p->description)
        return p->only_configures ? OX_FINISH(s, OX_OK) : OX_GOTO(s, preparation_call_pulsar);
    json_object_set_new(p->description, "cluster", ox_json_string(p->remote->shard->config.cluster));
    json_object_set_new(p->description, "partitions", json_integer(p->here.partitions));
    if (p->only_configures) // the producer is open
        json_object_set_new(p->description, "partition", json_integer(OX_MAX(p->name->partition, 0)));
    OX_CLEANUP(ox_str_fini)
    struct ox_str body = {0};
    ox_json_append(&body, p->description, 0);
    OX_CLEANUP(ox_str_fini)
    struct ox_str url = remote_topic_url(p->remote, p->name);
    ox_str_adds(&url, "/kafka/source");
    p->call.credentials = &p->remote->credentials;
    ox_seq_bind(s, &p->call.op, "replication.topic.configure");
    ox_http_call(p->remote->net, &p->call, "PUT", url.data, body.data);
    return OX_WAIT(s, preparation_configured);
}

static ox_step preparation_call(struct ox_seq *s)
{
    struct preparation *p = preparation_of(s);
    if (!p->only_configures && !(p->result->has_configs && p->here.partitions && !p->there.count))
        return OX_GOTO(s, preparation_call_pulsar);
    ox_seq_bind(s, &p->describe, "replication.topic.describe");
    p->remote->describe(p->remote->shard, p->name, &p->describe, &p->description);
    return OX_WAIT(s, preparation_described);
}

static ox_step preparation_admitted(struct ox_seq *s)
{
    if (s->err)
        return OX_FINISH(s, s->err);
    preparation_of(s)->stage = PREPARATION_MAY_CALL;
    return preparation_of(s)->only_configures ? OX_GOTO(s, preparation_call) : OX_GOTO(s, preparation_ask);
}

static ox_step preparation_enqueue(struct ox_seq *s)
{
    struct preparation *p = preparation_of(s);
    if (p->remote->is_calling)
        return OX_PARK(s, &p->remote->call_waiters, OX_FOREVER, preparation_admitted);
    p->remote->is_calling = true;
    p->stage = PREPARATION_MAY_CALL;
    return OX_GOTO(s, preparation_call);
}

static ox_step preparation_note_log(struct ox_seq *s)
{
    struct preparation *p = preparation_of(s);
    p->result->log_partitions = p->there.count;
    p->result->log_differs = p->there.count != p->here.partitions;
    if (p->result->log_differs && p->name->partition == 0)
        ox_warn(p->remote->shard->log, "replication.policies.mismatch", "topic=%s cluster=%s here=%u there=%u hint=" OX_LOG_Q,
                p->base.full, p->remote->name, p->here.partitions, p->there.count,
                "the partition counts differ: if that cluster is Pulsar, set global topic policies here and not there");
    return OX_FINISH(s, OX_OK);
}

static ox_step preparation_compare(struct ox_seq *s)
{
    struct preparation *p = preparation_of(s);
    if (p->is_canceled)
        return OX_FINISH(s, OX_E_CANCELED);
    if (s->err && s->err != OX_E_TOPIC_NOT_FOUND) {
        remote_explain(p->remote, &p->there.call, &p->result->why);
        return OX_FINISH(s, s->err);
    }
    p->result->was_missing |= s->err == OX_E_TOPIC_NOT_FOUND;
    if (policy_events_is_log(p->name) && (!s->err || p->result->create_log))
        return OX_GOTO(s, preparation_note_log);
    if (p->there.count && !p->here.partitions) {
        ox_str_addf(&p->result->why, "the topic is partitioned in %s, but not here", p->remote->name);
        return OX_FINISH(s, OX_E_CONFLICT);
    }
    if (!s->err && p->there.count >= p->here.partitions)
        return OX_FINISH(s, OX_OK);
    if (p->result->create && p->remote->web_url && p->stage != PREPARATION_CALLED)
        return p->stage == PREPARATION_MAY_CALL ? OX_GOTO(s, preparation_call) : OX_GOTO(s, preparation_enqueue);
    if (!s->err && p->there.count > (uint32_t)p->name->partition) // only later partitions have to wait
        return OX_FINISH(s, OX_OK);
    preparation_explain_missing(p, &p->result->why);
    return OX_FINISH(s, OX_E_TOPIC_NOT_FOUND);
}

static ox_step preparation_ask(struct ox_seq *s)
{
    struct preparation *p = preparation_of(s);
    if (p->is_canceled)
        return OX_FINISH(s, OX_E_CANCELED);
    p->there = (struct ox_client_partitions){.existing_only = !p->result->create_log};
    ox_seq_bind(s, &p->there.call.op, "replication.topic.ask");
    ox_client_partitions(p->remote->client, &p->there, p->base.full);
    return OX_WAIT(s, preparation_compare);
}

static ox_step preparation_counted(struct ox_seq *s)
{
    struct preparation *p = preparation_of(s);
    if (s->err && s->err != OX_E_TOPIC_NOT_FOUND) {
        ox_str_addf(&p->result->why, "the topic's number of partitions cannot be read: %s", ox_err_text(s->err));
        return OX_FINISH(s, s->err);
    }
    if (s->err || !p->here.partitions) // it is only named like a partition
        return OX_FINISH(s, OX_OK);
    return OX_GOTO(s, preparation_ask);
}

static ox_step preparation_start(struct ox_seq *s)
{
    struct preparation *p = preparation_of(s);
    OX_CLEANUP(ox_free_ptr)
    char *base = ox_topic_name_base(p->name);
    if (ox_topic_name_parse(&p->base, base) != OX_OK) // the name is nothing but a partition's suffix
        return OX_FINISH(s, OX_OK);
    if (p->only_configures && p->remote->web_url)
        return OX_GOTO(s, preparation_enqueue);
    if (p->only_configures) {
        ox_str_addf(&p->result->why, "the topic's Kafka configs were not copied to %s", p->remote->name);
        preparation_explain_call(p, &p->result->why);
        return OX_FINISH(s, OX_E_UNSUPPORTED);
    }
    if (p->name->partition < 0)
        return OX_GOTO(s, preparation_ask);
    ox_seq_bind(s, &p->here.op, "replication.topic.partitions");
    ox_partitions_get(p->remote->shard, &p->here, &p->base);
    return OX_WAIT(s, preparation_counted);
}

static void preparation_free(struct ox_seq *s)
{
    struct preparation *p = preparation_of(s);
    if (p->stage != PREPARATION_ASKING) {
        struct ox_link *next = ox_list_pop_front(&p->remote->call_waiters);
        p->remote->is_calling = next != NULL;
        if (next)
            ox_op_finish(CONTAINER_OF(next, struct ox_op, link), OX_OK);
    }
    ox_http_call_fini(&p->call);
    json_decref(p->description);
    ox_topic_name_fini(&p->base);
    ox_free(p);
}

static void preparation_cancel(struct ox_op *op)
{
    struct preparation *p = CONTAINER_OF(op, struct remote_topic, op)->job;
    p->is_canceled = true;
    ox_op_cancel(&p->call.op);
    ox_seq_wake(&p->seq, OX_E_CANCELED);
}

static void preparation_new(struct remote *remote, struct remote_topic *op, const struct ox_topic_name *name,
                            bool only_configures)
{
    struct preparation *p = op->job = ox_malloc(sizeof *p);
    p->result = op;
    p->remote = remote;
    p->name = name;
    p->only_configures = only_configures;
    ox_str_fini(&op->why);
    ox_seq_start_op(&p->seq, remote->shard->loop, &op->op, "replication.topic", preparation_start, preparation_free);
    op->op.cancel = preparation_cancel;
}

void remote_topic_prepare(struct remote *remote, struct remote_topic *op, const struct ox_topic_name *name)
{
    preparation_new(remote, op, name, false);
}

void remote_topic_configure(struct remote *remote, struct remote_topic *op, const struct ox_topic_name *name)
{
    preparation_new(remote, op, name, true);
}
