// groups.c - reads the offsets of groups, then the ends of all written-back partitions, and commits the offsets at the
// source once it has reached those ends. An application that continues there thus finds the output for all input that
// it has committed.
#include "base/encoding/crc32c.h"
#include "kafka/groups/model/offsets.h"
#include "kafka/mirror/back/back.h"
#include "kafka/mirror/back/back_int.h"
#include "kafka/mirror/relay/route.h"
#include "kafka/topics/catalog.h"

#define POSITIONS_NS (500 * OX_MS) // between two questions for the positions
#define RENEWAL_NS (3600 * OX_SEC) // Kafka deletes offsets that nobody has committed for offsets.retention.minutes

// A demotion copies the offsets itself.
static bool topic_takes_offsets(const struct planned_topic *t)
{
    return plan_writes_back(t) && !t->demoting;
}

// ---- on each broker

// Adds {"group", "topics": [{"name", "run", "commits": [[partition, offset, metadata]]}]}, unless it has no commits.
static void group_list_offsets(const struct group *g, const struct plan *plan, json_t *groups)
{
    json_auto_t *topics = json_array();
    OX_MAP_EACH_OF(&g->topics, const struct offset_topic, by_name, topic) {
        const struct planned_topic *t = plan_find(plan, topic->name);
        if (!topic_takes_offsets(t) || !ox_kafka_uuid_equal(t->id, topic->id))
            continue;
        json_auto_t *commits = json_array();
        OX_MAP_EACH_OF(&topic->partitions, struct offset_partition, by_index, p) {
            const struct oxk_offsets_record_commit *commit = offset_committed(p);
            if (commit && offset_is_local(commit) && p->index < t->partitions)
                json_array_append_new(commits, json_pack("[i, I, o]", p->index, (json_int_t)commit->offset,
                                                         ox_json_string(commit->metadata)));
        }
        if (json_array_size(commits))
            json_array_append_new(
                topics, json_pack("{s:s, s:I, s:O}", "name", t->name, "run", (json_int_t)t->run, "commits", commits));
    }
    if (json_array_size(topics))
        json_array_append_new(groups, json_pack("{s:s, s:O}", "group", g->r.group_id, "topics", topics));
}

static void mirror_list_offsets(const struct mirror *mirror, json_t *groups)
{
    for (int32_t i = 0; i < OX_STATE_PARTITIONS; i++) {
        const struct ox_state_log *log = ox_state_find(&mirror->all->server->groups->coordinator.logs, i);
        if (!log)
            continue;
        OX_MAP_EACH_OF(&((const struct group_table *)log->state)->groups, const struct group, by_id, g)
            if (g->r.type != GROUP_SHARE && plan_filters_group(&mirror->plan.filters, g->r.group_id))
                group_list_offsets(g, &mirror->plan, groups);
    }
}

static char *partition_dup_name(const struct planned_topic *t, int32_t partition)
{
    return ox_asprintf("%s-%d", t->name, partition);
}

// A stored position is no evidence: the applications may have continued at the source while this cluster was down.
static void worker_list_positions(const struct worker *w, json_t *partitions)
{
    OX_MAP_EACH_OF(&w->copies, const struct copy, node, c) {
        if (!c->writer || !(writer_is_in_step(c->writer) || back_has_stopped(&c->row)))
            continue;
        OX_CLEANUP(ox_free_ptr)
        char *name = partition_dup_name(c->planned, c->row.partition);
        json_array_append_new(partitions,
                              json_pack("{s:s, s:I, s:I, s:b}", "name", name, "position", (json_int_t)c->row.end, "end",
                                        (json_int_t)c->partition->end, "stopped", back_has_stopped(&c->row)));
    }
}

static void back_serve(void *server, struct ox_peer_request *request, const json_t *args)
{
    const struct ox_kafka *k = server;
    const struct mirror *mirror = k->serving ? registry_find(k->mirrors, ox_json_text_or(args, "mirror", "")) : NULL;
    request->result = json_array();
    if (mirror && ox_json_true(args, "offsets"))
        mirror_list_offsets(mirror, request->result);
    else if (mirror && mirror->worker)
        worker_list_positions(mirror->worker, request->result);
    ox_op_finish(&request->op, OX_OK);
}

const struct ox_peer_service ox_mirror_back_service = {"mirror-write-back", back_serve};

// ---- on the mirror's coordinator, last step first

struct group_copy {
    struct ox_seq seq;
    struct back_task *task;
    struct mirror *mirror;
    struct ox_peer_call brokers;
    json_t *groups; // those whose offsets have changed, each with its "digest"
    json_t *ends;   // by the partition's name: the end that its owner told first
    size_t at;
    struct ox_arena arena;
    struct oxk_offset_commit_request request;
    struct routed_call commit;
};

