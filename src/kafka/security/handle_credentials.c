// handle_credentials.c - DescribeUserScramCredentials and AlterUserScramCredentials. Both give one result for each user.
#include <stdlib.h>
#include <string.h>

#include "auth/service.h"
#include "base/encoding/json.h"
#include "kafka/security/permit.h"
#include "kafka/security/saving.h"
#include "kafka/security/security.h"
#include "kafka/server/audit.h"
#include "kafka/server/pacing.h"
#include "wire/sasl/scram.h"

#define USERS_MAX 10000u // in one change, because each is searched for in its node
#define NO_CREDENTIAL "This user has no such SCRAM credential."
#define REPEATED "The request names this user more than once."
#define PRIVILEGED "This user is a superuser or a proxy, or has a principal, so only a superuser can set its password."

// One user of either request.
struct item {
    const char *user;
    bool repeated;
    int8_t mechanism;
    const struct oxk_alter_user_scram_credentials_request_upsertion *upsertion; // NULL for a deletion
    bool missing;                                                               // there was nothing to delete
    int32_t old_iterations;                                                     // or 0
    bool refused; // the password would give the client rights that no ACL of the user shows
};

struct users {
    struct ox_access_edit edit;
    struct ox_kafka_request *r;
    struct item *items;
    size_t n_items;
};

static int item_compare(const void *left, const void *right)
{
    return strcmp(((const struct item *)left)->user, ((const struct item *)right)->user);
}

static void users_merge(struct users *u)
{
    size_t kept = 0;
    if (u->n_items)
        qsort(u->items, u->n_items, sizeof *u->items, item_compare);
    for (size_t i = 0; i < u->n_items; i++) {
        if (!kept || item_compare(&u->items[kept - 1], &u->items[i]) != 0) {
            u->items[kept++] = u->items[i];
            continue;
        }
        u->items[kept - 1].repeated = true;
        if (!ox_sasl_is_scram(u->items[i].mechanism)) // that mistake is reported first, whichever item has it
            u->items[kept - 1].mechanism = u->items[i].mechanism;
    }
    u->n_items = kept;
}

// ---- DescribeUserScramCredentials

static void describe_user(struct ox_kafka_request *r, const char *user, bool repeated)
{
    struct oxk_describe_user_scram_credentials_response *response = r->response;
    struct oxk_describe_user_scram_credentials_response_result *out = OX_KAFKA_APPEND(&r->arena, response, results);
    const struct ox_access *access = r->server->access;
    *out = (struct oxk_describe_user_scram_credentials_response_result){.user = user};
    for (int mechanism = OX_SASL_SCRAM_256; access && !repeated && mechanism <= OX_SASL_SCRAM_512; mechanism++) {
        const struct oxk_access_record_credential *c =
            ox_access_credential_find(&access->nodes[ox_access_node_of(user)].record, user, mechanism);
        if (c)
            *OX_KAFKA_APPEND(&r->arena, out, credential_infos) =
                (struct oxk_describe_user_scram_credentials_response_info){c->mechanism, c->iterations};
    }
    if (out->n_credential_infos)
        return;
    out->error_code = repeated ? OX_KAFKA_DUPLICATE_RESOURCE : OX_KAFKA_RESOURCE_NOT_FOUND;
    out->error_message =
        ox_kafka_printf(r, "%s: %.255s",
                        repeated ? "Cannot describe SCRAM credentials for the same user twice in a single request"
                                 : "Attempt to describe a user credential that does not exist",
                        user);
}

static int credential_compare(const void *left, const void *right)
{
    const struct oxk_access_record_credential *a = left, *b = right;
    int order = strcmp(a->user, b->user);
    return order ? order : a->mechanism - b->mechanism;
}

// A search for each user would walk its whole node.
static void describe_all(struct ox_kafka_request *r, const struct ox_access *access)
{
    struct oxk_describe_user_scram_credentials_response *response = r->response;
    struct oxk_describe_user_scram_credentials_response_result *out = NULL;
    struct oxk_access_record all = {};
    for (size_t node = 0; node < OX_ACCESS_NODES; node++)
        for (size_t i = 0; i < access->nodes[node].record.n_credentials; i++)
            *OX_KAFKA_APPEND(&r->arena, &all, credentials) = access->nodes[node].record.credentials[i];
    if (all.n_credentials)
        qsort(all.credentials, all.n_credentials, sizeof *all.credentials, credential_compare);
    for (size_t i = 0; i < all.n_credentials; i++) {
        const struct oxk_access_record_credential *c = &all.credentials[i];
        if (!out || strcmp(out->user, c->user) != 0) {
            out = OX_KAFKA_APPEND(&r->arena, response, results);
            *out = (struct oxk_describe_user_scram_credentials_response_result){.user = c->user};
        }
        *OX_KAFKA_APPEND(&r->arena, out, credential_infos) =
            (struct oxk_describe_user_scram_credentials_response_info){c->mechanism, c->iterations};
    }
}

