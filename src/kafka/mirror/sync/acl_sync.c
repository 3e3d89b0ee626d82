// acl_sync.c - replaces a mirror's own ACLs with those that the source has now.
#include <string.h>

#include "base/log/printable.h"
#include "kafka/acl/store.h"
#include "kafka/mirror/sync/rights.h"
#include "kafka/mirror/sync/sync.h"
#include "kafka/security/doubt.h"
#include "kafka/topics/catalog.h"

#define NOTES_MAX 100u
#define NOTE_BYTES_MAX 400u // of the text of its ACL

struct acl_sync {
    struct ox_seq seq;
    struct ox_kafka *server;
    struct ox_mirror_sync *sync;
    struct ox_source_call describe;
    struct ox_arena arena;
    struct oxk_access_record wanted;
    struct oxk_access_record broad; // those of `wanted` that allow something on a prefix of topics or on all
    struct ox_map own_topics;       // a set of names: the topics that no mirror has copied
    struct ox_access_edit edit;
};

// The ACLs of a topic that is paused or has failed over are left as they are, except for a DENY that limits a
// copied ALLOW. Those of a name that would be forwarded decide who may create it.
static bool acl_is_in_scope(const struct acl_sync *a, const struct oxk_access_record_acl *acl)
{
    if (acl->resource != OX_ACL_TOPIC)
        return acl->resource == OX_ACL_GROUP || acl->resource == OX_ACL_TRANSACTIONAL_ID;
    const struct mirror *mirror = registry_find(a->server->mirrors, a->sync->mirror);
    if (mirror && !plan_find(&mirror->plan, acl->name) && mirror_claims(mirror, acl->name))
        return true;
    for (struct ox_map_node *n = ox_map_first(&a->sync->topics); n && acl->pattern == OX_ACL_PREFIXED; n = ox_map_next(n))
        if (ox_acl_covers(acl, CONTAINER_OF(n, struct ox_mirror_sync_topic, node)->name))
            return true;
    for (size_t i = 0; acl->permission == OX_ACL_DENY && i < a->broad.n_acls; i++)
        if (ox_acl_covers(&a->broad.acls[i], acl->name))
            return true;
    return ox_acl_covers(acl, "") || ox_map_find_str(&a->sync->topics, acl->name);
}

// The fence of a promotion must not stop the clients here.
static bool acl_is_fence(const struct acl_sync *a, const struct oxk_access_record_acl *acl)
{
    const struct mirror *mirror = registry_find(a->server->mirrors, a->sync->mirror);
    const struct planned_topic *t = mirror ? plan_find(&mirror->plan, acl->name) : NULL;
    if (!t || !t->fence || acl->resource != OX_ACL_TOPIC || acl->pattern != OX_ACL_LITERAL)
        return false;
    return acl->permission == OX_ACL_ALLOW
               ? t->fence == FENCE_ALLOW
               : acl->operation == OX_ACL_WRITE && strcmp(acl->principal, OX_ACL_USER_PREFIX OX_ACL_WILDCARD) == 0;
}

static bool acl_is_wanted(const struct acl_sync *a, const struct oxk_access_record_acl *acl)
{
    if (ox_acl_check(acl) || !acl_is_in_scope(a, acl) || acl_is_fence(a, acl))
        return false;
    const char *fields[] = {ox_acl_resource_name(acl->resource), acl->name, ox_acl_operation_name(acl->operation),
                            acl->permission == OX_ACL_DENY ? "DENY" : "ALLOW", acl->principal};
    return ox_acl_rules_match(&a->sync->filters->acls, fields) &&
           !ox_acl_rules_match(&a->sync->filters->acls_exclude, fields);
}

// "User:app" for "User:CN=app,O=Example". NULL if the principal is not a certificate's subject.
static const char *principal_of_subject(struct ox_arena *arena, const char *principal)
{
    const char *p = strstr(principal, ":CN=");
    p = p ? p : strstr(principal, ",CN=");
    if (!p)
        return NULL;
    OX_CLEANUP(ox_str_fini)
    struct ox_str name = {0};
    ox_str_adds(&name, OX_ACL_USER_PREFIX);
    for (p += strlen(",CN="); !strchr(",+", *p); p++) {
        p += *p == '\\' && p[1];
        ox_str_add(&name, p, 1);
    }
    return strcmp(name.data, OX_ACL_USER_PREFIX OX_ACL_WILDCARD) != 0 ? ox_arena_strndup(arena, name.data, name.len) : NULL;
}