static struct group_copy *group_copy_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct group_copy, seq);
}

static bool groups_are_ours(const struct group_copy *g)
{
    return g->mirror->all->running && ox_state_find(&g->mirror->all->logs, ox_state_partition(g->mirror->name));
}

static int16_t commit_find_error(const struct oxk_offset_commit_response *r)
{
    for (size_t t = 0; t < r->n_topics; t++)
        for (size_t i = 0; i < r->topics[t].n_partitions; i++)
            if (r->topics[t].partitions[i].error_code)
                return r->topics[t].partitions[i].error_code;
    return 0;
}

static const char *commit_error_text(int16_t error)
{
    switch (error) {
    case OX_KAFKA_UNKNOWN_MEMBER_ID:
        return "it has members there. Those that were promoted leave after their session timeout. If the group has "
               "moved back, list it in " OX_MIRROR_GROUPS_EXCLUDE;
    case OX_KAFKA_GROUP_AUTHORIZATION_FAILED: return "the mirror's user needs Read on the group";
    default: return ox_kafka_error_name(error);
    }
}

static ox_step groups_commit_next(struct ox_seq *s);

static ox_step groups_committed(struct ox_seq *s)
{
    struct group_copy *g = group_copy_of(s);
    struct back *b = g->task->back;
    const json_t *group = json_array_get(g->groups, g->at - 1);
    int16_t error = (int16_t)(s->err ? 0 : commit_find_error(g->commit.call.call.response));
    b->is_committing = false;
    ox_op_finish_all(&g->mirror->all->progress_waiters, OX_OK);
    route_note_error(&g->commit, error);
    notes_remove(&b->committed, g->commit.key);
    if (s->err || error)
        back_task_fail(g->task, "the source has not stored the offsets of group %.300s: %s", g->commit.key,
                       s->err ? g->commit.call.why : commit_error_text(error));
    else if (g->request.n_topics == json_array_size(json_object_get(group, "topics")))
        notes_add(&b->committed, g->commit.key, ox_json_text(group, "digest"));
    ox_kafka_call_fini(&g->commit.call.call);
    return OX_GOTO(s, groups_commit_next);
}

// The leader epochs of this cluster mean nothing at the source, so the commits have none.
static void commit_add_topic(struct group_copy *g, const json_t *listed)
{
    const struct planned_topic *t = plan_find(&g->mirror->plan, ox_json_text_or(listed, "name", ""));
    if (!topic_takes_offsets(t) || t->run != ox_json_int(listed, "run"))
        return;
    struct oxk_offset_commit_request_topic *topic = OX_KAFKA_APPEND(&g->arena, &g->request, topics);
    topic->name = ox_json_text(listed, "name");
    OX_JSON_EACH(json_object_get(listed, "commits"), commit)
        *OX_KAFKA_APPEND(&g->arena, topic, partitions) = (struct oxk_offset_commit_request_partition){
            .partition_index = (int32_t)json_integer_value(json_array_get(commit, 0)),
            .committed_offset = json_integer_value(json_array_get(commit, 1)),
            .committed_leader_epoch = -1,
            .committed_metadata = json_string_value(json_array_get(commit, 2)),
        };
}

static ox_step groups_commit_next(struct ox_seq *s)
{
    struct group_copy *g = group_copy_of(s);
    const json_t *group = json_array_get(g->groups, g->at++);
    if (!group || !groups_are_ours(g))
        return OX_FINISH(s, OX_OK);
    g->request = OX_KAFKA_DEFAULTS(oxk_offset_commit_request);
    g->request.group_id = ox_json_text_or(group, "group", "");
    OX_JSON_EACH(json_object_get(group, "topics"), topic)
        commit_add_topic(g, topic);
    if (g->request.n_topics == 0)
        return OX_GOTO(s, groups_commit_next);
    g->commit = (struct routed_call){.mirror = g->mirror->name,
                                     .key = g->request.group_id,
                                     .call = {.key = OX_KAFKA_API_OFFSET_COMMIT, .version_min = 2, .version_max = 9},
                                     .request = &g->request};
    g->task->back->is_committing = true;
    ox_seq_bind(s, &g->commit.op, "mirror.back.commit");
    route_call(g->mirror->all, &g->commit);
    return OX_WAIT(s, groups_committed);
}

