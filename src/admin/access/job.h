// job.h - one request about ACLs, users or quotas. Private to this folder.
//
// A step that finishes without an error has answered the request, and so has a function that returns false.
#ifndef ADMIN_ACCESS_JOB_H
#define ADMIN_ACCESS_JOB_H

#include "admin/http/list.h"
#include "admin/rest/request.h"
#include "kafka/acl/store.h"
#include "kafka/server/local.h"

#define ACCESS_TEXT_BYTES_MAX 32767u // of a string in Kafka's protocol

struct access_job;

// Rows of an answer that are made while it is written, over several loop iterations.
struct access_rows {
    // A new row. The stored records may have changed since the last call.
    json_t *(*make)(struct access_job *job, const void *items, size_t i);
    const void *items; // live as long as the job
    size_t count;
    bool reads_store; // `make` does, so a node that is damaged meanwhile fails the answer
};

struct access_job {
    struct ox_seq seq;
    struct admin_request *r;
    struct ox_kafka *server;
    struct ox_kafka_local call;
    struct ox_arena *arena;           // lives as long as the job
    void *state;                      // for the steps
    struct principal_edit *principal; // private to principals.c
    json_t *rows;                     // of the answer
    struct access_rows lazy;          // if set, the answer has these instead of `rows`
    int64_t total, limit;             // of a list
    struct admin_list printing;       // private
    ox_step_fn first;                 // private
};

// Runs `first` once the Kafka front end has read what is stored.
void access_start(struct admin_request *r, ox_step_fn first);
// The job of a step.
struct access_job *access_job_of(struct ox_seq *s);
// Zeroed memory that lives as long as the job.
void *access_alloc(struct access_job *job, size_t size) __attribute__((returns_nonnull));
// Answers with an error, and returns false.
bool access_refuse(struct access_job *job, unsigned status, const char *reason);
// Like json_unpack, for an object that may have no other members. No value appears in the error.
bool access_unpack(struct access_job *job, json_t *object, const char *format, ...) OX_CHECKED;
// The body, or NULL if it is no object, which access_unpack accepts as a failure.
json_t *access_body(struct access_job *job);
// True unless a node of the ACLs and users is damaged.
bool access_is_intact(struct access_job *job) OX_CHECKED;

// Runs a Kafka handler, and then `next`, which finds the response in job->call.request.
ox_step access_call(struct access_job *job, enum ox_kafka_api_key key, const void *body, ox_step_fn next);
// True if a result of that handler is no error. `message` may be NULL.
bool access_succeeded(struct access_job *job, int code, const char *message) OX_CHECKED;
// Starts a change that Kafka has no API for, of which only `change` is set. The step then returns OX_WAIT.
void access_edit(struct access_job *job, struct ox_access_edit *e);
// In the next step: true if the change is stored.
bool access_edit_succeeded(struct access_job *job) OX_CHECKED;
// True if the client is a superuser.
bool access_require_superuser(struct access_job *job) OX_CHECKED;

// True if users can be changed.
bool access_users_are_open(struct access_job *job) OX_CHECKED;
// Likewise, and if a user can have this name.
bool access_user_check(struct access_job *job, const char *user) OX_CHECKED;
// A static sentence about why a user of this name may not work, or NULL.
const char *access_user_doubt(const struct access_job *job, const char *user);
// A stored user as a new JSON object.
json_t *access_user_describe(const struct access_job *job, const char *user);
// Likewise a credential, without its salt and keys.
json_t *access_credential_describe(const struct oxk_access_record_credential *c);
// "User:NAME" as JSON, or NULL for NULL.
json_t *access_principal_describe(const char *name);
// A static sentence about why a user cannot have a principal, which is given without "User:", or NULL.
const char *access_principal_fault(const struct access_job *job, const char *user, const char *name);
// A sentence that names the DENYs that a user escapes if its principal changes from `old` to `name`, or NULL if there
// are none. Either may be NULL. The sentence lives as long as the job.
const char *access_principal_refusal(struct access_job *job, const char *user, const char *old, const char *name);
// Checks and stores a user's principal. Both strings are borrowed. `next` must call access_principal_stored.
ox_step access_principal_store(struct access_job *job, const char *user, const char *principal, ox_step_fn next);
// True if the principal is stored, which it then logs.
bool access_principal_stored(struct access_job *job, const char *user) OX_CHECKED;

// A stored string as JSON, or NULL for NULL.
json_t *access_string(const char *text);
// Counts an entry of a list if one of its names, which may be NULL, has the `search`. True if it is within the `limit`.
bool access_list_admits(struct access_job *job, const char *name, const char *other_name);
// Answers with the rows of a list. `change` is what changing them needs, and `off` is NULL or why nobody can.
ox_step access_answer_list(struct access_job *job, const char *member, enum ox_acl_operation change, const char *off);
// Answers with the rows of a change.
ox_step access_answer(struct access_job *job, const char *member);

// The handlers of the routes, which docs/operate/kafka-security.md and docs/operate/kafka-quotas.md describe.
void admin_acls_list(struct admin_request *r);
void admin_acls_create(struct admin_request *r);
void admin_acls_adopt(struct admin_request *r);
void admin_acls_delete(struct admin_request *r);
void admin_users_list(struct admin_request *r);
void admin_users_set(struct admin_request *r);
void admin_users_delete(struct admin_request *r);
void admin_users_import(struct admin_request *r);
void admin_principals_set(struct admin_request *r);
void admin_principals_remove(struct admin_request *r);
void admin_quotas_list(struct admin_request *r);
void admin_quotas_usage(struct admin_request *r);
void admin_quotas_set(struct admin_request *r);
void admin_quotas_delete(struct admin_request *r);

#endif
