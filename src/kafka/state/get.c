// get.c - creating an internal topic and loading its partitions, on request and in the background.
#include "broker/catalog/partitions.h"
#include "broker/core/load_failures.h"
#include "kafka/state/state_log_int.h"

#define LOAD_RETRY_NS (5 * OX_SEC)

struct state_getting {
    struct ox_seq seq;
    struct ox_state_logs *logs;
    struct ox_list waiters;
    int32_t partition;
    bool may_create;
    struct ox_partitions_get count;
    struct ox_partitions_create create;
    struct ox_partitions_update grow;
    struct ox_topic_get topic;
};

static struct state_getting *getting_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct state_getting, seq);
}

static ox_step getting_loaded(struct ox_seq *s)
{
    struct state_getting *g = getting_of(s);
    return OX_FINISH(s, state_log_of_topic(g->topic.topic) ? OX_OK : OX_E_CONFLICT);
}

static ox_step getting_count(struct ox_seq *s);

static ox_step getting_create(struct state_getting *g)
{
    g->create = (struct ox_partitions_create){.partitions = OX_STATE_PARTITIONS, .by_broker = true};
    ox_seq_bind(&g->seq, &g->create.op, "state.create");
    ox_partitions_create(g->logs->shard, &g->create, &g->logs->base);
    return OX_WAIT(&g->seq, getting_count);
}

// Another partition's load may have grown the topic meanwhile.
static ox_step getting_grown(struct ox_seq *s)
{
    if (s->err == OX_E_BUSY)
        s->err = OX_OK;
    return OX_GOTO(s, getting_count);
}

// Stored by earlier releases: a topic that a client has created with too few partitions.
static ox_step getting_grow(struct state_getting *g)
{
    g->grow = (struct ox_partitions_update){.partitions = OX_STATE_PARTITIONS, .by_broker = true};
    ox_seq_bind(&g->seq, &g->grow.op, "state.grow");
    ox_partitions_update(g->logs->shard, &g->grow, &g->logs->base);
    return OX_WAIT(&g->seq, getting_grown);
}

static ox_step getting_load(struct ox_seq *s)
{
    struct state_getting *g = getting_of(s);
    if (s->err == OX_E_TOPIC_NOT_FOUND && g->may_create && !g->create.partitions)
        return getting_create(g);
    if (s->err == OX_E_NAMESPACE_NOT_FOUND && !g->may_create)
        return OX_FINISH(s, OX_E_TOPIC_NOT_FOUND);
    bool too_few = !s->err && g->count.partitions > 0 && g->count.partitions < OX_STATE_PARTITIONS;
    if (too_few && g->may_create && !g->grow.partitions)
        return getting_grow(g);
    if (s->err || g->count.partitions < OX_STATE_PARTITIONS)
        return OX_FINISH(s, s->err ? s->err : OX_E_CONFLICT);
    g->topic.create = true;
    ox_seq_bind(s, &g->topic.op, "state.topic");
    ox_topic_get(g->logs->shard, &g->topic, &g->logs->names[g->partition]);
    return OX_THEN(s, getting_loaded);
}

static ox_step getting_count(struct ox_seq *s)
{
    struct state_getting *g = getting_of(s);
    if (s->err && s->err != OX_E_EXISTS)
        return OX_FINISH(s, s->err);
    g->count = (struct ox_partitions_get){0};
    ox_seq_bind(s, &g->count.op, "state.partitions");
    ox_partitions_get(g->logs->shard, &g->count, &g->logs->base);
    return OX_WAIT(s, getting_load);
}

static void get_finish(struct ox_state_get *g, struct ox_state_log *log, enum ox_err err)
{
    g->log = log;
    if (log)
        ox_topic_hold(log->topic);
    ox_op_finish(&g->op, err);
}

// A name that is taken matters only once a client needs the coordinator.
static void getting_report(const struct state_getting *g, enum ox_err err)
{
    static const char taken[] =
        "a client has taken the name of this internal topic: delete the topic that the log names";
    struct ox_state_logs *logs = g->logs;
    if (err == OX_E_CONFLICT && !g->may_create)
        return;
    if (err == OX_E_CONFLICT)
        ox_warn(logs->shard->log, "state.name_taken", "topic=%s advice=" OX_LOG_Q,
                g->topic.topic ? g->topic.topic->name.full : logs->base.full, "a client has created this topic, but the broker needs its name: delete it with `oxbowctl topics delete --force`");
    load_failures_note_coordinator(logs->shard, logs->names[g->partition].full, err, err == OX_E_CONFLICT ? taken : NULL);
}

static void getting_done(struct ox_seq *s, enum ox_err err)
{
    struct state_getting *g = getting_of(s);
    struct ox_state_logs *logs = g->logs;
    getting_report(g, err);
    struct ox_state_log *log = err ? NULL : &state_log_of_topic(g->topic.topic)->pub;
    for (struct ox_link *l; (l = ox_list_pop_front(&g->waiters));)
        get_finish(CONTAINER_OF(l, struct ox_state_get, op.link), log, err);
    if (g->topic.topic)
        ox_topic_put(g->topic.topic);
    logs->getting[g->partition] = NULL;
    logs->load_after_ns[g->partition] = err && err != OX_E_NOT_OWNER ? ox_now_ns(s->loop) + LOAD_RETRY_NS : 0;
    shard_work_end(logs->shard);
    ox_free(g);
}

static struct state_getting *getting_start(struct ox_state_logs *logs, int32_t partition)
{
    if (logs->getting[partition])
        return logs->getting[partition];
    struct state_getting *g = logs->getting[partition] = ox_malloc_raw(sizeof *g);
    *g = (struct state_getting){.logs = logs, .partition = partition};
    ox_list_init(&g->waiters);
    shard_work_begin(logs->shard);
    ox_seq_start(&g->seq, logs->shard->loop, "state.get", getting_count, getting_done);
    return g;
}

void ox_state_get(struct ox_state_logs *logs, struct ox_state_get *g, int32_t partition)
{
    ox_op_begin(&g->op);
    struct ox_state_log *log = ox_state_find(logs, partition);
    if (log || logs->shard->state != OX_SHARD_RUNNING) {
        get_finish(g, log, log ? OX_OK : OX_E_SHUTDOWN);
        return;
    }
    struct state_getting *getting = getting_start(logs, partition);
    getting->may_create |= !g->existing;
    ox_list_push_back(&getting->waiters, &g->op.link);
}

bool ox_state_logs_load(struct ox_state_logs *logs)
{
    struct ox_shard *sh = logs->shard;
    bool settled = true;
    for (int32_t i = 0; i < OX_STATE_PARTITIONS; i++) {
        enum ox_owner_state owner = ox_owner_check(&sh->owners, &logs->names[i]).state;
        if (logs->loaded[i] || owner == OX_OWNER_REMOTE)
            continue;
        settled = false;
        if (sh->state == OX_SHARD_RUNNING && owner != OX_OWNER_MOVING && ox_now_ns(sh->loop) >= logs->load_after_ns[i])
            getting_start(logs, i);
    }
    return settled;
}
