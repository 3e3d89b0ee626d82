// open.c - lists the open transactions of both protocols, and aborts one.
#include <string.h>

#include "admin/kafka/listener.h"
#include "admin/transactions/job.h"
#include "base/sets/search.h"
#include "kafka/txn/manage.h"

#define LIST_ROWS_MAX 1000u

// ---- the list

static void list_warn(struct txn_job *job, const char *what)
{
    if (job->seq.err)
        json_array_append_new(job->warnings, json_sprintf("the list may lack %s%s%s: %s", what,
                                                          *job->call.broker ? " because of broker " : "",
                                                          job->call.broker, ox_err_text(job->seq.err)));
}

static void row_add_topic(const json_t *row, const char *member, const char *topic)
{
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name = {0};
    const char *full = ox_topic_name_parse(&name, topic) == OX_OK ? name.full : topic;
    if (ox_json_index(json_object_get(row, member), full) < 0)
        json_array_append_new(json_object_get(row, member), json_string(full));
}

static json_t *row_of_pulsar(const json_t *metadata)
{
    json_t *row = json_pack("{s:s, s:s?, s:s?, s:I, s:I, s:s*, s:[], s:[]}", "protocol", "pulsar", "id",
                            ox_json_text(metadata, "txnId"), "state", ox_json_text(metadata, "status"), "startedAt",
                            ox_json_int(metadata, "openTimestamp"), "timeoutMs", ox_json_int(metadata, "timeoutAt"),
                            "owner", ox_json_text(metadata, "owner"), "topics", "acknowledges");
    OX_JSON_MEMBERS(json_object_get(metadata, "producedPartitions"), topic, stats)
        row_add_topic(row, "topics", topic);
    OX_JSON_MEMBERS(json_object_get(metadata, "ackedPartitions"), topic, subscriptions)
        row_add_topic(row, "acknowledges", topic);
    return row;
}

// job->rows has the oldest rows in their order, and job->by_id every id. Its value is null unless the state is UNKNOWN.
static void list_keep(struct txn_job *job, json_t *row)
{
    json_int_t started_ms = ox_json_int(row, "startedAt");
    size_t at = OX_LOWER_BOUND(i, json_array_size(job->rows),
                               ox_json_int(json_array_get(job->rows, i), "startedAt") <= started_ms);
    json_array_insert(job->rows, at, row);
    json_array_remove(job->rows, LIST_ROWS_MAX);
    job->total++;
}

static void list_add(struct txn_job *job, json_t *row)
{
    json_object_set_new(job->by_id, ox_json_text_or(row, "producer", ox_json_text(row, "id")), json_null());
    json_object_del(row, "producer");
    list_keep(job, row);
}

static void list_add_pulsar(struct txn_job *job, json_t *metadata)
{
    json_auto_t *row = row_of_pulsar(metadata);
    list_add(job, row);
}

// Adds a transaction that no coordinator has listed, unless it has begun since the coordinators were asked.
static void list_add_unknown(struct txn_job *job, json_t *held)
{
    struct ox_loop *loop = job->shard->loop;
    json_int_t asked_ms = (json_int_t)((ox_now_ns(loop) - job->started_ns) / OX_MS),
               age_ms = ox_json_int(held, "ageMs");
    const char *id = ox_json_text_or(held, "id", "");
    json_t *row = json_object_get(job->by_id, id);
    if (!row && age_ms > asked_ms) {
        row = json_pack("{s:s?, s:s, s:s, s:I, s:[], s:[]}", "protocol", ox_json_text(held, "protocol"), "id", id,
                        "state", "UNKNOWN", "startedAt", (json_int_t)ox_wall_ms(loop) - age_ms, "topics", "acknowledges");
        list_keep(job, row);
        json_object_set_new(job->by_id, id, row);
    }
    if (json_is_object(row))
        row_add_topic(row, ox_json_text(held, "subscription") ? "acknowledges" : "topics",
                      ox_json_text_or(held, "topic", ""));
}

