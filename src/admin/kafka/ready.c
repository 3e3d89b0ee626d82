// ready.c - what a failover would lose now, and whether the copy has caught up.
//
// The source's end offsets are read first, and then ours. Equal offsets do not prove equal records, so the last batches
// are compared next. A copy that is complete now is not for long if a producer still runs, so `ready` then watches the
// source's ends for a while. Our ends are read once more, because a failback may have cut the log meanwhile. The states
// are read last, so that they cover all records that were counted.
#include "admin/kafka/job.h"
#include "kafka/mirror/control/leftovers.h"
#include "kafka/mirror/state/registry.h"

#define GRACE_NS (250 * OX_MS)
#define WATCH_SECONDS 3
#define WATCH_SECONDS_MAX 3600
#define WATCH_STEP_NS (500 * OX_MS)

// Of one topic. The sums are unsigned because the source's numbers may be anything.
struct losses {
    unsigned long long missing, transactions, gaps;
    size_t written; // partitions whose end has moved at the source during the watch
    size_t unknown; // partitions whose end is not known on one side
    size_t suspect; // partitions that wait for an audit
    size_t throttled;
    const struct ox_mirror_partition_view *idle; // a partition that is not being copied
};

__attribute__((format(printf, 4, 5))) static void ready_note(json_t *list, const char *kind, const char *topic,
                                                             const char *format, ...)
{
    struct ox_str text = {0};
    va_list args;
    va_start(args, format);
    ox_str_addv(&text, format, args);
    va_end(args);
    json_array_append_new(list, json_pack("{s:s, s:s?, s:o}", "kind", kind, "topic", topic, "message",
                                          admin_string(text.data, text.len)));
    ox_str_fini(&text);
}

static const struct source_offsets *ready_latest_ends(const struct mirror_job *job)
{
    return ox_map_count(&job->watched.survey.topics) ? &job->watched : &job->source;
}

// Sets *end to the lower of the two readings of the copy's end. False if one of them has failed.
static bool ready_find_our_end(const struct mirror_job *job, const char *topic, int32_t partition, int64_t *end)
{
    struct admin_bound bound;
    if (!admin_bounds_find(&job->bounds, topic, partition, &bound))
        return false;
    *end = bound.end;
    if (!json_object_get(job->final_bounds.topics, topic))
        return true;
    if (!admin_bounds_find(&job->final_bounds, topic, partition, &bound))
        return false;
    *end = OX_MIN(*end, bound.end);
    return true;
}

// Where a cluster has not answered, its last known offset counts. The source may have partitions that we lack.
static struct losses ready_count(const struct mirror_job *job, const struct ox_mirror_topic_view *topic)
{
    static const struct ox_mirror_partition_view lacking = {.state = OX_MIRROR_MIRRORING};
    const struct source_offsets *latest = ready_latest_ends(job);
    const struct surveyed_topic *source = survey_find(&latest->survey, topic->name);
    struct losses sum = {0};
    for (int32_t i = 0; i < topic->n_partitions || (source && i < source->n_partitions); i++) {
        const struct ox_mirror_partition_view *p = i < topic->n_partitions ? &topic->partitions[i] : &lacking;
        int64_t here = OX_MAX(p->row.end, 0);
        int64_t end = source_offsets_find(&job->source, topic->name, i);
        int64_t there = end >= 0 ? end : p->row.source_end;
        int64_t later = source_offsets_find(latest, topic->name, i);
        sum.unknown += !ready_find_our_end(job, topic->name, i, &here) || end < 0 || later < 0;
        sum.written += end >= 0 && later >= 0 && later != end;
        sum.missing += there > here ? (uint64_t)(there - here) : 0;
        sum.suspect += p->row.suspect && !p->error;
        sum.throttled += p->row.throttled;
        sum.transactions += (uint32_t)OX_MAX(p->row.open_transactions, 0);
        sum.gaps += (uint64_t)OX_MAX(p->row.gap_records, 0);
        if (p->state != OX_MIRROR_MIRRORING && !(sum.idle && sum.idle->error))
            sum.idle = p;
    }
    return sum;
}

