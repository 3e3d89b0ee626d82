// coordinator.c - decides when a round runs, and discovers topics.
#include "kafka/mirror/control/coordinator.h"

#include "kafka/topics/catalog.h"

#define RETRY_NS OX_SEC
#define PATIENCE_NS (5 * OX_SEC)         // how long a failover waits for each answer of the source
#define SILENT_PATIENCE_NS (300 * OX_MS) // likewise, if the source has failed before
#define DETOUR_PATIENCE_NS OX_SEC        // likewise at each further address
#define DETOURS_MAX 2u
#define SYNC_PATIENCE_NS OX_SEC // how long a new topic waits for the syncs of a round

// ---- discovery

struct discovery {
    struct ox_mirror_change change;
    struct coordinator *coordinator;
    struct ox_kv names;
    struct ox_map skipped; // notes
};

static void discovery_done(struct ox_op *op)
{
    struct discovery *d = CONTAINER_OF(op, struct discovery, change.op);
    for (size_t i = 0; i < d->names.count; i++) {
        const struct ox_mirror_item *item = &d->change.topics[i];
        if (op->err || item->err)
            notes_add(&d->skipped, item->name, item->err ? item->why : d->change.why);
    }
    notes_move(&d->coordinator->mirror->status.skipped_topics, &d->skipped);
    d->coordinator->discovering = false;
    mirrors_wake(d->coordinator->mirror->all);
    ox_kv_fini(&d->names);
    ox_free(d->change.topics);
    ox_free(d);
}

// A name that the plan does not select can be created here first, and at the source later.
static void mirror_note_twin(const struct mirror *mirror, const char *name, struct ox_map *skipped)
{
    static const char why[] =
        "both clusters have a topic of this name, so its clients do not see each other's records. "
        "Move them all to one cluster, or list the name in " OX_MIRROR_TOPICS_EXCLUDE;
    const struct ox_kafka_topic *local = ox_kafka_topic_find(mirror->all->server, name);
    if (!mirror->plan.forwards || !local || local->mirror.run || !plan_may_select(name) ||
        plan_find(&mirror->plan, name) || ox_patterns_test(&mirror->plan.filters.topics_exclude, name).is_yes)
        return;
    if (!notes_last(&mirror->status.skipped_topics, name))
        ox_warn(mirror->all->log, "mirror.topic.split", "mirror=%s topic=%s reason=" OX_LOG_Q, mirror->name, name, why);
    notes_add(skipped, name, why);
}

void coordinator_discover(struct coordinator *c, const struct oxk_metadata_response *listing)
{
    struct ox_kv names = {0};
    struct ox_map skipped = {0};
    if (c->discovering)
        return;
    for (size_t i = 0; i < listing->n_topics; i++) {
        const char *name = listing->topics[i].name;
        if (name && plan_selects(&c->mirror->plan, name))
            ox_kv_add(&names, name, "");
        else if (name)
            mirror_note_twin(c->mirror, name, &skipped);
    }
    if (names.count == 0) {
        notes_move(&c->mirror->status.skipped_topics, &skipped);
        return;
    }
    struct discovery *d = ox_malloc(sizeof *d);
    *d = (struct discovery){{.verb = OX_MIRROR_ADD, .mirror = c->mirror->name, .n_topics = names.count}, c, names, {0}};
    notes_move(&d->skipped, &skipped);
    d->change.topics = ox_calloc(names.count, sizeof *d->change.topics);
    for (size_t i = 0; i < names.count; i++)
        d->change.topics[i].name = names.pairs[i].key;
    c->discovering = true;
    ox_op_init(&d->change.op, c->round.loop, discovery_done, "mirror.discover");
    ox_mirror_change(c->mirror->all, &d->change);
}

// ---- rounds

static void coordinator_disconnect(struct coordinator *c)
{
    ox_source_close(c->source);
    ox_source_unref(c->source);
    ox_source_unref(c->model);
    c->source = c->model = NULL;
}

static void coordinator_connect(struct coordinator *c)
{
    struct mirror *mirror = c->mirror;
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    if (!c->source && mirror->source &&
        ox_source_new(mirror->all->server, &mirror->plan.config, mirror->plan.cluster_id, &c->source, &why) == OX_OK)
        c->model = ox_source_ref(mirror->source);
}

// When a failover stops waiting for the source's answer, or OX_FOREVER.
static uint64_t coordinator_patience_end(const struct coordinator *c)
{
    if (!c->source || !c->asked_ns)
        return OX_FOREVER;
    uint64_t patience = c->detour ? DETOUR_PATIENCE_NS : c->silent ? SILENT_PATIENCE_NS : PATIENCE_NS;
    PLAN_EACH(&c->mirror->plan, t)
        if (t->phase == PHASE_STOPPING || t->phase == PHASE_RELEASED)
            return OX_MAX(c->asked_ns, ox_source_answered_ns(c->source)) + patience;
    return OX_FOREVER;
}

void coordinator_note_asking(struct coordinator *c)
{
    c->asked_ns = ox_now_ns(c->round.loop);
    mirrors_wake_at(c->mirror->all, coordinator_patience_end(c));
}

// One silent broker must not cancel the final sync.
static void coordinator_interrupt(struct coordinator *c)
{
    struct ox_source *former = ox_source_ref(c->source);
    coordinator_disconnect(c);
    coordinator_connect(c);
    c->asked_ns = 0;
    c->detour = c->source && ox_source_take_over(c->source, former) && c->detours++ < DETOURS_MAX;
    ox_source_unref(former);
}

