// seal.h - what a promotion and a relayed commit ask of the partitions that this broker leads.
//
// None of these calls waits. One that returns false is repeated when the module's progress_waiters are woken.
#ifndef KAFKA_MIRROR_COPY_SEAL_H
#define KAFKA_MIRROR_COPY_SEAL_H

#include "kafka/mirror/state/table.h"

// True if no batch of a topic that is being promoted is on its way through the source.
bool seal_is_drained(const struct mirror *mirror);

struct sealed {
    const struct oxk_mirror_record_row *row; // NULL unless this broker leads the partition
    const struct ox_partition *partition;    // once it is sealed
    int64_t direct_transaction; // a transaction that begins at or before this offset may have been written directly
};
// Makes a copy stop for the plan's promotion, once it has reached the offset `end`. The source will write `markers` more.
// True if the stop is durable, or if the copy has failed or is not led here. The result is borrowed until the caller
// returns to the loop.
bool seal_partition(const struct mirror *mirror, const struct planned_topic *t, int32_t partition, int64_t end,
                    int32_t markers, struct sealed *ret);

// A partition, for a demotion. It is borrowed until the caller returns to the loop.
struct led {
    struct ox_partition *partition;          // NULL unless this broker leads it
    const struct oxk_mirror_record_row *row; // likewise
    bool is_starting;                        // it is to be forwarded by this broker, which has yet to reach the source
};
struct led seal_find_led(const struct mirror *mirror, const struct planned_topic *t, int32_t partition);

// True if the producer has no open transaction in the copies of a forwarded topic that this broker leads. Their number is
// added to *count.
bool seal_has_markers(const struct mirror *mirror, const struct planned_topic *t, int64_t producer_id, int64_t *count);

#endif
