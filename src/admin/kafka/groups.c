// groups.c - /admin/v2/kafka/groups, and the two requests that brokers send to each other for it.
#include <stdlib.h>
#include <string.h>

#include "admin/http/list.h"
#include "admin/kafka/figures.h"
#include "admin/kafka/handlers.h"
#include "admin/kafka/listener.h"
#include "admin/kafka/reset.h"
#include "admin/rest/audit.h"
#include "admin/rest/forward.h"
#include "admin/rest/scope.h"
#include "broker/core/peer.h"
#include "gen/rest_routes.h"
#include "io/age.h"
#include "kafka/groups/manage.h"
#include "kafka/groups/search.h"
#include "kafka/security/permit.h"
#include "kafka/server/relay.h"
#include "kafka/share/share.h"
#include "kafka/topics/catalog.h"

#define ALL_LOGS ((1U << OX_STATE_PARTITIONS) - 1)
#define LIST_TRIES_MAX 20
#define LIST_TURN_GROUPS 256U
#define LIST_PAUSE_NS (250 * OX_MS)

// A step that ends without an error has answered the request.
struct job {
    struct ox_seq seq;
    struct admin_request *r;
    struct ox_kafka *server;
    const char *group_id; // or NULL
    const struct ox_principal *who;
    struct ox_principal viewer; // the client of a broker that has relayed the request
    struct ox_kafka_groups_report report;
    struct admin_bounds bounds;
    struct admin_reset reset;
    struct ox_kafka_group_change change;
    struct ox_peer_call peers;
    struct ox_op topic_read;
    json_t *offsets;    // of the group in one topic, by partition; -1 for none
    json_t *partitions; // of the response
    struct admin_list printing;
    struct ox_arena arena;
    ox_step_fn first;
    size_t added;       // groups of the report that are in the response
    const char *ending; // of that response
    unsigned tries;     // of a list
    bool wants_logs;    // the broker that asks for the groups also wants `report.logs`, as the last element
};

static struct job *job_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct job, seq);
}

static void job_fail(struct job *job, enum ox_err err)
{
    if (!job->change.n_offsets && admin_scope_retry(job->r)) // a shift that may have been stored must not be repeated
        return;
    if (err == OX_E_NOT_FOUND)
        admin_fail(job->r, HTTP_NOT_FOUND, "the group does not exist");
    else if (job->report.is_foreign || job->change.is_foreign)
        admin_fail(job->r, HTTP_FORBIDDEN,
                   "another application uses group '%s', so %s needs an ACL for it; use another group, or see "
                   "`oxbowctl acls create`",
                   job->group_id, job->who->role);
    else if (err == OX_E_NOT_ALLOWED)
        admin_fail(job->r, HTTP_CONFLICT,
                   "the group is relayed to a mirror's source; change it with Kafka's tools, or after the promotion");
    else if (err == OX_E_BUSY)
        admin_fail(job->r, HTTP_CONFLICT, "the group has members; stop its consumers first");
    else if (err == OX_E_BAD_VERSION)
        admin_fail(job->r, HTTP_CONFLICT, "the group has moved during this request; no offset was changed");
    else if (err == OX_E_CONFLICT && job->change.consumed)
        admin_fail(job->r, HTTP_CONFLICT, "the group is a share group; read with a share consumer, or use another group");
    else if (err == OX_E_CONFLICT)
        admin_fail(job->r, HTTP_CONFLICT, "the group exists and is not a share group; delete it first, or name another");
    else if (err == OX_E_INVALID && job->change.shares)
        admin_fail(job->r, HTTP_BAD_REQUEST, "the id of a share group has at most %u bytes", OX_SHARE_GROUP_BYTES_MAX);
    else if (job->change.is_partial)
        admin_fail(job->r, HTTP_SERVICE_UNAVAILABLE,
                   "a partition of the share group is unavailable, and the others may have been changed; see "
                   "'oxbowctl groups describe', and try again");
    else if (*job->peers.broker)
        admin_fail(job->r, HTTP_SERVICE_UNAVAILABLE, "broker %s did not list its groups: %s", job->peers.broker,
                   ox_err_text(err));
    else
        admin_fail(job->r, HTTP_SERVICE_UNAVAILABLE,
                   "a partition of " OX_KAFKA_OFFSETS_TOPIC " is moving or cannot be loaded; %s",
                   job->change.n_offsets ? "check whether the offsets were changed" : "try again");
}