static void list_write(struct txn_job *job, json_t *row)
{
    json_int_t age_ms = (json_int_t)ox_wall_ms(job->shard->loop) - ox_json_int(row, "startedAt");
    json_object_set_new(row, "ageMs", json_integer(OX_MAX(age_ms, 0)));
    admin_adds(job->r, row == json_array_get(job->rows, 0) ? "" : ",");
    admin_add_json(job->r, row);
}

static ox_step list_answer(struct ox_seq *s)
{
    struct txn_job *job = txn_job_of(s);
    if (!txn_job_consume(job, job->rows, list_write))
        return OX_SLEEP(s, 0, list_answer);
    admin_adds(job->r, "]");
    admin_add_member(job->r, false, "warnings", job->warnings);
    admin_adds(job->r, "}");
    admin_added(job->r, HTTP_OK, "application/json");
    return OX_FINISH(s, OX_OK);
}

static ox_step list_take_participants(struct ox_seq *s)
{
    struct txn_job *job = txn_job_of(s);
    list_warn(job, "transactions that no coordinator knows");
    if (!txn_job_consume(job, job->call.result, list_add_unknown))
        return OX_SLEEP(s, 0, list_take_participants);
    admin_addf(job->r, "{\"total\":%zu,\"transactions\":[", job->total);
    return OX_GOTO(s, list_answer);
}

static ox_step list_take_kafka(struct ox_seq *s)
{
    struct txn_job *job = txn_job_of(s);
    list_warn(job, "Kafka transactions");
    if (!txn_job_consume(job, job->call.result, list_add))
        return OX_SLEEP(s, 0, list_take_kafka);
    return txn_job_ask_brokers(job, &admin_participants_service, job->r->admin, list_take_participants);
}

static ox_step list_take_pulsar(struct ox_seq *s)
{
    struct txn_job *job = txn_job_of(s);
    if (!txn_job_consume(job, job->call.result, list_add_pulsar))
        return OX_SLEEP(s, 0, list_take_pulsar);
    return txn_job_ask_brokers(job, &ox_kafka_txn_manage_service, job->r->admin->kafka, list_take_kafka);
}

static ox_step list_coordinators_answered(struct ox_seq *s)
{
    struct txn_job *job = txn_job_of(s);
    if (!job->call_count && s->err != OX_E_NOT_ALLOWED && s->err != OX_E_TXN_NOT_FOUND)
        list_warn(job, "Pulsar transactions");
    for (size_t i = 0; i < job->call_count; i++) {
        enum ox_err err = job->calls[i].op.err;
        if (err && err != OX_E_TXN_NOT_FOUND)
            json_array_append_new(job->warnings,
                                  json_sprintf("the list lacks Pulsar coordinator %zu: %s", i, ox_err_text(err)));
    }
    txn_job_gather(job);
    return OX_GOTO(s, list_take_pulsar);
}

static ox_step list_pulsar(struct ox_seq *s)
{
    return txn_job_ask_coordinators(txn_job_of(s), list_coordinators_answered);
}

void admin_txn_list(struct admin_request *r)
{
    txn_job_start(r, json_pack("{s:i}", "olderThanMs", 0), list_pulsar);
}

// ---- aborts

static ox_step abort_answer(struct ox_seq *s)
{
    struct txn_job *job = txn_job_of(s);
    if (s->err || json_array_size(job->coordinators) + json_array_size(job->call.result) == 0)
        return OX_FINISH(s, s->err ? s->err : OX_E_TXN_NOT_FOUND);
    if (json_array_size(job->warnings))
        admin_json(job->r, HTTP_OK, json_pack("{s:O}", "warnings", job->warnings));
    else
        admin_empty(job->r, HTTP_NO_CONTENT);
    return OX_FINISH(s, OX_OK);
}

