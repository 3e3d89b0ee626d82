// peers.c - what a relaying broker asks of all brokers: their members, and whether they have the markers of a commit.
//
// Kafka answers EndTxn before it has written the markers. If the source died then, a failover would abort the
// transaction. Every batch of it has been acknowledged, and so copied, which makes it enough to see it closed everywhere.
// Its offsets are stored only after that, or a failover could keep them without the records.
#include "kafka/groups/search.h"
#include "kafka/mirror/copy/seal.h"
#include "kafka/mirror/relay/request.h"
#include "kafka/server/relay.h"

#define ALL_LOGS ((1u << OX_STATE_PARTITIONS) - 1)
#define MARKERS_NS (5 * OX_SEC)
#define MOVING_NS (50 * OX_MS) // before asking again if a partition had no leader

// ---- serving. The arguments are {} for the members, {"mirror", "pattern", "producer"} for the markers, and
// {"producer", "logs"} to store the offsets. {"groups"} asks for seen_export.

struct serving {
    struct ox_seq seq;
    struct ox_mirrors *all;
    struct ox_peer_request *request;
    const json_t *args;
    struct ox_op sync;
    uint64_t deadline_ns;
};

static struct serving *serving_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct serving, seq);
}

// The result is [the number of partitions that have the marker or need none, {"loaded", "waiting"} as in txn_logs].
static ox_step serve_markers(struct ox_seq *s)
{
    struct serving *v = serving_of(s);
    const struct mirror *mirror = registry_find(v->all, ox_json_text_or(v->args, "mirror", ""));
    const struct relayed *pattern =
        mirror ? relayed_find_active(&mirror->plan.homes.patterns, ox_json_text_or(v->args, "pattern", "")) : NULL;
    uint64_t now = ox_now_ns(s->loop);
    int64_t count = 0;
    if (!v->all->running || now >= v->deadline_ns)
        return OX_FINISH(s, OX_E_TIMEOUT);
    if (pattern)
        OX_MAP_EACH_OF(&pattern->topics, const struct note, node, used) {
            const struct planned_topic *t = plan_find(&mirror->plan, used->name);
            if (t && !seal_has_markers(mirror, t, ox_json_int(v->args, "producer"), &count))
                return OX_PARK(s, &v->all->progress_waiters, v->deadline_ns - now, serve_markers);
        }
    struct txn_logs logs = txn_offsets_locate(v->all, ox_json_int(v->args, "producer"));
    v->request->result =
        json_pack("[I{s:i, s:i}]", (json_int_t)count, "loaded", (int)logs.loaded, "waiting", (int)logs.waiting);
    return OX_FINISH(s, OX_OK);
}

static ox_step serve_members(struct ox_seq *s)
{
    struct serving *v = serving_of(s);
    v->request->result = json_array();
    seen_list(v->all->relays, ox_now_ns(s->loop), v->request->result);
    ox_kafka_list_forwarders(v->all->server, v->request->result);
    return OX_FINISH(s, OX_OK);
}

static ox_step serve_start(struct ox_seq *s)
{
    struct serving *v = serving_of(s);
    if (json_object_get(v->args, "pattern"))
        return OX_GOTO(s, serve_markers);
    if (json_object_get(v->args, "groups")) {
        v->request->result = json_array();
        seen_export(v->all->relays, ox_now_ns(s->loop), json_object_get(v->args, "groups"), v->request->result);
        return OX_FINISH(s, OX_OK);
    }
    if (json_object_get(v->args, "producer")) {
        int64_t producer_id = ox_json_int(v->args, "producer");
        json_int_t logs = ox_json_int(v->args, "logs");
        ox_seq_bind(s, &v->sync, "mirror.relay.offsets");
        txn_offsets_store(v->all, &v->sync, producer_id, (unsigned)logs & ALL_LOGS);
        return OX_WAIT(s, ox_seq_end);
    }
    ox_seq_bind(s, &v->sync, "mirror.relay.plans");
    registry_sync(v->all, &v->sync);
    return OX_THEN(s, serve_members);
}

static void serve_done(struct ox_seq *s, enum ox_err err)
{
    struct serving *v = serving_of(s);
    ox_op_finish(&v->request->op, err);
    ox_kafka_release(v->all->server);
    ox_free(v);
}

