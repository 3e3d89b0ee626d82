// job.c - what the routes of ACLs, users and quotas share.
#include "admin/access/job.h"

#include <string.h>

#include "admin/kafka/listener.h"
#include "kafka/mirror/state/registry.h"
#include "kafka/quotas/quotas.h"
#include "kafka/security/permit.h"

struct access_job *access_job_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct access_job, seq);
}

static void job_done(struct ox_seq *s, enum ox_err err)
{
    struct access_job *job = access_job_of(s);
    if (err)
        admin_error(job->r, err, "the Kafka listener", NULL);
    json_decref(job->rows);
    job->r->audit.has_items |= ox_kafka_local_has_audited(&job->call);
    ox_kafka_local_fini(&job->call);
    ox_free(job);
}

// A change of a principal is checked against this broker's copy of the DENYs.
static ox_step job_sync(struct ox_seq *s)
{
    struct access_job *job = access_job_of(s);
    const struct admin_route *route = job->r->route;
    if (!job->server->access || strcmp(route->method, "GET") == 0 || !strstr(route->path, "/user"))
        return OX_GOTO(s, job->first);
    ox_seq_bind(s, &job->call.op, "kafka.users.sync");
    ox_access_sync(job->server->access, &job->call.op);
    return OX_THEN(s, job->first);
}

static ox_step job_begin(struct ox_seq *s)
{
    struct access_job *job = access_job_of(s);
    if (!admin_kafka_awaited(job->r, s) || !admin_query_number(job->r, "limit", 0, INT32_MAX, &job->limit))
        return OX_FINISH(s, OX_OK);
    if (ox_mirrors_ready(job->server) && ox_kafka_quotas_service.ready(job->server))
        return OX_GOTO(s, job_sync);
    admin_fail(job->r, HTTP_SERVICE_UNAVAILABLE, "the broker has not read its mirrors and quotas yet");
    return OX_FINISH(s, OX_OK);
}

static ox_step job_await_catalog(struct ox_seq *s)
{
    return admin_kafka_await(access_job_of(s)->server, s, job_begin);
}

void access_start(struct admin_request *r, ox_step_fn first)
{
    struct ox_kafka *k = admin_kafka_require(r);
    if (!k)
        return;
    struct access_job *job = ox_malloc_raw(sizeof *job);
    *job = (struct access_job){.r = r, .server = k, .rows = json_array(), .limit = INT32_MAX, .first = first};
    ox_kafka_local_init(&job->call, k, &r->principal);
    job->arena = &job->call.request.arena;
    ox_seq_start(&job->seq, k->shard->loop, "admin.kafka_access", job_await_catalog, job_done);
}

void *access_alloc(struct access_job *job, size_t size)
{
    return ox_kafka_alloc(&job->call.request, 1, size);
}

bool access_refuse(struct access_job *job, unsigned status, const char *reason)
{
    admin_fail(job->r, status, "%s", reason);
    return false;
}

json_t *access_body(struct access_job *job)
{
    return admin_body_object(job->r, "the body must be a JSON object");
}

bool access_unpack(struct access_job *job, json_t *object, const char *format, ...)
{
    if (!object)
        return false;
    OX_JSON_MEMBERS(object, name, value)
        if (json_string_length(value) > ACCESS_TEXT_BYTES_MAX)
            return access_refuse(job, HTTP_BAD_REQUEST, "a name or password may have at most 32,767 bytes");
    json_error_t error;
    va_list args;
    va_start(args, format);
    int failed = json_vunpack_ex(object, &error, JSON_STRICT, format, args);
    va_end(args);
    if (failed)
        admin_fail(job->r, HTTP_BAD_REQUEST, "a member is missing, unknown or of the wrong type: %s", error.text);
    return !failed;
}

bool access_is_intact(struct access_job *job)
{
    for (size_t i = 0; job->server->access && i < OX_ACCESS_NODES; i++)
        if (job->server->access->nodes[i].damaged)
            return access_refuse(job, HTTP_INTERNAL_SERVER_ERROR, ox_access_error_text(OX_E_CORRUPT));
    return true;
}

// ---- Kafka's handlers

