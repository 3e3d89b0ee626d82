// peer_requests.c - the requests between brokers about topics, namespaces and policies. The table at the end lists them.
#include "broker/catalog/peer_requests.h"

#include <stdio.h>
#include <string.h>

#include "base/encoding/json.h"
#include "base/mem.h"
#include "broker/catalog/namespace_admin.h"
#include "broker/policy/replica.h"
#include "broker/policy/rewrite.h"
#include "broker/policy/topic_logs.h"

struct serve {
    struct ox_shard *shard;
    struct ox_peer_request *request;
    const json_t *args;
    ox_step_fn run;
    struct ox_topic_name topic; // the argument "topic"
    const char *ns;             // the argument "namespace"
    struct ox_meta_get get;
    struct ox_op op;
    struct ox_topic_delete delete;
    struct ox_topic_policies_update policies;
    struct ox_seq seq;
};

static struct serve *serve_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct serve, seq);
}

// ---- topics

static ox_step serve_delete_topic(struct ox_seq *s)
{
    struct serve *v = serve_of(s);
    v->delete = (struct ox_topic_delete){.force = ox_json_true(v->args, "force"),
                                         .marked = ox_json_true(v->args, "marked"),
                                         .of_marked = ox_json_true(v->args, "ofMarked"),
                                         .absent = ox_json_true(v->args, "absent"),
                                         .accept_loss = ox_json_true(v->args, "acceptLoss"),
                                         .intent = (uint64_t)ox_json_int(v->args, "intent"),
                                         .only_here = true,
                                         .by.is_final = ox_json_true(v->args, "final"),
                                         .is_permitted = true};
    snprintf(v->delete.by.who, sizeof v->delete.by.who, "%s", ox_json_text_or(v->args, "who", ""));
    snprintf(v->delete.by.parent, sizeof v->delete.by.parent, "%s", ox_json_text_or(v->args, "parent", ""));
    ox_seq_bind(s, &v->delete.op, "topic.delete");
    ox_topic_delete(v->shard, &v->delete, &v->topic);
    return OX_WAIT(s, ox_seq_end);
}

static ox_step serve_unload_topic(struct ox_seq *s)
{
    struct serve *v = serve_of(s);
    if (!ox_topic_find(v->shard, v->topic.full))
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &v->op, "topic.unload");
    ox_topic_unload(v->shard, &v->op, v->topic.full);
    return OX_WAIT(s, ox_seq_end);
}

static ox_step serve_find_topic(struct ox_seq *s)
{
    const struct ox_topic *t = ox_topic_find(serve_of(s)->shard, serve_of(s)->topic.full);
    return OX_FINISH(s, t && t->state == OX_TOPIC_OPEN ? OX_OK : OX_E_TOPIC_NOT_FOUND);
}

static ox_step serve_check_partitions(struct ox_seq *s)
{
    struct serve *v = serve_of(s);
    json_int_t count = ox_json_int(v->args, "count");
    if (count < 0 || count > OX_PARTITIONS_MAX)
        return OX_FINISH(s, OX_E_INVALID);
    struct partitions_check check = {.count = (uint32_t)count,
                                     .force = ox_json_true(v->args, "force"),
                                     .only_empty = ox_json_true(v->args, "onlyEmpty"),
                                     .close = ox_json_true(v->args, "close")};
    ox_seq_bind(s, &v->op, "partitions.check");
    partitions_check(v->shard, &v->op, &v->topic, check);
    return OX_WAIT(s, ox_seq_end);
}

// ---- namespaces

static ox_step serve_check_namespace(struct ox_seq *s)
{
    struct serve *v = serve_of(s);
    return OX_FINISH(s, !ox_json_true(v->args, "force") && namespace_has_loaded(v->shard, v->ns) ? OX_E_CONFLICT : OX_OK);
}

static ox_step serve_list_non_persistent(struct ox_seq *s)
{
    struct serve *v = serve_of(s);
    v->request->result = topics_non_persistent(v->shard, v->ns, ox_json_true(v->args, "withSystem"));
    return OX_FINISH(s, OX_OK);
}

// ---- policies

static ox_step serve_namespace_policies_read(struct ox_seq *s)
{
    struct serve *v = serve_of(s);
    if (s->err)
        return OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_OK : s->err);
    struct policy_scope *scope = scope_find(v->shard, v->ns);
    json_auto_t *policies = ox_json_parse_take(&v->get.value);
    if (scope && json_is_object(policies))
        scope_take(scope, policies, v->get.stat.version);
    return OX_FINISH(s, OX_OK);
}

static ox_step serve_apply_namespace_policies(struct ox_seq *s)
{
    struct serve *v = serve_of(s);
    ox_seq_bind(s, &v->get.op, "namespace.get");
    ox_meta_getf(v->shard->meta, &v->get, "/admin/policies/%s", v->ns);
    return OX_WAIT(s, serve_namespace_policies_read);
}

static ox_step serve_apply_topic_policies(struct ox_seq *s)
{
    struct serve *v = serve_of(s);
    struct policy_scope *scope = scope_find(v->shard, v->ns);
    if (!scope)
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &v->op, "topic.policies.refresh");
    topic_logs_refresh(scope, &v->op);
    return OX_WAIT(s, ox_seq_end);
}

