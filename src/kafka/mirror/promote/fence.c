// fence.c - creates and deletes the fence's ACLs, and reads them back.
#include "kafka/mirror/promote/fence.h"

#include <stdio.h>
#include <string.h>

#include "client/kafka/security.h"
#include "kafka/acl/acl.h"
#include "kafka/mirror/promote/principal.h"

#define EVERYONE OX_ACL_USER_PREFIX OX_ACL_WILDCARD
#define SPREAD_NS (10 * OX_MS) // a broker shows a change a moment after the controller has made it
#define READS_MAX 200u

struct fencing {
    struct ox_seq seq;
    struct fence *fence;
    enum fence_verb verb;
    struct ox_source *source;
    struct plan *plan;
    char *principal; // the mirror's, or NULL
    struct principal_test test;
    struct ox_arena arena;
    struct oxk_create_acls_request create;
    struct oxk_delete_acls_request delete;
    struct ox_source_call call;
    unsigned reads;
    bool changed; // the source has been asked for the change
};

static ox_step fencing_change(struct ox_seq *s);
static ox_step fencing_read(struct ox_seq *s);

static struct fencing *fencing_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct fencing, seq);
}

bool fence_is_left_over(const struct planned_topic *t)
{
    return t->fence && t->state != TOPIC_PROMOTING && t->phase == PHASE_COPYING;
}

static bool fencing_concerns(const struct fencing *f, const struct planned_topic *t)
{
    return f->verb == FENCE_LOWER ? fence_is_left_over(t)
                                  : t->state == TOPIC_PROMOTING && (t->fence || f->verb == FENCE_PLAN);
}

static ox_step fencing_fail(struct fencing *f, enum ox_err err, const char *why)
{
    snprintf(f->fence->why, sizeof f->fence->why, "%s: %s",
             f->verb == FENCE_LOWER ? "the ACL that denies Write to " EVERYONE " cannot be removed at the source, so "
                                      "forwarded writes are held"
                                    : "the source cannot be fenced",
             why);
    return OX_FINISH(&f->seq, err);
}

static ox_step fencing_fail_with(struct fencing *f, int16_t error)
{
    if (f->call.op.err)
        return fencing_fail(f, f->call.op.err, f->call.why);
    if (error == OX_KAFKA_SECURITY_DISABLED)
        return fencing_fail(f, OX_E_UNSUPPORTED,
                            "it has no authorizer. Promote without --fence; later writes are still reported");
    return fencing_fail(f, OX_E_ACCESS,
                        error == OX_KAFKA_CLUSTER_AUTHORIZATION_FAILED
                            ? "the mirror's user needs Describe and Alter on the cluster"
                            : ox_kafka_error_name(error));
}

static ox_step fencing_call(struct fencing *f, enum ox_kafka_api_key key, const void *request, ox_step_fn next)
{
    ox_kafka_call_fini(&f->call.call);
    f->call = (struct ox_source_call){.key = key, .version_min = 1, .version_max = 3, .node = OX_SOURCE_ANY};
    ox_seq_bind(&f->seq, &f->call.op, "mirror.fence");
    ox_source_call(f->source, &f->call, request);
    return OX_WAIT(&f->seq, next);
}

// What the source's ACLs say about a topic.
enum coverage { COVERAGE_NONE, COVERAGE_SOME, COVERAGE_FENCE };

static enum coverage topic_coverage(const struct oxk_describe_acls_response *all, const char *topic)
{
    enum coverage found = COVERAGE_NONE;
    for (const struct oxk_describe_acls_response_resource *on = all->resources; on < all->resources + all->n_resources; on++) {
        if (!ox_acl_covers(&(struct oxk_access_record_acl){.name = on->resource_name, .pattern = on->pattern_type}, topic))
            continue;
        for (const struct oxk_describe_acls_response_acl *acl = on->acls; acl < on->acls + on->n_acls; acl++) {
            found = COVERAGE_SOME;
            if (on->pattern_type == OX_ACL_LITERAL && acl->permission_type == OX_ACL_DENY && acl->operation == OX_ACL_WRITE &&
                strcmp(acl->principal, EVERYONE) == 0 && strcmp(acl->host, OX_ACL_WILDCARD) == 0)
                return COVERAGE_FENCE;
        }
    }
    return found;
}

static ox_step fencing_tested(struct ox_seq *s)
{
    struct fencing *f = fencing_of(s);
    if (s->err)
        return fencing_fail(f, s->err, f->test.why);
    PLAN_EACH(f->plan, t) {
        if (!fencing_concerns(f, t) || t->fence != FENCE_ALLOW)
            continue;
        if (f->test.superuser) {
            t->fence = FENCE_DENY;
        } else if (!f->test.confirmed) {
            OX_CLEANUP(ox_free_ptr)
            char *why = ox_asprintf("%.150s has no ACL, so the fence must allow the mirror to read it, but the "
                                    "mirror's principal there is not %.100s. "
                                    "Set the mirror's property " OX_MIRROR_PRINCIPAL ", as in User:NAME",
                                    t->name, f->principal ? f->principal : "known");
            return fencing_fail(f, OX_E_UNSUPPORTED, why);
        }
    }
    return OX_FINISH(s, OX_OK);
}

