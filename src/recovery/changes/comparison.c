// comparison.c - compares the buckets' records with the metadata's receipts: in an audit, and for a restore.
//
// A receipt commits before its record is stored. So it is read after the listing, and other brokers may run meanwhile.
#include <stdio.h>
#include <string.h>

#include "metastore/update.h"
#include "recovery/changes/changes_int.h"

#define AUDIT_INTERVAL_NS (3600 * OX_SEC)
#define AUDIT_RETRY_NS (10 * OX_SEC)

enum comparison_goal { COMPARISON_AUDIT, COMPARISON_PREVIEW, COMPARISON_REVIEW, COMPARISON_SETTLE };

struct comparison {
    struct changes_job job;
    enum comparison_goal goal;
    uint32_t slot;
    size_t at; // in the list that the current step works through
    struct ox_json_walk walk;
    const char *series; // where the walk is
    json_t *newest;     // by series: the last number in any record
    json_t *receipts;   // by series: the last number that the metadata has
    json_t *records;    // by series: an array of the records beyond that
    struct lost_changes lost;
    json_t *missing; // has a key for each broker or storage
    struct ox_place_users users;
    struct ox_side_call list, call;
    struct ox_op step;
    struct ox_meta_get get;
    struct ox_meta_put put;
    struct ox_meta_update update;
};

static ox_step bucket_begin(struct ox_seq *s);

// Walks on to the next series whose receipt is too low, as far as it has been read.
static bool comparison_next_behind(struct comparison *v)
{
    for (json_t *last; ox_json_walk_next(&v->walk, &v->series, &last);)
        if (json_integer_value(last) > ox_json_int(v->receipts, v->series))
            return true;
    return false;
}

// ---- the end

static ox_step settle_receipts(struct ox_seq *s)
{
    struct comparison *v = changes_job_of(s);
    if (!comparison_next_behind(v))
        return OX_FINISH(s, OX_OK);
    json_auto_t *receipt = json_pack("{s:I}", "last", ox_json_int(v->newest, v->series));
    changes_put(&v->job, &v->put, ox_asprintf(RECEIPT_PATH, v->series), receipt, 0);
    return OX_THEN(s, settle_receipts);
}

static enum ox_err settle_edit(struct ox_meta_update *u)
{
    const struct comparison *v = CONTAINER_OF(u, struct comparison, update);
    struct ox_buf value;
    bool writes = lost_change_repeat(&v->lost.items[v->at - 1], u->exists ? &u->value : NULL, &value);
    return writes ? ox_meta_update_put(u, value) : OX_OK;
}

static ox_step settle_repeat(struct ox_seq *s)
{
    struct comparison *v = changes_job_of(s);
    const struct changes *c = v->job.state->owner;
    while (v->at < v->lost.count && !lost_changes_allow_repeat(&v->lost, &v->lost.items[v->at]))
        v->at++;
    if (v->at == v->lost.count) {
        v->walk = ox_json_walk_start(v->newest);
        return OX_GOTO(s, settle_receipts);
    }
    ox_seq_bind(s, &v->update.op, "changes.repeat");
    ox_meta_update(c->meta, &v->update, v->lost.items[v->at++].path, settle_edit);
    return OX_THEN(s, settle_repeat);
}

static ox_step comparison_conclude(struct ox_seq *s)
{
    struct comparison *v = changes_job_of(s);
    struct changes *c = v->job.state->owner;
    for (v->walk = ox_json_walk_start(v->newest); comparison_next_behind(v);)
        records_list_lost(json_object_get(v->records, v->series), ox_json_int(v->receipts, v->series),
                          ox_json_int(v->newest, v->series), &v->lost);
    lost_changes_fini(&c->all_lost);
    LOST_CHANGES_EACH(&v->lost, change)
        lost_changes_add(&c->all_lost, *change);
    ox_str_fini(&c->lost);
    lost_changes_describe(&v->lost, &c->lost);
    if (v->goal == COMPARISON_SETTLE)
        return c->lost.len > 0 && c->state->clean_storages == c->router->count ? OX_FINISH(s, OX_E_BUSY)
                                                                               : OX_GOTO(s, settle_repeat);
    ox_str_fini(&c->missing);
    OX_JSON_MEMBERS(v->missing, name, unused)
        ox_str_addf(&c->missing, "%s%s", c->missing.len ? ", " : "", name);
    c->state->clean_storages = c->lost.len + c->missing.len == 0 ? c->router->count : 0;
    return OX_FINISH(s, OX_OK);
}