static bool acl_is_broad(const struct oxk_access_record_acl *acl)
{
    return acl->permission == OX_ACL_ALLOW && acl->resource == OX_ACL_TOPIC &&
           (acl->pattern == OX_ACL_PREFIXED || ox_acl_covers(acl, ""));
}

// A proxy knows only a certificate's common name, which a DENY must therefore reach too.
static void sync_want(struct acl_sync *a, struct oxk_access_record_acl acl)
{
    bool denies = acl.permission == OX_ACL_DENY;
    *OX_KAFKA_APPEND(&a->arena, &a->wanted, acls) = acl;
    if (acl_is_broad(&acl))
        *OX_KAFKA_APPEND(&a->arena, &a->broad, acls) = acl;
    acl.principal = denies ? principal_of_subject(&a->arena, acl.principal) : NULL;
    if (acl.principal)
        *OX_KAFKA_APPEND(&a->arena, &a->wanted, acls) = acl;
}

static void sync_select(struct acl_sync *a, const struct oxk_describe_acls_response *response, int permission)
{
    for (size_t i = 0; i < response->n_resources; i++) {
        const struct oxk_describe_acls_response_resource *on = &response->resources[i];
        for (const struct oxk_describe_acls_response_acl *in = on->acls; in < on->acls + on->n_acls; in++) {
            struct oxk_access_record_acl acl = {in->principal,    in->host,      on->resource_name,   on->resource_type,
                                                on->pattern_type, in->operation, in->permission_type, a->sync->mirror};
            if (acl.permission == permission && acl_is_wanted(a, &acl))
                sync_want(a, acl);
        }
    }
}

static void sync_replace(struct ox_access_edit *e, struct oxk_access_record *record)
{
    const struct acl_sync *a = CONTAINER_OF(e, struct acl_sync, edit);
    size_t kept = 0;
    for (size_t i = 0; i < record->n_acls; i++)
        if (strcmp(record->acls[i].origin, a->sync->mirror) != 0 || !acl_is_in_scope(a, &record->acls[i]))
            record->acls[kept++] = record->acls[i];
    record->n_acls = kept;
    for (size_t i = 0; i < a->wanted.n_acls; i++)
        if (ox_access_node_of_acl(&a->wanted.acls[i]) == e->node)
            *OX_KAFKA_APPEND(e->arena, record, acls) = a->wanted.acls[i];
}

static ox_step sync_report(struct acl_sync *a, const char *error, const char *skipped)
{
    struct ox_mirror_acls_report *report = &a->sync->status->acls;
    report->at_ms = (int64_t)ox_wall_ms(a->seq.loop);
    report->synced = error ? 0 : (int64_t)a->wanted.n_acls;
    status_set_text(&report->error, error);
    status_set_text(&report->skipped, skipped);
    return OX_FINISH(&a->seq, error ? OX_E_IO : OX_OK);
}

// A sentence if an ALLOW on a prefix or on all topics opens one that no mirror has copied, or else NULL.
static char *acl_explain_reach(const struct acl_sync *a, const struct oxk_access_record_acl *acl)
{
    if (!acl_is_broad(acl))
        return NULL;
    OX_MAP_EACH_OF(&a->own_topics, const struct note, node, topic)
        if (ox_acl_covers(acl, topic->name))
            return ox_asprintf("it also opens topics that are not from the source, such as %s. To prevent that, list "
                               "it in " OX_MIRROR_ACLS_EXCLUDE,
                               topic->name);
    return NULL;
}

// The log gets only what the last report lacks.
static void sync_note(const struct acl_sync *a, const struct oxk_access_record_acl *acl, struct ox_map *notes)
{
    const char *doubt = ox_kafka_acl_doubt(a->server->shard->auth, acl);
    OX_CLEANUP(ox_free_ptr)
    char *reach = acl_explain_reach(a, acl);
    doubt = doubt ? doubt : reach;
    if (!doubt)
        return;
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    OX_CLEANUP(ox_str_fini)
    struct ox_str name = {0};
    ox_acl_format(acl, &text);
    ox_printable_add(&name, text.data, OX_MIN(text.len, NOTE_BYTES_MAX));
    if (!a->sync->dry_run && !notes_last(&a->sync->status->acls.notes, name.data))
        ox_kafka_acl_warn(a->server->shard->log, acl, doubt);
    notes_add(notes, name.data, doubt);
}

