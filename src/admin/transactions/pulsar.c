// pulsar.c - Pulsar's routes about coordinators and their transactions.
#include <stdio.h>
#include <string.h>

#include "admin/transactions/job.h"
#include "base/text.h"

static ox_step pulsar_answer(struct txn_job *job, json_t *give_answer)
{
    admin_json(job->r, HTTP_OK, give_answer);
    return OX_FINISH(&job->seq, OX_OK);
}

static ox_step pulsar_ask(struct ox_seq *s, ox_step_fn next)
{
    struct txn_job *job = txn_job_of(s);
    return job->shard->config.transactions ? txn_job_ask_coordinators(job, next) : OX_FINISH(s, OX_E_NOT_ALLOWED);
}

// For a route that takes `coordinatorId`.
static void pulsar_start(struct admin_request *r, int64_t older_than_ms, ox_step_fn first)
{
    int64_t number = -1;
    if (admin_query_number(r, "coordinatorId", 0, INT32_MAX, &number))
        txn_job_start(r,
                      json_pack("{s:o*, s:I}", "most", number < 0 ? NULL : json_integer(number), "olderThanMs",
                                (json_int_t)older_than_ms),
                      first);
}

// ---- coordinators

static ox_step coordinators_answer(struct ox_seq *s)
{
    struct txn_job *job = txn_job_of(s);
    OX_JSON_EACH(job->coordinators, c)
        json_array_append_new(
            job->rows, json_pack("{s:I, s:s?}", "id", (json_int_t)c_index, "brokerServiceUrl", ox_json_text(c, "url")));
    return s->err ? OX_FINISH(s, s->err) : pulsar_answer(job, json_incref(job->rows));
}

static ox_step coordinators_ask(struct ox_seq *s)
{
    return pulsar_ask(s, coordinators_answer);
}

void admin_txn_coordinators(struct admin_request *r)
{
    txn_job_start(r, json_object(), coordinators_ask);
}

static ox_step stats_answer(struct ox_seq *s)
{
    struct txn_job *job = txn_job_of(s);
    if (s->err)
        return OX_FINISH(s, s->err);
    if (json_object_get(job->args, "most"))
        return pulsar_answer(job, json_incref(json_object_get(json_array_get(job->coordinators, 0), "stats")));
    json_t *all = json_object();
    OX_JSON_EACH(job->coordinators, c) {
        char number[24];
        snprintf(number, sizeof number, "%zu", c_index);
        json_object_set(all, number, json_object_get(c, "stats"));
    }
    return pulsar_answer(job, all);
}

static ox_step stats_ask(struct ox_seq *s)
{
    return pulsar_ask(s, stats_answer);
}

void admin_txn_coordinator_stats(struct admin_request *r)
{
    pulsar_start(r, -1, stats_ask);
}

// ---- transactions

// The topics are named as the client has named them: in full, without the domain, or also without the namespace.
static void metadata_add_position(struct txn_job *job, json_t *held)
{
    static const char *const prefixes[] = {"", "persistent://", "persistent://public/default/"};
    const char *topic = ox_json_text_or(held, "topic", ""), *subscription = ox_json_text(held, "subscription");
    const json_t *metadata = json_object_get(job->by_id, ox_json_text(held, "id"));
    const json_t *topics = json_object_get(metadata, subscription ? "ackedPartitions" : "producedPartitions");
    for (size_t i = 0; i < OX_COUNT(prefixes) && ox_starts_with(topic, prefixes[i]); i++) {
        json_t *stats = json_object_get(topics, topic + strlen(prefixes[i]));
        json_object_set(subscription ? json_object_get(stats, subscription) : stats,
                        subscription ? "cumulativeAckPosition" : "startPosition", json_object_get(held, "position"));
    }
}

// Writes the next members of job->by_id, and releases them.
static ox_step metadata_answer_all(struct ox_seq *s)
{
    struct txn_job *job = txn_job_of(s);
    for (size_t rows = 0; json_object_size(job->by_id); rows++) {
        if (rows == TXN_ROWS_A_TURN)
            return OX_SLEEP(s, 0, metadata_answer_all);
        void *first = json_object_iter(job->by_id);
        admin_add_member(job->r, job->total++ == 0, json_object_iter_key(first), json_object_iter_value(first));
        json_object_del(job->by_id, json_object_iter_key(first));
    }
    admin_adds(job->r, "}");
    admin_added(job->r, HTTP_OK, "application/json");
    return OX_FINISH(s, OX_OK);
}

// If a broker has not answered, only the positions are missing.
static ox_step metadata_answer(struct ox_seq *s)
{
    struct txn_job *job = txn_job_of(s);
    if (!txn_job_consume(job, job->call.result, metadata_add_position))
        return OX_SLEEP(s, 0, metadata_answer);
    if (json_object_get(job->args, "least")) {
        json_t *only = json_object_iter_value(json_object_iter(job->by_id));
        return only ? pulsar_answer(job, json_incref(only)) : OX_FINISH(s, OX_E_TXN_NOT_FOUND);
    }
    admin_adds(job->r, "{");
    return OX_GOTO(s, metadata_answer_all);
}

static void metadata_index(struct txn_job *job, json_t *metadata)
{
    json_object_set(job->by_id, ox_json_text(metadata, "txnId"), metadata);
}

static ox_step metadata_ask_participants(struct ox_seq *s)
{
    struct txn_job *job = txn_job_of(s);
    if (!txn_job_consume(job, job->call.result, metadata_index))
        return OX_SLEEP(s, 0, metadata_ask_participants);
    return txn_job_ask_brokers(job, &admin_participants_service, job->r->admin, metadata_answer);
}

static ox_step metadata_gather(struct ox_seq *s)
{
    if (s->err)
        return OX_FINISH(s, s->err);
    txn_job_gather(txn_job_of(s));
    return OX_GOTO(s, metadata_ask_participants);
}

static ox_step metadata_ask(struct ox_seq *s)
{
    return pulsar_ask(s, metadata_gather);
}

void admin_txn_slow(struct admin_request *r)
{
    int64_t age_ms;
    if (admin_number(r, r->count - 1, &age_ms))
        pulsar_start(r, OX_MAX(age_ms, 0), metadata_ask);
}

void admin_txn_metadata(struct admin_request *r)
{
    struct ox_txn_id id;
    if (txn_path_id(r, &id))
        txn_job_start(r, json_pack("{s:I, s:I}", "most", (json_int_t)id.most, "least", (json_int_t)id.least), metadata_ask);
}