static void job_done(struct ox_seq *s, enum ox_err err)
{
    struct job *job = job_of(s);
    if (err)
        job_fail(job, err);
    json_decref(job->report.groups);
    json_decref(job->reset.rows);
    json_decref(job->offsets);
    json_decref(job->partitions);
    json_decref(job->peers.result);
    admin_bounds_fini(&job->bounds);
    ox_kafka_viewer_fini(&job->viewer);
    ox_arena_fini(&job->arena);
    ox_kafka_release(job->server);
    ox_free(job);
}

static ox_step job_run(struct ox_seq *s)
{
    struct job *job = job_of(s);
    return admin_kafka_awaited(job->r, s) ? job->first(s) : OX_FINISH(s, OX_OK);
}

static ox_step job_await_catalog(struct ox_seq *s)
{
    return admin_kafka_await(job_of(s)->server, s, job_run);
}

static void job_start(struct admin_request *r, ox_step_fn first)
{
    struct ox_kafka *k = admin_kafka_require(r);
    const char *group_id = strchr(r->route->path, '*') ? r->segments[GROUP_SEGMENT] : NULL;
    if (k && group_id && (strlen(group_id) > OX_KAFKA_STRING_BYTES_MAX || !ox_utf8_valid(group_id, strlen(group_id))))
        admin_fail(r, HTTP_BAD_REQUEST, "a group id must be UTF-8 of at most %d bytes", OX_KAFKA_STRING_BYTES_MAX);
    if (!k || r->answered)
        return;
    struct job *job = ox_malloc_raw(sizeof *job);
    *job = (struct job){.r = r, .server = k, .group_id = group_id, .change.group_id = group_id, .first = first};
    job->who = &r->principal;
    admin_bounds_init(&job->bounds);
    ox_arena_init(&job->arena, SIZE_MAX);
    ox_kafka_hold(k);
    ox_seq_start(&job->seq, k->shard->loop, "admin.groups", job_await_catalog, job_done);
}

static void job_report(struct job *job)
{
    job->report = (struct ox_kafka_groups_report){
        .group_id = job->group_id, .detailed = job->group_id, .reader = job->who, .groups = json_array()};
    ox_seq_bind(&job->seq, &job->report.op, "admin.groups.report");
    ox_kafka_groups_report(job->server, &job->report);
}

static void job_find_bounds(struct job *job)
{
    ox_seq_bind(&job->seq, &job->bounds.op, "admin.groups.bounds");
    admin_bounds_start(job->server, &job->bounds);
}

static void job_change(struct job *job)
{
    job->change.who = job->who;
    job->change.values = admin_values(job->r);
    ox_seq_bind(&job->seq, &job->change.op, "admin.groups.change");
    ox_kafka_group_change(job->server, &job->change);
}

// Answers, unless the last operation failed.
static ox_step job_answer(struct job *job, json_t *take_json)
{
    if (job->seq.err)
        json_decref(take_json);
    else
        admin_json(job->r, HTTP_OK, take_json);
    return OX_FINISH(&job->seq, job->seq.err);
}

struct sorted_row {
    const char *name;
    json_int_t partition;
    json_t *row;
};

static int row_compare(const void *left, const void *right)
{
    const struct sorted_row *a = left, *b = right;
    int order = strcmp(a->name, b->name);
    return order ? order : (int)(a->partition - b->partition);
}