static void serve_request(void *server, struct ox_peer_request *request, const json_t *args)
{
    struct ox_mirrors *m = ((struct ox_kafka *)server)->mirrors;
    struct serving *v = ox_malloc_raw(sizeof *v);
    *v = (struct serving){.all = m, .request = request, .args = args, .deadline_ns = ox_now_ns(m->loop) + MARKERS_NS};
    ox_kafka_hold(m->server);
    ox_seq_start(&v->seq, m->loop, "mirror.relay.serve", serve_start, serve_done);
}

const struct ox_peer_service ox_mirror_relay_service = {"mirror-relay", serve_request};

// ---- asking

void relays_ask_members(struct ox_mirrors *m, struct ox_peer_call *call)
{
    ox_peer_call_everywhere(m->shard, call, &ox_mirror_relay_service, m->server, json_object());
}

static int64_t pattern_count_partitions(struct home home)
{
    int64_t count = 0;
    OX_MAP_EACH_OF(&home.entry->topics, const struct note, node, used) {
        const struct planned_topic *t = plan_find(&home.mirror->plan, used->name);
        count += t ? t->partitions : 0;
    }
    return count;
}

static ox_step offsets_ask_next(struct ox_seq *s)
{
    struct relay *v = relay_of(s);
    const struct oxk_end_txn_request *request = v->r->body;
    if (s->err || !v->logs.waiting)
        return relay_store(s);
    int32_t log = __builtin_ctz(v->logs.waiting);
    unsigned bit = 1u << (unsigned)log;
    v->logs.waiting &= ~bit;
    ox_seq_bind(s, &v->peers.op, "mirror.relay.committed");
    ox_peer_call_service(v->all->shard, &v->peers, ox_kafka_groups_log_at(v->all->server, log),
                         &ox_mirror_relay_service, v->all->server,
                         json_pack("{s:I, s:i}", "producer", (json_int_t)request->producer_id, "logs", (int)bit));
    return OX_WAIT(s, offsets_ask_next);
}

// A log that no broker has reported is moving, or has lost its owner. The plan tells whether it can have offsets.
static ox_step offsets_add_unloaded(struct ox_seq *s)
{
    struct relay *v = relay_of(s);
    const struct relayed *pattern = link_find_pattern(v->all, v->transactional_id).entry;
    if (pattern)
        OX_MAP_EACH_OF(&pattern->groups, const struct note, node, group)
            v->logs.waiting |= (1u << (unsigned)ox_state_partition(group->name)) & ~v->logs.loaded;
    return offsets_ask_next(s);
}

static ox_step markers_answered(struct ox_seq *s)
{
    struct relay *v = relay_of(s);
    json_auto_t *counts = v->peers.result;
    struct home home = link_find_pattern(v->all, v->transactional_id);
    if (s->err || !home.entry || ox_now_ns(s->loop) >= v->deadline_ns)
        return relay_fail(v, OX_KAFKA_COORDINATOR_NOT_AVAILABLE);
    int64_t missing = pattern_count_partitions(home);
    v->logs = (struct txn_logs){0};
    OX_JSON_EACH(counts, count) {
        missing -= json_integer_value(count);
        v->logs.loaded |= (unsigned)ox_json_int(count, "loaded");
        v->logs.waiting |= (unsigned)ox_json_int(count, "waiting") & ALL_LOGS;
    }
    if (missing > 0)
        return OX_SLEEP(s, MOVING_NS, relay_await_markers);
    if (v->logs.loaded == ALL_LOGS)
        return OX_GOTO(s, offsets_ask_next);
    ox_seq_bind(s, &v->step, "mirror.relay.groups");
    registry_sync(v->all, &v->step);
    return OX_WAIT(s, offsets_add_unloaded);
}

ox_step relay_await_markers(struct ox_seq *s)
{
    struct relay *v = relay_of(s);
    const struct oxk_end_txn_request *request = v->r->body;
    struct home home = link_find_pattern(v->all, v->transactional_id);
    if (!home.entry || !v->all->running)
        return relay_fail(v, OX_KAFKA_COORDINATOR_NOT_AVAILABLE);
    v->deadline_ns = OX_MIN(v->deadline_ns, ox_now_ns(s->loop) + 2 * MARKERS_NS);
    ox_seq_bind(s, &v->peers.op, "mirror.relay.markers");
    ox_peer_call_everywhere(v->all->shard, &v->peers, &ox_mirror_relay_service, v->all->server,
                            json_pack("{s:s, s:s, s:I}", "mirror", home.mirror->name, "pattern", home.entry->name,
                                      "producer", (json_int_t)request->producer_id));
    return OX_WAIT(s, markers_answered);
}
