// peers.c - serves a promotion's requests on each broker: draining, sealing, and storing transactional ids.
#include <stdio.h>
#include <string.h>

#include "kafka/log/mirrored.h"
#include "kafka/log/partition.h"
#include "kafka/mirror/copy/seal.h"
#include "kafka/mirror/promote/driver.h"
#include "kafka/mirror/relay/relay.h"
#include "kafka/txn/txn.h"

json_t *request_args(enum promotion_verb verb, const char *mirror, int64_t promotion, uint64_t timeout_ns)
{
    return json_pack("{s:i, s:s, s:I, s:I}", "verb", verb, "mirror", mirror, "promotion", (json_int_t)promotion,
                     "timeoutMs", (json_int_t)((timeout_ns + OX_MS - 1) / OX_MS));
}

void problems_mark_passing(json_t *problems)
{
    json_object_set_new(json_array_get(problems, json_array_size(problems) - 1), "passing", json_true());
}

void problems_addv(json_t *problems, const char *format, va_list args)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    ox_str_addv(&text, format, args);
    json_array_append_new(problems, json_pack("{s:o}", "problem", ox_json_string(text.data)));
}

void request_note_problem(struct promotion_request *q, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    problems_addv(q->result, format, args);
    va_end(args);
}

const struct mirror *request_mirror(const struct promotion_request *q)
{
    const struct mirror *mirror = registry_find(q->all, q->mirror);
    if (!mirror || !q->all->running || ox_now_ns(q->all->loop) >= q->deadline_ns)
        return NULL;
    const struct promotion *p = &mirror->plan.homes.promotion;
    bool only_looks = q->verb == VERB_CHECK_GROUPS || q->verb == VERB_FIND_IDS || q->verb == VERB_FIND_GROUPS ||
                      q->verb == VERB_AWAIT_FORWARDING;
    return only_looks || (p->id == ox_json_int(q->args, "promotion") && p->step) ? mirror : NULL;
}

static ox_step request_wait(struct promotion_request *q, ox_step_fn again)
{
    return OX_PARK(&q->seq, &q->all->progress_waiters, q->deadline_ns - ox_now_ns(q->seq.loop), again);
}

// ---- draining

static ox_step serve_drain(struct ox_seq *s)
{
    struct promotion_request *q = request_of(s);
    const struct mirror *mirror = request_mirror(q);
    if (!mirror)
        return OX_FINISH(s, OX_E_TIMEOUT);
    bool holds_writes = mirror->plan.homes.promotion.step >= PROMOTION_WRITES;
    bool unfencing = ox_op_pending(&mirror->concluding.op); // for an earlier promotion; it could remove the new fence
    if (!relays_are_drained(mirror) || (holds_writes && (!seal_is_drained(mirror) || unfencing)))
        return request_wait(q, serve_drain);
    json_array_append_new(q->result, json_pack("{s:b}", "handover", true)); // release 0.6.0 counts these answers
    return OX_FINISH(s, OX_OK);
}

// ---- sealing

// A transaction that no coordinator here would end must not be open, because consumers could never pass it.
static void seal_check(struct promotion_request *q, const struct sealed *sealed)
{
    const struct oxk_mirror_record_row *row = sealed->row;
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    if (row_explain_direct_write(row, (int64_t)ox_wall_ms(q->all->loop), ox_json_int(q->args, "quietMs"), &why))
        request_note_problem(q, "%s, or go ahead with --accept direct", why.data);
    for (const struct ox_partition_producer *p = NULL; (p = ox_partition_next_producer(sealed->partition, p));)
        if (p->transaction_start >= 0 && !transactions_count_open(&q->transactions, row->topic, row->partition, p->id))
            request_note_problem(
                q,
                "partition %d of %s has an open transaction (producer id %lld) whose transactional id is "
                "not forwarded. Name it in `oxbowctl mirrors forward --transactional-ids`, or stop it",
                row->partition, row->topic, (long long)p->id);
        else if (p->transaction_start >= 0 && p->transaction_start <= sealed->direct_transaction &&
                 ox_json_int(q->args, "quietMs") >= 0)
            request_note_problem(q,
                                 "partition %d of %s has an open transaction (producer id %lld) that was written "
                                 "directly at the source, or began before a restart or a transfer here. A commit at "
                                 "the source would be left behind. Promote again once it has ended, or with "
                                 "--accept direct if its producer uses this cluster",
                                 row->partition, row->topic, (long long)p->id);
}

