// worker.h - one broker's part of a mirror: it copies the partitions that it owns, and reports on them.
#ifndef KAFKA_MIRROR_COPY_WORKER_H
#define KAFKA_MIRROR_COPY_WORKER_H

#include "kafka/mirror/state/request.h"

struct ox_audit;
struct ox_kafka_forward;

// Call it whenever the plan has been replaced, and when the module stops.
void worker_follow_plan(struct mirror *mirror);
// Call it in every pass. It frees a worker that is no longer needed, once its operations have ended.
void worker_advance(struct mirror *mirror);
// The current row of a partition that this broker leads, or NULL. Borrowed until the caller returns to the loop.
const struct oxk_mirror_record_row *worker_row(const struct mirror *mirror, const struct planned_topic *t, int32_t partition);
// Fails a partition that this broker leads, because an audit for the operator has found it to differ from its source.
// Where the mirror may truncate, the leader repairs the partition instead.
void ox_mirror_take_difference(struct ox_mirrors *m, const char *mirror, const char *topic, int32_t partition,
                               const struct ox_audit *a);

// ox_kafka_relay.produce.
bool worker_forward(struct ox_kafka_forward *client, int32_t index);
// Holds new batches for the bundle's partitions until those have moved, or else until the given time. True if no client
// waits for a batch that has left for the source.
bool worker_settle(const struct mirror *mirror, struct ox_bundle bundle, uint64_t until_ns);
// Counts a request of a group or a transactional id that goes to the source.
void worker_count_relayed(const struct mirror *mirror);

// What users see of a row: its state, and its lag in records and in time, which are -1 if they are not known.
enum ox_mirror_state row_state(const struct oxk_mirror_record_row *row, const struct planned_topic *t);
int64_t row_lag(const struct oxk_mirror_record_row *row);
int64_t row_lag_ms(const struct oxk_mirror_record_row *row, int64_t now_ms);

#endif