// A sorted copy of a list of groups or partitions. A group that moved and was reported twice is listed once.
static json_t *rows_sorted(const json_t *rows)
{
    size_t count = json_array_size(rows);
    OX_CLEANUP(ox_free_ptr)
    struct sorted_row *items = ox_calloc(count, sizeof *items);
    for (size_t i = 0; i < count; i++) {
        json_t *row = json_array_get(rows, i);
        items[i] = (struct sorted_row){ox_json_text_or(row, "topic", ox_json_text_or(row, "group", "")),
                                       ox_json_int(row, "partition"), row};
    }
    qsort(items, count, sizeof *items, row_compare);
    json_t *sorted = json_array();
    for (size_t i = 0; i < count; i++)
        if (i == 0 || row_compare(&items[i - 1], &items[i]) != 0)
            json_array_append(sorted, items[i].row);
    return sorted;
}

// Adds the next groups of the report to the response, and frees them. False if more are left.
static bool job_add_groups(struct job *job)
{
    json_t *groups = job->report.groups;
    for (size_t end = OX_MIN(job->added + LIST_TURN_GROUPS, json_array_size(groups)); job->added < end; job->added++) {
        if (job->added > 0)
            admin_adds(job->r, ",");
        admin_add_json(job->r, json_array_get(groups, job->added));
        json_array_set(groups, job->added, json_null());
    }
    return job->added == json_array_size(groups);
}

static ox_step job_write_groups(struct ox_seq *s)
{
    struct job *job = job_of(s);
    if (!job_add_groups(job))
        return OX_SLEEP(s, 0, job_write_groups);
    admin_adds(job->r, job->ending);
    admin_added(job->r, HTTP_OK, "application/json");
    return OX_FINISH(s, OX_OK);
}

// Like job_answer, with the report's groups between two pieces of JSON.
static ox_step job_answer_groups(struct job *job, const char *beginning, const char *ending)
{
    if (job->seq.err)
        return OX_FINISH(&job->seq, job->seq.err);
    admin_adds(job->r, beginning);
    job->ending = ending;
    return OX_SLEEP(&job->seq, 0, job_write_groups);
}

// Each is freed as soon as it is printed, because that takes time too.
static json_t *job_take_partition(struct admin_list *printing, size_t index)
{
    json_t *partitions = CONTAINER_OF(printing, struct job, printing)->partitions;
    json_t *partition = json_incref(json_array_get(partitions, index));
    json_array_set_new(partitions, index, json_null());
    return partition;
}

static ox_step job_write_partitions(struct ox_seq *s)
{
    struct job *job = job_of(s);
    return admin_list_continue(job->r, &job->printing) ? OX_SLEEP(s, 0, job_write_partitions) : OX_FINISH(s, OX_OK);
}

// Answers with the members of an object, and then job->partitions.
static ox_step job_answer_partitions(struct job *job, json_t *take_head)
{
    admin_list_begin(job->r, take_head, "partitions");
    job->printing = (struct admin_list){.item = job_take_partition, .count = json_array_size(job->partitions)};
    return OX_SLEEP(&job->seq, 0, job_write_partitions);
}

// ---- list

static ox_step list_start(struct ox_seq *s);

// The list is whole if some broker has reported each state log. None does so for a log whose owner has just died, or
// that moves between two brokers' reports. Brokers of 0.6.0 do not say which logs they have reported.
static ox_step list_answer(struct ox_seq *s)
{
    struct job *job = job_of(s);
    OX_JSON_EACH(job->peers.result, item)
        if (json_is_integer(item))
            job->report.logs |= (uint32_t)json_integer_value(item);
        else
            json_array_append(job->report.groups, item);
    json_array_clear(job->peers.result);
    if (s->err || job->report.logs == ALL_LOGS || !ox_shard_all_since(job->server->shard, "0.7")) {
        json_auto_t *unsorted = job->report.groups;
        job->report.groups = rows_sorted(unsorted);
        return job_answer_groups(job, "[", "]");
    }
    if (++job->tries == LIST_TRIES_MAX)
        return OX_FINISH(s, OX_E_TOPIC_FENCED);
    json_decref(job->report.groups);
    json_decref(job->peers.result);
    job->report.groups = job->peers.result = NULL;
    return OX_SLEEP(s, LIST_PAUSE_NS, list_start);
}

