// snapshot.h - shows that a command has left the metadata, BookKeeper's metadata and the bucket as they were.
#ifndef TESTS_SIM_CLUSTER_SNAPSHOT_H
#define TESTS_SIM_CLUSTER_SNAPSHOT_H

#include "rig.h"

// The checksum of each node and object, and the number of rows. The caller owns it.
json_t *snapshot_take(const struct rig *r);
// Reports a violation that names `command`, if anything has been added, changed or removed since `before`.
void snapshot_expect(struct rig *r, json_t *before, const char *command);

#endif
