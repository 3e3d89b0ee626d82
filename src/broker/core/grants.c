// grants.c - takes a topic out of its namespace's auth_policies.
#include "broker/core/grants.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "metastore/settle.h"

#define REMOVAL_OF(s) CONTAINER_OF(s, struct removal, seq)

struct removal {
    struct ox_seq seq;
    struct ox_op *op;
    struct ox_meta *meta;
    const char *topic;
    char *path;
    struct ox_meta_get get;
    struct ox_meta_put put;
};

static ox_step removal_read(struct ox_seq *s);

static ox_step removal_written(struct ox_seq *s)
{
    if (s->err == OX_OK)
        ox_free(REMOVAL_OF(s)->put.path);
    return s->err == OX_E_BAD_VERSION ? OX_GOTO(s, removal_read) : OX_FINISH(s, s->err);
}

// A namespace that is being deleted takes its permissions along.
static ox_step removal_write(struct ox_seq *s)
{
    struct removal *r = REMOVAL_OF(s);
    if (s->err)
        return OX_FINISH(s, s->err);
    json_auto_t *policies = json_loadb((const char *)r->get.value.data, r->get.value.len, 0, NULL);
    json_t *topics = json_object_get(json_object_get(policies, "auth_policies"), "destination_auth");
    ox_buf_unref(&r->get.value);
    if (json_is_true(json_object_get(policies, "deleted")) || json_object_del(topics, r->topic) != 0)
        return OX_FINISH(s, OX_OK);
    char *text = json_dumps(policies, JSON_COMPACT);
    struct ox_buf value = ox_buf_copy(text, strlen(text));
    free(text);
    ox_seq_bind(s, &r->put.op, "grants.write");
    ox_meta_put_settled(r->meta, &r->put, r->path, value, r->get.stat.version, 0);
    ox_buf_unref(&value);
    return OX_WAIT(s, removal_written);
}

static ox_step removal_read(struct ox_seq *s)
{
    struct removal *r = REMOVAL_OF(s);
    ox_seq_bind(s, &r->get.op, "grants.read");
    ox_meta_get(r->meta, &r->get, r->path);
    return OX_WAIT(s, removal_write);
}

static void removal_done(struct ox_seq *s, enum ox_err err)
{
    struct removal *r = REMOVAL_OF(s);
    ox_op_finish(r->op, err == OX_E_NOT_FOUND ? OX_OK : err);
    ox_free(r->path);
    ox_free(r);
}

void grants_remove(struct ox_shard *sh, struct ox_op *op, const struct ox_topic_name *topic)
{
    struct removal *r = ox_malloc(sizeof *r);
    *r = (struct removal){
        .op = op, .meta = sh->meta, .topic = topic->full, .path = ox_asprintf("/admin/policies/%s", topic->ns)};
    ox_op_begin(op);
    ox_seq_start(&r->seq, sh->loop, "grants.remove", removal_read, removal_done);
}
