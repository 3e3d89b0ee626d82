// pace.h - detects a write-back that is slower than a partition's transactions, and batches their commits.
//
// Say that a run of records and a run of fillers take 70 ms together, and a transaction ends every 35 ms. The plan then
// gets a commit interval of 140 ms. All markers of one interval are adjacent, and so need one run of fillers.
#ifndef KAFKA_MIRROR_BACK_PACE_H
#define KAFKA_MIRROR_BACK_PACE_H

#include <stdint.h>

struct copy;

// A writer's statistics for the last few seconds. Zero it at the start, and whenever the writer is idle or has failed.
struct pace {
    uint64_t began_ns;
    int64_t backlog;     // how many stable offsets the source lacked at that time
    unsigned batches;    // public: the batches that the source has confirmed since then
    unsigned runs;       // the runs of fillers that it has confirmed
    int64_t interval_ms; // the commit interval that the previous window needed, or 0
};

// Counts a run of fillers that the source has confirmed. It may change the plan in the background.
void pace_count_run(struct pace *pace, struct copy *c);

#endif