// `reports` is by name. A partition that nobody reports on is between two owners, or its logs are being compared.
static bool partition_has_arrived(struct group_copy *g, const json_t *reports, const struct planned_topic *t, int32_t partition)
{
    OX_CLEANUP(ox_free_ptr)
    char *name = partition_dup_name(t, partition);
    const json_t *report = json_object_get(reports, name);
    if (!report)
        return false;
    if (!json_object_get(g->ends, name))
        json_object_set(g->ends, name, json_object_get(report, "end"));
    if (ox_json_true(report, "stopped"))
        back_task_fail(g->task,
                       "the offsets of groups no longer go to the source, because the write-back of %s has stopped", name);
    return ox_json_int(report, "position") >= ox_json_int(g->ends, name);
}

static ox_step groups_ask_positions(struct ox_seq *s);

// A former owner may report too, but its log is the shorter one.
static ox_step groups_take_positions(struct ox_seq *s)
{
    struct group_copy *g = group_copy_of(s);
    json_auto_t *listed = g->brokers.result, *reports = json_object();
    OX_JSON_EACH(listed, report) {
        const char *name = ox_json_text_or(report, "name", "");
        if (ox_json_int(report, "end") >= ox_json_int(json_object_get(reports, name), "end"))
            json_object_set(reports, name, report);
    }
    bool have_arrived = true;
    PLAN_EACH(&g->mirror->plan, t) {
        const struct ox_kafka_topic *local = ox_kafka_topic_find(g->mirror->all->server, t->name);
        for (int32_t i = 0; plan_writes_back(t) && i < OX_MAX(t->partitions, local ? local->partitions : 0); i++)
            have_arrived &= partition_has_arrived(g, reports, t, i);
    }
    if (g->task->trouble.len || !groups_are_ours(g))
        return OX_FINISH(s, OX_OK);
    return have_arrived ? OX_GOTO(s, groups_commit_next)
                        : OX_PARK(s, &g->mirror->all->plan_waiters, POSITIONS_NS, groups_ask_positions);
}

static ox_step groups_ask_brokers(struct group_copy *g, bool offsets, ox_step_fn next)
{
    struct ox_mirrors *m = g->mirror->all;
    if (!groups_are_ours(g))
        return OX_FINISH(&g->seq, OX_OK);
    g->brokers = (struct ox_peer_call){0};
    ox_seq_bind(&g->seq, &g->brokers.op, "mirror.back.brokers");
    ox_peer_call_everywhere(m->shard, &g->brokers, &ox_mirror_back_service, m->server,
                            json_pack("{s:s, s:b}", "mirror", g->mirror->name, "offsets", offsets));
    return OX_THEN(&g->seq, next);
}

static ox_step groups_ask_positions(struct ox_seq *s)
{
    return groups_ask_brokers(group_copy_of(s), false, groups_take_positions);
}

static ox_step groups_take_offsets(struct ox_seq *s)
{
    struct group_copy *g = group_copy_of(s);
    json_auto_t *listed = g->brokers.result;
    OX_JSON_EACH(listed, group) {
        OX_CLEANUP(ox_buf_unref)
        struct ox_buf text = ox_json_encode(group, JSON_COMPACT);
        const char *known = notes_last(&g->task->back->committed, ox_json_text_or(group, "group", ""));
        json_object_set_new(group, "digest", json_sprintf("%x", ox_crc32c(0, text.data, text.len)));
        if (!known || !ox_json_text_is(group, "digest", known))
            json_array_append(g->groups, group);
    }
    return json_array_size(g->groups) ? OX_GOTO(s, groups_ask_positions) : OX_FINISH(s, OX_OK);
}

static ox_step groups_ask_offsets(struct ox_seq *s)
{
    struct group_copy *g = group_copy_of(s);
    struct back *b = g->task->back;
    if (ox_now_ns(s->loop) >= b->renewal_ns) {
        b->renewal_ns = ox_now_ns(s->loop) + RENEWAL_NS;
        notes_fini(&b->committed);
    }
    return groups_ask_brokers(g, true, groups_take_offsets);
}

static void groups_done(struct ox_seq *s)
{
    struct group_copy *g = group_copy_of(s);
    json_decref(g->groups);
    json_decref(g->ends);
    ox_arena_fini(&g->arena);
    ox_free(g);
}

void back_copy_groups(struct back_task *task)
{
    struct group_copy *g = ox_malloc_raw(sizeof *g);
    *g = (struct group_copy){
        .task = task, .mirror = task->back->worker->mirror, .groups = json_array(), .ends = json_object()};
    ox_arena_init(&g->arena, SIZE_MAX);
    ox_seq_start_op(&g->seq, task->op.loop, &task->op, "mirror.back.groups", groups_ask_offsets, groups_done);
}
