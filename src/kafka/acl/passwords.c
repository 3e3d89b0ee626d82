// passwords.c - PBKDF2 takes milliseconds, and clients repeat a password in each connection. So results are cached.
#include "kafka/acl/passwords.h"

#include <string.h>

#include "kafka/acl/store.h"
#include "wire/sasl/scram.h"

#define QUEUED_MAX 256U
#define CACHED_MAX 4096U
#define CHECK_OF(at) CONTAINER_OR_NULL(at, struct check, node)

struct check {
    struct ox_map_node node;
    uint8_t fingerprint[32]; // a hash of the user, the password and the stored credentials
    struct ox_job job;
    struct ox_access *owner;
    struct ox_list waits;
    char *password; // until the job has run
    struct credential {
        enum ox_sasl_mechanism mechanism;
        int iterations;
        struct ox_str salt;
        uint8_t stored_key[OX_SCRAM_KEY_BYTES_MAX];
    } credentials[2];
    size_t count;
    bool known; // else the credentials are a decoy's
    bool matches;
};

// The credentials are copied, because the store may replace them while the job runs.
static struct check *check_new(struct ox_access *a, const char *user, const char *password)
{
    const struct oxk_access_record_credential *decoy = ox_access_decoy_find(a, user, OX_ACCESS_ANY_MECHANISM);
    struct check *check = ox_malloc(sizeof *check);
    *check = (struct check){.owner = a, .password = ox_strdup(password), .known = ox_access_has_password(a, user)};
    ox_list_init(&check->waits);
    OX_CLEANUP(ox_str_fini)
    struct ox_str all = {0};
    ox_str_addf(&all, "%d,%zu,%s", check->known, strlen(user), user);
    user = check->known || !decoy ? user : decoy->user;
    const struct oxk_access_record *record = ox_access_record_get(a, user);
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
    OX_ASSERT(ox_list_empty(&check->waits));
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
        check->matches = check->known && !difference;
    }
}

static void check_done(struct ox_op *op);

// The checks share the thread of TLS handshakes, which therefore wait for one check at most.
static void check_submit(struct check *check)
{
    struct ox_loop *loop = check->owner->tree.meta->loop;
    check->job = (struct ox_job){.run = check_run, .lane = OX_LANE_TLS};
    ox_op_init(&check->job.op, loop, check_done, "kafka.access.password");
    ox_job_submit(loop, &check->job);
}

static void checks_finish_close(struct ox_password_checks *all)
{
    checks_trim(&all->queued, 0);
    checks_trim(&all->cached, 0);
    ox_op_finish(all->close_op, OX_OK);
}

static void check_done(struct ox_op *op)
{
    struct check *check = CONTAINER_OF(op, struct check, job.op);
    struct ox_password_checks *all = &check->owner->passwords;
    if (all->close_op) {
        checks_finish_close(all);
        return;
    }
    check_drop_inputs(check);
    checks_trim(&all->cached, CACHED_MAX - 1);
    check_move(check, &all->queued, &all->cached);
    while (ox_map_count(&all->queued) && ox_list_empty(&CHECK_OF(ox_map_first(&all->queued))->waits))
        checks_trim(&all->queued, ox_map_count(&all->queued) - 1); // its clients have left
    if (ox_map_count(&all->queued))
        check_submit(CHECK_OF(ox_map_first(&all->queued)));
    OX_LIST_DRAIN(&check->waits, struct ox_password_wait, link, wait)
        wait->done(wait);
}

static enum ox_password_result check_await(struct check *check, struct ox_password_wait *wait)
{
    wait->list = &check->waits;
    ox_list_push_back(wait->list, &wait->link);
    return OX_PASSWORD_PENDING;
}

static enum ox_password_result check_queue(struct check *give_check, struct ox_password_wait *wait)
{
    struct ox_access *a = give_check->owner;
    struct ox_password_checks *all = &a->passwords;
    if (ox_map_count(&all->queued) >= QUEUED_MAX) {
        ox_log_limit(a->tree.meta->loop->log, "passwordChecks", QUEUED_MAX, "cached=%zu", ox_map_count(&all->cached));
        check_free(give_check);
        return OX_PASSWORD_BUSY;
    }
    ox_map_put(&all->queued, &give_check->node, give_check->fingerprint, sizeof give_check->fingerprint);
    if (ox_map_count(&all->queued) == 1)
        check_submit(give_check);
    return check_await(give_check, wait);
}

enum ox_password_result ox_password_check(struct ox_access *a, const char *user, const char *password,
                                          struct ox_password_wait *wait)
{
    struct ox_password_checks *all = &a->passwords;
    OX_ASSERT(!all->close_op);
    struct check *check = check_new(a, user, password);
    struct check *cached = CHECK_OF(ox_map_find(&all->cached, check->fingerprint, sizeof check->fingerprint));
    struct check *queued = CHECK_OF(ox_map_find(&all->queued, check->fingerprint, sizeof check->fingerprint));
    if (check->count && !cached && !queued)
        return check_queue(check, wait);
    check_free(check);
    if (queued)
        return check_await(queued, wait);
    if (!cached || !cached->matches)
        return OX_PASSWORD_WRONG;
    check_move(cached, &all->cached, &all->cached);
    return OX_PASSWORD_RIGHT;
}

bool ox_password_wait_pending(const struct ox_password_wait *wait)
{
    return ox_link_linked(&wait->link);
}

void ox_password_wait_stop(struct ox_password_wait *wait)
{
    if (ox_password_wait_pending(wait))
        ox_list_remove(wait->list, &wait->link);
}

void access_passwords_close(struct ox_access *a, struct ox_op *op)
{
    ox_op_begin(op);
    a->passwords.close_op = op;
    if (!ox_map_count(&a->passwords.queued))
        checks_finish_close(&a->passwords);
}
