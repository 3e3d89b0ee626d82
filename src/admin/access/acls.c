// acls.c - lists, creates and deletes ACLs. If one ACL or filter of a request is invalid, nothing changes.
#include <string.h>

#include "admin/access/job.h"
#include "admin/rest/audit.h"
#include "admin/rest/warning.h"
#include "kafka/acl/reach.h"
#include "kafka/security/doubt.h"
#include "kafka/security/security.h"

#define FILTERS_MAX 1000u // each is compared with every ACL
#define OFF                                                                                                          \
    "ACLs are not enforced, and cannot be changed, until you set authenticationEnabled and authorizationEnabled to " \
    "true"

static const char *pattern_name(int pattern)
{
    return pattern == OX_ACL_MATCH ? "MATCH" : pattern == OX_ACL_LITERAL ? "LITERAL" : "PREFIXED";
}

static const char *permission_name(int permission)
{
    return permission == OX_ACL_DENY ? "DENY" : "ALLOW";
}

// ---- reading

// The numbers with a name run from OX_ACL_ANY + 1 to `last`. Without a text, *number stays.
static bool number_read(struct access_job *job, const char *text, const char *(*name_of)(int), int last, int8_t *number)
{
    if (!text)
        return true;
    OX_CLEANUP(ox_str_fini)
    struct ox_str names = {0};
    for (int i = OX_ACL_ANY + 1; i <= last; i++) {
        *number = (int8_t)i;
        if (strcasecmp(text, name_of(i)) == 0)
            return true;
        ox_str_addf(&names, "%s%s", names.len ? ", " : "", name_of(i));
    }
    admin_fail(job->r, HTTP_BAD_REQUEST, "\"%s\" is none of %s", text, names.data);
    return false;
}

// Appends an ACL in which a missing member matches everything. It accepts the rows of a list as they are.
static bool filter_read(struct access_job *job, json_t *in, struct oxk_access_record *out)
{
    const char *resource = NULL, *pattern = NULL, *operation = NULL, *permission = NULL, *ignored;
    struct oxk_access_record_acl *acl = OX_KAFKA_APPEND(job->arena, out, acls);
    *acl = (struct oxk_access_record_acl){NULL, NULL, NULL, OX_ACL_ANY, OX_ACL_ANY, OX_ACL_ANY, OX_ACL_ANY, "", NULL};
    if (!access_unpack(job, in, "{s?s, s?s, s?s, s?s, s?s, s?s, s?s, s?s, s?s}", "principal", &acl->principal, "host",
                       &acl->host, "name", &acl->name, "resourceType", &resource, "patternType", &pattern, "operation",
                       &operation, "permission", &permission, "mirror", &ignored, "warning", &ignored))
        return false;
    if (acl->principal && !strchr(acl->principal, ':')) {
        OX_CLEANUP(ox_free_ptr)
        char *principal = ox_asprintf(OX_ACL_USER_PREFIX "%s", acl->principal);
        if (strlen(principal) > ACCESS_TEXT_BYTES_MAX)
            return access_refuse(job, HTTP_BAD_REQUEST, "a principal may have at most 32,767 bytes");
        acl->principal = ox_kafka_strdup(&job->call.request, principal);
    }
    return number_read(job, resource, ox_acl_resource_name, OX_ACL_RESOURCES - 1, &acl->resource) &&
           number_read(job, pattern, pattern_name, OX_ACL_PREFIXED, &acl->pattern) &&
           number_read(job, operation, ox_acl_operation_name, OX_ACL_OPERATIONS - 1, &acl->operation) &&
           number_read(job, permission, permission_name, OX_ACL_ALLOW, &acl->permission);
}

static bool change_read(struct access_job *job, const json_t *list, struct oxk_access_record *out)
{
    if (!ox_auth_authorizes(job->server->shard->auth))
        return access_refuse(job, HTTP_CONFLICT, OFF);
    OX_JSON_EACH(list, item)
        if (!filter_read(job, item, out))
            return false;
    return out->n_acls || access_refuse(job, HTTP_BAD_REQUEST, "the body needs a list of at least one ACL or filter");
}

// ---- listing