// Why a coordinator cannot be asked. NULL if it has answered, or may only be moving or slow.
static const char *abort_find_obstacle(const struct txn_job *job)
{
    if (job->seq.err == OX_E_NOT_ALLOWED && job->shard->owners.guest)
        return "runs on Pulsar, so abort the transaction there";
    if (job->seq.err == OX_E_CORRUPT && job->call_count)
        return "has a damaged log, so repair that or give up its lost ledgers";
    return job->seq.err == OX_E_NO_COORDINATOR ? "does not exist, so check the id" : NULL;
}

static ox_step abort_in_participants(struct ox_seq *s)
{
    struct txn_job *job = txn_job_of(s);
    const char *obstacle = abort_find_obstacle(job);
    if (obstacle && json_is_false(json_object_get(job->args, "force"))) {
        admin_fail(
            job->r, HTTP_CONFLICT,
            "Coordinator %lld %s. With --force, only the loaded topics abort it, and the others can still commit it.",
            ox_json_int(job->args, "most"), obstacle);
        return OX_FINISH(s, OX_OK);
    }
    if (obstacle && ox_json_true(job->args, "force"))
        json_array_append_new(job->warnings,
                              json_string("only the loaded topics have aborted the transaction; its coordinator "
                                          "does not know that, and can still commit it in the others"));
    else if (s->err && s->err != OX_E_TXN_NOT_FOUND)
        return OX_FINISH(s, s->err);
    return txn_job_ask_brokers(job, &admin_participants_service, job->r->admin, abort_answer);
}

static ox_step abort_in_coordinator(struct ox_seq *s)
{
    return txn_job_ask_coordinators(txn_job_of(s), abort_in_participants);
}

// `give_force` is NULL for a route without that option.
static void abort_pulsar(struct admin_request *r, struct ox_txn_id id, json_t *give_force)
{
    txn_job_start(r,
                  json_pack("{s:I, s:I, s:b, s:o*}", "most", (json_int_t)id.most, "least", (json_int_t)id.least,
                            "abort", true, "force", give_force),
                  abort_in_coordinator);
}

static ox_step abort_kafka(struct ox_seq *s)
{
    struct txn_job *job = txn_job_of(s);
    struct ox_kafka *k = admin_kafka_require(job->r);
    if (!k)
        return OX_FINISH(s, OX_OK);
    ox_seq_bind(s, &job->call.op, "admin.transactions.abort");
    ox_peer_call_service(job->shard, &job->call, ox_kafka_txn_log(k, ox_json_text(job->args, "abort")),
                         &ox_kafka_txn_manage_service, k, json_copy(job->args));
    return OX_WAIT(s, abort_answer);
}

// Accepts "(3,17)", "3,17" and "3:17".
static bool id_parse(const char *text, struct ox_txn_id *ret)
{
    size_t len = strlen(text), bracket = *text == '(' && text[len - 1] == ')';
    OX_CLEANUP(ox_free_ptr)
    char *copy = ox_strndup(text + bracket, len - 2 * bracket);
    char *least = copy;
    return !ox_parse_i64(strsep(&least, ",:"), INT64_MIN, INT64_MAX, &ret->most) && least &&
           !ox_parse_i64(least, INT64_MIN, INT64_MAX, &ret->least);
}

void admin_txn_abort_pulsar(struct admin_request *r)
{
    struct ox_txn_id id;
    if (txn_path_id(r, &id))
        abort_pulsar(r, id, NULL);
}

void admin_txn_abort(struct admin_request *r)
{
    const json_t *body = admin_body_object(r, "the body must be a JSON object");
    const char *text = ox_json_text_or(body, "id", "");
    struct ox_txn_id id;
    if (ox_json_text_is(body, "protocol", "kafka") && *text)
        txn_job_start(r, json_pack("{s:s, s:O*}", "abort", text, "startedAt", json_object_get(body, "startedAt")),
                      abort_kafka);
    else if (ox_json_text_is(body, "protocol", "pulsar") && id_parse(text, &id))
        abort_pulsar(r, id, json_boolean(ox_json_true(body, "force")));
    else if (body)
        admin_fail(r, HTTP_BAD_REQUEST, "give the protocol kafka with a transactional id, or pulsar with an id such as 3,17");
}
