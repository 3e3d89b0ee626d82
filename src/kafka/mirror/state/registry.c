// registry.c - follows and changes the nodes of the plans.
#include "kafka/mirror/state/registry.h"

#include "kafka/acl/store.h"
#include "kafka/mirror/state/plan_cache.h"
#include "kafka/topics/catalog.h"
#include "kafka/topics/change.h"

#define ROOT "/oxbow/mirrors"
#define FIRST_READ_RETRY_NS (200 * OX_MS)
#define PASS_GAP_NS (50 * OX_MS) // a pass visits every partition, so a burst of events shares one

void mirrors_wake_at(struct ox_mirrors *m, uint64_t when_ns)
{
    uint64_t now = ox_now_ns(m->loop), due = OX_MAX(when_ns, m->passed_ns + PASS_GAP_NS);
    if (m->running && m->used && due != OX_FOREVER && (!ox_timer_started(&m->pass) || due < m->pass.due_ns))
        ox_timer_start(&m->pass, due > now ? due - now : 0);
}

void mirrors_wake(struct ox_mirrors *m)
{
    mirrors_wake_at(m, 0);
}

void mirror_explain_size(const struct ox_mirrors *m, const char *topic, int64_t bytes, struct ox_str *text)
{
    struct ox_ceiling ceiling = ox_kafka_topic_ceiling(m->server, topic);
    struct ox_ceiling_remedy remedy = ox_ceiling_remedy(ceiling, bytes);
    ox_str_addf(text, ", but the storage here takes %u. Raise %s to %lld on every %s", ceiling.bytes, remedy.setting,
                (long long)remedy.value, ceiling.cause == OX_CEILING_BOOKIE ? "bookie" : "broker");
    if (!remedy.is_enough)
        ox_str_adds(text, " for batches of up to 64 MiB, which is the most");
    if (ceiling.cause == OX_CEILING_FRAME)
        ox_str_adds(text, ", keep the bookies' nettyMaxFrameSizeBytes above it, and restart the brokers");
}

// ---- the view

struct viewed_mirror {
    struct mirror mirror;
    struct plan_cache cache;
};

static struct viewed_mirror *viewed_of(struct mirror *mirror)
{
    return CONTAINER_OF(mirror, struct viewed_mirror, mirror);
}

struct mirror *registry_find(const struct ox_mirrors *m, const char *name)
{
    struct ox_map_node *n = ox_map_find_str(&m->mirrors, name);
    return n && MIRROR_OF(n)->exists ? MIRROR_OF(n) : NULL;
}

// The catalog may still show a copy that has been deleted. No plan has such a copy, but an unusable plan may hide one.
static bool registry_is_taken(const struct ox_mirrors *m, const char *topic)
{
    const struct ox_kafka_topic *local = ox_kafka_topic_find(m->server, topic);
    if (!local || !local->mirror.read_only)
        return local != NULL;
    OX_MAP_EACH_OF(&m->mirrors, const struct mirror, node, mirror)
        if (mirror->exists && (!mirror->source || plan_find(&mirror->plan, topic)))
            return true;
    return false;
}

bool mirror_claims(const struct mirror *mirror, const char *topic)
{
    return plan_claims(&mirror->plan, topic) &&
           (plan_find(&mirror->plan, topic) ||
            !(mirror_name_check_added(mirror->all->server, topic) || registry_is_taken(mirror->all, topic)));
}

const char *mirror_explain_no_source(const struct mirror *mirror)
{
    if (mirror->plan.is_paused)
        return OX_MIRROR_PAUSED_TEXT;
    return "this broker cannot use the mirror's properties: see its log";
}

static struct mirror *mirror_get(struct ox_mirrors *m, const char *name)
{
    struct ox_map_node *n = ox_map_find_str(&m->mirrors, name);
    if (n)
        return MIRROR_OF(n);
    struct viewed_mirror *viewed = ox_malloc(sizeof *viewed);
    struct mirror *mirror = &viewed->mirror;
    *mirror = (struct mirror){.all = m, .name = ox_strdup(name)};
    ox_list_init(&mirror->row_waiters);
    ox_map_put_str(&m->mirrors, &mirror->node, mirror->name);
    return mirror;
}

static void mirror_disconnect(struct mirror *mirror)
{
    ox_source_close(mirror->source);
    ox_source_unref(mirror->source);
    mirror->source = NULL;
}

void registry_forget(struct mirror *mirror)
{
    ox_map_remove(&mirror->all->mirrors, &mirror->node);
    plan_fini(&mirror->plan);
    status_fini(&mirror->status);
    notes_fini(&mirror->coordinators);
    ox_free(mirror->name);
    plan_cache_fini(&viewed_of(mirror)->cache);
    ox_free(viewed_of(mirror));
}

// Before the catalog has been read, a local topic would look like one that the source may create.
static bool registry_claims(void *ctx, const char *name, const char *topic)
{
    const struct ox_mirrors *m = ctx;
    const struct mirror *mirror = registry_find(m, name);
    return mirror && ox_kafka_catalog_generation(m->server) > 0 && mirror_claims(mirror, topic);
}

// While a mirror forwards, its confined ALLOWs depend on its plan.
static void registry_tell_acls(struct ox_mirrors *m, struct ox_access *access)
{
    bool forwards = false;
    OX_MAP_EACH_OF(&m->mirrors, const struct mirror, node, mirror)
        forwards |= mirror->plan.forwards;
    if (forwards || access->claims)
        ox_auth_changed(m->shard->auth);
    access->claims = forwards && m->running ? registry_claims : NULL;
    access->claims_ctx = m;
}

