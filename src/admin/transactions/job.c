// job.c - collects the answers of coordinators and brokers.
#include "admin/transactions/job.h"

#include "transactions/transactions.h"

static void job_fail(struct admin_request *r, enum ox_err err)
{
    if (err == OX_E_NOT_ALLOWED)
        admin_fail(r, HTTP_SERVICE_UNAVAILABLE, "This broker does not serve transactions; see transactionCoordinatorEnabled");
    else if (err == OX_E_NO_COORDINATOR)
        admin_fail(r, HTTP_NOT_FOUND, "Transaction coordinator not found");
    else if (err == OX_E_TXN_NOT_FOUND)
        admin_fail(r, HTTP_NOT_FOUND, "Transaction not found; it may have ended");
    else if (err == OX_E_TXN_STATUS)
        admin_fail(r, HTTP_CONFLICT, "The transaction's commit has been decided, so it cannot be aborted");
    else
        admin_fail(r, HTTP_SERVICE_UNAVAILABLE, "A coordinator or topic is unavailable: %s; try again", ox_err_text(err));
}

static void job_done(struct ox_seq *s, enum ox_err err)
{
    struct txn_job *job = txn_job_of(s);
    if (err)
        job_fail(job->r, err);
    json_decref(job->args);
    json_decref(job->coordinators);
    json_decref(job->rows);
    json_decref(job->warnings);
    json_decref(job->by_id);
    json_decref(job->call.result);
    ox_free(job->calls);
    ox_free(job);
}

void txn_job_start(struct admin_request *r, json_t *give_args, ox_step_fn first)
{
    struct txn_job *job = ox_malloc_raw(sizeof *job);
    *job = (struct txn_job){.r = r,
                            .shard = r->admin->shard,
                            .args = give_args,
                            .coordinators = json_array(),
                            .rows = json_array(),
                            .warnings = json_array(),
                            .by_id = json_object()};
    job->started_ns = ox_now_ns(job->shard->loop);
    ox_seq_start(&job->seq, job->shard->loop, "admin.transactions", first, job_done);
}

static ox_step job_continue(struct txn_job *job, enum ox_err err)
{
    job->seq.err = err;
    return job->next(&job->seq);
}

static ox_step job_asked(struct ox_seq *s)
{
    struct txn_job *job = txn_job_of(s);
    for (size_t i = 0; i < job->call_count; i++)
        if (!job->calls[i].op.err)
            json_array_append_new(job->coordinators, job->calls[i].result);
    return job_continue(job, s->err);
}

static void job_ask_one(struct txn_job *job, struct ox_peer_call *call, int64_t number)
{
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name topic = {0};
    OX_ASSERT(ox_txn_coordinator_topic(number, &topic) == OX_OK);
    json_t *args = json_copy(job->args);
    json_object_set_new(args, "most", json_integer(number));
    ox_seq_fork(&job->seq, &call->op, "admin.transactions.coordinator");
    ox_peer_call_service(job->shard, call, &topic, &admin_coordinator_service, job->r->admin, args);
}

static ox_step job_ask(struct ox_seq *s)
{
    struct txn_job *job = txn_job_of(s);
    int64_t first = ox_json_int(job->args, "most");
    uint32_t count = OX_MIN(job->partitions.partitions, OX_PARTITIONS_MAX);
    if (s->err && s->err != OX_E_TOPIC_NOT_FOUND && s->err != OX_E_NAMESPACE_NOT_FOUND)
        return job_continue(job, s->err);
    if (s->err || first < 0 || first >= count)
        return job_continue(job, OX_E_NO_COORDINATOR);
    job->call_count = json_object_get(job->args, "most") ? 1 : count;
    job->calls = ox_calloc(job->call_count, sizeof *job->calls);
    for (size_t i = 0; i < job->call_count; i++)
        job_ask_one(job, &job->calls[i], first + (int64_t)i);
    return OX_JOIN(s, job_asked);
}

// Asking coordinators that were never used would give their bundles an owner.
static ox_step job_count(struct ox_seq *s)
{
    struct txn_job *job = txn_job_of(s);
    bool are_used = s->err == OX_E_NOT_ALLOWED;
    if (!are_used)
        return job_continue(job, s->err ? s->err : OX_E_TXN_NOT_FOUND);
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name all = {0};
    OX_ASSERT(ox_topic_name_parse(&all, OX_TXN_COORDINATORS) == OX_OK);
    ox_seq_bind(s, &job->partitions.op, "admin.transactions.count");
    ox_partitions_get(job->shard, &job->partitions, &all);
    return OX_WAIT(s, job_ask);
}

ox_step txn_job_ask_coordinators(struct txn_job *job, ox_step_fn next)
{
    job->next = next;
    if (job->shard->owners.guest)
        return job_continue(job, OX_E_NOT_ALLOWED);
    ox_seq_bind(&job->seq, &job->call.op, "admin.transactions.used");
    coordinators_check_unused(job->shard, &job->call.op);
    return OX_WAIT(&job->seq, job_count);
}

ox_step txn_job_ask_brokers(struct txn_job *job, const struct ox_peer_service *service, void *context, ox_step_fn next)
{
    json_decref(job->call.result);
    ox_seq_bind(&job->seq, &job->call.op, service->name);
    ox_peer_call_everywhere(job->shard, &job->call, service, context, json_copy(job->args));
    return OX_WAIT(&job->seq, next);
}

bool txn_job_consume(struct txn_job *job, json_t *items, void (*visit)(struct txn_job *job, json_t *item))
{
    for (size_t rows = 0; job->visited < json_array_size(items); rows++, job->visited++) {
        if (rows == TXN_ROWS_A_TURN)
            return false;
        visit(job, json_array_get(items, job->visited));
        json_array_set_new(items, job->visited, json_null());
    }
    job->visited = 0;
    return true;
}

void txn_job_gather(struct txn_job *job)
{
    json_decref(job->call.result);
    job->call.result = json_array();
    OX_JSON_EACH(job->coordinators, c) {
        json_array_extend(job->call.result, json_object_get(c, "transactions"));
        json_object_del(c, "transactions");
    }
}

bool txn_path_id(struct admin_request *r, struct ox_txn_id *ret)
{
    return admin_number(r, r->count - 2, &ret->most) && admin_number(r, r->count - 1, &ret->least);
}