static void coordinator_resume(struct coordinator *c, enum ox_err err)
{
    c->after_ns = err ? ox_now_ns(c->round.loop) + RETRY_NS : 0;
    c->changed |= err != OX_OK;
    ox_kafka_release(c->mirror->all->server);
    coordinator_advance(c->mirror);
}

static void coordinator_round_done(struct ox_op *op)
{
    coordinator_resume(CONTAINER_OF(op, struct coordinator, round), op->err);
}

// When topics are to be created beside a round that the source's group coordinators hold up, or OX_FOREVER.
static uint64_t coordinator_creation_due(const struct coordinator *c)
{
    if (!c->syncing_ns || !c->mirror->source || ox_op_pending(&c->creation))
        return OX_FOREVER;
    PLAN_EACH(&c->mirror->plan, t)
        if (t->phase == PHASE_ADDING)
            return OX_MAX(c->syncing_ns, c->created_ns) + SYNC_PATIENCE_NS;
    return OX_FOREVER;
}

void coordinator_note_syncing(struct coordinator *c)
{
    c->syncing_ns = ox_now_ns(c->round.loop);
    mirrors_wake_at(c->mirror->all, coordinator_creation_due(c));
}

static void coordinator_advance_creation(struct coordinator *c, struct ox_state_log *log)
{
    uint64_t due_ns = log ? coordinator_creation_due(c) : OX_FOREVER;
    if (ox_now_ns(c->round.loop) < due_ns) {
        mirrors_wake_at(c->mirror->all, due_ns);
        return;
    }
    ox_kafka_hold(c->mirror->all->server);
    round_start_creation(c, log);
}

static void coordinator_creation_done(struct ox_op *op)
{
    struct coordinator *c = CONTAINER_OF(op, struct coordinator, creation);
    c->creating = false;
    c->created_ns = ox_now_ns(op->loop);
    ox_kafka_release(c->mirror->all->server);
    coordinator_advance(c->mirror);
}

static void coordinator_loaded(struct ox_op *op)
{
    struct coordinator *c = CONTAINER_OF(op, struct coordinator, state.op);
    if (!op->err)
        ox_topic_put(c->state.log->topic);
    coordinator_resume(c, op->err);
}

static struct coordinator *coordinator_new(struct mirror *mirror)
{
    struct coordinator *c = mirror->coordinator = ox_malloc(sizeof *c);
    c->mirror = mirror;
    c->released_ns = ox_now_ns(mirror->all->loop);
    ox_op_init(&c->round, mirror->all->loop, coordinator_round_done, "mirror.round");
    ox_op_init(&c->creation, mirror->all->loop, coordinator_creation_done, "mirror.creation");
    ox_op_init(&c->state.op, mirror->all->loop, coordinator_loaded, "mirror.state.get");
    return c;
}

static void coordinator_free(struct coordinator *c)
{
    status_fini(&c->mirror->status);
    group_snapshot_free(&c->deferred);
    notes_fini(&c->missing);
    notes_fini(&c->continued);
    notes_fini(&c->settled);
    if (c->left_behind.registry)
        ox_metric_fini(&c->left_behind);
    c->mirror->coordinator = NULL;
    ox_free(c);
}

void coordinator_advance(struct mirror *mirror)
{
    struct ox_mirrors *m = mirror->all;
    int32_t partition = ox_state_partition(mirror->name);
    enum ox_owner_state owner = OX_OWNER_REMOTE;
    if (m->running && mirror->plan.cluster_id)
        owner = ox_owner_check(&m->shard->owners, &m->logs.names[partition]).state;
    bool ours = owner == OX_OWNER_LOCAL || owner == OX_OWNER_NONE;
    if (!ours && !mirror->coordinator)
        return;
    struct coordinator *c = mirror->coordinator ? mirror->coordinator : coordinator_new(mirror);
    struct ox_state_log *log = ours ? ox_state_find(&m->logs, partition) : NULL;
    uint64_t now = ox_now_ns(m->loop);
    if (!log || c->model != mirror->source)
        coordinator_disconnect(c);
    else if (now >= coordinator_patience_end(c))
        coordinator_interrupt(c);
    mirrors_wake_at(m, coordinator_patience_end(c));
    coordinator_advance_creation(c, log);
    if (ox_op_pending(&c->round) || ox_op_pending(&c->state.op) || c->creating)
        return;
    uint64_t due_ns = !log || c->changed ? c->after_ns : OX_MAX(c->after_ns, c->refresh_ns);
    if (!ours && !c->discovering && !c->watching && !ox_op_pending(&c->creation)) {
        coordinator_free(c);
        mirrors_wake(m); // a deleted mirror can be forgotten now
    } else if (ours && now < due_ns) {
        mirrors_wake_at(m, due_ns);
    } else if (ours) {
        ox_kafka_hold(m->server);
        c->changed = !log;
        coordinator_connect(c);
        if (log)
            round_start(c, log);
        else
            ox_state_get(&m->logs, &c->state, partition);
    }
}

void coordinator_wake(struct mirror *mirror)
{
    if (mirror->coordinator)
        mirror->coordinator->changed = true;
    coordinator_advance(mirror);
}