static ox_step list_ask_peers(struct ox_seq *s)
{
    struct job *job = job_of(s);
    ox_seq_bind(s, &job->peers.op, "admin.groups.peers");
    ox_peer_call_all(job->server->shard, &job->peers, "kafka-groups", json_pack("{s:b}", "logs", true));
    return OX_WAIT(s, list_answer);
}

static ox_step list_start(struct ox_seq *s)
{
    job_report(job_of(s));
    return OX_THEN(s, list_ask_peers);
}

static void groups_list(struct admin_request *r)
{
    job_start(r, list_start);
}

// ---- describe

static ox_step describe_answer(struct ox_seq *s)
{
    struct job *job = job_of(s);
    json_t *group = json_array_get(job->report.groups, 0);
    job->partitions = rows_sorted(json_object_get(group, "partitions"));
    json_object_del(group, "partitions");
    return job_answer_partitions(job, json_incref(group));
}

static ox_step describe_add_lag(struct ox_seq *s)
{
    struct job *job = job_of(s);
    json_t *group = json_array_get(job->report.groups, 0);
    admin_group_add_lag(group, &job->bounds);
    admin_group_add_seconds(group, &job->bounds);
    return OX_SLEEP(s, 0, describe_answer);
}

static ox_step describe_find_bounds(struct ox_seq *s)
{
    const json_t *group = json_array_get(job_of(s)->report.groups, 0);
    if (!group)
        return OX_FINISH(s, s->err ? s->err : OX_E_NOT_FOUND);
    admin_bounds_want_group(&job_of(s)->bounds, group);
    job_find_bounds(job_of(s));
    return OX_THEN(s, describe_add_lag);
}

static ox_step describe_start(struct ox_seq *s)
{
    job_report(job_of(s));
    return OX_WAIT(s, describe_find_bounds);
}

static void groups_describe(struct admin_request *r)
{
    job_start(r, describe_start);
}

// ---- delete

static ox_step delete_answer(struct ox_seq *s)
{
    admin_empty(job_of(s)->r, HTTP_NO_CONTENT);
    return OX_FINISH(s, OX_OK);
}

static ox_step delete_start(struct ox_seq *s)
{
    job_of(s)->change.delete = true;
    job_change(job_of(s));
    return OX_THEN(s, delete_answer);
}

static void groups_remove(struct admin_request *r)
{
    job_start(r, delete_start);
}

// ---- reset

static ox_step reset_answer(struct ox_seq *s)
{
    struct job *job = job_of(s);
    job->partitions = rows_sorted(job->reset.rows);
    json_array_clear(job->reset.rows);
    json_t *head = json_pack("{s:s, s:b, s:o*, s:o*}", "group", job->group_id, "executed", job->reset.execute, "share",
                             job->change.shares ? json_true() : NULL, "plan",
                             job->reset.execute ? NULL : admin_reset_plan(job->partitions));
    return job_answer_partitions(job, head);
}

static struct oxk_offsets_record reset_record(struct job *job, const json_t *row)
{
    struct oxk_offsets_record record = {.group_id = job->group_id, .topic = ox_json_text(row, "topic")};
    const struct ox_kafka_topic *topic = ox_kafka_topic_find(job->server, record.topic);
    record.topic_id = topic->id;
    struct oxk_offsets_record_commit *commit = OX_KAFKA_APPEND(&job->arena, &record, commits);
    commit->partition = (int32_t)ox_json_int(row, "partition");
    commit->offset = ox_json_int(row, "newOffset");
    commit->time_ms = (int64_t)ox_age_stamp_ms(job->seq.loop);
    commit->topic_created_ms = ox_kafka_topic_incarnation(topic);
    commit->producer_id = commit->retention_ms = commit->leader_epoch = -1;
    return record;
}

