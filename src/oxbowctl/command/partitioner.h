// partitioner.h - the partition that stock clients choose for a key. console/src/lib/partitioner.ts has the same rules.
#ifndef OXBOWCTL_COMMAND_PARTITIONER_H
#define OXBOWCTL_COMMAND_PARTITIONER_H

#include <stdbool.h>
#include <stdint.h>

// The partition, below `count`, of a key in UTF-8. `partitioner` names the client whose default to follow: "kafka" (the
// Java client: murmur2), "librdkafka" (CRC-32) or "pulsar" (the Java client: String.hashCode). A binary key is given in
// base64: Kafka's clients hash its bytes, and Pulsar's that text.
uint32_t ctl_key_partition(const char *partitioner, const char *key, bool is_base64, uint32_t count);

#endif
