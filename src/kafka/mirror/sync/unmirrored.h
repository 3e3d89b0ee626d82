// unmirrored.h - finds the topics that a synced group needs, but that are not mirrored. No I/O.
//
// The checks add sentences to report->unmirrored. A topic that matches mirror.topics.exclude is left out on purpose.
#ifndef KAFKA_MIRROR_SYNC_UNMIRRORED_H
#define KAFKA_MIRROR_SYNC_UNMIRRORED_H

#include "kafka/mirror/sync/group_read.h"

// Reports the topics in which a group has offsets.
void unmirrored_check_offsets(const struct group_read *read, const char *group,
                              const struct oxk_offset_fetch_response *offsets);
// Likewise for a share group.
void unmirrored_check_share(const struct group_read *read, const char *group,
                            const struct oxk_describe_share_group_offsets_response_group *offsets);
// True if a group may belong to Kafka Streams, which commits its stream time as the metadata of an offset.
bool unmirrored_suspects_streams(const struct group_offsets *offsets);
// Reports the changelog topics of such groups, in which they have no offsets. `listing` has all topics of the source.
void unmirrored_check_changelogs(const struct group_read *read, const struct group_offsets *offsets,
                                 const struct oxk_metadata_response *listing);

#endif
