// job.h - one REST request about mirrors.
#ifndef ADMIN_KAFKA_JOB_H
#define ADMIN_KAFKA_JOB_H

#include "admin/kafka/bounds.h"
#include "admin/rest/request.h"
#include "kafka/mirror/api/verify.h"
#include "kafka/mirror/control/describe.h"
#include "kafka/mirror/promote/clients.h"
#include "kafka/mirror/promote/promotion.h"
#include "kafka/mirror/source/offsets.h"

// A step that finishes without an error has answered the request. The job frees all of its members.
struct mirror_job {
    struct ox_seq seq;
    struct admin_request *r;
    struct ox_kafka *server;
    const char *name; // of the mirror, or NULL
    json_t *body;     // borrowed; may be NULL
    struct ox_kv config;
    struct ox_mirror_change change;
    struct ox_mirror_promote promote;
    struct ox_mirror_clients clients;
    struct ox_mirror_describe describe; // of one mirror if the job has a name
    struct ox_mirror_describe whole;    // of all its topics, whichever the query names
    struct source_offsets source;
    struct admin_bounds bounds;
    struct admin_bounds final_bounds; // read after the comparison, of the topics that lacked nothing before it
    struct ox_peer_request served;
    struct ox_mirror_verification *verifications; // of whole partitions, or of their last batches
    size_t n_verifications, verifications_cap, at;
    struct ox_mirror_verify verify;
    struct ox_op leftovers;
    // A few last batches are compared at a time, so that a distant source does not cost a round trip for each.
    struct mirror_lane {
        struct ox_op op; // finishes when no verification is left
        struct ox_mirror_verify verify;
        struct mirror_job *job;
    } lanes[16];
    bool lane_failed;      // the other last batches are passed over, because each could wait for the same timeout
    bool catching_up;      // only the records count, and those on their way get a moment to arrive
    int64_t watch_seconds; // how long the source's ends must stay as they are, or how far back direct writes count
    uint64_t watch_end_ns;
    struct source_offsets watched; // the ends as last seen meanwhile
    bool quiet;                    // they were asked for after that time

    ox_step_fn next; // private
};

// Runs `first` once the Kafka front end is ready, or answers with the reason that it is not.
void mirror_job_start(struct admin_request *r, ox_step_fn first);
// Describes the mirror, or all, and keeps the topics that the query's `topics` names. `next` runs only on success.
ox_step mirror_job_describe(struct mirror_job *job, ox_step_fn next);
// Asks the source for the offsets of the described topics. `offsets` is a member of the job.
ox_step mirror_job_survey(struct mirror_job *job, struct source_offsets *offsets, bool starts, ox_step_fn next);
// Adds a verification of a partition of the mirror. Earlier ones may move.
struct ox_mirror_verification *mirror_job_add_verification(struct mirror_job *job, const char *topic, int32_t partition);
// Fills in the topics of `change` from a body's "topics", which may be NULL, and "allTopics". Returns what is wrong, or NULL.
const char *mirror_job_read_topics(struct mirror_job *job, const json_t *topics, bool all);
// Answers with the status of an error and a sentence, and finishes.
ox_step mirror_job_fail(struct mirror_job *job, enum ox_err err, const char *why);
// Answers 200 and finishes.
ox_step mirror_job_answer(struct mirror_job *job, json_t *take_json);

// The job, in a step.
static inline struct mirror_job *mirror_job_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct mirror_job, seq);
}

// The handlers in promote.c, ready.c and verify.c.
void admin_mirror_promote(struct admin_request *r);
void admin_mirror_clients(struct admin_request *r);
void admin_mirror_ready(struct admin_request *r);
void admin_mirror_caught_up(struct admin_request *r);
void admin_mirror_verify(struct admin_request *r);

#endif
