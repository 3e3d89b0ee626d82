// passwords.c - HTTP repeats the password in each request, and PBKDF2 takes milliseconds. So results are cached.
#include "admin/registry/passwords.h"

#include <string.h>

#include "kafka/security/security.h"
#include "wire/sasl/scram.h"

#define QUEUED_MAX 256U
#define CACHED_MAX 4096U
#define CHECK_OF(at) CONTAINER_OR_NULL(at, struct check, node)

struct check {
    struct ox_map_node node;
    uint8_t fingerprint[32]; // a hash of the password and the stored credentials
    struct ox_job job;
    struct admin_passwords *owner;
    char *password; // until the job has run
    struct credential {
        enum ox_sasl_mechanism mechanism;
        int iterations;
        struct ox_str salt;
        uint8_t stored_key[OX_SCRAM_KEY_BYTES_MAX];
    } credentials[2];
    size_t count;
    bool matches;
};

// The credentials are copied, because the store may replace them while the job runs.
static struct check *check_new(struct admin_passwords *p, const char *user, const char *password)
{
    const struct oxk_access_record *record = &p->admin->kafka->access->nodes[ox_access_node_of(user)].record;
    struct check *check = ox_malloc(sizeof *check);
    *check = (struct check){.owner = p, .password = ox_strdup(password)};
    OX_CLEANUP(ox_str_fini)
    struct ox_str all = {0};
    for (enum ox_sasl_mechanism mechanism = OX_SASL_SCRAM_256; mechanism <= OX_SASL_SCRAM_512; mechanism++) {
        const struct oxk_access_record_credential *stored = ox_access_credential_find(record, user, (int)mechanism);
        if (!stored)
            continue;
        struct credential *c = &check->credentials[check->count++];
        *c = (struct credential){mechanism, .iterations = stored->iterations};
        ox_str_add(&c->salt, stored->salt.data, stored->salt.len);
        OX_ASSERT(stored->stored_key.len <= sizeof c->stored_key);
        memcpy(c->stored_key, stored->stored_key.data, stored->stored_key.len);
        ox_str_addf(&all, "%d,%zu,", c->iterations, c->salt.len);
        ox_str_add(&all, ox_str_get(&c->salt), c->salt.len);
        ox_str_add(&all, c->stored_key, sizeof c->stored_key);
    }
    if (check->count)
        ox_scram_salt(OX_SASL_SCRAM_256, password, ox_buf_static(all.data, all.len), 1, check->fingerprint);
    return check;
}

static void check_drop_inputs(struct check *check)
{
    ox_free(check->password);
    check->password = NULL;
    while (check->count)
        ox_str_fini(&check->credentials[--check->count].salt);
}

static void check_free(struct check *check)
{
    check_drop_inputs(check);
    ox_free(check);
}

static void check_move(struct check *check, struct ox_map *from, struct ox_map *to)
{
    ox_map_remove(from, &check->node);
    ox_map_put(to, &check->node, check->fingerprint, sizeof check->fingerprint);
}

static void checks_trim(struct ox_map *checks, size_t count)
{
    while (ox_map_count(checks) > count) {
        struct check *oldest = CHECK_OF(ox_map_first(checks));
        ox_map_remove(checks, &oldest->node);
        check_free(oldest);
    }
}

static void check_run(struct ox_job *job)
{
    struct check *check = CONTAINER_OF(job, struct check, job);
    for (const struct credential *c = check->credentials; c < check->credentials + check->count && !check->matches; c++) {
        uint8_t salted[OX_SCRAM_KEY_BYTES_MAX];
        ox_scram_salt(c->mechanism, check->password, ox_buf_static(c->salt.data, c->salt.len), c->iterations, salted);
        struct ox_scram_keys keys = ox_scram_derive(c->mechanism, salted);
        int difference = 0;
        for (size_t i = 0; i < sizeof keys.stored; i++) // in constant time
            difference |= keys.stored[i] ^ c->stored_key[i];
        check->matches = !difference;
    }
}

static void check_done(struct ox_op *op);

// The checks share the thread of TLS handshakes, which therefore wait for one check at most.
static void passwords_run_next(struct admin_passwords *p)
{
    struct http_server *server = &p->admin->http;
    struct check *check = CHECK_OF(ox_map_first(&p->queued));
    server->login_job_runs = check && !server->draining;
    if (!server->login_job_runs)
        return;
    check->job = (struct ox_job){.run = check_run, .lane = OX_LANE_TLS};
    ox_op_init(&check->job.op, server->loop, check_done, "admin.registry.password");
    ox_job_submit(server->loop, &check->job);
}

static void check_done(struct ox_op *op)
{
    struct check *check = CONTAINER_OF(op, struct check, job.op);
    struct admin_passwords *p = check->owner;
    check_drop_inputs(check);
    checks_trim(&p->cached, CACHED_MAX - 1);
    check_move(check, &p->queued, &p->cached);
    passwords_run_next(p);
    http_server_resume_logins(&p->admin->http, check);
}

static enum admin_password_verdict passwords_queue(struct admin_passwords *p, struct check *give_check, const void **ret_job)
{
    bool full = ox_map_count(&p->queued) >= QUEUED_MAX;
    if (full)
        ox_log_limit(p->admin->http.log, "passwordChecks", QUEUED_MAX, "cached=%zu", ox_map_count(&p->cached));
    if (full || p->admin->http.draining) {
        check_free(give_check);
        return ADMIN_PASSWORD_BUSY;
    }
    ox_map_put(&p->queued, &give_check->node, give_check->fingerprint, sizeof give_check->fingerprint);
    if (!p->admin->http.login_job_runs)
        passwords_run_next(p);
    *ret_job = give_check;
    return ADMIN_PASSWORD_PENDING;
}

enum admin_password_verdict admin_passwords_check(struct admin_passwords *p, const char *user, const char *password,
                                                  const void **ret_job)
{
    struct check *check = check_new(p, user, password);
    struct check *cached = CHECK_OF(ox_map_find(&p->cached, check->fingerprint, sizeof check->fingerprint));
    struct check *queued = CHECK_OF(ox_map_find(&p->queued, check->fingerprint, sizeof check->fingerprint));
    if (check->count && !cached && !queued)
        return passwords_queue(p, check, ret_job);
    check_free(check);
    if (queued) {
        *ret_job = queued;
        return ADMIN_PASSWORD_PENDING;
    }
    if (!cached || !cached->matches)
        return ADMIN_PASSWORD_WRONG;
    check_move(cached, &p->cached, &p->cached);
    return ADMIN_PASSWORD_RIGHT;
}

void admin_passwords_fini(struct admin_passwords *p)
{
    OX_ASSERT(!p->admin->http.login_job_runs);
    checks_trim(&p->queued, 0);
    checks_trim(&p->cached, 0);
}
