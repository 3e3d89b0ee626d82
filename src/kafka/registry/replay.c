// replay.c - brings the view to the end of its log. A worker decompresses the batches and applies their records.
#include <stdio.h>
#include <string.h>

#include "kafka/registry/registry_int.h"

#define REPLAY_BYTES (2U << 20) // of one read
#define REPLAY_RETRY_NS OX_SEC

struct replay {
    struct ox_op step;
    struct ox_partition_get get;
    struct history history;
    struct ox_partition_read ahead; // runs beside the job, so the storage and the worker are busy at once

    // The worker has these while the job runs.
    struct ox_job job;
    struct ox_partition_read read;
    struct ox_catalog *catalog;
    int64_t last_offset, state_offset;
    struct ox_str state;    // the value of the last state record of this read
    const char *unreadable; // why the first such record of this read is
    int64_t unreadable_offset;
    bool is_damaged;
};

static ox_step replay_begin(struct ox_seq *s);
static ox_step replay_read(struct ox_seq *s);
static ox_step replay_apply(struct ox_seq *s);

static struct view *view_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct view, replay);
}

// ---- on the worker

static char *record_dup_user(struct ox_span headers)
{
    for (struct ox_span key, value; ox_krecord_next_header(&headers, &key, &value);)
        if (key.len == strlen(USER_HEADER) && memcmp(key.data, USER_HEADER, key.len) == 0)
            return ox_strndup(value.len ? (const char *)value.data : "", value.len);
    return NULL;
}

static void replay_record(struct replay *r, int64_t offset, const struct ox_krecord *in)
{
    r->last_offset = offset;
    if (in->value.len && in->key.len == strlen(STATE_KEY) && memcmp(in->key.data, STATE_KEY, in->key.len) == 0) {
        r->state_offset = offset;
        ox_str_truncate(&r->state, 0);
        ox_str_add(&r->state, in->value.data, in->value.len);
        return;
    }
    OX_CLEANUP(ox_free_ptr)
    char *user = record_dup_user(in->headers);
    struct ox_catalog_record record = {(const char *)in->key.data, in->key.len, (const char *)in->value.data,
                                       in->value.len, user};
    const char *why = ox_catalog_apply(r->catalog, offset, &record);
    if (why && !r->unreadable) {
        r->unreadable = why;
        r->unreadable_offset = offset;
    }
}

static bool replay_batch(struct replay *r, struct ox_buf bytes, struct ox_inflater *inflater)
{
    struct ox_kbatch batch;
    struct ox_span plain;
    if (ox_kbatch_parse(ox_span_of_buf(bytes), &batch) != OX_OK)
        return false;
    if (batch.count == 0 || batch.attributes & OX_KBATCH_CONTROL)
        return true;
    if (ox_kbatch_inflate(&batch, inflater, &plain) != OX_OK)
        return false;
    for (struct ox_krecord record; ox_krecord_next(&batch, &plain, &record);)
        if (batch.base_offset + record.offset_delta >= r->read.offset)
            replay_record(r, batch.base_offset + record.offset_delta, &record);
    return plain.len == 0;
}

static void replay_run(struct ox_job *job)
{
    struct replay *r = CONTAINER_OF(job, struct replay, job);
    OX_CLEANUP(ox_inflater_fini)
    struct ox_inflater inflater = {0};
    for (size_t i = 0; i < r->read.count && !r->is_damaged; i++)
        r->is_damaged = !replay_batch(r, r->read.batches[i], &inflater);
}

// ---- on the loop

// Producers wait for the first replay too, because it shows whether they may write.
static void replay_announce(struct view *v)
{
    struct ox_partition *p = ox_partition_find(v->topic);
    view_changed(v);
    if (p)
        ox_partition_resume(p);
}

// Requests get the error meanwhile. Nothing is skipped: the next attempt starts at the same offset.
static ox_step replay_retry(struct view *v, enum ox_err err)
{
    if (view_is_open(v) && err != v->replay_error)
        ox_warn(v->topic->shard->log, "registry.replay.failed", "offset=%lld error=%s", (long long)v->next, ox_err_name(err));
    v->replay_error = err;
    replay_announce(v);
    if (!view_is_open(v) || err == OX_E_SHUTDOWN)
        return OX_FINISH(&v->replay, err);
    return OX_SLEEP(&v->replay, REPLAY_RETRY_NS, replay_begin);
}

static void replay_take_state(struct view *v, struct replay *r)
{
    json_decref(v->state);
    v->state = json_loadb(r->state.data, r->state.len, 0, NULL);
    v->state_offset = r->state_offset;
    json_int_t highest = ox_json_int(v->state, "highestId");
    ox_catalog_reserve(v->catalog, (int32_t)OX_MIN(OX_MAX(highest, 0), INT32_MAX));
    ox_catalog_inherit(v->catalog, view_inherited_below(v));
}

static ox_step replay_applied(struct ox_seq *s)
{
    struct view *v = view_of(s);
    struct replay *r = v->replaying;
    int64_t next = r->read.next;
    v->catalog = r->catalog;
    ox_partition_read_fini(&r->read);
    if (r->job.op.err || r->is_damaged) // part of the read may have been applied, so it cannot be repeated
        return OX_FINISH(s, r->is_damaged ? OX_E_CORRUPT : r->job.op.err);
    if (r->unreadable)
        ox_warn(s->loop->log, "registry.record.skipped", "offset=%lld why=" OX_LOG_Q, (long long)r->unreadable_offset,
                r->unreadable);
    if (r->state.len)
        replay_take_state(v, r);
    v->next = next;
    v->last_offset = r->last_offset;
    v->stats = *ox_catalog_get_stats(v->catalog);
    v->stored_id = v->stats.highest_id;
    v->replay_error = OX_OK;
    view_changed(v);
    return r->ahead.count ? OX_GOTO(s, replay_apply) : OX_GOTO(s, replay_read);
}

