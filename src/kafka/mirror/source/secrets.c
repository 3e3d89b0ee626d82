// secrets.c - reads the files again when the source is used, and replaces the credentials if they have changed.
#include "kafka/mirror/source/secrets.h"

#include "client/kafka/references.h"
#include "io/tls/confined.h"
#include "kafka/mirror/source/msk.h"

#define FRESH_NS (2 * OX_SEC)

static enum ox_err secrets_read_file(void *context, const char *path, struct ox_str *contents, struct ox_str *why)
{
    const struct source_secrets *s = context;
    enum ox_err err = ox_confined_read(s->server->settings.secret_directories, path, contents, why);
    if (err == OX_E_ACCESS)
        ox_str_addf(why,
                    "%.150s is outside the directories that the broker's setting mirrorSecretDirectories allows. Move "
                    "the file into one, or add its directory to that setting",
                    path);
    return err;
}

static void secrets_read(struct ox_job *job)
{
    struct source_secrets *s = CONTAINER_OF(job, struct source_secrets, job);
    ox_kv_copy(&s->read, &s->properties);
    if (ox_kafka_references_resolve(&s->read, secrets_read_file, s, &s->read_fault))
        ox_kv_fini(&s->read);
}

static enum ox_err secrets_new_security(const struct source_secrets *s, const struct ox_kv *properties,
                                        struct ox_kafka_security **ret, struct ox_str *why)
{
    enum ox_err err = ox_kafka_security_new(s->server->net, properties, ret, why);
    if (err)
        return err;
    (*ret)->fetch = s->server->fetch;
    (*ret)->detach = s->server->detach;
    (*ret)->iam.fetch = ox_msk_fetch_token;
    (*ret)->iam.options = s->server->aws;
    return OX_OK;
}

static void secrets_adopt(struct source_secrets *s)
{
    struct ox_kafka_security *security;
    if (ox_kv_contains(&s->used, &s->read) || secrets_new_security(s, &s->read, &security, &s->read_fault))
        return;
    if (s->security)
        ox_info(s->op.loop->log, "mirror.secrets.reloaded", "source=" OX_LOG_Q, ox_kv_find(&s->read, OX_MIRROR_BOOTSTRAP));
    ox_kafka_security_unref(s->security);
    s->security = security;
    ox_kv_fini(&s->used);
    ox_kv_copy(&s->used, &s->read);
}

// A file may be missing or incomplete for a moment while it is replaced, so the previous credentials stay in use.
static void secrets_were_read(struct ox_op *op)
{
    struct source_secrets *s = CONTAINER_OF(op, struct source_secrets, job.op);
    if (!op->err && !s->read_fault.len)
        secrets_adopt(s);
    if (s->security && s->read_fault.len && strcmp(s->read_fault.data, ox_str_get(&s->why)) != 0) {
        OX_CLEANUP(ox_str_fini)
        struct ox_str reason = {0};
        ox_log_quote(&reason, s->read_fault.data);
        ox_warn(op->loop->log, "mirror.secrets.unusable", "source=" OX_LOG_Q " reason=%s hint=" OX_LOG_Q,
                ox_kv_find(&s->properties, OX_MIRROR_BOOTSTRAP), reason.data, "the previous credentials stay in use");
    }
    ox_kv_fini(&s->read);
    ox_str_fini(&s->why);
    s->why = s->read_fault;
    s->read_fault = (struct ox_str){0};
    s->due_ns = s->security ? ox_now_ns(op->loop) + FRESH_NS : 0;
    ox_op_finish(&s->op, op->err);
}

enum ox_err source_secrets_init(struct source_secrets *s, struct ox_kafka *server, const struct ox_kv *properties,
                                struct ox_str *why)
{
    s->server = server;
    if (!ox_kafka_references_exist(properties))
        return secrets_new_security(s, properties, &s->security, why);
    ox_kv_copy(&s->properties, properties);
    s->job = (struct ox_job){.run = secrets_read, .lane = OX_LANE_TLS};
    ox_op_init(&s->job.op, server->shard->loop, secrets_were_read, "mirror.secrets.read");
    return OX_OK;
}

bool source_secrets_refresh(struct source_secrets *s)
{
    if (!s->properties.count || ox_op_pending(&s->op) || ox_now_ns(s->op.loop) < s->due_ns)
        return false;
    ox_op_begin(&s->op);
    ox_job_submit(s->op.loop, &s->job);
    return true;
}

void source_secrets_fini(struct source_secrets *s)
{
    ox_kafka_security_unref(s->security);
    ox_kv_fini(&s->properties);
    ox_kv_fini(&s->used);
    ox_str_fini(&s->why);
}