static json_t *acl_describe(struct access_job *job, const void *acls, size_t i)
{
    const struct oxk_access_record_acl *acl = (const struct oxk_access_record_acl *)acls + i;
    return json_pack("{s:o, s:o, s:s, s:o, s:s, s:s, s:s, s:s*, s:s*}", "principal", access_string(acl->principal),
                     "host", access_string(acl->host), "resourceType", ox_acl_resource_name(acl->resource), "name",
                     access_string(acl->name), "patternType", pattern_name(acl->pattern), "operation",
                     ox_acl_operation_name(acl->operation), "permission", permission_name(acl->permission), "mirror",
                     *acl->origin ? acl->origin : NULL, "warning", ox_kafka_acl_doubt(job->server->shard->auth, acl));
}

// Gives the answer a row for each ACL, however many origins it has. The ACLs are copied.
static void acls_set_rows(struct access_job *job, struct oxk_access_record *found, bool is_list)
{
    struct oxk_access_record kept = {};
    ox_acls_sort(found);
    for (size_t i = 0; i < found->n_acls; i++) {
        const struct oxk_access_record_acl *acl = &found->acls[i];
        if ((!i || ox_acl_compare(acl, acl - 1)) && (!is_list || access_list_admits(job, acl->principal, acl->name)))
            *OX_KAFKA_APPEND(job->arena, &kept, acls) = ox_acl_copy(job->arena, acl);
    }
    job->lazy = (struct access_rows){.make = acl_describe, .items = kept.acls, .count = kept.n_acls};
}

static bool filters_select(const struct oxk_access_record *filters, const struct oxk_access_record_acl *acl)
{
    for (size_t i = 0; i < filters->n_acls; i++)
        if (ox_acl_filter_selects(&filters->acls[i], acl))
            return true;
    return false;
}

// A list for one topic shows what applies to it. A deletion must not take the ACLs that the topic only inherits.
static bool filter_lists(const struct ox_access *access, struct oxk_access_record_acl filter,
                         const struct oxk_access_record_acl *acl)
{
    const char *topic = filter.pattern == OX_ACL_MATCH && acl->resource == OX_ACL_TOPIC ? filter.name : NULL;
    if (topic)
        filter.name = NULL;
    return ox_acl_filter_selects(&filter, acl) &&
           (!topic || strcmp(topic, acl->name) == 0 || ox_acl_reaches(acl, topic, &access->scope));
}

static struct oxk_access_record acls_select(struct access_job *job, const struct oxk_access_record *filters, bool is_list)
{
    struct oxk_access_record found = {0};
    for (size_t node = 0; job->server->access && node < OX_ACCESS_NODES; node++) {
        const struct oxk_access_record *record = &job->server->access->nodes[node].record;
        for (size_t i = 0; i < record->n_acls; i++)
            if (is_list ? filter_lists(job->server->access, *filters->acls, &record->acls[i])
                        : filters_select(filters, &record->acls[i]))
                *OX_KAFKA_APPEND(job->arena, &found, acls) = record->acls[i];
    }
    return found;
}

static ox_step list_answer(struct ox_seq *s)
{
    static const char *const members[] = {"principal",   "host",      "resourceType", "name",
                                          "patternType", "operation", "permission"};
    struct access_job *job = access_job_of(s);
    struct oxk_access_record filters = {0};
    json_auto_t *query = json_object();
    for (size_t i = 0; i < OX_COUNT(members); i++)
        if (admin_query(job->r, members[i]))
            json_object_set_new(query, members[i], access_string(admin_query(job->r, members[i])));
    if (!filter_read(job, query, &filters) || !access_is_intact(job))
        return OX_FINISH(s, OX_OK);
    struct oxk_access_record found = acls_select(job, &filters, true);
    acls_set_rows(job, &found, true);
    return access_answer_list(job, "acls", OX_ACL_ALTER, ox_auth_authorizes(job->server->shard->auth) ? NULL : OFF);
}

void admin_acls_list(struct admin_request *r)
{
    access_start(r, list_answer);
}

// ---- creating

// Gives the missing members their defaults.
static bool create_complete(struct access_job *job, struct oxk_access_record_acl *acl)
{
    if (!acl->host)
        acl->host = OX_ACL_WILDCARD;
    if (!acl->name && acl->resource == OX_ACL_CLUSTER)
        acl->name = OX_ACL_CLUSTER_NAME;
    if (acl->pattern == OX_ACL_ANY)
        acl->pattern = OX_ACL_LITERAL;
    if (acl->permission == OX_ACL_ANY)
        acl->permission = OX_ACL_ALLOW;
    if (!acl->principal || !acl->name || acl->resource == OX_ACL_ANY || acl->operation == OX_ACL_ANY)
        return access_refuse(job, HTTP_BAD_REQUEST, "an ACL needs principal, resourceType, name and operation");
    const char *mistake = ox_kafka_acl_check_create(&job->call.request, acl);
    return !mistake || access_refuse(job, HTTP_BAD_REQUEST, mistake);
}