static void reset_store(struct job *job)
{
    job->change.n_offsets = json_array_size(job->reset.rows);
    struct oxk_offsets_record *records = ox_kafka_values(&job->arena, NULL, sizeof *records, job->change.n_offsets);
    for (size_t i = 0; i < job->change.n_offsets; i++)
        records[i] = reset_record(job, json_array_get(job->reset.rows, i));
    job->change.offsets = records;
    job_change(job);
}

// A consumer may commit while the bounds are being found.
static void reset_expect_report(struct job *job)
{
    int64_t *expected = ox_kafka_values(&job->arena, NULL, sizeof *expected, json_array_size(job->reset.rows));
    OX_JSON_EACH(job->reset.rows, row)
        expected[row_index] = ox_json_int_or(row, "offset", -1);
    job->change.expected = expected;
}

static ox_step reset_commit(struct ox_seq *s)
{
    struct job *job = job_of(s);
    if (!admin_reset_compute(job->r, &job->reset, &job->bounds))
        return OX_FINISH(s, OX_OK);
    if (!job->reset.execute)
        return OX_SLEEP(s, 0, reset_answer);
    if (admin_reset_is_conditional(&job->reset))
        reset_expect_report(job);
    reset_store(job);
    return OX_THEN(s, reset_answer);
}

static ox_step reset_find_bounds(struct ox_seq *s)
{
    struct job *job = job_of(s);
    const json_t *group = json_array_get(job->report.groups, 0);
    if (s->err || admin_scope_retry(job->r) || !admin_reset_select(job->r, &job->reset, group))
        return OX_FINISH(s, s->err);
    job->change.shares = admin_group_shares(group) || ox_json_true(job->r->json, "share");
    if (job->change.shares && group && !admin_group_shares(group))
        return OX_FINISH(s, OX_E_CONFLICT);
    admin_reset_ask(&job->reset, &job->bounds);
    job_find_bounds(job);
    return OX_WAIT(s, reset_commit);
}

static ox_step reset_start(struct ox_seq *s)
{
    struct job *job = job_of(s);
    if (!admin_reset_parse(job->r, &job->reset))
        return OX_FINISH(s, OX_OK);
    job_report(job);
    return OX_WAIT(s, reset_find_bounds);
}

static void groups_reset(struct admin_request *r)
{
    job_start(r, reset_start);
}

// ---- a reader that is no member

static ox_step consume_answer(struct ox_seq *s)
{
    return job_answer(job_of(s), json_pack("{s:O}", "offsets", job_of(s)->offsets));
}

// Loading a Pulsar topic for its bounds has fixed its offsets and given it Kafka's retention. A group relies on both.
static ox_step consume_loaded(struct ox_seq *s)
{
    struct job *job = job_of(s);
    if (json_object_size(job->bounds.found) >= json_array_size(job->offsets))
        return OX_GOTO(s, consume_answer);
    admin_fail(job->r, HTTP_SERVICE_UNAVAILABLE, "a partition of the topic is unavailable");
    return OX_FINISH(s, OX_OK);
}

// A commit whose response was lost may be repeated. False: the request has been answered.
static bool consume_add_commit(struct job *job, const struct ox_kafka_topic *topic, json_t *commit)
{
    json_int_t index, offset, previous;
    if (json_unpack(commit, "{s:I, s:I, s:I !}", "partition", &index, "offset", &offset, "previous", &previous) != 0 ||
        index < 0 || index >= topic->partitions || offset < 0 ||
        json_array_size(job->reset.rows) == (size_t)topic->partitions) {
        admin_fail(job->r, HTTP_BAD_REQUEST,
                   "each commit needs its own partition below %d, an offset of at least 0, and previous", topic->partitions);
        return false;
    }
    json_int_t current = json_integer_value(json_array_get(job->offsets, (size_t)index));
    if (current < 0 && previous >= 0)
        admin_fail(job->r, HTTP_CONFLICT,
                   "the offset of partition %lld has expired, or was deleted with its topic or group", index);
    else if (current >= 0 && current != previous && current != offset)
        admin_fail(job->r, HTTP_CONFLICT, "another client has moved the offset of partition %lld to %lld", index, current);
    json_array_append_new(job->reset.rows,
                          json_pack("{s:s, s:I, s:I}", "topic", topic->name, "partition", index, "newOffset", offset));
    return !job->r->answered;
}