static void handle_describe_credentials(struct ox_kafka_request *r)
{
    const struct oxk_describe_user_scram_credentials_request *request = r->body;
    const struct ox_access *access = r->server->access;
    struct users users = {0};
    for (size_t i = 0; i < request->n_users; i++)
        OX_KAFKA_APPEND(&r->arena, &users, items)->user = request->users[i].name;
    if (access && !request->n_users)
        describe_all(r, access);
    users_merge(&users);
    for (size_t i = 0; i < users.n_items; i++)
        describe_user(r, users.items[i].user, users.items[i].repeated);
    ox_kafka_reply(r);
}

// ---- AlterUserScramCredentials

#define RESULT(item, code, message) \
    ((struct oxk_alter_user_scram_credentials_response_result){(item)->user, (code), (message)})

static struct oxk_alter_user_scram_credentials_response_result alter_check(const struct ox_kafka *k, const struct item *item)
{
    const struct oxk_alter_user_scram_credentials_request_upsertion *in = item->upsertion;
    if (!k->access)
        return RESULT(item, OX_KAFKA_SECURITY_DISABLED, "Authentication is not enabled on this broker.");
    if (!*item->user)
        return RESULT(item, OX_KAFKA_UNACCEPTABLE_CREDENTIAL, "Username must not be empty");
    if (!ox_sasl_is_scram(item->mechanism))
        return RESULT(item, OX_KAFKA_UNSUPPORTED_SASL_MECHANISM, "Unknown SCRAM mechanism");
    if (item->repeated)
        return RESULT(item, OX_KAFKA_DUPLICATE_RESOURCE, REPEATED);
    if (in && (in->iterations < OX_SCRAM_ITERATIONS_MIN || in->iterations > OX_KAFKA_SCRAM_ITERATIONS_MAX))
        return RESULT(item, OX_KAFKA_UNACCEPTABLE_CREDENTIAL,
                      in->iterations < OX_SCRAM_ITERATIONS_MIN ? "Too few iterations" : "Too many iterations");
    if (in && (!in->salt.len || in->salt.len > OX_KAFKA_SCRAM_SALT_BYTES_MAX ||
               in->salted_password.len != ox_scram_key_bytes((enum ox_sasl_mechanism)in->mechanism)))
        return RESULT(item, OX_KAFKA_UNACCEPTABLE_CREDENTIAL, "The salt or the salted password has a wrong size.");
    return RESULT(item, OX_KAFKA_NONE, NULL);
}

// The salted password is enough to log in, so only the keys that derive from it are stored.
static void alter_user(struct ox_kafka_request *r, struct item *item, struct oxk_access_record *record)
{
    const struct oxk_alter_user_scram_credentials_request_upsertion *in = item->upsertion;
    struct oxk_access_record_credential *old = ox_access_credential_find(record, item->user, item->mechanism);
    item->missing = !old && !in;
    item->old_iterations = old ? old->iterations : 0;
    struct ox_auth *auth = r->server->shard->auth;
    bool is_privileged = ox_auth_is_superuser(auth, item->user) || ox_auth_is_proxy(auth, item->user) ||
                         ox_access_principal_find(record, item->user);
    item->refused = in && is_privileged &&
                    !ox_auth_check(auth, r->who, &(struct ox_auth_request){.action = OX_AUTH_SUPERUSER}, r->api->name);
    if (item->refused)
        return;
    if (old)
        *old = record->credentials[--record->n_credentials];
    if (!in)
        return;
    size_t size = in->salted_password.len;
    struct ox_scram_keys *keys = ox_kafka_alloc(r, 1, sizeof *keys);
    *keys = ox_scram_derive((enum ox_sasl_mechanism)in->mechanism, in->salted_password.data);
    *OX_KAFKA_APPEND(&r->arena, record, credentials) = (struct oxk_access_record_credential){
        in->name, in->mechanism, in->iterations, in->salt, ox_buf_static(keys->stored, size), ox_buf_static(keys->server, size)};
}

static void alter_apply(struct ox_access_edit *e, struct oxk_access_record *record)
{
    struct users *u = CONTAINER_OF(e, struct users, edit);
    const struct oxk_alter_user_scram_credentials_response *response = u->r->response;
    for (size_t i = 0; i < u->n_items; i++)
        if (!response->results[i].error_code && ox_access_node_of(u->items[i].user) == e->node)
            alter_user(u->r, &u->items[i], record);
}