// A plan that cannot be read stops the copying. Its topics stay read-only.
static void registry_changed(struct subtree *nodes, const char *key, const struct ox_meta_get *node)
{
    struct ox_mirrors *m = CONTAINER_OF(nodes, struct ox_mirrors, nodes);
    struct mirror *mirror = mirror_get(m, key);
    struct plan plan = {0};
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    enum ox_err err = node ? plan_cache_decode(&viewed_of(mirror)->cache, &plan, node->value) : OX_OK;
    PLAN_EACH(&plan, t) {
        if (mirror_name_check(t->name))
            err = OX_E_CORRUPT;
    }
    if (err)
        plan_fini(&plan);
    if (!plan_connects_alike(&plan, &mirror->plan) || plan.is_paused)
        mirror_disconnect(mirror);
    plan_fini(&mirror->plan);
    mirror->plan = plan;
    mirror->exists = node != NULL;
    if (node && !err && !mirror->source && !plan.is_paused)
        err = ox_source_new(m->server, &plan.config, plan.cluster_id, &mirror->source, &why);
    if (err)
        ox_error(m->log, "mirror.unusable", "mirror=%s error=%s reason=" OX_LOG_Q, key, ox_err_name(err), ox_str_get(&why));
    if (m->server->access)
        registry_tell_acls(m, m->server->access);
    m->plan_changed(mirror);
}

static ox_step first_read_start(struct ox_seq *s);

static ox_step first_read_check(struct ox_seq *s)
{
    bool running = CONTAINER_OF(s, struct ox_mirrors, first_read)->running;
    return s->err && running && !s->loop->dead ? OX_SLEEP(s, FIRST_READ_RETRY_NS, first_read_start) : OX_FINISH(s, OX_OK);
}

static ox_step first_read_start(struct ox_seq *s)
{
    struct ox_mirrors *m = CONTAINER_OF(s, struct ox_mirrors, first_read);
    ox_seq_bind(s, &m->first_sync, "mirror.registry.read");
    registry_sync(m, &m->first_sync);
    return OX_WAIT(s, first_read_check);
}

static void first_read_done(struct ox_seq *s, enum ox_err err)
{
    struct ox_kafka *k = CONTAINER_OF(s, struct ox_mirrors, first_read)->server;
    (void)err;
    ox_kafka_wake(k);
    ox_kafka_release(k);
}

void registry_start(struct ox_mirrors *m)
{
    m->nodes = (struct subtree){.meta = m->shard->meta, .path = ROOT, .depth = 1, .changed = registry_changed};
    ox_kafka_hold(m->server);
    ox_seq_start(&m->first_read, m->loop, "mirror.registry", first_read_start, first_read_done);
}

void registry_stop(struct ox_mirrors *m)
{
    if (m->server->access)
        m->server->access->claims = NULL;
    subtree_close(&m->nodes, NULL);
    ox_seq_wake(&m->first_read, OX_OK);
    OX_MAP_EACH_OF(&m->mirrors, struct mirror, node, mirror)
        mirror_disconnect(mirror);
}

void registry_sync(struct ox_mirrors *m, struct ox_op *op)
{
    if (m->running)
        subtree_sync(&m->nodes, op, "");
    else
        ox_op_complete(op, OX_E_SHUTDOWN);
}

struct ox_source *ox_mirror_source(struct ox_mirrors *m, const char *mirror)
{
    const struct mirror *found = registry_find(m, mirror);
    return found && found->source ? ox_source_ref(found->source) : NULL;
}

// ---- changing a plan

static enum ox_err update_decode(struct registry_update *u, struct plan *plan)
{
    struct mirror *mirror = registry_find(u->all, u->name);
    return mirror ? plan_cache_decode(&viewed_of(mirror)->cache, plan, u->node.value) : plan_decode(plan, u->node.value);
}

static enum ox_err update_edit(struct ox_meta_update *node)
{
    struct registry_update *u = CONTAINER_OF(node, struct registry_update, node);
    if (node->exists == u->creates)
        return u->creates ? OX_E_EXISTS : OX_E_NOT_FOUND;
    OX_CLEANUP(plan_fini)
    struct plan plan = {0};
    enum ox_err err = u->creates ? OX_OK : update_decode(u, &plan);
    bool forwarded = plan_has_forwarded(&plan);
    if (!err)
        err = u->edit(u, &plan);
    if (err)
        return err;
    plan_tidy(&plan, forwarded && !plan_has_forwarded(&plan) && !u->follows_source);
    homes_tidy(&plan);
    if (u->deletes)
        return ox_meta_update_delete(node);
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf value = plan_encode(&plan);
    return ox_buf_equal(value, node->value) ? OX_OK : ox_meta_update_put(node, ox_buf_ref(value));
}

// The change is stored, even if it could not be read back.
static void update_seen(struct ox_op *op)
{
    ox_op_finish(&CONTAINER_OF(op, struct registry_update, sync)->op, OX_OK);
}

static void update_written(struct ox_op *op)
{
    struct registry_update *u = CONTAINER_OF(op, struct registry_update, node.op);
    if (op->err)
        ox_op_finish(&u->op, op->err);
    else
        registry_sync(u->all, &u->sync);
}

void registry_update(struct ox_mirrors *m, struct registry_update *u)
{
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf(ROOT "/%s", u->name);
    ox_op_begin(&u->op);
    u->all = m;
    u->node.flags = u->routine ? OX_META_ROUTINE : 0;
    ox_op_init(&u->node.op, m->loop, update_written, "mirror.plan.update");
    ox_op_init(&u->sync, m->loop, update_seen, "mirror.registry.sync");
    ox_meta_update(m->shard->meta, &u->node, path, update_edit);
}
