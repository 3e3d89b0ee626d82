// principals.c - gives a user its principal, and takes it away. Kafka has no API for this.
#include <string.h>

#include "admin/access/job.h"
#include "admin/rest/warning.h"
#include "auth/service.h"
#include "base/text.h"
#include "kafka/security/doubt.h"

struct principal_edit {
    struct ox_access_edit edit;
    const char *user, *name;
    bool existed;
};

const char *access_principal_fault(const struct access_job *job, const char *user, const char *name)
{
    const struct ox_shard *shard = job->server->shard;
    if (!*name || strcmp(name, OX_ACL_WILDCARD) == 0 || strcmp(name, user) == 0)
        return "a principal cannot be empty, * or the user's own name";
    if (strncasecmp(name, OX_ACL_USER_PREFIX, strlen(OX_ACL_USER_PREFIX)) == 0 || ox_starts_with(name, "Group:") ||
        *name == ' ' || ox_ends_with(name, " "))
        return "write the principal as User:NAME or NAME, without spaces around the name";
    if (ox_kafka_user_list_doubt(name))
        return "a user has only one principal, and a comma does not separate names";
    if (ox_auth_is_superuser(shard->auth, name) || ox_auth_is_proxy(shard->auth, name))
        return "a principal counts only for ACLs and quotas, so it cannot be in superUserRoles or proxyRoles";
    return NULL;
}

static void principal_apply(struct ox_access_edit *e, struct oxk_access_record *record)
{
    struct principal_edit *p = CONTAINER_OF(e, struct principal_edit, edit);
    if (ox_access_node_of(p->user) != e->node)
        return;
    p->existed = ox_access_principal_find(record, p->user) != NULL;
    ox_access_principal_set(e->arena, record, p->user, p->name);
}

// `name` is NULL for a removal.
static struct principal_edit *principal_edit_start(struct access_job *job, const char *user, const char *name)
{
    struct principal_edit *p = access_alloc(job, sizeof *p);
    *p = (struct principal_edit){.edit.change = principal_apply, .user = user, .name = name};
    access_edit(job, &p->edit);
    return p;
}

ox_step access_principal_store(struct access_job *job, const char *user, const char *principal, ox_step_fn next)
{
    const char *name = ox_skip_prefix(principal, OX_ACL_USER_PREFIX), *fault = access_principal_fault(job, user, name);
    if (fault)
        access_refuse(job, HTTP_BAD_REQUEST, fault);
    if (fault || !access_require_superuser(job))
        return OX_FINISH(&job->seq, OX_OK);
    principal_edit_start(job, user, name);
    return OX_WAIT(&job->seq, next);
}

bool access_principal_stored(struct access_job *job, const char *user)
{
    if (!access_edit_succeeded(job))
        return false;
    const char *name = ox_auth_find_principal(job->server->shard->auth, user);
    OX_CLEANUP(ox_free_ptr)
    char *outcome = name ? ox_asprintf("set to " OX_ACL_USER_PREFIX "%s", name) : ox_strdup("removed");
    ox_auth_audit(job->server->shard->auth, &job->r->principal, "principal", user, outcome);
    return true;
}

// ---- the routes

static const char *route_user(const struct access_job *job)
{
    return job->r->segments[job->r->count - 2];
}

static ox_step route_answer(struct ox_seq *s)
{
    struct access_job *job = access_job_of(s);
    const struct principal_edit *removal = job->state;
    const char *user = route_user(job);
    if (!s->err && removal && !removal->existed) {
        admin_fail(job->r, HTTP_NOT_FOUND, "the user %s has no principal", user);
    } else if (access_principal_stored(job, user)) {
        json_t *described = access_user_describe(job, user);
        if (!removal && ox_json_text(described, "warning"))
            admin_warn(job->r, ox_json_text(described, "warning"));
        admin_json(job->r, HTTP_OK, described);
    }
    return OX_FINISH(s, OX_OK);
}

static ox_step set_check(struct ox_seq *s)
{
    struct access_job *job = access_job_of(s);
    const char *principal;
    if (!access_unpack(job, access_body(job), "{s:s}", "principal", &principal) || !access_user_check(job, route_user(job)))
        return OX_FINISH(s, OX_OK);
    return access_principal_store(job, route_user(job), principal, route_answer);
}

void admin_principals_set(struct admin_request *r)
{
    access_start(r, set_check);
}

static ox_step remove_check(struct ox_seq *s)
{
    struct access_job *job = access_job_of(s);
    if (!access_user_check(job, route_user(job)))
        return OX_FINISH(s, OX_OK);
    job->state = principal_edit_start(job, route_user(job), NULL);
    return OX_WAIT(s, route_answer);
}

void admin_principals_remove(struct admin_request *r)
{
    access_start(r, remove_check);
}