static void alter_mark_unsaved(struct ox_kafka_request *r)
{
    struct oxk_alter_user_scram_credentials_response *response = r->response;
    for (size_t i = 0; i < response->n_results; i++)
        ox_kafka_mark_unsaved(&response->results[i].error_code, &response->results[i].error_message);
}

static void alter_audit(struct ox_kafka_request *r, const struct item *item, int16_t error)
{
    struct ox_audit_values values = {};
    if (!error)
        ox_audit_note(&values, NULL, ox_sasl_name((enum ox_sasl_mechanism)item->mechanism),
                      item->old_iterations ? json_sprintf("a password, %d iterations", item->old_iterations) : NULL,
                      item->upsertion ? json_sprintf("a new password, %d iterations", item->upsertion->iterations) : NULL);
    ox_kafka_audit(r, item->user, error, &values);
}

static void alter_report(struct ox_kafka_spread *s, size_t i)
{
    const struct users *u = s->request->state;
    const struct oxk_alter_user_scram_credentials_response *response = u->r->response;
    struct oxk_alter_user_scram_credentials_response_result *out = &response->results[i];
    const struct item *item = &u->items[i];
    if (!out->error_code && u->edit.op.err)
        *out = RESULT(item, OX_KAFKA_UNKNOWN_SERVER_ERROR, ox_access_error_text(u->edit.op.err));
    else if (item->refused)
        *out = RESULT(item, OX_KAFKA_CLUSTER_AUTHORIZATION_FAILED, PRIVILEGED);
    else if (item->missing)
        *out = RESULT(item, OX_KAFKA_RESOURCE_NOT_FOUND, NO_CREDENTIAL);
    alter_audit(u->r, item, out->error_code);
}

static void alter_reply(struct ox_kafka_request *r)
{
    const struct users *u = r->state;
    if (u->edit.op.err)
        ox_kafka_reply(r);
    else
        ox_kafka_reply_when_saved(r, alter_mark_unsaved);
}

static void alter_respond(struct ox_op *op)
{
    const struct users *u = CONTAINER_OF(op, struct users, edit.op);
    ox_kafka_spread(u->r, (struct ox_kafka_spread){u->n_items, alter_report, .end = alter_reply});
}

static void handle_alter_credentials(struct ox_kafka_request *r)
{
    const struct oxk_alter_user_scram_credentials_request *request = r->body;
    struct oxk_alter_user_scram_credentials_response *response = r->response;
    struct users *u = r->state = ox_kafka_alloc(r, 1, sizeof *u);
    *u = (struct users){{.arena = &r->arena, .change = alter_apply}, .r = r};
    struct item *item = OX_KAFKA_ARRAY(&r->arena, u, items, request->n_deletions + request->n_upsertions);
    for (size_t i = 0; i < request->n_deletions; i++)
        *item++ = (struct item){request->deletions[i].name, .mechanism = request->deletions[i].mechanism};
    for (size_t i = 0; i < request->n_upsertions; i++) {
        const struct oxk_alter_user_scram_credentials_request_upsertion *in = &request->upsertions[i];
        *item++ = (struct item){in->name, .mechanism = in->mechanism, .upsertion = in};
    }
    users_merge(u);
    int16_t refusal = ox_kafka_permit(r, OX_ACL_CLUSTER, NULL);
    const char *why = !refusal && u->n_items > USERS_MAX ? "A request can change at most 10,000 users." : NULL;
    if (why)
        refusal = OX_KAFKA_POLICY_VIOLATION;
    OX_KAFKA_ARRAY(&r->arena, response, results, u->n_items);
    for (size_t i = 0; i < u->n_items; i++) {
        response->results[i] = refusal ? RESULT(&u->items[i], refusal, why) : alter_check(r->server, &u->items[i]);
        u->edit.nodes |= 1U << ox_access_node_of(u->items[i].user);
    }
    ox_op_init(&u->edit.op, r->loop, alter_respond, "kafka.credentials");
    if (refusal || !r->server->access)
        ox_kafka_reply(r);
    else
        ox_access_edit(r->server->access, &u->edit);
}

static const struct ox_kafka_handler handlers[] = {
    {OX_KAFKA_API_DESCRIBE_USER_SCRAM_CREDENTIALS, .handle = handle_describe_credentials},
    {OX_KAFKA_API_ALTER_USER_SCRAM_CREDENTIALS, .handle = handle_alter_credentials},
};

const struct ox_kafka_service ox_kafka_credentials_service = {.handlers = handlers, .n_handlers = OX_COUNT(handlers)};