// A step back is a reset, and no reader's progress.
static ox_step consume_stored(struct ox_seq *s)
{
    struct job *job = job_of(s);
    OX_JSON_EACH(s->err ? NULL : job->reset.rows, row) {
        int32_t index = (int32_t)ox_json_int(row, "partition");
        int64_t before = json_integer_value(json_array_get(job->offsets, (size_t)index)),
                after = ox_json_int(row, "newOffset");
        if (after < before)
            ox_audit_note_offset(admin_values(job->r), ox_json_text(row, "topic"), index, before, after);
    }
    return consume_answer(s);
}

static ox_step consume_commit(struct job *job, const struct ox_kafka_topic *topic, const json_t *commits)
{
    job->reset.rows = json_array();
    OX_JSON_EACH(commits, commit)
        if (!consume_add_commit(job, topic, commit))
            return OX_FINISH(&job->seq, OX_OK);
    reset_store(job);
    return OX_WAIT(&job->seq, consume_stored);
}

static ox_step consume_reported(struct ox_seq *s)
{
    struct job *job = job_of(s);
    const json_t *group = json_array_get(job->report.groups, 0), *commits = json_object_get(job->r->json, "commits");
    const char *name = ox_json_text(job->r->json, "topic");
    const struct ox_kafka_topic *topic = ox_kafka_topic_find(job->server, name);
    if (!topic || topic->internal) {
        admin_fail(job->r, HTTP_NOT_FOUND, "Kafka clients can read no topic '%s'", name);
        return OX_FINISH(s, OX_OK);
    }
    if (admin_scope_retry(job->r))
        return OX_FINISH(s, OX_OK);
    if (job->report.is_foreign || (job->server->relay && job->server->relay->has_group(job->server, job->group_id)))
        return OX_FINISH(s, OX_E_NOT_ALLOWED);
    job->change.consumed = true;
    if (admin_group_shares(group))
        return OX_FINISH(s, OX_E_CONFLICT);
    if (ox_json_int(group, "memberCount") > 0)
        return OX_FINISH(s, OX_E_BUSY);
    job->offsets = json_array();
    for (int32_t i = 0; i < topic->partitions; i++)
        json_array_append_new(job->offsets, json_integer(-1));
    OX_JSON_EACH(json_object_get(group, "partitions"), row)
        if (ox_json_text_is(row, "topic", name))
            json_array_set(job->offsets, (size_t)ox_json_int(row, "partition"), json_object_get(row, "offset"));
    if (commits)
        return consume_commit(job, topic, commits);
    json_object_set(job->bounds.topics, name, json_true());
    job->bounds.uses = true;
    job_find_bounds(job);
    return OX_WAIT(s, consume_loaded);
}

static ox_step consume_report(struct ox_seq *s)
{
    struct job *job = job_of(s);
    if (s->err && s->err != OX_E_TOPIC_NOT_FOUND && s->err != OX_E_INVALID_TOPIC_NAME) {
        admin_error(job->r, s->err, "the topic", NULL);
        return OX_FINISH(s, OX_OK);
    }
    job_report(job);
    return OX_THEN(s, consume_reported);
}

// The catalog may not have a new topic or its new partitions yet.
static ox_step consume_start(struct ox_seq *s)
{
    struct job *job = job_of(s);
    job->viewer = ox_kafka_viewer_decode(json_object_get(job->r->json, "viewer"));
    if (job->viewer.role && !job->r->restricted)
        job->who = &job->viewer;
    if (json_object_get(job->r->json, "commits"))
        return OX_GOTO(s, consume_report);
    ox_seq_bind(s, &job->topic_read, "admin.groups.topic");
    ox_kafka_topic_read(job->server, &job->topic_read, ox_json_text(job->r->json, "topic"));
    return OX_WAIT(s, consume_report);
}