// ---- one bucket

static ox_step bucket_end(struct ox_seq *s)
{
    struct comparison *v = changes_job_of(s);
    ox_place_users_fini(&v->users);
    v->users = (struct ox_place_users){0};
    ox_kv_fini(&v->list.names);
    ox_kv_fini(&v->call.names);
    v->slot++;
    return OX_GOTO(s, bucket_begin);
}

static ox_step bucket_audit(struct ox_seq *s)
{
    struct comparison *v = changes_job_of(s);
    const struct changes_state *c = v->job.state;
    v->walk = ox_json_walk_start(v->newest);
    if (comparison_next_behind(v)) {
        ox_meta_declare_stale(c->owner->meta, CHANGES_LOST);
        return OX_FINISH(s, OX_E_CONFLICT);
    }
    records_list_expired(&v->list.names, ox_wall_ms(s->loop), &v->call.names);
    if (!*c->series || c->closing || v->call.names.count == 0)
        return OX_GOTO(s, bucket_end);
    changes_call(&v->job, &v->call, v->slot, OX_SIDE_DELETE);
    return OX_WAIT(s, bucket_end);
}

static void comparison_add_record(struct comparison *v, const char *series, json_t *record)
{
    if (!json_object_get(v->records, series))
        json_object_set_new(v->records, series, json_array());
    json_array_append(json_object_get(v->records, series), record);
}

