// description.h - the JSON form of a mirror's description, for REST.
#ifndef KAFKA_MIRROR_API_DESCRIPTION_H
#define KAFKA_MIRROR_API_DESCRIPTION_H

#include "kafka/mirror/control/describe.h"

// Unknown offsets and times are -1, and absent errors and warnings are null. The caller releases the result.
//
//     mirror:    name, bootstrapServers, sourceClusterId, config, topicCount, topics [], warning, and unless `brief`:
//                sourceReachable, error, skippedTopics {name: why}, groups, acls and quotas (once they have been
//                synced), lag, lagMs
//     topic:     name, id, partitionCount, state, paused, error, warning, failedOverAt, and unless `brief`:
//                partitions [], lag, lagMs
//     partition: partition, state, stateCode, error, retrying, leaderEpoch, stateEpoch, sourceOffset, startOffset,
//                destinationOffset, lag, lagMs, openTransactions, abortedTransactions, lastMirroredOffset,
//                lastMirroredEpoch, gaps, gapRecords, gapFrom, gapTo, divergentRecords, divergentFrom, divergentTo,
//                divergentTopic, throttled, suspect (the copy may differ from the source, and has not been cleared)
//
// Ranges exclude their end. lastMirroredOffset is the end of the copy at failover.
json_t *ox_mirror_view_encode(const struct ox_mirror_view *mirror, bool brief);
// One element of its "topics". The caller releases the result.
json_t *ox_mirror_topic_view_encode(const struct ox_mirror_topic_view *topic);
// The warning about records that a STOPPED topic is known to lack, as a new string, or NULL. The description must not be
// brief.
json_t *ox_mirror_left_behind_encode(const struct ox_mirror_topic_view *topic);

#endif