static ox_step serve_fetch_topic_policies(struct ox_seq *s)
{
    struct serve *v = serve_of(s);
    ox_seq_bind(s, &v->op, "topic.policies.export");
    replica_serve(v->shard, &v->op, v->ns, v->args, &v->request->result);
    return OX_WAIT(s, ox_seq_end);
}

static ox_step serve_save_topic_policies(struct ox_seq *s)
{
    struct serve *v = serve_of(s);
    ox_seq_bind(s, &v->op, "topic.policies.save");
    rewrite_start(v->shard, &v->op, v->ns, replica_partition(v->args), v->args);
    return OX_WAIT(s, ox_seq_end);
}

static ox_step serve_update_topic_policies(struct ox_seq *s)
{
    struct serve *v = serve_of(s);
    v->policies.only_here = true;
    v->policies.restored = json_object_get(v->args, "restored");
    ox_seq_bind(s, &v->policies.op, "topic.policies.forwarded");
    ox_topic_policies_update(v->shard, &v->policies, &v->topic);
    return OX_WAIT(s, ox_seq_end);
}

static ox_step serve_set_topic_policies(struct ox_seq *s)
{
    struct serve *v = serve_of(s);
    v->policies.set = json_object_get(v->args, "policies");
    v->policies.global = ox_json_true(v->args, "global");
    return json_is_object(v->policies.set) ? serve_update_topic_policies(s) : OX_FINISH(s, OX_E_INVALID);
}

static ox_step serve_remove_global_topic_policies(struct ox_seq *s)
{
    serve_of(s)->policies.global = true;
    return serve_update_topic_policies(s);
}

// ---- starting

// Once a read has returned a version, the store's cache holds no older one. If this broker's server is behind, the
// caller is told to ask again.
static ox_step serve_node_read(struct ox_seq *s)
{
    struct serve *v = serve_of(s);
    if (!s->err)
        ox_buf_unref(&v->get.value);
    if (s->err || v->get.stat.version < ox_json_int(v->args, "afterVersion"))
        return OX_FINISH(s, OX_E_TOPIC_FENCED);
    return v->run(s);
}

static ox_step serve_start(struct ox_seq *s)
{
    struct serve *v = serve_of(s);
    const char *path = ox_json_text(v->args, "afterPath");
    if (!path)
        return v->run(s);
    if (!ox_meta_path_valid(path))
        return OX_FINISH(s, OX_E_INVALID);
    ox_seq_bind(s, &v->get.op, "peer.after");
    ox_meta_get(v->shard->meta, &v->get, path);
    return OX_WAIT(s, serve_node_read);
}

static void serve_done(struct ox_seq *s, enum ox_err err)
{
    struct serve *v = serve_of(s);
    ox_op_finish(&v->request->op, err);
    ox_topic_name_fini(&v->topic);
    ox_free(v);
}

static const struct {
    const char *name;
    bool of_topic; // it needs the argument "topic"; the others need "namespace"
    ox_step_fn run;
} requests[] = {
    {"delete-topic", true, serve_delete_topic},
    {"unload-topic", true, serve_unload_topic},
    {"find-topic", true, serve_find_topic},
    {"check-partitions", true, serve_check_partitions},
    {"check-namespace", false, serve_check_namespace},
    {"list-non-persistent", false, serve_list_non_persistent},
    {"apply-namespace-policies", false, serve_apply_namespace_policies},
    {"apply-topic-policies", false, serve_apply_topic_policies},
    {"fetch-topic-policies", false, serve_fetch_topic_policies},
    {"save-topic-policies", false, serve_save_topic_policies},
    {"set-topic-policies", true, serve_set_topic_policies},
    {"remove-topic-policies", true, serve_update_topic_policies},
    {"remove-global-topic-policies", true, serve_remove_global_topic_policies},
};

static enum ox_err serve_prepare(struct serve *v, const char *name)
{
    const char *topic = ox_json_text(v->args, "topic");
    v->ns = ox_json_text(v->args, "namespace");
    for (size_t i = 0; i < OX_COUNT(requests); i++) {
        if (strcmp(requests[i].name, name) != 0)
            continue;
        v->run = requests[i].run;
        if (requests[i].of_topic)
            return topic ? ox_topic_name_parse(&v->topic, topic) : OX_E_INVALID;
        return v->ns && ox_namespace_valid(v->ns) ? OX_OK : OX_E_INVALID;
    }
    return OX_E_UNSUPPORTED;
}

void ox_peer_serve(struct ox_shard *sh, struct ox_peer_request *request, const char *name, const json_t *args)
{
    struct serve *v = ox_malloc(sizeof *v);
    *v = (struct serve){.shard = sh, .request = request, .args = args};
    enum ox_err err = serve_prepare(v, name);
    if (err)
        serve_done(&v->seq, err);
    else
        ox_seq_start(&v->seq, sh->loop, "peer.serve", serve_start, serve_done);
}