static void ready_note_groups(const struct mirror_job *job, json_t *list, enum ox_mirror_group_list kind,
                              const char *topic, const char *meaning)
{
    const struct note *groups = notes_get(&job->describe.mirrors->status.groups.lists[kind], topic);
    for (size_t i = 0; i < groups->count; i++)
        ready_note(list, ox_mirror_group_list_names[kind], topic, "group '%s' %s", groups->texts[i], meaning);
}

static void ready_check_groups(const struct mirror_job *job, json_t *problems, const char *topic)
{
    const char *awaited = job->describe.mirrors->status.groups.awaited;
    OX_CLEANUP(ox_free_ptr)
    char *meaning = ox_asprintf("would move back and read records again. Its offsets are copied once %s%s has caught "
                                "up, and its open transactions have ended",
                                awaited ? "topic " : "the mirror", awaited ? awaited : "");
    ready_note_groups(job, problems, OX_MIRROR_GROUPS_BEHIND, topic, meaning);
    ready_note_groups(
        job, problems, OX_MIRROR_GROUPS_CONFLICTING, topic,
        "is in use both here and at the source. To take the source's offsets, stop its consumers here, and "
        "delete all its offsets here with `oxbowctl groups delete`. To keep those, add the group "
        "to " OX_MIRROR_GROUPS_EXCLUDE);
    const struct note *unmirrored = notes_get(&job->describe.mirrors->status.groups.unmirrored, topic);
    for (size_t i = 0; i < unmirrored->count; i++)
        ready_note(problems, "unmirrored", topic,
                   "%s. Add them to the mirror. If they or the group are not needed here, list them in %s or %s",
                   unmirrored->texts[i], OX_MIRROR_TOPICS_EXCLUDE, OX_MIRROR_GROUPS_EXCLUDE);
}

// Returns the topic's row of the answer.
static json_t *ready_check_topic(const struct mirror_job *job, const struct ox_mirror_topic_view *topic,
                                 json_t *problems, json_t *warnings)
{
    const char *name = topic->name;
    struct losses sum = ready_count(job, topic);
    if (sum.idle)
        ready_note(problems, "state", name, "partition %d is %s%s%s", sum.idle->row.partition,
                   ox_mirror_state_name((int)sum.idle->state), sum.idle->error ? ": " : "",
                   sum.idle->error ? sum.idle->error : "");
    if (topic->paused)
        ready_note(problems, "paused", name, "it is paused, so neither records nor group offsets are being copied");
    if (sum.missing)
        ready_note(problems, "lag", name, "records that have not been copied: %llu", sum.missing);
    if (topic->forwarding)
        ready_note(warnings, "forwarded", name,
                   "it is forwarded, so `oxbowctl mirrors promote` can take it over while its clients run");
    if (sum.written)
        ready_note(problems, "writing", name,
                   "a producer still writes to %zu of its partitions at the source. Stop it before the failover",
                   sum.written);
    if (sum.unknown)
        ready_note(problems, "unknown", name, "partitions whose current end is unknown, and which may lose more: %zu",
                   sum.unknown);
    if (sum.suspect)
        ready_note(problems, "suspect", name, "partitions that have yet to be compared with the source: %zu", sum.suspect);
    if (sum.throttled)
        ready_note(warnings, "throttled", name, "partitions that a quota at the source delays: %zu", sum.throttled);
    if (sum.transactions && !job->catching_up)
        ready_note(problems, "transactions", name, "open transactions that would be aborted: %llu", sum.transactions);
    if (topic->warning)
        ready_note(warnings, "messageSize", name, "%s", topic->warning);
    if (sum.gaps)
        ready_note(warnings, "gap", name, "records that the source deleted before they were copied: %llu", sum.gaps);
    ready_note_groups(job, warnings, OX_MIRROR_GROUPS_ACTIVE,
                      name, "had members at the source at the last sync; what they read after the failover is read again here");
    ready_note_groups(job, warnings, OX_MIRROR_GROUPS_SKIPPED, name, "is in use here, so its offsets are not copied");
    if (!topic->groups_synced)
        ready_note(problems, "unsynced", name, "the offsets of its groups have not been copied yet");
    if (!job->catching_up)
        ready_check_groups(job, problems, name);
    if (sum.missing)
        ready_note_groups(job, warnings, OX_MIRROR_GROUPS_AHEAD, name,
                          "has read beyond the copy, and would continue at its end");
    return json_pack("{s:s, s:s, s:I, s:I}", "name", name, "state", ox_mirror_state_name((int)topic->state),
                     "missingRecords", (json_int_t)sum.missing, "openTransactions", (json_int_t)sum.transactions);
}