static void replay_fork_read(struct view *v, int64_t offset)
{
    struct ox_partition_read *read = &v->replaying->ahead;
    *read = (struct ox_partition_read){
        .offset = offset, .limit = v->partition->end, .bytes_max = REPLAY_BYTES, .cached = v->is_loaded};
    ox_seq_fork(&v->replay, &read->op, "registry.read");
    ox_partition_read(v->partition, read);
}

static ox_step replay_apply(struct ox_seq *s)
{
    struct view *v = view_of(s);
    struct replay *r = v->replaying;
    if (r->ahead.op.err)
        return replay_retry(v, r->ahead.op.err);
    r->read = r->ahead;
    r->ahead = (struct ox_partition_read){0};
    if (!v->is_loaded && r->read.next < v->partition->end) // later, requests need the catalog between two jobs
        replay_fork_read(v, r->read.next);
    r->catalog = v->catalog;
    v->catalog = NULL;
    r->last_offset = v->last_offset;
    r->unreadable = NULL;
    ox_str_fini(&r->state);
    r->job = (struct ox_job){.run = replay_run, .lane = OX_LANE_POOL};
    ox_seq_fork(s, &r->job.op, "registry.apply");
    ox_job_submit(s->loop, &r->job);
    return OX_JOIN(s, replay_applied);
}

static ox_step replay_read(struct ox_seq *s)
{
    struct view *v = view_of(s);
    v->next = OX_MAX(v->next, v->partition->start);
    if (v->next >= v->partition->end)
        return OX_FINISH(s, OX_OK);
    replay_fork_read(v, v->next);
    return OX_JOIN(s, replay_apply);
}

static ox_step replay_history_read(struct ox_seq *s)
{
    struct view *v = view_of(s);
    const struct replay *r = v->replaying;
    if (s->err || !view_is_open(v))
        return replay_retry(v, s->err ? s->err : OX_E_TOPIC_FENCED);
    v->history = r->history.token;
    v->unseen_ids = r->history.unseen_ids;
    v->catalog = ox_catalog_new();
    v->partition = r->get.partition;
    ox_partition_watch(v->partition, &v->watch);
    return OX_GOTO(s, replay_read);
}

static ox_step replay_prepared(struct ox_seq *s)
{
    struct view *v = view_of(s);
    struct replay *r = v->replaying;
    const struct ox_kafka *k = v->registry->server;
    const struct ox_kafka_topic *topic = ox_kafka_topic_find(k, REGISTRY_TOPIC);
    if (!r->get.op.err)
        ox_topic_put(r->get.partition->topic);
    if (s->err || !topic || !view_is_open(v))
        return replay_retry(v, s->err ? s->err : OX_E_TOPIC_FENCED);
    (void)snprintf(v->writer, sizeof v->writer, "%s/%s", k->settings.instance, ox_kafka_uuid_format(topic->id).text);
    ox_seq_bind(s, &r->history.op, "registry.history");
    history_read(&r->history, v->topic->shard->meta, v->registry->file, v->writer);
    return OX_WAIT(s, replay_history_read);
}

static ox_step replay_begin(struct ox_seq *s)
{
    struct view *v = view_of(s);
    struct replay *r = v->replaying;
    if (!view_is_open(v))
        return OX_FINISH(s, OX_E_TOPIC_FENCED);
    if (v->partition)
        return OX_GOTO(s, replay_read);
    ox_seq_fork(s, &r->step, "registry.topic");
    ox_kafka_topic_read(v->registry->server, &r->step, REGISTRY_TOPIC);
    r->get = (struct ox_partition_get){0};
    ox_seq_fork(s, &r->get.op, "registry.partition");
    ox_partition_get(v->topic->shard, &r->get, &v->topic->name, false);
    return OX_JOIN(s, replay_prepared);
}

static void replay_done(struct ox_seq *s, enum ox_err err)
{
    struct view *v = view_of(s);
    struct ox_shard *sh = v->topic->shard;
    ox_str_fini(&v->replaying->state);
    ox_partition_read_fini(&v->replaying->ahead);
    ox_free(v->replaying);
    v->replaying = NULL;
    v->replay_error = err;
    if (!err && !v->is_loaded) {
        v->is_loaded = true;
        ox_info(sh->log, "registry.loaded", "versions=%zu end=%lld ms=%llu", v->stats.versions, (long long)v->next,
                (unsigned long long)((ox_now_ns(sh->loop) - v->topic->loaded_ns) / OX_MS));
    }
    replay_announce(v);
    ox_topic_put(v->topic);
    shard_work_end(sh);
}

// The view has applied our own appends already, so it follows only when none is in flight.
void view_follow(struct view *v)
{
    bool is_behind = !v->partition || v->next < v->partition->end;
    if (!is_behind || !view_is_open(v) || v->replaying || v->replay_error || v->stored < v->sent)
        return;
    v->replaying = ox_malloc(sizeof *v->replaying);
    ox_topic_hold(v->topic);
    shard_work_begin(v->topic->shard);
    ox_seq_start(&v->replay, v->topic->shard->loop, "registry.replay", replay_begin, replay_done);
}