// With `reports`, all partitions are known to have their outcome. Returns false if one has none yet.
static bool seal_topic(struct promotion_request *q, const struct mirror *mirror, const struct planned_topic *t, bool reports)
{
    const json_t *ends = json_object_get(json_object_get(q->args, "ends"), t->name);
    json_auto_t *indexes = json_object();
    bool done = true;
    for (int32_t i = 0; i < t->partitions && (size_t)i < json_array_size(ends); i++) {
        struct sealed sealed;
        char index[16];
        done &= seal_partition(mirror, t, i, json_integer_value(json_array_get(ends, (size_t)i)),
                               transactions_count_open(&q->transactions, t->name, i, -1), &sealed);
        if (reports && sealed.row && !sealed.partition)
            request_note_problem(q, "partition %d of %s is FAILED: %s", i, t->name, sealed.row->error);
        if (!reports || !sealed.row || !sealed.partition)
            continue;
        seal_check(q, &sealed);
        snprintf(index, sizeof index, "%d", i);
        json_object_set_new(indexes, index, json_true());
    }
    if (reports)
        json_array_append_new(q->result, json_pack("{s:s, s:O}", "topic", t->name, "sealed", indexes));
    return done;
}

static ox_step serve_seal(struct ox_seq *s)
{
    struct promotion_request *q = request_of(s);
    const struct mirror *mirror = request_mirror(q);
    bool done = true;
    if (!mirror || mirror->plan.homes.promotion.step != PROMOTION_WRITES)
        return OX_FINISH(s, OX_E_TIMEOUT);
    PROMOTING_EACH(&mirror->plan, t)
        done &= seal_topic(q, mirror, t, false);
    if (!done)
        return request_wait(q, serve_seal);
    PROMOTING_EACH(&mirror->plan, t)
        seal_topic(q, mirror, t, true);
    return OX_FINISH(s, OX_OK);
}

// ---- transactional ids

static void import_run(struct ox_kafka_task *t)
{
    struct promotion_request *q = CONTAINER_OF(t, struct promotion_request, task);
    const struct mirror *mirror = request_mirror(q);
    const struct oxk_describe_transactions_response *all = &q->transactions.all;
    for (size_t i = 0; mirror && i < all->n_transaction_states; i++)
        if (ox_state_partition(all->transaction_states[i].transactional_id) == t->log->partition)
            ox_kafka_txn_import(t->log, &all->transaction_states[i], mirror->plan.homes.transaction_version >= 2,
                                mirror->plan.homes.promotion.writes_back);
}

static void task_done(struct ox_kafka_task *t, enum ox_kafka_error error)
{
    struct promotion_request *q = CONTAINER_OF(t, struct promotion_request, task);
    ox_op_finish(&q->step, error ? OX_E_TOPIC_FENCED : request_mirror(q) ? OX_OK : OX_E_TIMEOUT);
}

ox_step request_run_task(struct promotion_request *q, struct ox_kafka_coordinator *c,
                         void (*run)(struct ox_kafka_task *t), ox_step_fn next)
{
    json_int_t log = ox_json_int(q->args, "log");
    if (log < 0 || log >= OX_STATE_PARTITIONS)
        return OX_FINISH(&q->seq, OX_E_INVALID);
    q->task = (struct ox_kafka_task){.run = run, .done = task_done};
    ox_seq_bind(&q->seq, &q->step, "mirror.promotion.task");
    ox_op_begin(&q->step);
    ox_kafka_task_start(c, &q->task, (int32_t)log);
    return OX_THEN(&q->seq, next);
}

static ox_step import_start(struct promotion_request *q, const char *text)
{
    if (!transactions_decode(&q->transactions, text))
        return OX_FINISH(&q->seq, OX_E_INVALID);
    if (q->transactions.all.n_transaction_states == 0)
        return OX_FINISH(&q->seq, OX_OK);
    return request_run_task(q, ox_kafka_txn_coordinator(q->all->server), import_run, ox_seq_end);
}

static ox_step import_take_node(struct ox_seq *s)
{
    struct promotion_request *q = request_of(s);
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_strndup((const char *)q->ids.value.data, q->ids.value.len);
    ox_buf_unref(&q->ids.value);
    return import_start(q, text);
}

