// group_configs.h - copies the configs of the source's groups.
#ifndef KAFKA_MIRROR_SYNC_GROUP_CONFIGS_H
#define KAFKA_MIRROR_SYNC_GROUP_CONFIGS_H

#include "kafka/mirror/sync/group_read.h"

// Copies those of read->report->shares_read, whose failures go into the report. If the source lists the other groups that have
// configs, such as one that has not started yet, they are copied too. The operation never fails.
void group_configs_copy(struct group_read *read, struct ox_op *op);

#endif
