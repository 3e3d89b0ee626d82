// ready.c - what a failover would lose now. The source's end offsets are read first, and then ours.
#include "admin/mirror/job.h"

// Of one topic. The sums are unsigned because the source's numbers may be anything.
struct losses {
    unsigned long long missing, transactions, gaps;
    size_t unknown;     // partitions whose end is not known on one side
    const json_t *idle; // a partition that is not being copied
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

// Where a cluster has not answered, its last known offset counts. The source may have partitions that we lack.
static struct losses ready_count(const struct mirror_job *job, const json_t *topic, const char *name)
{
    const json_t *ends = json_object_get(job->survey.offsets, name);
    struct losses sum = {0};
    for (size_t i = 0; i < json_array_size(ends) || member_at(topic, "partitions", i); i++) {
        const json_t *p = member_at(topic, "partitions", i), *end = json_array_get(ends, i);
        json_auto_t *row = json_pack("{s:s, s:I}", "topic", name, "partition", (json_int_t)i);
        struct admin_bound here = {.end = OX_MAX(member_number(p, "destinationOffset"), 0)};
        int64_t there = json_is_integer(end) ? json_integer_value(end) : member_number(p, "sourceOffset");
        sum.unknown += !admin_bounds_find(&job->bounds, row, &here) || !json_is_integer(end);
        sum.missing += there > here.end ? (uint64_t)(there - here.end) : 0;
        sum.transactions += (uint64_t)OX_MAX(member_number(p, "openTransactions"), 0);
        sum.gaps += (uint64_t)OX_MAX(member_number(p, "gapRecords"), 0);
        if (p && !member_state_is(p, OX_MIRROR_MIRRORING) && !member_text(sum.idle, "error"))
            sum.idle = p;
    }
    return sum;
}

static void ready_note_groups(const struct mirror_job *job, json_t *list, const char *kind, const char *topic,
                              const char *meaning)
{
    const json_t *topics = json_object_get(json_object_get(mirror_job_mirror(job), "groups"), kind), *group;
    for (size_t i = 0; (group = member_at(topics, topic, i)); i++)
        ready_note(list, kind, topic, "group '%s' %s", json_string_value(group), meaning);
}

static void ready_check_topic(struct mirror_job *job, const json_t *topic, json_t *problems, json_t *warnings)
{
    const char *name = member_text(topic, "name");
    struct losses sum = ready_count(job, topic, name);
    const char *error = member_text(sum.idle, "error");
    json_array_append_new(job->rows, json_pack("{s:s, s:s, s:I, s:I}", "name", name, "state",
                                               member_text(topic, "state"), "missingRecords", (json_int_t)sum.missing,
                                               "openTransactions", (json_int_t)sum.transactions));
    if (sum.idle)
        ready_note(problems, "state", name, "partition %lld is %s%s%s", member_number(sum.idle, "partition"),
                   member_text(sum.idle, "state"), error ? ": " : "", error ? error : "");
    if (json_is_true(json_object_get(topic, "paused")))
        ready_note(problems, "paused", name, "it is paused, so neither records nor group offsets are being copied");
    if (sum.missing)
        ready_note(problems, "lag", name, "records that have not been copied: %llu", sum.missing);
    if (sum.unknown)
        ready_note(problems, "unknown", name, "partitions whose current end is unknown, and which may lose more: %zu",
                   sum.unknown);
    if (sum.transactions)
        ready_note(problems, "transactions", name, "open transactions that would be aborted: %llu", sum.transactions);
    if (sum.gaps)
        ready_note(warnings, "gap", name, "records that the source deleted before they were copied: %llu", sum.gaps);
    ready_note_groups(job, warnings, "activeAtSource",
                      name, "had members at the source at the last sync; what they read after the failover is read again here");
    ready_note_groups(job, warnings, "skipped", name, "is in use here, so its offsets are not copied");
    if (sum.missing)
        ready_note_groups(job, warnings, "ahead", name, "has read beyond the copy, and would continue at its end");
}

static ox_step ready_answer(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    const json_t *mirror = mirror_job_mirror(job), *topic;
    json_t *problems = json_array(), *warnings = json_array(), *groups = json_object_get(mirror, "groups"), *why;
    const char *name;
    if (*job->survey.why)
        ready_note(problems, "source", NULL, "%s", job->survey.why);
    else if (member_text(groups, "error"))
        ready_note(problems, "groups", NULL, "the last sync of group offsets failed: %s", member_text(groups, "error"));
    for (size_t i = 0; (topic = member_at(mirror, "topics", i)); i++)
        if (!member_state_is(topic, OX_MIRROR_STOPPED))
            ready_check_topic(job, topic, problems, warnings);
    if (json_array_size(job->rows) == 0)
        ready_note(problems, "empty", NULL, "no topic is being mirrored");
    json_object_foreach(json_object_get(mirror, "skippedTopics"), name, why)
        ready_note(warnings, "notMirrored", name, "it matches a pattern but is not mirrored: %s", json_string_value(why));
    return mirror_job_answer(job, json_pack("{s:b, s:O, s:o, s:o, s:O?}", "ready", json_array_size(problems) == 0, "topics",
                                            job->rows, "problems", problems, "warnings", warnings, "groups", groups));
}

static ox_step ready_find_our_ends(struct ox_seq *s)
{
    struct mirror_job *job = mirror_job_of(s);
    const json_t *topic;
    for (size_t i = 0; (topic = member_at(mirror_job_mirror(job), "topics", i)); i++)
        json_object_set(job->bounds.topics, member_text(topic, "name"), json_true());
    ox_seq_bind(s, &job->bounds.op, "admin.mirror.bounds");
    admin_bounds_start(job->server, &job->bounds);
    return OX_WAIT(s, ready_answer);
}

static ox_step ready_find_source_ends(struct ox_seq *s)
{
    return mirror_job_survey(mirror_job_of(s), false, ready_find_our_ends);
}

static ox_step ready_start(struct ox_seq *s)
{
    return mirror_job_describe(mirror_job_of(s), ready_find_source_ends);
}

void admin_mirror_ready(struct admin_request *r)
{
    mirror_job_start(r, ready_start);
}
