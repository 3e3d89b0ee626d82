// unreplicated.c - the scan of replicators' backlogs: first the owner's answer, then the walk over the topics.
#include "broker/catalog/unreplicated.h"

#include <stdio.h>
#include <string.h>

#include "base/encoding/json.h"
#include "base/mem.h"
#include "broker/catalog/partitions.h"
#include "broker/catalog/topic_list.h"
#include "broker/compaction/compaction.h"
#include "broker/model/internal_topic.h"
#include "broker/producer/producer.h"
#include "broker/subscription/subscription_admin.h"
#include "broker/subscription/subscription_int.h"

#define SCAN_LISTED_MAX 3U // findings in the summary
#define SCAN_BATCH 32U     // topics in one loop iteration

// ---- The owner: {"topic", "cursor", "wait", "earlier", "drop"} is answered with {"entries"}

struct answer {
    struct ox_shard *shard;
    struct ox_peer_request *request;
    const json_t *args;
    struct ox_pos end; // of the log, when the question came
    uint64_t deadline_ns;
    struct ox_topic_get get;
    struct ox_subscription_skip skip;
    struct ox_seq seq;
};

static struct answer *answer_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct answer, seq);
}

static ox_step answer_drop(struct answer *a, const struct ox_cursor *cursor)
{
    struct ox_topic *t = a->get.topic;
    struct ox_map_node *node = ox_map_find_str(&t->replicators, cursor->name);
    if (!node)
        return OX_FINISH(&a->seq, OX_E_SUBSCRIPTION_NOT_FOUND);
    ox_warn(a->shard->log, "replicator.backlog.dropped", "topic=%s cursor=" OX_LOG_Q " entries=%llu", t->name.full,
            cursor->name, (unsigned long long)ox_compaction_backlog(t, cursor));
    a->skip.count = UINT64_MAX;
    ox_seq_bind(&a->seq, &a->skip.op, "unreplicated.skip");
    ox_subscription_skip(CONTAINER_OF(node, struct ox_subscription, by_name), &a->skip);
    return OX_WAIT(&a->seq, ox_seq_end);
}

static ox_step answer_count(struct ox_seq *s)
{
    struct answer *a = answer_of(s);
    if (a->get.topic->state != OX_TOPIC_OPEN)
        return OX_FINISH(s, OX_E_TOPIC_FENCED);
    const struct ox_cursor *cursor = ox_cursor_find(a->get.topic->ml, ox_json_text(a->args, "cursor"));
    bool passed = !cursor || (ox_json_true(a->args, "earlier") && ox_pos_cmp(cursor->mark_delete, a->end) >= 0);
    uint64_t entries = passed ? 0 : ox_compaction_backlog(a->get.topic, cursor);
    uint64_t now_ns = ox_now_ns(s->loop);
    if (entries && ox_json_true(a->args, "wait") && now_ns < a->deadline_ns)
        return OX_PARK(s, ox_cursor_watchers(cursor), a->deadline_ns - now_ns, answer_count);
    a->request->result = json_pack("{s:I}", "entries", (json_int_t)entries);
    return entries && ox_json_true(a->args, "drop") ? answer_drop(a, cursor) : OX_FINISH(s, OX_OK);
}

static ox_step answer_loaded(struct ox_seq *s)
{
    struct answer *a = answer_of(s);
    if (!ox_json_text(a->args, "cursor"))
        return OX_FINISH(s, OX_OK);
    if (a->get.topic->state != OX_TOPIC_OPEN)
        return OX_FINISH(s, OX_E_TOPIC_FENCED);
    a->end = a->get.topic->ml->last;
    a->deadline_ns = ox_now_ns(s->loop) + OX_UNREPLICATED_WAIT_NS;
    return OX_GOTO(s, answer_count);
}

static ox_step answer_load(struct ox_seq *s)
{
    struct answer *a = answer_of(s);
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name = {0};
    if (ox_topic_name_parse(&name, ox_json_text_or(a->args, "topic", "")) || name.domain != OX_DOMAIN_PERSISTENT)
        return OX_FINISH(s, OX_E_INVALID);
    ox_seq_bind(s, &a->get.op, "unreplicated.load");
    ox_topic_get(a->shard, &a->get, &name);
    return OX_THEN(s, answer_loaded);
}

