// deletion.c - purges the schemas of topics and namespaces that are being deleted.
#include <string.h>

#include "broker/schema/schemas.h"
#include "metastore/settle.h"

struct deletion {
    struct ox_seq seq;
    struct ox_shard *shard;
    char *name; // a schema's id, or a namespace
    size_t at;  // in `roots`, or in the list
    struct ox_meta_get get;
    struct ox_meta_children list;
    struct ox_meta_del del;
    struct ox_schema_request purge;
};

static struct deletion *deletion_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct deletion, seq);
}

static void deletion_done(struct ox_seq *s)
{
    struct deletion *d = deletion_of(s);
    ox_schema_request_fini(&d->purge);
    ox_meta_names_free(d->list.names, d->list.count);
    ox_buf_unref(&d->get.value);
    ox_free(d->name);
    ox_free(d);
}

static void deletion_start(struct ox_shard *sh, struct ox_op *op, char *give_name, int purpose, ox_step_fn first)
{
    struct deletion *d = ox_malloc(sizeof *d);
    *d = (struct deletion){.shard = sh, .purge = {.action = OX_SCHEMA_PURGE, .purpose = purpose}};
    d->name = give_name;
    ox_seq_start_op(&d->seq, sh->loop, op, "schema.delete", first, deletion_done);
}

// INVALID means that the name is not a valid path, so no schema can have been stored under it.
static ox_step deletion_finish(struct ox_seq *s)
{
    bool harmless = s->err == OX_E_NOT_FOUND || s->err == OX_E_NOT_EMPTY || s->err == OX_E_INVALID;
    return OX_FINISH(s, harmless ? OX_OK : s->err);
}

// ---- of a topic

static ox_step deletion_purge(struct ox_seq *s)
{
    struct deletion *d = deletion_of(s);
    ox_seq_bind(s, &d->purge.op, "schema.delete.topic");
    ox_schemas_submit(d->shard->schemas, &d->purge, d->name);
    return OX_WAIT(s, deletion_finish);
}

static ox_step deletion_find_namesake(struct ox_seq *s)
{
    static const char *const roots[] = {"/managed-ledgers", "/admin/partitioned-topics"};
    struct deletion *d = deletion_of(s);
    if (d->at > 0 && s->err != OX_E_NOT_FOUND)
        return OX_GOTO(s, deletion_finish);
    if (d->at == OX_COUNT(roots))
        return OX_GOTO(s, deletion_purge);
    const char *local = strrchr(d->name, '/');
    ox_seq_bind(s, &d->get.op, "schema.delete.namesake");
    ox_meta_getf(d->shard->meta, &d->get, "%s/%.*s/persistent%s", roots[d->at++], (int)(local - d->name), d->name, local);
    return OX_WAIT(s, deletion_find_namesake);
}

void schemas_delete_topic(struct ox_shard *sh, struct ox_op *op, const struct ox_topic_name *name, int purpose)
{
    bool borrows_id = name->domain != OX_DOMAIN_PERSISTENT || name->cluster;
    deletion_start(sh, op, ox_schema_id(name), purpose, borrows_id ? deletion_find_namesake : deletion_purge);
}

// ---- of a namespace

static ox_step deletion_purge_next(struct ox_seq *s)
{
    struct deletion *d = deletion_of(s);
    if (s->err)
        return OX_GOTO(s, deletion_finish);
    if (d->at < d->list.count) {
        OX_CLEANUP(ox_free_ptr)
        char *id = ox_asprintf("%s/%s", d->name, d->list.names[d->at++]);
        ox_seq_bind(s, &d->purge.op, "schema.delete.next");
        ox_schemas_submit(d->shard->schemas, &d->purge, id);
        return OX_WAIT(s, deletion_purge_next);
    }
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf(OX_SCHEMAS_ROOT "/%s", d->name);
    ox_seq_bind(s, &d->del.op, "schema.delete.parent");
    ox_meta_del_settled(d->shard->meta, &d->del, path, OX_META_ANY);
    return OX_WAIT(s, deletion_finish);
}

static ox_step deletion_list(struct ox_seq *s)
{
    struct deletion *d = deletion_of(s);
    ox_seq_bind(s, &d->list.op, "schema.delete.list");
    ox_meta_childrenf(d->shard->meta, &d->list, OX_SCHEMAS_ROOT "/%s", d->name);
    return OX_WAIT(s, deletion_purge_next);
}

// The three parts of a v1 namespace would name the locator of an unrelated topic.
void schemas_delete_namespace(struct ox_shard *sh, struct ox_op *op, const char *ns)
{
    deletion_start(sh, op, ox_strdup(ns), 0, strchr(ns, '/') == strrchr(ns, '/') ? deletion_list : deletion_finish);
}
