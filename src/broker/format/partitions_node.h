// partitions_node.h - the metadata node of a partitioned topic.
#ifndef BROKER_FORMAT_PARTITIONS_NODE_H
#define BROKER_FORMAT_PARTITIONS_NODE_H

#include <stdbool.h>

#include "base/buf.h"
#include "base/err.h"

// The count in a partitioned topic's node, and whether it is being deleted. Errors: CORRUPT.
enum ox_err ox_partitions_decode(struct ox_buf node, uint32_t *ret_count, bool *ret_deleted) OX_CHECKED;
// The node with that count and mark; all else that `before` has (empty: there is none) stays. The caller's.
struct ox_buf ox_partitions_encode(struct ox_buf before, uint32_t count, bool deleted);

#endif