// If the source does not have the offset although its log is long enough, its retention has deleted the batch.
static void ready_check_last_batches(const struct mirror_job *job, json_t *problems)
{
    const char *noted = "";
    for (size_t i = 0; i < job->n_verifications; i++) {
        const struct ox_mirror_verification *v = &job->verifications[i];
        const char *topic = v->topic, *why = v->difference, *error = v->error;
        if (v->unreadable)
            ready_note(problems, "unreadable", topic,
                       "the copy of partition %d is incomplete, because %s. Repair its bookie cluster, or run "
                       "`oxbowctl bookie-clusters give-up` and then `oxbowctl mirrors recover --truncate`",
                       v->partition, v->unreadable);
        if (ox_mirror_verification_is_out_of_range(v)) {
            bool shorter = source_offsets_find(&job->source, topic, v->partition) < v->to;
            why = shorter ? "the source's log ends before the copy" : NULL;
            error = NULL;
        }
        if ((!why && !error) || strcmp(topic, noted) == 0)
            continue;
        noted = topic;
        ready_note(problems, why ? "diverged" : "unknown", topic, "the last batch of partition %d %s: %s", v->partition,
                   why ? "is not the source's" : "could not be compared", why ? why : error);
    }
}

// The offsets of groups no longer wait for a topic that has failed over, although they may still write to it there.
static void ready_check_leftovers(const struct mirror_job *job, json_t *problems)
{
    const struct mirror *mirror = registry_find(job->server->mirrors, job->name);
    for (size_t i = 0; mirror && job->whole.n_mirrors && i < job->whole.mirrors->n_topics; i++) {
        const struct ox_mirror_topic_view *t = &job->whole.mirrors->topics[i];
        if (t->state != OX_MIRROR_STOPPED || ox_patterns_match(&mirror->plan.filters.topics_exclude, t->name))
            continue;
        bool left = t->added_records > 0;
        for (int32_t j = 0; j < t->n_partitions; j++)
            left |= t->partitions[j].lag.records > 0;
        if (left)
            ready_note(problems, "leftBehind", t->name,
                       "it has failed over, but the source has later records. A group that wrote them would not write "
                       "them again here. If they are not needed, list the topic in " OX_MIRROR_TOPICS_EXCLUDE);
        else if (job->leftovers.err || t->source_unknown)
            ready_note(problems, "unknown", t->name, "it has failed over, and the source may have later records");
    }
}

// True if a topic has begun mirroring since the ends were read, so that its copy has not been examined.
static bool ready_has_new_topic(const struct mirror_job *job)
{
    const struct ox_mirror_view *mirror = job->describe.mirrors;
    for (const struct ox_mirror_topic_view *t = mirror->topics; t < mirror->topics + mirror->n_topics; t++)
        if (t->state != OX_MIRROR_STOPPED && !json_object_get(job->final_bounds.topics, t->name))
            return true;
    return false;
}

static ox_step ready_answer(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    const struct ox_mirror_view *mirror = job->describe.mirrors;
    const struct ox_mirror_groups_report *groups = &mirror->status.groups;
    json_auto_t *problems = json_array(), *warnings = json_array(), *rows = json_array();
    if (*ready_latest_ends(job)->why)
        ready_note(problems, "source", NULL, "%s", ready_latest_ends(job)->why);
    else if (groups->error && !job->catching_up)
        ready_note(problems, "groups", NULL, "the last sync of group offsets failed: %s", groups->error);
    for (size_t i = 0; i < mirror->n_topics; i++)
        if (mirror->topics[i].state != OX_MIRROR_STOPPED)
            json_array_append_new(rows, ready_check_topic(job, &mirror->topics[i], problems, warnings));
    ready_check_last_batches(job, problems);
    if (!job->catching_up && json_array_size(rows) == 0)
        ready_note(problems, "empty", NULL, "no topic is being mirrored");
    else if (!job->catching_up)
        ready_check_leftovers(job, problems);
    if (json_array_size(problems) == 0 && (ready_has_new_topic(job) || !(job->quiet || job->catching_up)))
        ready_note(problems, "unknown", NULL, "the mirror's topics have changed during the check: run it again");
    if (job->catching_up)
        return mirror_job_answer(
            job, json_pack("{s:b, s:O}", "caughtUp", json_array_size(problems) == 0, "problems", problems));
    OX_MAP_EACH_OF(&mirror->status.skipped_topics, struct note, node, note)
        ready_note(warnings, "notMirrored", note->name, "it matches a pattern but is not mirrored: %s", note->texts[0]);
    return mirror_job_answer(job, json_pack("{s:b, s:O, s:O, s:O, s:o?}", "ready", json_array_size(problems) == 0,
                                            "topics", rows, "problems", problems, "warnings", warnings, "groups",
                                            groups_report_encode(groups)));
}

