// return_peers.c - serves a demotion's requests about partitions and transactional ids, on each broker.
#include <stdio.h>

#include "kafka/log/mirrored.h"
#include "kafka/log/partition.h"
#include "kafka/mirror/back/progress.h"
#include "kafka/mirror/copy/seal.h"
#include "kafka/mirror/promote/driver.h"
#include "kafka/txn/txn.h"

#define RECHECK_NS (5 * OX_MS)    // neither the end of a local append nor that of a transaction wakes the mirrors
#define DELETIONS_NS (5 * OX_SEC) // for which the checks wait for deleted offsets to reach the source

struct number_key {
    char text[24];
};

static struct number_key number_key(int64_t number)
{
    struct number_key key;
    snprintf(key.text, sizeof key.text, "%lld", (long long)number);
    return key;
}

// ---- partitions

// Each of these takes a partition that this broker leads, and returns false if the request must wait for it.
typedef bool partition_fn(struct promotion_request *q, const struct led *led, json_t *answer);

static bool partition_is_stuck(struct promotion_request *q, const struct oxk_mirror_record_row *row)
{
    bool is_stuck = back_has_stopped(row) || (back_lag(row) > 0 && *row->error);
    if (is_stuck)
        request_note_problem(q, "partition %d of %s: %s", row->partition, row->topic, row->error);
    return is_stuck;
}

static bool partition_inspect(struct promotion_request *q, const struct led *led, json_t *answer)
{
    const struct oxk_mirror_record_row *row = led->row;
    if (!ox_json_true(q->args, "demotes") || partition_is_stuck(q, row))
        return true;
    int64_t lag_ms = back_lag_ms(row, (int64_t)ox_wall_ms(q->all->loop));
    if (lag_ms > ox_json_int(q->args, "patienceMs") && row->end < led->partition->stable)
        request_note_problem(
            q,
            "the source is %lld ms behind in partition %d of %s, and producers would wait for it. Let it "
            "catch up",
            (long long)lag_ms, row->partition, row->topic);
    for (const struct ox_partition_producer *p = NULL; (p = ox_partition_next_producer(led->partition, p));)
        if (p->coordinator_epoch >= 0 || p->transaction_start >= 0)
            json_object_set_new(ox_json_object_at(answer, "producers"), number_key(p->id).text, json_true());
    return true;
}

static bool partition_settle(struct promotion_request *q, const struct led *led, json_t *answer)
{
    (void)q, (void)answer;
    return !led->partition->topic->inflight && led->partition->stable == led->partition->end;
}

// The end is final once this owner has the mark, because any later owner reads the mark before it takes a write.
static bool partition_level(struct promotion_request *q, const struct led *led, json_t *answer)
{
    struct ox_mirror_mark mark = ox_partition_mark(led->partition);
    if (partition_is_stuck(q, led->row))
        return true;
    if (!mark.read_only || mark.run != registry_find(q->all, q->mirror)->plan.homes.promotion.run ||
        ox_owners_may_be_stale(&q->all->shard->owners))
        return false;
    json_object_set_new(ox_json_object_at(answer, "ends"), number_key(led->row->partition).text,
                        json_integer(led->partition->end));
    return partition_settle(q, led, answer) && back_is_level(led->row) && led->row->end == led->partition->end;
}

static bool topic_visit(struct promotion_request *q, const struct mirror *mirror, const struct planned_topic *t)
{
    partition_fn *visit = q->verb == VERB_LEVEL    ? partition_level
                          : q->verb == VERB_SETTLE ? partition_settle
                                                   : partition_inspect;
    json_t *answer = json_pack("{s:s}", "topic", t->name);
    json_array_append_new(q->result, answer);
    for (int32_t i = 0; i < t->partitions; i++) {
        struct led led = seal_find_led(mirror, t, i);
        if (q->verb == VERB_AWAIT_FORWARDING ? led.is_starting : led.partition && !visit(q, &led, answer))
            return false;
    }
    return true;
}

