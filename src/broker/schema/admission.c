// admission.c - the steps for an untyped producer, a typed producer and a typed consumer.
#include "broker/schema/admission.h"

#include "broker/model/setup.h"

static ox_step admission_untyped_checked(struct ox_seq *s);
static ox_step admission_registered(struct ox_seq *s);
static ox_step admission_consumer_checked(struct ox_seq *s);
static ox_step admission_read_topic_age(struct ox_seq *s);
static ox_step admission_compare_ages(struct ox_seq *s);

static struct ox_schema_admission *admission_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct ox_schema_admission, seq);
}

// Nothing may be registered after a deletion of the topic has purged its schema.
static void admission_submit(struct ox_schema_admission *a, enum ox_schema_action action)
{
    struct ox_topic *t = a->topic;
    if (t->state != OX_TOPIC_OPEN) {
        ox_seq_resume(&a->seq, OX_E_TOPIC_FENCED);
        return;
    }
    a->request.action = action;
    a->request.schema = &a->schema;
    a->request.strategy = ox_topic_schema_strategy(t->shard, &t->name, &t->policies);
    a->request.existing_only = !t->policies.schema_auto_update && !t->is_system;
    ox_seq_bind(&a->seq, &a->request.op, "schema.admit");
    ox_topic_schema_submit(t->shard, &a->request, &t->name);
}

static ox_step admission_untyped(struct ox_seq *s)
{
    admission_submit(admission_of(s), OX_SCHEMA_EXISTS);
    return OX_WAIT(s, admission_untyped_checked);
}

static ox_step admission_untyped_checked(struct ox_seq *s)
{
    if (s->err)
        return OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_OK : s->err);
    ox_str_adds(&admission_of(s)->request.why,
                "The producer has no schema, but the topic has one and schema validation is enforced");
    return OX_FINISH(s, OX_E_CONFLICT);
}

static ox_step admission_register(struct ox_seq *s)
{
    admission_submit(admission_of(s), OX_SCHEMA_REGISTER);
    return OX_WAIT(s, admission_registered);
}

static ox_step admission_registered(struct ox_seq *s)
{
    struct ox_schema_admission *a = admission_of(s);
    if (!s->err && !a->consumer)
        a->version = a->request.number;
    return OX_FINISH(s, s->err);
}

static ox_step admission_consumer(struct ox_seq *s)
{
    struct ox_schema_admission *a = admission_of(s);
    const struct ox_topic *t = a->topic;
    a->idle = ox_list_empty(&t->producers) && (t->ml ? t->ml->total_entries : t->in.entries) == 0;
    admission_submit(a, OX_SCHEMA_CONSUME);
    return OX_WAIT(s, admission_consumer_checked);
}

// A topic without a schema holds plain bytes, unless it is older than the registry: typed producers may have used it.
static ox_step admission_consumer_checked(struct ox_seq *s)
{
    struct ox_schema_admission *a = admission_of(s);
    if (s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    ox_schema_request_fini(&a->request);
    if (a->idle)
        return OX_GOTO(s, admission_register);
    if (a->request.strategy == OX_SCHEMA_ALWAYS_COMPATIBLE)
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &a->get.op, "schema.admit.since");
    ox_meta_get_cached(a->topic->shard->meta, &a->get, OX_SCHEMAS_SINCE_PATH);
    return OX_WAIT(s, admission_read_topic_age);
}

static ox_step admission_read_topic_age(struct ox_seq *s)
{
    struct ox_schema_admission *a = admission_of(s);
    if (s->err)
        return OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_OK : s->err);
    a->since_ms = a->get.stat.created_ms;
    ox_buf_unref(&a->get.value);
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_topic_name_log_path(&a->topic->name);
    ox_seq_bind(s, &a->get.op, "schema.admit.topic");
    ox_meta_get(a->topic->shard->meta, &a->get, path);
    return OX_WAIT(s, admission_compare_ages);
}

static ox_step admission_compare_ages(struct ox_seq *s)
{
    struct ox_schema_admission *a = admission_of(s);
    ox_buf_unref(&a->get.value);
    if (s->err ? s->err != OX_E_NOT_FOUND : a->get.stat.created_ms < a->since_ms)
        return OX_FINISH(s, s->err);
    ox_str_addf(
        &a->request.why,
        "Failed to add schema to an active topic with empty(BYTES) schema: new schema type %s. Upload the schema first",
        ox_schema_type_name(a->schema.type));
    return OX_FINISH(s, OX_E_CONFLICT);
}

bool ox_schema_admit(struct ox_topic *t, struct ox_schema_admission *a)
{
    a->version = -1;
    if (!a->typed && (a->consumer || !t->policies.schema_required || t->is_system))
        return false;
    ox_step_fn producer = a->typed ? admission_register : admission_untyped;
    a->topic = t;
    ox_seq_start_op(&a->seq, t->shard->loop, &a->op, "schema.admit", a->consumer ? admission_consumer : producer, NULL);
    return true;
}

void ox_schema_admission_fini(struct ox_schema_admission *a)
{
    ox_schema_request_fini(&a->request);
    ox_schema_fini(&a->schema);
}
