// users.c - lists, creates, changes and deletes SCRAM users. Kafka's API changes one mechanism of a user in each call.
#include <stdlib.h>
#include <string.h>

#include "admin/access/job.h"
#include "admin/rest/warning.h"
#include "auth/service.h"
#include "base/sets/search.h"
#include "base/text.h"
#include "kafka/security/doubt.h"
#include "kafka/security/security.h"
#include "wire/sasl/scram.h"

#define BOTH_MECHANISMS (1U << OX_SASL_SCRAM_256 | 1U << OX_SASL_SCRAM_512)
#define OFF "SCRAM users cannot log in, and cannot be listed or changed, until you set authenticationEnabled to true"

struct change {
    const char *user, *password, *principal;
    json_int_t iterations; // 0: as before
    unsigned wanted, left; // a bit for each mechanism
    bool deleted;
    struct ox_job salting;
    uint64_t salt[4];
    uint8_t salted[OX_SCRAM_KEY_BYTES_MAX];
    struct oxk_alter_user_scram_credentials_request_upsertion upsertion;
    struct oxk_alter_user_scram_credentials_request_deletion deletion;
    struct oxk_alter_user_scram_credentials_request request;
};

static const struct oxk_access_record *user_record(const struct access_job *job, const char *user)
{
    return ox_access_record_get(job->server->access, user);
}

static unsigned user_mechanisms(const struct access_job *job, const char *user)
{
    unsigned found = 0;
    for (int mechanism = OX_SASL_SCRAM_256; mechanism <= OX_SASL_SCRAM_512; mechanism++)
        found |= ox_access_credential_find(user_record(job, user), user, mechanism) ? 1U << mechanism : 0;
    return found;
}

static size_t user_count_acls(const struct access_job *job, const char *user)
{
    const struct oxk_access_record *record = user_record(job, user);
    OX_CLEANUP(ox_free_ptr)
    char *principal = ox_asprintf(OX_ACL_USER_PREFIX "%s", user);
    size_t count = 0, at = OX_LOWER_BOUND(i, record->n_acls, strcmp(record->acls[i].principal, principal) < 0);
    for (; at < record->n_acls && strcmp(record->acls[at].principal, principal) == 0; at++)
        count += !count || ox_acl_compare(&record->acls[at], &record->acls[at - 1]);
    return count;
}

const char *access_user_doubt(const struct access_job *job, const char *user)
{
    const struct ox_kafka *k = job->server;
    const struct ox_auth *auth = k->shard->auth;
    bool has_sasl = false;
    for (size_t i = 0; i < k->listeners.count; i++)
        has_sasl |= k->listeners.items[i].sasl != OX_KAFKA_SASL_REFUSED;
    if (!has_sasl)
        return "no SCRAM user can log in until one of kafkaListeners uses SASL_SSL or SASL_PLAINTEXT";
    if (!ox_auth_authorizes(auth))
        return "every user may do everything until you set authorizationEnabled to true";
    if (ox_auth_is_proxy(auth, user))
        return "a role in proxyRoles cannot log in on a Kafka port; choose another name";
    if (ox_kafka_user_list_doubt(user))
        return ox_kafka_user_list_doubt(user);
    return ox_starts_with(user, OX_ACL_USER_PREFIX) ? "only ACLs put " OX_ACL_USER_PREFIX
                                                      " before a name; create the user without it"
                                                    : NULL;
}

json_t *access_credential_describe(const struct oxk_access_record_credential *c)
{
    return json_pack("{s:s, s:i}", "mechanism", ox_sasl_name((enum ox_sasl_mechanism)c->mechanism), "iterations",
                     c->iterations);
}

json_t *access_principal_describe(const char *name)
{
    return name ? json_sprintf(OX_ACL_USER_PREFIX "%s", name) : NULL;
}