// The demotion's own commits carry only the offsets that exist.
static bool topic_check_deletions(struct promotion_request *q, const struct mirror *mirror, const char *topic)
{
    if (q->verb != VERB_CHECK_GROUPS || !ox_json_true(q->args, "demotes"))
        return true;
    const char *group = back_await_deletions(mirror, topic, q->began_ns), *why = mirror->status.write_back_error;
    if (!group || ox_now_ns(q->all->loop) < q->began_ns + DELETIONS_NS)
        return !group;
    request_note_problem(q, "the source may still have offsets of group '%.200s' in %s that were deleted here: %s",
                         group, topic, why ? why : "let it catch up");
    return true;
}

// A periodic commit of the write-back could overtake the last one, which the demotion makes.
ox_step return_serve_partitions(struct ox_seq *s)
{
    struct promotion_request *q = request_of(s);
    const struct mirror *mirror = request_mirror(q);
    if (!mirror)
        return OX_FINISH(s, OX_E_TIMEOUT);
    bool done = q->verb != VERB_LEVEL || !back_is_committing(mirror);
    json_array_clear(q->result);
    OX_JSON_EACH(json_object_get(q->args, "wayBack"), name) {
        const struct planned_topic *t = json_is_string(name) ? plan_find(&mirror->plan, json_string_value(name)) : NULL;
        done = done && (!t || (topic_check_deletions(q, mirror, t->name) && topic_visit(q, mirror, t)));
    }
    if (!done)
        return OX_SLEEP(s, RECHECK_NS, return_serve_partitions);
    // Release 0.6.0 refuses a write-back or a demotion without "broker", and joins producers only with the flag.
    json_array_append_new(q->result, json_pack("{s:s, s:b}", "broker", ox_owners_self(&q->all->shard->owners).id,
                                               "joinsProducers", true));
    return json_array_size(json_object_get(q->args, "starts")) ? OX_GOTO(s, return_serve_starts) : OX_FINISH(s, OX_OK);
}

// ---- transactional ids

static void id_visit(void *context, const char *id, int64_t producer_id, bool open)
{
    struct promotion_request *q = context;
    const struct mirror *mirror = open ? registry_find(q->all, q->mirror) : NULL;
    const struct relayed *pattern = mirror ? homes_find_pattern(&mirror->plan.homes, id) : NULL;
    if ((pattern && pattern->demoting) || json_object_get(json_object_get(q->args, "producers"), number_key(producer_id).text))
        json_array_append_new(q->result, json_pack("{s:o}", "id", ox_json_string(id)));
}

// After the commit, the log may already have the id from the source.
static void id_forget_if_returned(void *context, const char *id, int64_t producer_id, bool open)
{
    (void)producer_id;
    struct promotion_request *q = context;
    const struct mirror *mirror = request_mirror(q);
    if (open || !mirror || mirror->plan.homes.promotion.step != PROMOTION_OFFSETS ||
        !homes_have_returned(&mirror->plan, id) || !homes_match(&mirror->plan.homes, id)->promoting)
        return;
    OX_CLEANUP(ox_free_ptr)
    char *copy = ox_strdup(id);
    ox_kafka_txn_forget(q->task.log, copy);
}

static void ids_list(struct ox_kafka_task *t)
{
    struct promotion_request *q = CONTAINER_OF(t, struct promotion_request, task);
    ox_kafka_txn_each(t->log, ox_json_true(q->args, "forgets") ? id_forget_if_returned : id_visit, q);
}

static ox_step ids_listed(struct ox_seq *s)
{
    struct promotion_request *q = request_of(s);
    const char *open = ox_json_text(json_array_get(q->result, 0), "id");
    if (q->verb == VERB_FIND_IDS || !open)
        return OX_FINISH(s, OX_OK);
    if (ox_now_ns(s->loop) + LAST_CALL_NS < q->deadline_ns)
        return OX_SLEEP(s, RECHECK_NS, return_serve_ids);
    request_note_problem(q, OPEN_TRANSACTION_FORMAT, open);
    return OX_FINISH(s, OX_OK);
}

ox_step return_serve_ids(struct ox_seq *s)
{
    struct promotion_request *q = request_of(s);
    json_array_clear(q->result);
    return request_run_task(q, ox_kafka_txn_coordinator(q->all->server), ids_list, ids_listed);
}