static ox_step ready_describe_again(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    job->describe.synced = job->quiet; // otherwise the answer is no already
    return mirror_job_describe(job, ready_answer);
}

// ---- the topics that have failed over

static ox_step ready_find_leftovers(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    if (*ready_latest_ends(job)->why) // the answer is no, and need not wait for the source once more
        return OX_GOTO(s, ready_describe_again);
    ox_seq_bind(s, &job->leftovers, "admin.mirror.leftovers");
    ox_mirror_find_leftovers(job->server->mirrors, &job->leftovers, job->whole.mirrors);
    return OX_WAIT(s, ready_describe_again);
}

static ox_step ready_describe_whole(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    if (job->catching_up)
        return OX_GOTO(s, ready_describe_again);
    job->whole.mirror = job->name;
    ox_seq_bind(s, &job->whole.op, "admin.mirror.whole");
    ox_mirror_describe(job->server->mirrors, &job->whole);
    return OX_THEN(s, ready_find_leftovers);
}

static ox_step ready_find_final_ends(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    const struct ox_mirror_view *mirror = job->describe.mirrors;
    for (const struct ox_mirror_topic_view *t = mirror->topics; t < mirror->topics + mirror->n_topics; t++)
        if (t->state != OX_MIRROR_STOPPED && !ready_count(job, t).missing)
            json_object_set(job->final_bounds.topics, t->name, json_true());
    ox_seq_bind(s, &job->final_bounds.op, "admin.mirror.final_bounds");
    admin_bounds_start(job->server, &job->final_bounds);
    return OX_WAIT(s, ready_describe_whole);
}

// ---- watching for producers

static bool ready_is_worth_watching(const struct mirror_job *job)
{
    const struct ox_mirror_view *mirror = job->describe.mirrors;
    size_t topics = 0;
    for (const struct ox_mirror_topic_view *t = mirror->topics; t < mirror->topics + mirror->n_topics; t++) {
        if (t->state == OX_MIRROR_STOPPED)
            continue;
        struct losses sum = ready_count(job, t);
        if (sum.missing || sum.written || sum.unknown)
            return false;
        topics++;
    }
    return topics > 0;
}

static ox_step ready_watch(struct ox_seq *s);

static ox_step ready_find_source_ends_again(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    if (!job->r->connection || !job->server->serving)
        return OX_FINISH(s, OX_E_SHUTDOWN);
    job->quiet = ox_now_ns(s->loop) >= job->watch_end_ns;
    return mirror_job_survey(job, &job->watched, false, ready_watch);
}

static ox_step ready_watch(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    uint64_t now = ox_now_ns(s->loop), left = job->watch_end_ns > now ? job->watch_end_ns - now : 0;
    if (job->catching_up || job->quiet || !ready_is_worth_watching(job))
        return OX_GOTO(s, ready_find_final_ends);
    return OX_SLEEP(s, OX_MIN(left, WATCH_STEP_NS), ready_find_source_ends_again);
}

// ---- the last batches

// The source lacks the offset if its retention has just passed it, or if its log is shorter than the copy.
static void lane_advance(struct mirror_lane *lane, enum ox_err err)
{
    struct mirror_job *job = lane->job;
    const struct ox_mirror_verification *last = lane->verify.verification;
    job->lane_failed |= last && last->error && err != OX_E_TOPIC_NOT_FOUND && !ox_mirror_verification_is_out_of_range(last);
    for (; job->lane_failed && job->at < job->n_verifications; job->at++)
        status_set_text(&job->verifications[job->at].error, "another partition failed");
    if (job->at == job->n_verifications) {
        ox_op_finish(&lane->op, OX_OK);
        return;
    }
    lane->verify.verification = &job->verifications[job->at++];
    ox_mirror_verify(job->server, &lane->verify);
}