static bool consume_may_read(struct admin_request *r, enum ox_acl_resource resource, const char *name)
{
    if (!ox_kafka_principal_may(r->admin->kafka, &r->principal, (struct ox_acl_action){OX_ACL_READ, resource, name}))
        admin_fail(r, HTTP_FORBIDDEN, "%s has no READ permission on %s '%s'", r->principal.role,
                   resource == OX_ACL_GROUP ? "group" : "topic", name);
    return !r->answered;
}

// Only the coordinator knows whose the group is. A broker of 0.6.0 would refuse the member. False: answered.
static bool consume_name_client(struct admin_request *r)
{
    if (!r->restricted || !ox_shard_all_since(r->admin->shard, "0.7"))
        return true;
    if (json_object_set_new(r->json, "viewer", ox_kafka_viewer_encode(&r->principal)) != 0) {
        admin_fail(r, HTTP_FORBIDDEN, "a role that is not UTF-8 cannot read with a group");
        return false;
    }
    admin_rewrite_body(r);
    return true;
}

// A relayed request arrives with the broker's login, so the permissions are checked before the coordinator is sought.
// That calls the handler a second time.
void admin_commit_offsets(struct admin_request *r)
{
    json_t *body, *commits = NULL, *viewer;
    const char *topic, *group_id = r->segments[GROUP_SEGMENT];
    if (r->owned_ns) {
        job_start(r, consume_start);
        return;
    }
    if (!admin_kafka_require(r) || !admin_name_is_text(r, group_id) || !admin_body(r, &body))
        return;
    if (json_unpack(body, "{s:s, s?o, s?o !}", "topic", &topic, "commits", &commits, "viewer", &viewer) != 0 ||
        (commits && !json_array_size(commits)))
        admin_fail(r, HTTP_BAD_REQUEST, "the body needs the string \"topic\", and may have a list of \"commits\"");
    else if (!r->admin->kafka->serving || r->admin->shard->state <= OX_SHARD_STARTING)
        admin_fail(r, HTTP_SERVICE_UNAVAILABLE, "the broker is starting or stopping");
    else if (consume_may_read(r, OX_ACL_GROUP, group_id) && consume_may_read(r, OX_ACL_TOPIC, topic) &&
             consume_name_client(r))
        admin_scope_group(r, group_id);
}

// ---- for other brokers (broker/core/peer.h)

static ox_step peer_answer(struct ox_seq *s)
{
    struct job *job = job_of(s);
    if (job->wants_logs)
        json_array_append_new(job->report.groups, json_integer(job->report.logs));
    if (job->report.groups)
        return job_answer_groups(job, "{\"error\":\"OK\",\"result\":[", "]}");
    return job_answer(job, json_pack("{s:s, s:o}", "error", "OK", "result", admin_bounds_encode(&job->bounds)));
}

static ox_step peer_start(struct ox_seq *s)
{
    struct job *job = job_of(s);
    json_t *args;
    if (!admin_body(job->r, &args))
        return OX_FINISH(s, OX_OK);
    admin_bounds_decode(&job->bounds, args);
    job->wants_logs = ox_json_true(args, "logs");
    if (strcmp(job->r->segments[job->r->count - 1], "kafka-groups") == 0)
        job_report(job);
    else
        job_find_bounds(job);
    return OX_WAIT(s, peer_answer);
}

void admin_groups_for_peer(struct admin_request *r)
{
    if (r->admin->kafka && r->admin->kafka->port)
        job_start(r, peer_start);
    else
        admin_json(r, HTTP_OK, json_pack("{s:s}", "error", "OK"));
}

static const struct admin_route routes[] = {ADMIN_ROUTES_KAFKA_GROUPS};
const struct admin_route_table admin_kafka_groups = {routes, OX_COUNT(routes)};