// `keys` has at least the user's credentials.
static json_t *user_describe_with(const struct access_job *job, const char *user, const struct oxk_access_record *keys,
                                  unsigned mechanisms)
{
    const struct ox_auth *auth = job->server->shard->auth;
    const struct oxk_access_record *record = user_record(job, user);
    json_t *credentials = json_array();
    for (enum ox_sasl_mechanism mechanism = OX_SASL_SCRAM_256; mechanism <= OX_SASL_SCRAM_512; mechanism++) {
        const struct oxk_access_record_credential *c = ox_access_credential_find(keys, user, (int)mechanism);
        if (c && mechanisms & 1U << mechanism)
            json_array_append_new(credentials, access_credential_describe(c));
    }
    OX_CLEANUP(ox_principal_fini)
    struct ox_principal who = {.role = ox_strdup(user)};
    bool superuser = ox_auth_decide(auth, &who, &(struct ox_auth_request){.action = OX_AUTH_SUPERUSER}, NULL);
    const char *principal = ox_access_principal_find(record, user), *doubt = access_user_doubt(job, user);
    size_t acls = user_count_acls(job, user) + (principal ? user_count_acls(job, principal) : 0);
    if (!doubt && principal && !ox_access_credential_find(keys, user, OX_ACCESS_ANY_MECHANISM) &&
        !ox_passwords_have(ox_auth_config_get(auth)->passwords, user))
        doubt = "this user has no password; its principal applies to any other login with this name";
    return json_pack("{s:o, s:o, s:I, s:b, s:o*, s:s*}", "name", access_string(user), "credentials", credentials,
                     "acls", (json_int_t)acls, "superuser", superuser, "principal",
                     access_principal_describe(principal), "warning", doubt);
}

static json_t *user_describe(const struct access_job *job, const char *user, unsigned mechanisms)
{
    return user_describe_with(job, user, user_record(job, user), mechanisms);
}

json_t *access_user_describe(const struct access_job *job, const char *user)
{
    return user_describe(job, user, BOTH_MECHANISMS);
}

// ---- listing

static int credential_compare(const void *left, const void *right)
{
    const struct oxk_access_record_credential *a = left, *b = right;
    return strcmp(a->user, b->user);
}

// A user may have a principal and no credential.
static void list_add_users(struct access_job *job, const struct oxk_access_record *record, struct oxk_access_record *all)
{
    for (size_t i = 0; i < record->n_credentials; i++)
        *OX_KAFKA_APPEND(job->arena, all, credentials) = record->credentials[i];
    for (size_t i = 0; i < record->n_principals; i++)
        *OX_KAFKA_APPEND(job->arena, all, credentials) =
            (struct oxk_access_record_credential){.user = record->principals[i].user};
}

struct listed_user {
    const char *name;
    struct oxk_access_record keys; // only the names, mechanisms and iterations of its credentials
};

static json_t *list_describe(struct access_job *job, const void *users, size_t i)
{
    const struct listed_user *user = (const struct listed_user *)users + i;
    return user_describe_with(job, user->name, &user->keys, BOTH_MECHANISMS);
}

// Copies what the rows need, because a search for each user's credentials would walk its whole node.
static void list_set_rows(struct access_job *job, const struct oxk_access_record *sorted)
{
    struct listed_user *users = access_alloc(job, (sorted->n_credentials + 1) * sizeof *users), *user = NULL;
    job->lazy = (struct access_rows){.make = list_describe, .items = users, .reads_store = true};
    for (size_t i = 0; i < sorted->n_credentials; i++) {
        const struct oxk_access_record_credential *c = &sorted->credentials[i];
        if (!i || credential_compare(c, c - 1)) {
            bool is_listed = access_list_admits(job, c->user, ox_auth_find_principal(job->server->shard->auth, c->user));
            user = is_listed ? &users[job->lazy.count++] : NULL;
            if (user)
                user->name = ox_kafka_strdup(&job->call.request, c->user);
        }
        if (user && ox_sasl_is_scram(c->mechanism))
            *OX_KAFKA_APPEND(job->arena, &user->keys, credentials) = (struct oxk_access_record_credential){
                .user = user->name, .mechanism = c->mechanism, .iterations = c->iterations};
    }
}

static ox_step list_answer(struct ox_seq *s)
{
    struct access_job *job = access_job_of(s);
    const struct ox_access *access = job->server->access;
    struct oxk_access_record all = {0};
    if (!access_is_intact(job))
        return OX_FINISH(s, OX_OK);
    for (size_t node = 0; access && node < OX_ACCESS_NODES; node++)
        list_add_users(job, &access->nodes[node].record, &all);
    if (all.n_credentials)
        qsort(all.credentials, all.n_credentials, sizeof *all.credentials, credential_compare);
    list_set_rows(job, &all);
    return access_answer_list(job, "users", OX_ACL_ALTER, access ? NULL : OFF);
}

