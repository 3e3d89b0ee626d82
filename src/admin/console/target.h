// target.h - a job on the one topic or partition that a request names.
#ifndef ADMIN_CONSOLE_TARGET_H
#define ADMIN_CONSOLE_TARGET_H

#include "admin/rest/request.h"
#include "broker/catalog/partitions.h"
#include "broker/core/topic.h"

// Embedded in the job. Zero it first.
struct admin_target {
    struct ox_seq seq;
    struct admin_request *request;       // read-only
    struct ox_topic *topic;              // read-only: held from the first step until admin_target_finish
    const char *why;                     // public: explains the error that the job ends with, or NULL
    ox_step_fn first;                    // private
    struct ox_partitions_get partitions; // private
    struct ox_topic_get get;             // private
};

// Loads the topic, without creating it, and runs `first`. A partitioned or non-persistent topic is refused.
void admin_target_start(struct admin_target *t, struct admin_request *r, ox_step_fn first,
                        void (*done)(struct ox_seq *s, enum ox_err err));
// For `done`: answers the error, if there is one, and releases the topic.
void admin_target_finish(struct admin_target *t, enum ox_err err);

#endif