ox_step access_call(struct access_job *job, enum ox_kafka_api_key key, const void *body, ox_step_fn next)
{
    if (!job->server->serving)
        return OX_FINISH(&job->seq, OX_E_SHUTDOWN);
    job->r->changes_rights |= key == OX_KAFKA_API_CREATE_ACLS || key == OX_KAFKA_API_DELETE_ACLS ||
                              key == OX_KAFKA_API_ALTER_USER_SCRAM_CREDENTIALS;
    ox_seq_bind(&job->seq, &job->call.op, "kafka.local");
    ox_kafka_local_call(&job->call, key, body);
    return OX_THEN(&job->seq, next);
}

static unsigned code_status(int code)
{
    switch (code) {
    case OX_KAFKA_CLUSTER_AUTHORIZATION_FAILED: return HTTP_FORBIDDEN;
    case OX_KAFKA_REQUEST_TIMED_OUT: return HTTP_SERVICE_UNAVAILABLE;
    case OX_KAFKA_UNKNOWN_SERVER_ERROR: return HTTP_INTERNAL_SERVER_ERROR;
    default: return HTTP_BAD_REQUEST;
    }
}

bool access_succeeded(struct access_job *job, int code, const char *message)
{
    return !code || access_refuse(job, code_status(code), message ? message : ox_kafka_error_name(code));
}

// ---- changes that Kafka has no API for

void access_edit(struct access_job *job, struct ox_access_edit *e)
{
    job->r->changes_rights = true;
    e->arena = job->arena;
    ox_seq_bind(&job->seq, &e->op, "kafka.users.edit");
    ox_access_edit(job->server->access, e);
}

bool access_edit_succeeded(struct access_job *job)
{
    return !job->seq.err || access_refuse(job, HTTP_INTERNAL_SERVER_ERROR, ox_access_error_text(job->seq.err));
}

bool access_require_superuser(struct access_job *job)
{
    const struct ox_auth_request everything = {.action = OX_AUTH_SUPERUSER};
    return ox_auth_check(job->server->shard->auth, &job->r->principal, &everything, job->r->route->method) ||
           access_refuse(job, HTTP_FORBIDDEN, "only a superuser can give a user a principal");
}

// ---- answers

json_t *access_string(const char *text)
{
    return text ? admin_string(text, strlen(text)) : NULL;
}

bool access_list_admits(struct access_job *job, const char *name, const char *other_name)
{
    const char *search = admin_query(job->r, "search");
    bool found = !search || (name && strcasestr(name, search)) || (other_name && strcasestr(other_name, search));
    return found && ++job->total <= job->limit;
}

static json_t *row_get(struct access_job *job, const void *, size_t i)
{
    return json_incref(json_array_get(job->rows, i));
}

static json_t *row_make(struct admin_list *printing, size_t i)
{
    struct access_job *job = CONTAINER_OF(printing, struct access_job, printing);
    return job->lazy.make(job, job->lazy.items, i);
}

static ox_step answer_write(struct ox_seq *s)
{
    struct access_job *job = access_job_of(s);
    if (job->lazy.reads_store && !access_is_intact(job))
        return OX_FINISH(s, OX_OK);
    return admin_list_continue(job->r, &job->printing) ? OX_SLEEP(s, 0, answer_write) : OX_FINISH(s, OX_OK);
}

static ox_step answer_rows(struct access_job *job, json_t *take_head, const char *member)
{
    if (!job->lazy.make)
        job->lazy = (struct access_rows){.make = row_get, .count = json_array_size(job->rows)};
    job->printing = (struct admin_list){.item = row_make, .count = job->lazy.count};
    admin_list_begin(job->r, take_head, member);
    return OX_GOTO(&job->seq, answer_write);
}

ox_step access_answer_list(struct access_job *job, const char *member, enum ox_acl_operation change, const char *off)
{
    bool may_change = !off && ox_kafka_may(&job->call.request, change, OX_ACL_CLUSTER, NULL);
    json_t *head = json_pack("{s:I, s:b, s:s*}", "total", (json_int_t)job->total, "mayChange", may_change, "warning", off);
    return answer_rows(job, head, member);
}

ox_step access_answer(struct access_job *job, const char *member)
{
    return answer_rows(job, json_object(), member);
}