static ox_step create_answer(struct ox_seq *s)
{
    struct access_job *job = access_job_of(s);
    const struct oxk_create_acls_response *response = job->call.request.response;
    for (size_t i = 0; i < response->n_results; i++)
        if (!access_succeeded(job, response->results[i].error_code, response->results[i].error_message))
            return OX_FINISH(s, OX_OK);
    const struct oxk_access_record_acl *acls = job->lazy.items;
    for (size_t i = 0; i < job->lazy.count; i++) {
        const char *doubt = ox_kafka_acl_doubt(job->server->shard->auth, &acls[i]);
        if (doubt)
            admin_warn(job->r, doubt);
    }
    return access_answer(job, "acls");
}

static ox_step create_call(struct ox_seq *s)
{
    struct access_job *job = access_job_of(s);
    struct oxk_create_acls_request *request = access_alloc(job, sizeof *request);
    struct oxk_access_record wanted = {0};
    json_t *list = NULL;
    if (!access_unpack(job, access_body(job), "{s:o}", "acls", &list) || !change_read(job, list, &wanted) ||
        !access_is_intact(job))
        return OX_FINISH(s, OX_OK);
    for (size_t i = 0; i < wanted.n_acls; i++) {
        struct oxk_access_record_acl *acl = &wanted.acls[i];
        if (!create_complete(job, acl))
            return OX_FINISH(s, OX_OK);
        *OX_KAFKA_APPEND(job->arena, request, creations) = (struct oxk_create_acls_request_creation){
            acl->resource, acl->name, acl->pattern, acl->principal, acl->host, acl->operation, acl->permission};
    }
    acls_set_rows(job, &wanted, false);
    return access_call(job, OX_KAFKA_API_CREATE_ACLS, request, create_answer);
}

void admin_acls_create(struct admin_request *r)
{
    access_start(r, create_call);
}

// ---- adopting a mirror's copies

struct adoption {
    struct ox_access_edit edit;
    const char *mirror;
    struct oxk_access_record adopted[OX_ACCESS_NODES];
};

// The DENYs are adopted too: an ALLOW that the mirror cannot delete must not outlive them.
static void adopt_apply(struct ox_access_edit *e, struct oxk_access_record *record)
{
    struct adoption *a = CONTAINER_OF(e, struct adoption, edit);
    a->adopted[e->node] = (struct oxk_access_record){};
    for (size_t i = 0; i < record->n_acls; i++) {
        struct oxk_access_record_acl *acl = &record->acls[i];
        if (strcmp(acl->origin, a->mirror) != 0)
            continue;
        acl->origin = "";
        acl->source = NULL;
        *OX_KAFKA_APPEND(e->arena, &a->adopted[e->node], acls) = ox_acl_copy(e->arena, acl);
    }
}

static ox_step adopt_answer(struct ox_seq *s)
{
    struct access_job *job = access_job_of(s);
    struct adoption *a = job->state;
    if (!access_edit_succeeded(job))
        return OX_FINISH(s, OX_OK);
    struct oxk_access_record all = {};
    for (size_t node = 0; node < OX_ACCESS_NODES; node++)
        for (size_t i = 0; i < a->adopted[node].n_acls; i++)
            *OX_KAFKA_APPEND(job->arena, &all, acls) = a->adopted[node].acls[i];
    acls_set_rows(job, &all, false);
    if (job->lazy.count == 0) {
        admin_fail(job->r, HTTP_NOT_FOUND,
                   "no ACL is a copy by the mirror %s; 'oxbowctl acls list' shows their mirrors", a->mirror);
        return OX_FINISH(s, OX_OK);
    }
    ox_audit_note(admin_values(job->r), "copiedAcls", a->mirror, json_integer((json_int_t)job->lazy.count), json_integer(0));
    return access_answer(job, "acls");
}