// A topic without ACLs may be open to all, which its first ACL would end for the mirror too.
static ox_step fencing_plan(struct fencing *f, const struct oxk_describe_acls_response *all)
{
    bool allows = false;
    PLAN_EACH(f->plan, t) {
        if (!fencing_concerns(f, t))
            continue;
        enum coverage coverage = topic_coverage(all, t->name);
        t->fence = coverage == COVERAGE_FENCE ? FENCE_NONE : coverage == COVERAGE_SOME ? FENCE_DENY : FENCE_ALLOW;
        allows |= t->fence == FENCE_ALLOW;
    }
    if (!allows || !(f->plan->logs_in || ox_kv_find(&f->plan->config, OX_MIRROR_PRINCIPAL)))
        return OX_FINISH(&f->seq, OX_OK);
    ox_seq_bind(&f->seq, &f->test.op, "mirror.fence.principal");
    principal_test_start(&f->test, f->source, f->principal);
    return OX_WAIT(&f->seq, fencing_tested);
}

static ox_step fencing_judge(struct ox_seq *s)
{
    struct fencing *f = fencing_of(s);
    const struct oxk_describe_acls_response *all = f->call.call.response;
    if (s->err || all->error_code)
        return fencing_fail_with(f, s->err ? 0 : all->error_code);
    const char *named = ox_kv_find(&f->plan->config, OX_MIRROR_PRINCIPAL);
    if (!f->principal)
        f->principal = named ? ox_strdup(named) : ox_source_dup_principal(f->source, f->plan->logs_in);
    if (f->verb == FENCE_PLAN)
        return fencing_plan(f, all);
    PLAN_EACH(f->plan, t) {
        bool unfinished = f->verb == FENCE_LOWER && !t->unfenced_ms && !f->changed; // only the ALLOWs may be there
        if (!fencing_concerns(f, t) ||
            (!unfinished && (topic_coverage(all, t->name) == COVERAGE_FENCE) == (f->verb == FENCE_RAISE)))
            continue;
        if (!f->changed)
            return OX_GOTO(s, fencing_change);
        if (++f->reads == READS_MAX)
            return fencing_fail(f, OX_E_TIMEOUT, "it does not show the change. The mirror's user needs Alter on the cluster");
        return OX_SLEEP(s, SPREAD_NS, fencing_read);
    }
    return OX_FINISH(s, OX_OK);
}

static ox_step fencing_read(struct ox_seq *s)
{
    static const struct oxk_describe_acls_request topics = {OX_ACL_TOPIC, .pattern_type_filter = OX_ACL_ANY,
                                                            .operation = OX_ACL_ANY, .permission_type = OX_ACL_ANY};
    return fencing_call(fencing_of(s), OX_KAFKA_API_DESCRIBE_ACLS, &topics, fencing_judge);
}

static ox_step fencing_created(struct ox_seq *s)
{
    struct fencing *f = fencing_of(s);
    const struct oxk_create_acls_response *response = f->call.call.response;
    if (s->err)
        return fencing_fail_with(f, 0);
    for (size_t i = 0; i < response->n_results; i++)
        if (response->results[i].error_code)
            return fencing_fail_with(f, response->results[i].error_code);
    return OX_GOTO(s, fencing_read);
}

static void fencing_add(struct fencing *f, const char *topic, const char *principal, int8_t operation, int8_t permission)
{
    *OX_KAFKA_APPEND(&f->arena, &f->create, creations) = (struct oxk_create_acls_request_creation){
        OX_ACL_TOPIC, topic, OX_ACL_LITERAL, principal, OX_ACL_WILDCARD, operation, permission};
    *OX_KAFKA_APPEND(&f->arena, &f->delete, filters) = (struct oxk_delete_acls_request_filter){
        OX_ACL_TOPIC, topic, OX_ACL_LITERAL, principal, OX_ACL_WILDCARD, operation, permission};
}

static ox_step fencing_change(struct ox_seq *s)
{
    struct fencing *f = fencing_of(s);
    PLAN_EACH(f->plan, t) {
        if (!fencing_concerns(f, t))
            continue;
        if (t->fence == FENCE_ALLOW && f->principal) {
            fencing_add(f, t->name, f->principal, OX_ACL_READ, OX_ACL_ALLOW);
            fencing_add(f, t->name, f->principal, OX_ACL_DESCRIBE_CONFIGS, OX_ACL_ALLOW);
        }
        fencing_add(f, t->name, EVERYONE, OX_ACL_WRITE, OX_ACL_DENY);
    }
    f->changed = true;
    return f->verb == FENCE_RAISE ? fencing_call(f, OX_KAFKA_API_CREATE_ACLS, &f->create, fencing_created)
                                  : fencing_call(f, OX_KAFKA_API_DELETE_ACLS, &f->delete, fencing_read);
}

static ox_step fencing_start(struct ox_seq *s)
{
    struct fencing *f = fencing_of(s);
    if (f->verb == FENCE_PLAN && ox_kafka_login_is_iam(&f->plan->config))
        return fencing_fail(f, OX_E_UNSUPPORTED,
                            "MSK applies no ACLs to clients that log in with IAM. Promote without --fence, and then "
                            "deny kafka-cluster:WriteData in their policies");
    PLAN_EACH(f->plan, t)
        if (fencing_concerns(f, t))
            return OX_GOTO(s, fencing_read);
    return OX_FINISH(s, OX_OK);
}

static void fencing_done(struct ox_seq *s)
{
    struct fencing *f = fencing_of(s);
    ox_kafka_call_fini(&f->call.call);
    ox_arena_fini(&f->arena);
    ox_free(f->principal);
    ox_free(f);
}

void fence_start(struct fence *fence, enum fence_verb verb, struct ox_source *source, struct plan *plan)
{
    struct fencing *f = ox_malloc_raw(sizeof *f);
    *f = (struct fencing){.fence = fence, .verb = verb, .source = source, .plan = plan};
    ox_arena_init(&f->arena, SIZE_MAX);
    ox_seq_start_op(&f->seq, fence->op.loop, &fence->op, "mirror.fencing", fencing_start, fencing_done);
}
