// schemas.c - connects the registry to the shard and to the topic life cycle.
#include "broker/schema/schemas.h"

#include <string.h>

#include "broker/format/policy_event.h"
#include "broker/format/policy_schema.h"

#define CACHE_BYTES (16U << 20)

static uint32_t schemas_target(void *ctx, const char *id)
{
    const char *local = strrchr(id, '/');
    OX_CLEANUP(ox_free_ptr)
    char *log = ox_asprintf("%.*s/persistent%s", (int)(local - id), id, local);
    return ox_ml_target(ctx, log);
}

struct ox_schemas *schemas_new(struct ox_shard *sh)
{
    struct ox_ml_factory *f = sh->mledgers;
    struct ox_schema_store store = {.loop = sh->loop,
                                    .log = sh->log,
                                    .meta = sh->meta,
                                    .router = sh->router,
                                    .stamps = &f->settings.stamps,
                                    .guards = &f->settings.guarded_records,
                                    .pulsar_place = &f->pulsar_place,
                                    .instance = f->instance};
    return ox_schemas_new(&(struct ox_schemas_params){store, schemas_target, f, CACHE_BYTES});
}

char *ox_schema_id(const struct ox_topic_name *name)
{
    OX_CLEANUP(ox_free_ptr)
    char *base = ox_topic_name_base(name);
    struct ox_str id = {0};
    ox_str_addf(&id, "%s%s/", name->tenant, strrchr(name->ns, '/'));
    ox_name_encode(&id, base + strlen(name->full) - strlen(name->local));
    return ox_str_take(&id);
}

void ox_topic_schema_submit(struct ox_shard *sh, struct ox_schema_request *q, const struct ox_topic_name *name)
{
    OX_CLEANUP(ox_free_ptr)
    char *id = ox_schema_id(name);
    q->unchecked = sh->config.unchecked_schema_types;
    ox_schemas_submit(sh->schemas, q, id);
}

enum ox_schema_strategy ox_topic_schema_strategy(const struct ox_shard *sh, const struct ox_topic_name *name,
                                                 const struct ox_policies *policies)
{
    return ox_topic_name_is_system(name) ? sh->config.system_schema_strategy : policies->schema_strategy;
}

// ---- the schemas of Pulsar's system topics

struct events_schema {
    struct ox_schema_request request;
    struct ox_schema schema;
    struct ox_op *op;
    int64_t *version;
};

static void events_schema_registered(struct ox_op *op)
{
    struct events_schema *e = CONTAINER_OF(op, struct events_schema, request.op);
    if (e->op && !op->err)
        *e->version = e->request.number;
    if (e->op)
        ox_op_finish(e->op, op->err);
    ox_schema_request_fini(&e->request);
    ox_schema_fini(&e->schema);
    ox_free(e);
}

static struct ox_schema schema_of_type(const struct avro_type *type)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    avro_describe(type, &text);
    return (struct ox_schema){.type = OX_SCHEMA_AVRO, .data = ox_buf_copy(text.data, text.len)};
}

struct ox_schema schemas_of_events(void)
{
    return schema_of_type(&policy_event_schema);
}

void schemas_register_events(struct ox_topic *events, struct ox_op *op, int64_t *ret_version)
{
    schemas_register_avro(events, op, &policy_event_schema, ret_version);
}

void schemas_register_avro(struct ox_topic *events, struct ox_op *op, const struct avro_type *type, int64_t *ret_version)
{
    struct events_schema *e = ox_malloc(sizeof *e);
    e->op = op;
    e->version = ret_version;
    e->schema = schema_of_type(type);
    ox_kv_set(&e->schema.properties, "__jsr310ConversionEnabled", "false");
    ox_kv_set(&e->schema.properties, "__alwaysAllowNull", "true");
    e->request = (struct ox_schema_request){
        .action = OX_SCHEMA_REGISTER, .schema = &e->schema, .strategy = OX_SCHEMA_ALWAYS_COMPATIBLE, .by_hash = true};
    if (op)
        ox_op_begin(op);
    ox_op_init(&e->request.op, events->shard->loop, events_schema_registered, "schema.events");
    ox_topic_schema_submit(events->shard, &e->request, &events->name);
}

// ---- hooks

// Stored by 0.1.0: events that cite version 0, although that version was never stored.
static void schemas_topic_opened(struct ox_topic *t)
{
    if (t->ml && t->ml->total_entries > 0 && t->name.partition < 0 && policy_events_is_log(&t->name))
        schemas_register_events(t, NULL, NULL);
}

static void schemas_topic_deleted(struct ox_topic *t, struct ox_op *op)
{
    if (t->name.partition < 0)
        schemas_delete_topic(t->shard, op, &t->name, t->delete_purpose);
}

const struct ox_topic_hooks schema_hooks = {
    .rank = OX_RANK_SCHEMAS, .opened = schemas_topic_opened, .purge = schemas_topic_deleted};