static void lane_answered(struct ox_op *op)
{
    lane_advance(CONTAINER_OF(op, struct mirror_lane, verify.op), op->err);
}

static bool ready_lacks_records(const struct mirror_job *job, const struct ox_mirror_topic_view *topic)
{
    return topic->state != OX_MIRROR_STOPPED && ready_count(job, topic).missing;
}

static void ready_want_last_batches(struct mirror_job *job, const struct ox_mirror_topic_view *topic)
{
    for (int32_t i = 0; i < topic->n_partitions; i++) {
        int64_t source_end = source_offsets_find(&job->source, topic->name, i);
        struct admin_bound here;
        if (!admin_bounds_find(&job->bounds, topic->name, i, &here) || here.end == 0 || source_end < 0)
            continue;
        struct ox_mirror_verification *v = mirror_job_add_verification(job, topic->name, i);
        v->next = here.end - 1;
        v->to = here.end;
        v->batches_only = true;
        v->probe = !job->catching_up;
        if (here.start == here.end && source_end < here.end)
            v->difference = ox_strdup("the source's log ends before the copy");
    }
}

static ox_step ready_compare(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    const struct ox_mirror_view *mirror = job->describe.mirrors;
    for (size_t i = 0; i < mirror->n_topics; i++)
        if (mirror->topics[i].state != OX_MIRROR_STOPPED && !ready_lacks_records(job, &mirror->topics[i]))
            ready_want_last_batches(job, &mirror->topics[i]);
    for (struct mirror_lane *lane = job->lanes; lane < job->lanes + OX_COUNT(job->lanes); lane++) {
        lane->job = job;
        ox_op_init(&lane->verify.op, s->loop, lane_answered, "admin.mirror.last_batch");
        ox_seq_fork(s, &lane->op, "admin.mirror.last_batches");
        ox_op_begin(&lane->op);
        lane_advance(lane, OX_OK);
    }
    return OX_JOIN(s, ready_watch);
}

// ---- the end offsets

static ox_step ready_find_our_ends_again(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    ox_seq_bind(s, &job->bounds.op, "admin.mirror.bounds");
    admin_bounds_start(job->server, &job->bounds);
    return OX_WAIT(s, ready_compare);
}

// While producers write, some records are always on their way.
static ox_step ready_allow_grace(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    for (size_t i = 0; job->catching_up && i < job->describe.mirrors->n_topics; i++)
        if (ready_lacks_records(job, &job->describe.mirrors->topics[i]))
            return OX_SLEEP(s, GRACE_NS, ready_find_our_ends_again);
    return OX_GOTO(s, ready_compare);
}

static ox_step ready_find_our_ends(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    job->watch_end_ns = ox_now_ns(s->loop) + (uint64_t)job->watch_seconds * OX_SEC;
    for (size_t i = 0; i < job->describe.mirrors->n_topics; i++)
        json_object_set(job->bounds.topics, job->describe.mirrors->topics[i].name, json_true());
    ox_seq_bind(s, &job->bounds.op, "admin.mirror.bounds");
    admin_bounds_start(job->server, &job->bounds);
    return OX_WAIT(s, ready_allow_grace);
}

static ox_step ready_find_source_ends(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    return mirror_job_survey(job, &job->source, false, ready_find_our_ends);
}

static ox_step ready_start(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    job->watch_seconds = WATCH_SECONDS;
    if (!admin_query_number(job->r, "watchSeconds", 0, WATCH_SECONDS_MAX, &job->watch_seconds))
        return OX_FINISH(s, OX_OK);
    return mirror_job_describe(job, ready_find_source_ends);
}

static ox_step caught_up_start(struct ox_seq *s)
{
    mirror_job_of(s)->catching_up = true;
    return ready_start(s);
}

void admin_mirror_caught_up(struct admin_request *r)
{
    mirror_job_start(r, caught_up_start);
}

void admin_mirror_ready(struct admin_request *r)
{
    mirror_job_start(r, ready_start);
}
