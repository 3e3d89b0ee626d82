// job.h - one REST request about mirrors.
#ifndef ADMIN_KAFKA_JOB_H
#define ADMIN_KAFKA_JOB_H

#include "admin/rest/request.h"
#include "kafka/mirror/assess/assess.h"
#include "kafka/mirror/control/describe.h"
#include "kafka/mirror/promote/clients.h"
#include "kafka/mirror/promote/promotion.h"
#include "kafka/mirror/readiness/readiness.h"
#include "kafka/mirror/rescue/rescue.h"

// A step that finishes without an error has answered the request. The job frees all of its members.
struct mirror_job {
    struct ox_seq seq;
    struct admin_request *r;
    struct ox_kafka *server;
    const char *name; // of the mirror, or NULL
    json_t *body;     // borrowed; may be NULL
    json_t *snapshot; // see mirror_job_remember
    struct ox_kv config;
    struct ox_mirror_change change;
    struct ox_mirror_assess assess;
    struct ox_timer client_check; // while `assess` runs
    struct ox_mirror_promote promote;
    struct ox_mirror_clients clients;
    struct ox_mirror_describe describe; // of one mirror if the job has a name
    struct {
        size_t mirror, topic; // the next ones of `describe` to be written into the answer
    } written;
    struct source_offsets source, starts;
    struct ox_mirror_verification *verifications;
    size_t n_verifications, verifications_cap, at;
    struct ox_mirror_verify verify;
    struct ox_op leftovers;
    struct {
        struct ox_mirror_rescue *items;
        size_t count, cap;
        json_t *rows;          // of the answer
        struct ox_arena arena; // of the searches for writes
    } rescue;
    struct readiness_input evidence; // it refers to the next members
    struct reports before, after;
    struct ox_map named, left_behind, unsearched;
    int64_t watch_seconds; // how long the source's ends must stay as they are, or how far back direct writes count
    uint64_t watch_end_ns;
    struct source_offsets watched; // the ends as last seen meanwhile

    ox_step_fn next; // private
};

// Runs `first` once the Kafka front end is ready, or answers with the reason that it is not.
void mirror_job_start(struct admin_request *r, ox_step_fn first);
// Describes the mirror, or all, and keeps the topics that the query's `topics` names. `next` runs only on success.
ox_step mirror_job_describe(struct mirror_job *job, ox_step_fn next);
// Asks the source for the offsets of the described topics, and for all its topics if the readiness check needs them.
// `offsets` is a member of the job.
ox_step mirror_job_list_offsets(struct mirror_job *job, struct source_offsets *offsets, bool starts, ox_step_fn next);
// Fills in the topics of `change` from a body's "topics", which may be NULL, and "allTopics". Returns what is wrong, or NULL.
const char *mirror_job_read_topics(struct mirror_job *job, const json_t *topics, bool all);
// Reads the query's `accept`, which may be missing. Returns what is wrong, or NULL.
const char *mirror_job_read_accepted(const struct mirror_job *job, const char **ret_kinds);
// Puts a body's "transactionalIds", which may be NULL, into the keys of `config`. Returns what is wrong, or NULL.
const char *mirror_job_read_patterns(struct mirror_job *job, const json_t *patterns);
// Answers with the status of an error and a sentence, and finishes.
ox_step mirror_job_fail(struct mirror_job *job, enum ox_err err, const char *why);
// Answers 200 and finishes.
ox_step mirror_job_answer(struct mirror_job *job, json_t *take_json);

// The job, in a step.
static inline struct mirror_job *mirror_job_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct mirror_job, seq);
}

// The handlers in promote.c, ready.c, rescue.c and verify.c.
void admin_mirror_promote(struct admin_request *r);
void admin_mirror_demote(struct admin_request *r);
void admin_mirror_clients(struct admin_request *r);
void admin_mirror_ready(struct admin_request *r);
void admin_mirror_rescue(struct admin_request *r);
void admin_mirror_verify(struct admin_request *r);
// Before a promotion or a demotion: keeps the states of the topics, for the audit line.
void mirror_job_remember(struct mirror_job *job);

#endif