static void answer_done(struct ox_seq *s, enum ox_err err)
{
    struct answer *a = answer_of(s);
    if (a->get.topic)
        ox_topic_put(a->get.topic);
    ox_op_finish(&a->request->op, err);
    shard_work_end(a->shard);
    ox_free(a);
}

static void answer_start(void *shard, struct ox_peer_request *request, const json_t *args)
{
    struct answer *a = ox_malloc(sizeof *a);
    *a = (struct answer){.shard = shard, .request = request, .args = args};
    shard_work_begin(shard);
    ox_seq_start(&a->seq, a->shard->loop, "unreplicated.answer", answer_load, answer_done);
}

const struct ox_peer_service ox_unreplicated_service = {"unreplicated", answer_start};

// ---- The walk

struct scan {
    struct ox_shard *shard;
    struct ox_unreplicated *result;
    const char *ns;
    const struct ox_topic_name *base; // NULL for the whole namespace
    struct ox_topics_list list;
    struct ox_partitions_get partitions;
    size_t topics_done;
    struct ox_topic_name topic;
    struct ox_meta_children cursors; // of that topic
    size_t cursors_done;
    struct ox_str cursor;
    struct ox_peer_call owner;
    struct ox_str summary;
    struct ox_seq seq;
};

static ox_step scan_next_topic(struct ox_seq *s);
static ox_step scan_next_cursor(struct ox_seq *s);

static struct scan *scan_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct scan, seq);
}

static const char *scan_cluster(const struct scan *v)
{
    return v->cursor.data + strlen(OX_REPLICATOR_PREFIX);
}

static void scan_note(struct scan *v, enum ox_err err, long long entries)
{
    v->result->unknown += err != OX_OK;
    if (++v->result->found > SCAN_LISTED_MAX)
        return;
    ox_str_addf(&v->summary, "%s%s to %s ", v->summary.len ? ", " : "", v->topic.full, scan_cluster(v));
    if (!err)
        ox_str_addf(&v->summary, "(%lld %s)", entries, entries == 1 ? "entry" : "entries");
    else if (ox_pulsar_may_serve(v->shard, &v->topic))
        ox_str_adds(&v->summary, "(unknown: Pulsar serves the topic)");
    else
        ox_str_addf(&v->summary, "(unknown: %s)", ox_err_text(err));
}

// A topic that is not found may be marked as deleted. Its deletion then judges it.
static ox_step scan_answered(struct ox_seq *s)
{
    struct scan *v = scan_of(s);
    json_auto_t *answer = v->owner.result;
    if (s->err == OX_E_SHUTDOWN)
        return OX_FINISH(s, s->err);
    if (s->err ? s->err != OX_E_TOPIC_NOT_FOUND : ox_json_int(answer, "entries") > 0)
        scan_note(v, s->err, ox_json_int(answer, "entries"));
    return OX_GOTO(s, scan_next_cursor);
}

// After the first finding, no wait can change the verdict.
static ox_step scan_ask(struct scan *v)
{
    const struct ox_unreplicated *u = v->result;
    bool drop = u->mode == OX_UNREPLICATED_DROP;
    json_t *args = json_pack("{s:s, s:s, s:b, s:b, s:b}", "topic", v->topic.full, "cursor", v->cursor.data, "wait",
                             !drop && !u->found, "earlier", u->mode == OX_UNREPLICATED_EARLIER, "drop", drop);
    ox_seq_bind(&v->seq, &v->owner.op, "unreplicated.ask");
    ox_peer_call_service(v->shard, &v->owner, &v->topic, &ox_unreplicated_service, v->shard, args);
    return OX_WAIT(&v->seq, scan_answered);
}

