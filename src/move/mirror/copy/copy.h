// copy.h - what the files of a worker share. A copy is one partition of one run of a topic.
#ifndef MOVE_MIRROR_COPY_COPY_H
#define MOVE_MIRROR_COPY_COPY_H

#include "broker/kafka/partition.h"
#include "move/mirror/copy/worker.h"
#include "move/mirror/source/survey.h"

#define FETCH_LANES 2u // for each source broker, so that one response arrives while another is stored

enum worker_metric {
    METRIC_BYTES,
    METRIC_RECORDS,
    METRIC_ERRORS,
    METRIC_GAP_RECORDS,
    METRIC_DIVERGENT_RECORDS,
    METRIC_PARTITIONS, // the gauges start here
    METRIC_FAILED,
    METRIC_LAG,
    METRIC_LAG_SECONDS,
    WORKER_METRICS
};

struct worker {
    struct mirror *mirror;
    struct ox_mirrors *all;
    struct ox_map copies, fetchers;
    unsigned pending;      // operations that refer to the worker
    struct ox_timer flush; // starts the next report and the next survey
    struct mirror_request report;
    uint64_t report_all_ns, report_after_ns;
    unsigned stocktakings;
    struct survey survey;
    bool legacy;                     // the source cannot report a diverging epoch
    uint64_t buffered;               // bytes that are fetched and not yet stored
    uint64_t throttle, throttled_ns; // the rate, and the time until which it allows no fetch
    struct ox_metric metrics[WORKER_METRICS];
};

struct copy_key {
    struct ox_kafka_uuid id;
    int32_t partition;
};

// Every broker has one for each partition, and it is idle except on the owner.
struct copy {
    struct ox_map_node node;
    struct copy_key key;
    struct worker *worker;
    const struct planned_topic *planned; // NULL once the run has ended
    uint32_t hash;                       // of the partition's name
    struct oxk_mirror_record_row row;
    uint64_t retry_ns;    // nothing is tried before this time
    uint64_t troubled_ns; // since when it has made no progress; 0: it has

    struct ox_partition *partition; // held
    struct ox_partition_get get;
    struct ox_op op;              // the one local operation that it waits for. It never waits for the source
    void (*then)(struct copy *c); // runs if that succeeds; may be NULL
    unsigned appends;             // in flight
    int32_t stored_epoch;         // the state epoch that is durable
    bool fenced;                  // another leader has claimed the row
    bool report_due, in_report;
    uint64_t reported; // row_digest at the last report
    int64_t cut;       // the offset to truncate to, or -1
    int64_t kept_from; // the truncation point from which the records have been set aside, or -1

    struct surveyed_leader leader;
    bool wants_leader, listing, out_of_range;
    uint64_t listed_ns;
    struct fetcher *fetcher;
    struct ox_link in_fetcher;
    int64_t tail;       // the end of the log after the appends in flight
    int64_t next;       // the offset to fetch
    int64_t asked;      // the offset that the fetch session has, or -1
    int32_t last_epoch; // of the batch before `next`, or -1
};
#define COPY_OF(n) CONTAINER_OF(n, struct copy, node)

// worker.c
// The copy of a partition, or NULL.
struct copy *worker_find(const struct worker *w, struct ox_kafka_uuid id, int32_t partition);
// Bracket an operation that refers to the worker.
void worker_hold(struct worker *w);
void worker_release(struct worker *w);
// Sends what the copies want from the coordinator and the source, at the end of this loop iteration.
void worker_flush(struct worker *w);

// copy.c
// Adds an idle copy.
void copy_new(struct worker *w, const struct planned_topic *t, int32_t partition);
// Does the next thing that the plan and the row ask for. It may free the copy.
void copy_advance(struct copy *c);
// Brings the offsets in the row up to date.
void copy_measure(struct copy *c);
// Stops fetching and tries again later. The text is shown if the trouble lasts.
void copy_trouble(struct copy *c, const char *why);
// Ends the trouble.
void copy_recovered(struct copy *c);
// Stops fetching until the operator recovers the partition or fails it over.
void copy_fail(struct copy *c, const char *format, ...) __attribute__((format(printf, 2, 3)));
// The source has other records from this offset on: truncates there if that is allowed, and fails otherwise.
void copy_diverged(struct copy *c, int64_t offset);

// receive.c
// Appends a batch that has its offsets, and ends at `end`.
void copy_append(struct copy *c, struct ox_buf give_batch, int64_t end);
// Takes a partition of a fetch response, and returns the bytes that it has.
size_t copy_receive(struct copy *c, const struct oxk_fetch_response_partition *in);
// Asks the source for its log start if the copy is out of range, and otherwise for its log end.
void copy_list_offset(struct copy *c);

// fetcher.c
// Adds a copy to the fetcher of its leader.
void fetcher_join(struct copy *c);
// Removes it, if it has joined. A response that is on its way is ignored.
void fetcher_leave(struct copy *c);
// When the source last confirmed the end offsets of the fetcher's partitions.
int64_t fetcher_answered_ms(const struct fetcher *f);
// Lets the fetchers check their limits again.
void fetchers_wake(struct worker *w);
// Frees the fetchers, which must be idle.
void fetchers_free(struct worker *w);

// aside.c
// Copies the records that a truncation to c->cut would drop into a topic of their own, and notes that in the row.
void copy_keep_aside(struct copy *c, struct ox_op *op);

#endif
