// progress.h - how far the copies have come, as their leaders have reported it. No I/O.
#ifndef KAFKA_MIRROR_SYNC_PROGRESS_H
#define KAFKA_MIRROR_SYNC_PROGRESS_H

#include "kafka/mirror/source/offsets.h"
#include "kafka/mirror/sync/sync.h"

// The row of a partition. NULL if the copy's offsets are unknown, or may refer to other records than the source's.
// Borrowed until the caller returns to the loop.
const struct oxk_mirror_record_row *progress_row(const struct ox_mirror_sync *sync,
                                                 const struct ox_mirror_sync_topic *topic, int32_t partition);

// From best to worst.
enum progress {
    PROGRESS_REACHED, // the copies have all records, and the markers of all transactions among them
    PROGRESS_COPYING, // waits for a copy
    PROGRESS_HALTED,  // waits for the operator, or for ever: a topic is paused, has failed or has failed over
    PROGRESS_UNKNOWN, // the source did not tell an end
};
// Compares the sync's copies with end offsets of the source. Unless they are reached, *ret_topic is the name of the
// worst topic, which lives as long as the sync's inputs.
enum progress progress_towards(const struct ox_mirror_sync *sync, const struct source_offsets *ends, const char **ret_topic);
// True if a partition of the source has become shorter between two listings.
bool progress_is_undone(const struct source_offsets *earlier, const struct source_offsets *later);

#endif