void admin_users_list(struct admin_request *r)
{
    access_start(r, list_answer);
}

// ---- what the changes share

bool access_users_are_open(struct access_job *job)
{
    return job->server->access ? access_is_intact(job) : access_refuse(job, HTTP_CONFLICT, OFF);
}

bool access_user_check(struct access_job *job, const char *user)
{
    if (!*user || strlen(user) > ACCESS_TEXT_BYTES_MAX)
        return access_refuse(job, HTTP_BAD_REQUEST,
                             *user ? "a user's name may have at most 32,767 bytes" : "the user's name is empty");
    return access_users_are_open(job) && admin_name_is_text(job->r, user);
}

// `mechanism` may be NULL.
static bool change_init(struct access_job *job, struct change *c, const char *mechanism)
{
    job->state = c;
    c->user = job->r->segments[job->r->count - 1];
    c->wanted = c->left = mechanism ? 1U << ox_sasl_find(mechanism) : BOTH_MECHANISMS;
    if (!access_user_check(job, c->user))
        return false;
    return !(c->wanted & ~BOTH_MECHANISMS) ||
           access_refuse(job, HTTP_BAD_REQUEST, "the mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512");
}

static int8_t change_take_mechanism(struct change *c)
{
    int mechanism = __builtin_ctz(c->left);
    c->left &= c->left - 1;
    return (int8_t)mechanism;
}

static const struct oxk_alter_user_scram_credentials_response_result *change_result(const struct access_job *job)
{
    const struct oxk_alter_user_scram_credentials_response *response = job->call.request.response;
    return response->results;
}

// ---- setting a password

static ox_step set_salt(struct ox_seq *s);

static ox_step set_stored(struct ox_seq *s)
{
    struct access_job *job = access_job_of(s);
    const struct change *c = job->state;
    if (!access_succeeded(job, change_result(job)->error_code, change_result(job)->error_message))
        return OX_FINISH(s, OX_OK);
    if (c->left)
        return OX_GOTO(s, set_salt);
    json_t *user = user_describe(job, c->user, BOTH_MECHANISMS);
    if (ox_json_text(user, "warning"))
        admin_warn(job->r, ox_json_text(user, "warning"));
    if (user_mechanisms(job, c->user) & ~c->wanted)
        admin_warn(job->r, "the user's other mechanism keeps its password; name no mechanism to change both");
    admin_json(job->r, HTTP_OK, user);
    return OX_FINISH(s, OX_OK);
}

static ox_step set_call(struct ox_seq *s)
{
    struct change *c = access_job_of(s)->state;
    c->request = (struct oxk_alter_user_scram_credentials_request){.upsertions = &c->upsertion, .n_upsertions = 1};
    return access_call(access_job_of(s), OX_KAFKA_API_ALTER_USER_SCRAM_CREDENTIALS, &c->request, set_stored);
}

static void salting_run(struct ox_job *salting)
{
    struct change *c = CONTAINER_OF(salting, struct change, salting);
    ox_scram_salt((enum ox_sasl_mechanism)c->upsertion.mechanism, c->password, c->upsertion.salt,
                  c->upsertion.iterations, c->salted);
}

static ox_step set_salt(struct ox_seq *s)
{
    struct access_job *job = access_job_of(s);
    struct change *c = job->state;
    int8_t mechanism = change_take_mechanism(c);
    const struct oxk_access_record_credential *old =
        ox_access_credential_find(user_record(job, c->user), c->user, mechanism);
    int32_t iterations = old ? old->iterations : OX_SCRAM_ITERATIONS_MIN;
    for (size_t i = 0; i < OX_COUNT(c->salt); i++)
        c->salt[i] = ox_loop_random(s->loop);
    c->upsertion = (struct oxk_alter_user_scram_credentials_request_upsertion){
        c->user, mechanism, c->iterations ? (int32_t)c->iterations : iterations, ox_buf_static(c->salt, sizeof c->salt),
        ox_buf_static(c->salted, ox_scram_key_bytes((enum ox_sasl_mechanism)mechanism))};
    c->salting = (struct ox_job){.run = salting_run, .lane = OX_LANE_POOL};
    ox_seq_bind(s, &c->salting.op, "kafka.user.salt");
    ox_job_submit(s->loop, &c->salting);
    return OX_THEN(s, set_call);
}

