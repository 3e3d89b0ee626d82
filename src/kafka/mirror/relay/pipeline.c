// pipeline.c - lets the consecutive commits of a connection be on their way to the source together.
//
// They reach it in order, and are stored here in the same order. Each needs a Metadata call that began
// after it arrived (incarnations.h). For example, commit 1 makes its own call while 2 and 3 arrive. Once 1 has left, 2 makes
// one call for itself and 3, and they leave together. If commit 4 arrives before that call, and only has other offsets than
// 3, it takes the place of 3. Commit 3 is then never sent, and gets the answer of 4.
#include <string.h>

#include "kafka/mirror/relay/request.h"

#define COMMITS_MAX 512u // of one pipeline; a promotion has to wait until the source has served them

// It exists while it has commits.
struct pipeline {
    struct ox_map_node by_session; // a peer's address can be used again while its closed connection still has commits
    struct ox_list unsent;         // only the first is running
    struct ox_list unstored;       // includes those
    struct ox_list waiters;        // see pipeline_find_waiters
    struct incarnations topics;
    size_t covered; // how many of `unsent` that call was made for
    unsigned lane;  // 0 before the second commit leaves
    bool has_sent;
};

static struct pipeline *pipeline_find(const struct relay *v)
{
    return CONTAINER_OR_NULL(ox_map_find_u64(&v->all->relays->pipelines, (uintptr_t)v->r->session), struct pipeline,
                             by_session);
}

static struct relay *pipeline_oldest(struct pipeline *p)
{
    return CONTAINER_OR_NULL(ox_list_first(&p->unstored), struct relay, unstored);
}

static const char *commit_member(const struct relay *v)
{
    return ((const struct oxk_offset_commit_request *)v->r->body)->member_id;
}

// After a reconnect, the source may still be serving the client's earlier commits, which would take the offset back. A
// connection that is not being read shows its end late, so the member's id counts too.
static struct pipeline *pipeline_find_former(const struct relay *v)
{
    OX_MAP_EACH_OF(&v->all->relays->pipelines, struct pipeline, by_session, p) {
        const struct relay *oldest = pipeline_oldest(p);
        if (strcmp(v->group->group_id, oldest->group->group_id) != 0)
            continue;
        if (oldest->r->canceled || (*commit_member(v) && strcmp(commit_member(v), commit_member(oldest)) == 0))
            return p;
    }
    return NULL;
}

struct ox_list *pipeline_find_waiters(const struct relay *v, const struct mirror *mirror)
{
    struct pipeline *p = pipeline_find(v);
    if (!p) {
        p = v->api->overlaps && mirror ? pipeline_find_former(v) : NULL;
        return p ? &p->waiters : NULL;
    }
    const struct relay *oldest = pipeline_oldest(p);
    bool may_join = v->api->overlaps && mirror && strcmp(mirror->name, oldest->routed.mirror) == 0 &&
                    strcmp(v->group->group_id, oldest->group->group_id) == 0;
    return may_join ? NULL : &p->waiters;
}

const struct incarnations *pipeline_topics(const struct relay *v)
{
    return v->pipeline ? &v->pipeline->topics : &v->topics;
}

// ---- overwriting

static bool topics_match(const struct oxk_offset_commit_request_topic *a, const struct oxk_offset_commit_request_topic *b)
{
    bool match = group_text_equal(a->name, b->name) && ox_kafka_uuid_equal(a->topic_id, b->topic_id) &&
                 a->n_partitions == b->n_partitions;
    for (size_t i = 0; match && i < a->n_partitions; i++)
        match = a->partitions[i].partition_index == b->partitions[i].partition_index &&
                group_text_equal(a->partitions[i].committed_metadata, b->partitions[i].committed_metadata);
    return match;
}

// True if two commits of a group differ only in their offsets, so that the source would judge them alike.
static bool commits_match(const struct ox_kafka_request *one, const struct ox_kafka_request *other)
{
    const struct oxk_offset_commit_request *a = one->body, *b = other->body;
    bool match = one->version == other->version && a->generation_id_or_member_epoch == b->generation_id_or_member_epoch &&
                 group_text_equal(a->member_id, b->member_id) &&
                 group_text_equal(a->group_instance_id, b->group_instance_id) &&
                 a->retention_time_ms == b->retention_time_ms && a->n_topics == b->n_topics;
    for (size_t i = 0; match && i < a->n_topics; i++)
        match = topics_match(&a->topics[i], &b->topics[i]);
    return match;
}

// The first unsent commit is running, and a Metadata call may have been made for those that follow it.
static void pipeline_overwrite_last(struct pipeline *p, struct relay *v)
{
    if (p->unsent.count <= OX_MAX(p->covered, 1U))
        return;
    struct relay *last = CONTAINER_OF(ox_list_last(&p->unsent), struct relay, unsent);
    if (!commits_match(last->r, v->r))
        return;
    ox_list_remove(&p->unsent, &last->unsent);
    ox_list_remove(&p->unstored, &last->unstored);
    last->pipeline = NULL;
    v->overwritten = last;
}