static ox_step adopt_check(struct ox_seq *s)
{
    struct access_job *job = access_job_of(s);
    struct adoption *a = job->state = access_alloc(job, sizeof *a);
    a->edit.change = adopt_apply;
    if (!access_unpack(job, access_body(job), "{s:s}", "mirror", &a->mirror) || !access_is_intact(job))
        return OX_FINISH(s, OX_OK);
    if (!ox_auth_authorizes(job->server->shard->auth))
        access_refuse(job, HTTP_CONFLICT, OFF);
    else if (!*a->mirror)
        access_refuse(job, HTTP_BAD_REQUEST, "the mirror's name is empty");
    if (job->r->answered)
        return OX_FINISH(s, OX_OK);
    access_edit(job, &a->edit);
    return OX_WAIT(s, adopt_answer);
}

void admin_acls_adopt(struct admin_request *r)
{
    access_start(r, adopt_check);
}

// ---- deleting

static bool delete_check(struct access_job *job, const struct oxk_access_record *filters, bool all)
{
    if (filters->n_acls > FILTERS_MAX)
        return access_refuse(job, HTTP_BAD_REQUEST, "a request may have at most 1,000 filters");
    for (size_t i = 0; i < filters->n_acls; i++) {
        if (!all && !filters->acls[i].principal && !filters->acls[i].name)
            return access_refuse(job, HTTP_BAD_REQUEST, "a filter must have a principal or a name, unless \"all\" is true");
        const char *mistake = ox_kafka_acl_check_delete(&job->call.request, &filters->acls[i]);
        if (mistake)
            return access_refuse(job, HTTP_CONFLICT, mistake);
    }
    return access_is_intact(job);
}

// DeleteAcls refuses to delete a copy only while its mirror forwards.
static void delete_warn_of_copies(struct access_job *job, const struct oxk_access_record *found)
{
    for (size_t i = 0; i < found->n_acls; i++)
        if (*found->acls[i].origin)
            admin_warn(job->r, "a mirror restores the ACLs that it has copied, for as long as it copies them; delete "
                               "them at the source too, or set mirror.acl.include to none");
}

static ox_step delete_answer(struct ox_seq *s)
{
    struct access_job *job = access_job_of(s);
    const struct oxk_delete_acls_response *response = job->call.request.response;
    struct oxk_access_record removed = {0};
    for (size_t i = 0; i < response->n_filter_results; i++) {
        const struct oxk_delete_acls_response_filter_result *result = &response->filter_results[i];
        if (!access_succeeded(job, result->error_code, result->error_message))
            return OX_FINISH(s, OX_OK);
        for (size_t j = 0; j < result->n_matching_acls; j++) {
            const struct oxk_delete_acls_response_matching_acl *m = &result->matching_acls[j];
            *OX_KAFKA_APPEND(job->arena, &removed, acls) = (struct oxk_access_record_acl){m->principal,
                                                                                          m->host,
                                                                                          m->resource_name,
                                                                                          m->resource_type,
                                                                                          m->pattern_type,
                                                                                          m->operation,
                                                                                          m->permission_type,
                                                                                          "",
                                                                                          NULL};
        }
    }
    acls_set_rows(job, &removed, false);
    return access_answer(job, "acls");
}

static ox_step delete_call(struct ox_seq *s)
{
    struct access_job *job = access_job_of(s);
    struct oxk_access_record filters = {0};
    json_t *list = NULL;
    int dry_run = 0, all = 0;
    if (!access_unpack(job, access_body(job), "{s:o, s?b, s?b}", "filters", &list, "dryRun", &dry_run, "all", &all) ||
        !change_read(job, list, &filters) || !delete_check(job, &filters, all))
        return OX_FINISH(s, OX_OK);
    struct oxk_access_record found = acls_select(job, &filters, false);
    delete_warn_of_copies(job, &found);
    if (dry_run) {
        acls_set_rows(job, &found, false);
        return access_answer(job, "acls");
    }
    struct oxk_delete_acls_request *request = access_alloc(job, sizeof *request);
    for (size_t i = 0; i < filters.n_acls; i++) {
        const struct oxk_access_record_acl *f = &filters.acls[i];
        *OX_KAFKA_APPEND(job->arena, request, filters) = (struct oxk_delete_acls_request_filter){
            f->resource, f->name, f->pattern, f->principal, f->host, f->operation, f->permission};
    }
    return access_call(job, OX_KAFKA_API_DELETE_ACLS, request, delete_answer);
}

void admin_acls_delete(struct admin_request *r)
{
    access_start(r, delete_call);
}
