// throttle.h - holds requests to their client's quotas. A time that is returned goes into throttle_time_ms.
#ifndef KAFKA_QUOTAS_THROTTLE_H
#define KAFKA_QUOTAS_THROTTLE_H

#include "kafka/server/request.h"

#define OX_QUOTA_ACCOUNTS_MAX 100000u

// Charges a Produce request that is starting. If that exceeds the quota, it mutes the connection and returns for how long.
int32_t ox_throttle_produce(struct ox_kafka_request *r);
// For a Fetch that is starting. Returns 0 and sets the size that its response should not exceed, or mutes the
// connection and returns for how long; the response must then be empty.
int32_t ox_throttle_fetch(struct ox_kafka_request *r, size_t *ret_bytes_max);
// Charges a Fetch, right after its reply. True if the client's next one will be throttled.
bool ox_throttle_fetched(struct ox_kafka_request *r);

// Charges the partitions of one topic that a request is about to create, add or delete (KIP-599). A client that is already
// in debt is refused instead: the result is false. A version that cannot express that is charged even so. In both cases
// the connection is muted, and *wait_ms, which is the response's throttle_time_ms, is raised.
bool ox_throttle_mutation(struct ox_kafka_request *r, uint32_t partitions, int32_t *wait_ms) OX_CHECKED;
// Likewise for a topic that a Metadata request creates. It mutes nothing, since the client's other topics would wait too.
bool ox_throttle_automatic_creation(struct ox_kafka_request *r, uint32_t partitions) OX_CHECKED;

#endif