void pipeline_pass_answer(const struct relay *v)
{
    if (!v->overwritten)
        return;
    const struct oxk_offset_commit_response *from = v->r->response, *to = v->overwritten->r->response;
    for (size_t t = 0; t < to->n_topics; t++)
        for (size_t i = 0; i < to->topics[t].n_partitions; i++)
            if (!to->topics[t].partitions[i].error_code)
                to->topics[t].partitions[i].error_code = from->topics[t].partitions[i].error_code;
    v->overwritten->error = v->error;
    ox_seq_wake(&v->overwritten->seq, OX_OK);
}

// ---- sending

static void pipeline_start_next(struct routed_call *routed)
{
    struct relay *v = CONTAINER_OF(routed, struct relay, routed);
    struct pipeline *p = v->pipeline;
    OX_ASSERT(ox_list_first(&p->unsent) == &v->unsent);
    ox_list_remove(&p->unsent, &v->unsent);
    p->covered -= p->covered > 0;
    if (!ox_list_empty(&p->unsent))
        ox_seq_wake(&CONTAINER_OF(ox_list_first(&p->unsent), struct relay, unsent)->seq, OX_OK);
}

// Kafka serves one request at a time on a connection, so a stream of commits gets its own, as it would without the relay.
// Most commits come alone, so the first takes a shared one, and the second waits for its answer.
static ox_step pipeline_send(struct ox_seq *s)
{
    struct relay *v = relay_of(s);
    struct pipeline *p = v->pipeline;
    if (p->topics.routed.op.err || v->r->canceled)
        return relay_fail(v, OX_KAFKA_COORDINATOR_NOT_AVAILABLE);
    if (p->has_sent && !p->lane) {
        if (pipeline_oldest(p) != v)
            return OX_SLEEP(s, OX_FOREVER, pipeline_send);
        p->lane = route_take_lane(v->all->relays, true);
    }
    p->has_sent = true;
    v->routed.lane = p->lane;
    v->routed.queued = pipeline_start_next;
    return OX_GOTO(s, relay_call);
}

static ox_step pipeline_identify(struct ox_seq *s)
{
    struct relay *v = relay_of(s);
    struct pipeline *p = v->pipeline;
    if (!p) // it was overwritten, and has its answer
        return OX_FINISH(s, OX_OK);
    if (ox_list_first(&p->unsent) != &v->unsent)
        return OX_SLEEP(s, OX_FOREVER, pipeline_identify);
    if (p->covered || v->r->canceled)
        return OX_GOTO(s, pipeline_send);
    OX_CLEANUP(notes_fini)
    struct ox_map wanted = {0};
    incarnations_fini(&p->topics);
    OX_LIST_EACH_OF(&p->unsent, const struct relay, unsent, each)
        OX_MAP_EACH_OF(&each->named, const struct note, node, topic) {
            if (notes_last(&wanted, topic->name) || notes_last(&each->here, topic->name))
                continue;
            notes_add(&wanted, topic->name, "");
            incarnations_want(&p->topics, &v->r->arena, topic->name);
        }
    p->covered = p->unsent.count;
    ox_seq_bind(s, &p->topics.routed.op, "mirror.relay.topics");
    incarnations_ask(v->all, &p->topics, v->routed.mirror, v->group->group_id);
    return OX_WAIT(s, pipeline_send);
}

ox_step pipeline_join(struct relay *v)
{
    struct pipeline *p = pipeline_find(v);
    if (!p) {
        p = ox_malloc(sizeof *p);
        ox_list_init(&p->unsent);
        ox_list_init(&p->unstored);
        ox_list_init(&p->waiters);
        ox_map_put_u64(&v->all->relays->pipelines, &p->by_session, (uintptr_t)v->r->session);
    }
    pipeline_overwrite_last(p, v);
    v->pipeline = p;
    ox_list_push_back(&p->unsent, &v->unsent);
    ox_list_push_back(&p->unstored, &v->unstored);
    if (p->unstored.count < COMMITS_MAX)
        group_call_unblock(v->group);
    return OX_GOTO(&v->seq, pipeline_identify);
}

// ---- storing

ox_step pipeline_store(struct ox_seq *s)
{
    struct relay *v = relay_of(s);
    return pipeline_oldest(v->pipeline) == v ? OX_GOTO(s, relay_store) : OX_SLEEP(s, OX_FOREVER, pipeline_store);
}

static void pipeline_free(struct relays *all, struct pipeline *p)
{
    ox_op_finish_all(&p->waiters, OX_OK);
    if (p->lane)
        route_release_lane(all, p->lane);
    ox_map_remove(&all->pipelines, &p->by_session);
    incarnations_fini(&p->topics);
    ox_free(p);
}

void pipeline_leave(struct relay *v)
{
    struct pipeline *p = v->pipeline;
    if (!p)
        return;
    if (ox_link_linked(&v->unsent)) {
        pipeline_start_next(&v->routed);
        // It may have failed to find the coordinator. The rest try that together, so that they do not time out one by one.
        if (!p->topics.routed.op.err)
            p->covered = 0;
    }
    v->pipeline = NULL;
    ox_list_remove(&p->unstored, &v->unstored);
    if (ox_list_empty(&p->unstored)) {
        pipeline_free(v->all->relays, p);
        return;
    }
    ox_seq_wake(&pipeline_oldest(p)->seq, OX_OK);
    group_call_unblock(CONTAINER_OF(ox_list_last(&p->unstored), struct relay, unstored)->group);
}
