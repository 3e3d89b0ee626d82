// committers.h - finds the consumers that commit at the source without being members of their group, as those do that
// assign their partitions themselves. Only the change of an offset shows them, so an idle one is not seen.
#ifndef KAFKA_MIRROR_SYNC_COMMITTERS_H
#define KAFKA_MIRROR_SYNC_COMMITTERS_H

#include "kafka/mirror/sync/group_import.h"
#include "kafka/mirror/sync/group_read.h"

// Sets `changed` in each offset that differs from the last run's, while its group had no member either time.
// `readings` (notes) gets what the next run needs for that.
void committers_compare(const struct ox_mirror_sync *sync, struct group_offsets *offsets, struct ox_map *readings);
// Takes a changed offset that its coordinator has judged, and updates the status.
void committers_note(const struct ox_mirror_sync *sync, const struct imported_offset *o, int64_t at_ms);
// Ends a run, and leaves `readings` empty. `complete`: all groups have been read.
void committers_end_run(const struct ox_mirror_sync *sync, struct ox_map *readings, bool complete);

#endif