// The principal comes first, so that no client logs in before a DENY on it holds.
static ox_step set_principal_stored(struct ox_seq *s)
{
    struct access_job *job = access_job_of(s);
    const struct change *c = job->state;
    return access_principal_stored(job, c->user) ? OX_GOTO(s, set_salt) : OX_FINISH(s, OX_OK);
}

static ox_step set_check(struct ox_seq *s)
{
    struct access_job *job = access_job_of(s);
    struct admin_request *r = job->r;
    struct change *c = access_alloc(job, sizeof *c);
    const char *mechanism = NULL;
    if (!access_unpack(job, access_body(job), "{s:s, s?s, s?I, s?s}", "password", &c->password, "mechanism", &mechanism,
                       "iterations", &c->iterations, "principal", &c->principal) ||
        !change_init(job, c, mechanism))
        return OX_FINISH(s, OX_OK);
    unsigned existing = user_mechanisms(job, c->user);
    bool creates = strcmp(r->route->method, "PUT") == 0;
    if (existing && !mechanism)
        c->wanted = c->left = existing;
    if (!*c->password)
        admin_fail(r, HTTP_BAD_REQUEST, "the password is empty");
    else if (c->iterations && (c->iterations < OX_SCRAM_ITERATIONS_MIN || c->iterations > OX_KAFKA_SCRAM_ITERATIONS_MAX))
        admin_fail(r, HTTP_BAD_REQUEST, "iterations must be from %d to %d", OX_SCRAM_ITERATIONS_MIN,
                   OX_KAFKA_SCRAM_ITERATIONS_MAX);
    else if (creates && existing)
        admin_fail(r, HTTP_CONFLICT, "the user %s already exists; 'oxbowctl users update' changes its password", c->user);
    else if (!creates && !existing)
        admin_fail(r, HTTP_NOT_FOUND, "there is no SCRAM user %s; 'oxbowctl users create' adds one", c->user);
    if (r->answered)
        return OX_FINISH(s, OX_OK);
    return c->principal ? access_principal_store(job, c->user, c->principal, set_principal_stored) : OX_GOTO(s, set_salt);
}

void admin_users_set(struct admin_request *r)
{
    access_start(r, set_check);
}

// ---- deleting

static ox_step delete_call(struct ox_seq *s);

// Each mechanism is tried, because this broker may not have seen another one's change yet.
static ox_step delete_stored(struct ox_seq *s)
{
    struct access_job *job = access_job_of(s);
    struct change *c = job->state;
    int code = change_result(job)->error_code;
    if (code != OX_KAFKA_RESOURCE_NOT_FOUND && !access_succeeded(job, code, change_result(job)->error_message))
        return OX_FINISH(s, OX_OK);
    c->deleted |= !code;
    if (c->left)
        return OX_GOTO(s, delete_call);
    if (c->deleted)
        admin_json(job->r, HTTP_OK, json_incref(json_array_get(job->rows, 0)));
    else
        admin_fail(job->r, HTTP_NOT_FOUND, "there is no SCRAM user %s%s; 'oxbowctl users list' lists the users",
                   c->user, c->wanted == BOTH_MECHANISMS ? "" : " with this mechanism");
    return OX_FINISH(s, OX_OK);
}

static ox_step delete_call(struct ox_seq *s)
{
    struct change *c = access_job_of(s)->state;
    c->deletion = (struct oxk_alter_user_scram_credentials_request_deletion){c->user, change_take_mechanism(c)};
    c->request = (struct oxk_alter_user_scram_credentials_request){.deletions = &c->deletion, .n_deletions = 1};
    return access_call(access_job_of(s), OX_KAFKA_API_ALTER_USER_SCRAM_CREDENTIALS, &c->request, delete_stored);
}

static ox_step delete_check(struct ox_seq *s)
{
    struct access_job *job = access_job_of(s);
    struct change *c = access_alloc(job, sizeof *c);
    if (!change_init(job, c, admin_query(job->r, "mechanism")))
        return OX_FINISH(s, OX_OK);
    json_array_append_new(job->rows, user_describe(job, c->user, c->wanted));
    return OX_GOTO(s, delete_call);
}

void admin_users_delete(struct admin_request *r)
{
    access_start(r, delete_check);
}