// The DENYs matter most, and are the last of `wanted`.
static ox_step sync_stored(struct ox_seq *s)
{
    struct acl_sync *a = CONTAINER_OF(s, struct acl_sync, seq);
    if (s->err)
        return sync_report(a, ox_access_error_text(s->err), NULL);
    for (const struct ox_kafka_topic *t = NULL; a->broad.n_acls && (t = ox_kafka_topic_next(a->server, t));)
        if (!t->mirror.run && plan_may_select(t->name))
            notes_add(&a->own_topics, t->name, "");
    struct ox_map notes = {0};
    for (size_t i = a->wanted.n_acls; i > 0 && ox_map_count(&notes) < NOTES_MAX; i--)
        sync_note(a, &a->wanted.acls[i - 1], &notes);
    notes_move(&a->sync->status->acls.notes, &notes);
    return sync_report(a, NULL, NULL);
}

static ox_step sync_store(struct ox_seq *s)
{
    struct acl_sync *a = CONTAINER_OF(s, struct acl_sync, seq);
    const struct oxk_describe_acls_response *response = a->describe.call.response;
    if (s->err)
        return sync_report(a, a->describe.why, NULL);
    if (response->error_code == OX_KAFKA_SECURITY_DISABLED)
        return sync_report(a, NULL, "the source has no authorizer");
    if (response->error_code == OX_KAFKA_CLUSTER_AUTHORIZATION_FAILED)
        return sync_report(a, "the mirror's user needs DESCRIBE on the source cluster", NULL);
    if (response->error_code)
        return sync_report(a, ox_kafka_error_name(response->error_code), NULL);
    sync_select(a, response, OX_ACL_ALLOW);
    sync_select(a, response, OX_ACL_DENY);
    if (a->sync->dry_run) {
        rights_add(a->sync->rights, &a->wanted);
        return OX_GOTO(s, sync_stored);
    }
    a->edit = (struct ox_access_edit){.arena = &a->arena, .change = sync_replace};
    ox_seq_bind(s, &a->edit.op, "mirror.acls.store");
    ox_access_edit(a->server->access, &a->edit);
    return OX_WAIT(s, sync_stored);
}

static ox_step sync_describe(struct ox_seq *s)
{
    static const struct oxk_describe_acls_request everything = {OX_ACL_ANY, .pattern_type_filter = OX_ACL_ANY,
                                                                .operation = OX_ACL_ANY, .permission_type = OX_ACL_ANY};
    struct acl_sync *a = CONTAINER_OF(s, struct acl_sync, seq);
    if (!ox_auth_authorizes(a->server->shard->auth) && !a->sync->dry_run)
        return sync_report(a, NULL, "authorizationEnabled is false");
    if (!a->sync->filters->acls.count)
        return sync_report(a, NULL, OX_MIRROR_ACLS_INCLUDE " selects nothing");
    a->describe = (struct ox_source_call){
        .key = OX_KAFKA_API_DESCRIBE_ACLS, .version_min = 1, .version_max = 3, .node = OX_SOURCE_ANY};
    ox_seq_bind(s, &a->describe.op, "mirror.acls.describe");
    ox_source_call(a->sync->source, &a->describe, &everything);
    return OX_WAIT(s, sync_store);
}

static void sync_done(struct ox_seq *s)
{
    struct acl_sync *a = CONTAINER_OF(s, struct acl_sync, seq);
    ox_kafka_call_fini(&a->describe.call);
    ox_arena_fini(&a->arena);
    notes_fini(&a->own_topics);
    ox_free(a);
}

void ox_kafka_sync_acls(struct ox_kafka *k, struct ox_mirror_sync *sync)
{
    struct acl_sync *a = ox_malloc_raw(sizeof *a);
    *a = (struct acl_sync){.server = k, .sync = sync};
    ox_arena_init(&a->arena, SIZE_MAX);
    ox_seq_start_op(&a->seq, a->server->shard->loop, &sync->op, "mirror.acls", sync_describe, sync_done);
}