static ox_step scan_next_cursor(struct ox_seq *s)
{
    struct scan *v = scan_of(s);
    struct ox_unreplicated *u = v->result;
    while (v->cursors_done < v->cursors.count) {
        const char *node = v->cursors.names[v->cursors_done++];
        if (!cursor_is_replicator(node))
            continue;
        ox_str_truncate(&v->cursor, 0);
        if (ox_name_decode(&v->cursor, node) != OX_OK)
            return OX_FINISH(s, OX_E_CORRUPT);
        if (!u->concerns || u->concerns(u, &v->topic, scan_cluster(v)))
            return scan_ask(v);
    }
    return v->topics_done % SCAN_BATCH ? OX_GOTO(s, scan_next_topic) : OX_SLEEP(s, 0, scan_next_topic);
}

static ox_step scan_cursors_listed(struct ox_seq *s)
{
    if (s->err)
        return s->err == OX_E_NOT_FOUND ? OX_GOTO(s, scan_next_topic) : OX_FINISH(s, s->err);
    scan_of(s)->cursors_done = 0;
    return OX_GOTO(s, scan_next_cursor);
}

static ox_step scan_next_topic(struct ox_seq *s)
{
    struct scan *v = scan_of(s);
    size_t at = v->topics_done++;
    if (at == (v->base ? OX_MAX(v->partitions.partitions, 1U) : v->list.count))
        return OX_FINISH(s, OX_OK);
    ox_topic_name_fini(&v->topic);
    if (v->partitions.partitions)
        ox_partition_name(&v->topic, v->base, (uint32_t)at);
    else if (ox_topic_name_parse(&v->topic, v->base ? v->base->full : v->list.names[at]) != OX_OK)
        return OX_FINISH(s, OX_E_CORRUPT);
    if (v->result->mode == OX_UNREPLICATED_ALL && ox_topic_name_is_internal(&v->topic))
        return OX_GOTO(s, scan_next_topic);
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_topic_name_log_path(&v->topic);
    ox_meta_children_fini(&v->cursors);
    ox_seq_bind(s, &v->cursors.op, "unreplicated.cursors");
    ox_meta_children(v->shard->meta, &v->cursors, path);
    return OX_WAIT(s, scan_cursors_listed);
}

static ox_step scan_listed(struct ox_seq *s)
{
    if (s->err == OX_E_TOPIC_NOT_FOUND || s->err == OX_E_NAMESPACE_NOT_FOUND)
        return OX_FINISH(s, OX_OK);
    return s->err ? OX_FINISH(s, s->err) : OX_GOTO(s, scan_next_topic);
}

static ox_step scan_list(struct ox_seq *s)
{
    struct scan *v = scan_of(s);
    if (v->base && v->base->domain != OX_DOMAIN_PERSISTENT)
        return OX_FINISH(s, OX_OK);
    if (v->base) {
        ox_seq_bind(s, &v->partitions.op, "unreplicated.partitions");
        ox_partitions_get(v->shard, &v->partitions, v->base);
    } else {
        v->list = (struct ox_topics_list){.mode = OX_TOPICS_PERSISTENT, .with_system = true};
        ox_seq_bind(s, &v->list.op, "unreplicated.topics");
        ox_topics_list(v->shard, &v->list, v->ns);
    }
    return OX_WAIT(s, scan_listed);
}

static void scan_done(struct ox_seq *s)
{
    struct scan *v = scan_of(s);
    struct ox_unreplicated *u = v->result;
    if (u->found > SCAN_LISTED_MAX)
        ox_str_addf(&v->summary, " and %zu more", u->found - SCAN_LISTED_MAX);
    snprintf(u->summary, sizeof u->summary, "%s", ox_str_get(&v->summary));
    ox_str_fini(&v->summary);
    ox_str_fini(&v->cursor);
    ox_meta_children_fini(&v->cursors);
    ox_topic_name_fini(&v->topic);
    ox_topics_list_fini(&v->list);
    ox_free(v);
}

void ox_unreplicated_scan(struct ox_shard *sh, struct ox_unreplicated *u, const char *ns, const struct ox_topic_name *topic)
{
    struct scan *v = ox_malloc(sizeof *v);
    *v = (struct scan){.shard = sh, .result = u, .ns = ns, .base = topic};
    u->found = u->unknown = 0;
    ox_seq_start_op(&v->seq, sh->loop, &u->op, "unreplicated.scan", scan_list, scan_done);
}