static ox_step serve_import(struct promotion_request *q, const struct promotion *promotion)
{
    json_int_t log = ox_json_int(q->args, "log");
    if (promotion->step != PROMOTION_COMMITTED || log < 0 || log >= OX_STATE_PARTITIONS)
        return OX_FINISH(&q->seq, OX_E_INVALID);
    if (!handover_is_used(promotion->transactions))
        return import_start(q, promotion->transactions);
    ox_seq_bind(&q->seq, &q->ids.op, "mirror.promotion.ids");
    handover_get(q->all->shard->meta, &q->ids, q->mirror, promotion->id, (int)log);
    return OX_THEN(&q->seq, import_take_node);
}

// ---- the service

static ox_step serve_dispatch(struct ox_seq *s)
{
    struct promotion_request *q = request_of(s);
    const struct mirror *mirror = request_mirror(q);
    if (json_object_get(q->args, "limits")) { // an assessment may have no mirror
        json_array_append_new(q->result, limits_report(q->all, json_object_get(q->args, "limits")));
        return OX_FINISH(s, OX_OK);
    }
    if (!mirror)
        return OX_FINISH(s, OX_E_TIMEOUT);
    if (q->verb == VERB_CHECK_GROUPS && json_object_get(q->args, "wayBack"))
        return OX_GOTO(s, return_serve_partitions);
    switch (q->verb) {
    case VERB_SETTLE:
    case VERB_LEVEL:
    case VERB_AWAIT_FORWARDING: return OX_GOTO(s, return_serve_partitions);
    case VERB_FIND_IDS:
    case VERB_END_TRANSACTIONS: return OX_GOTO(s, return_serve_ids);
    case VERB_FIND_GROUPS:
    case VERB_RELEASE_GROUPS:
    case VERB_RETURN_OFFSETS: return OX_GOTO(s, return_serve_groups);
    case VERB_DRAIN: return OX_GOTO(s, serve_drain);
    case VERB_SEAL:
        return transactions_decode(&q->transactions, ox_json_text(q->args, "transactions")) ? OX_GOTO(s, serve_seal)
                                                                                            : OX_FINISH(s, OX_E_INVALID);
    case VERB_IMPORT_TRANSACTIONS: return serve_import(q, &mirror->plan.homes.promotion);
    case VERB_CHECK_GROUPS:
    case VERB_AWAIT_OFFSETS:
    case VERB_IMPORT_GROUPS:
        ox_seq_bind(s, &q->step, "mirror.promotion.group");
        groups_serve(q, &q->step);
        return OX_WAIT(s, ox_seq_end);
    }
    return OX_FINISH(s, OX_E_INVALID);
}

static ox_step serve_start(struct ox_seq *s)
{
    struct promotion_request *q = request_of(s);
    ox_seq_bind(s, &q->step, "mirror.promotion.plans");
    registry_sync(q->all, &q->step);
    return OX_THEN(s, serve_dispatch);
}

static void serve_done(struct ox_seq *s, enum ox_err err)
{
    struct promotion_request *q = request_of(s);
    q->request->result = q->result;
    ox_op_finish(&q->request->op, err);
    transactions_fini(&q->transactions);
    returning_free(q->returning);
    ox_kafka_release(q->all->server);
    ox_free(q);
}

static void serve_request(void *server, struct ox_peer_request *request, const json_t *args)
{
    struct ox_mirrors *m = ((struct ox_kafka *)server)->mirrors;
    json_int_t timeout_ms = OX_MIN(OX_MAX(ox_json_int(args, "timeoutMs"), 0), 2 * OX_PROMOTION_MS_MAX);
    struct promotion_request *q = ox_malloc_raw(sizeof *q);
    *q = (struct promotion_request){.all = m,
                                    .request = request,
                                    .args = args,
                                    .mirror = ox_json_text_or(args, "mirror", ""),
                                    .verb = (enum promotion_verb)ox_json_int(args, "verb"),
                                    .began_ns = ox_now_ns(m->loop),
                                    .deadline_ns = ox_now_ns(m->loop) + (uint64_t)timeout_ms * OX_MS,
                                    .result = json_array()};
    ox_kafka_hold(m->server);
    ox_seq_start(&q->seq, m->loop, "mirror.promotion.serve", serve_start, serve_done);
}

const struct ox_peer_service ox_mirror_promotion_service = {"mirror-promotion", serve_request};