// A record that is damaged or gone counts as a change without a name.
static ox_step bucket_read_records(struct ox_seq *s)
{
    struct comparison *v = changes_job_of(s);
    char series[SERIES_BYTES] = "";
    if (v->at > 0 && s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    json_auto_t *record = ox_json_parse_take(&v->call.data);
    if (record && record_parse_name(v->call.name, series))
        comparison_add_record(v, series, record);
    while (v->at < v->list.names.count) {
        const char *name = v->list.names.pairs[v->at++].key;
        json_int_t last = record_parse_name(name, series);
        if (last > ox_json_int(v->receipts, series)) {
            snprintf(v->call.name, sizeof v->call.name, "%s", name);
            changes_call(&v->job, &v->call, v->slot, OX_SIDE_GET);
            return OX_WAIT(s, bucket_read_records);
        }
    }
    return OX_GOTO(s, bucket_end);
}

static ox_step bucket_receipt_read(struct ox_seq *s);

static ox_step bucket_read_receipts(struct ox_seq *s)
{
    struct comparison *v = changes_job_of(s);
    if (!comparison_next_behind(v))
        return v->goal == COMPARISON_AUDIT ? OX_GOTO(s, bucket_audit) : OX_GOTO(s, bucket_read_records);
    ox_seq_bind(s, &v->get.op, "changes.receipt");
    ox_meta_getf(v->job.state->owner->meta, &v->get, RECEIPT_PATH, v->series);
    return OX_WAIT(s, bucket_receipt_read);
}

static ox_step bucket_receipt_read(struct ox_seq *s)
{
    struct comparison *v = changes_job_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    json_auto_t *receipt = ox_json_parse_take(&v->get.value);
    series_raise(v->receipts, v->series, record_last(receipt));
    return OX_GOTO(s, bucket_read_receipts);
}

// A broker starts while a bucket is down, and a restore can do without one that is not open. The records from the data
// directory are compared all the same.
static ox_step bucket_listed(struct ox_seq *s)
{
    struct comparison *v = changes_job_of(s);
    char series[SERIES_BYTES] = "";
    if (s->err != OX_OK && s->err != OX_E_PLACE_CLOSED && v->goal != COMPARISON_AUDIT)
        return OX_FINISH(s, s->err);
    if (s->err != OX_OK) {
        OX_CLEANUP(ox_free_ptr)
        char *name = ox_asprintf("storage %s", ox_router_name(v->job.state->owner->router, v->slot));
        json_object_set_new_nocheck(v->missing, name, json_null());
        ox_kv_fini(&v->list.names);
    }
    for (size_t i = 0; i < v->users.unended.count; i++)
        if (!records_are_complete(&v->list.names, &v->users.heard_ms, v->users.unended.pairs[i].key))
            json_object_set_new_nocheck(v->missing, v->users.unended.pairs[i].value, json_null());
    for (size_t i = 0; i < v->list.names.count; i++)
        series_raise(v->newest, series, record_parse_name(v->list.names.pairs[i].key, series));
    v->walk = ox_json_walk_start(v->newest);
    v->at = 0;
    return OX_GOTO(s, bucket_read_receipts);
}

// A restore that goes on without a missing broker clears that one too, so that no later one waits for it.
static ox_step bucket_clear_processes(struct ox_seq *s)
{
    struct comparison *v = changes_job_of(s);
    const struct changes_state *c = v->job.state;
    while (v->at < v->users.heard_ms.count) {
        const char *process = v->users.heard_ms.pairs[v->at++].key;
        if (ox_json_index(c->processes, process) >= 0 || (v->goal == COMPARISON_SETTLE && c->owner->missing.len > 0)) {
            snprintf(v->call.name, sizeof v->call.name, MARKER_CLEARED "%s", process);
            changes_call(&v->job, &v->call, v->slot, OX_SIDE_PUT);
            return OX_THEN(s, bucket_clear_processes);
        }
    }
    changes_call(&v->job, &v->list, v->slot, OX_SIDE_LIST);
    return OX_WAIT(s, bucket_listed);
}

static ox_step bucket_upload(struct ox_seq *s)
{
    struct comparison *v = changes_job_of(s);
    ox_seq_bind(s, &v->step, "changes.review.upload");
    upload_records(v->job.state, &v->step, v->slot, v->job.state->deferred);
    return OX_THEN(s, bucket_clear_processes);
}

static ox_step bucket_begin(struct ox_seq *s)
{
    struct comparison *v = changes_job_of(s);
    const struct changes_state *c = v->job.state;
    const struct ox_router *router = c->owner->router;
    v->at = 0;
    while (v->slot < router->count && !changes_is_bucket(c, v->slot))
        v->slot++;
    if (v->slot == router->count)
        return v->goal == COMPARISON_AUDIT ? OX_FINISH(s, OX_OK) : OX_GOTO(s, comparison_conclude);
    if (v->goal == COMPARISON_AUDIT || v->goal == COMPARISON_PREVIEW || !changes_on_postgres(c) ||
        !ox_router_place(router, v->slot))
        return OX_GOTO(s, bucket_clear_processes);
    ox_seq_bind(s, &v->users.op, "changes.users");
    ox_place_users(ox_router_place(router, v->slot), &v->users);
    return OX_THEN(s, bucket_upload);
}

// ---- the calls

static void comparison_fini(void *job)
{
    struct comparison *v = job;
    bool complete = v->job.seq.err == OX_OK && json_object_size(v->missing) == 0;
    uint64_t due_ns = ox_now_ns(v->job.seq.loop) + (complete ? AUDIT_INTERVAL_NS : AUDIT_RETRY_NS);
    v->job.state->audit_due_ns = OX_MIN(v->job.state->audit_due_ns, due_ns);
    lost_changes_fini(&v->lost);
    json_t *all[] = {v->newest, v->receipts, v->records, v->missing};
    for (size_t i = 0; i < OX_COUNT(all); i++)
        json_decref(all[i]);
    ox_place_users_fini(&v->users);
    ox_kv_fini(&v->list.names);
}

static void comparison_start(struct changes_state *c, struct ox_op *op, enum comparison_goal goal)
{
    OX_ASSERT(c->owner->restoring == (goal != COMPARISON_AUDIT));
    struct comparison *v = changes_job_start(c, sizeof *v, op, bucket_begin, comparison_fini);
    c->audit_due_ns = OX_FOREVER;
    v->goal = goal;
    v->newest = json_copy(c->known);
    v->receipts = json_object();
    v->records = json_object();
    v->missing = json_object();
    OX_JSON_MEMBERS(c->deferred, series, record)
        comparison_add_record(v, series, record);
}

void comparison_audit(struct changes_state *c, struct ox_op *op)
{
    comparison_start(c, op, COMPARISON_AUDIT);
}

void changes_preview(struct changes *c, struct ox_op *op)
{
    comparison_start(c->state, op, COMPARISON_PREVIEW);
}

void changes_review(struct changes *c, struct ox_op *op)
{
    comparison_start(c->state, op, COMPARISON_REVIEW);
}

void changes_settle(struct changes *c, struct ox_op *op)
{
    comparison_start(c->state, op, COMPARISON_SETTLE);
}
