// handlers.h - the requests that a share group's coordinator serves, other than ShareGroupDescribe.
#ifndef KAFKA_GROUPS_SHARE_HANDLERS_H
#define KAFKA_GROUPS_SHARE_HANDLERS_H

#include "kafka/server/request.h"

// ShareGroupHeartbeat.
void groups_handle_share_heartbeat(struct ox_kafka_request *r);
// DescribeShareGroupOffsets.
void groups_handle_describe_share_offsets(struct ox_kafka_request *r);
// AlterShareGroupOffsets.
void groups_handle_alter_share_offsets(struct ox_kafka_request *r);
// DeleteShareGroupOffsets.
void groups_handle_delete_share_offsets(struct ox_kafka_request *r);

#endif
