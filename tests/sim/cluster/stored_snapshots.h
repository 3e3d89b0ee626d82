// stored_snapshots.h - reads the snapshots of the metadata in a simulated bucket, without a broker and without a key.
#ifndef TESTS_SIM_CLUSTER_STORED_SNAPSHOTS_H
#define TESTS_SIM_CLUSTER_STORED_SNAPSHOTS_H

#include "rig.h"

// The newest snapshot that has a manifest, or one with the number 0.
struct snapshot_info stored_snapshots_newest(const struct ox_sim_bucket *bucket);
// Appends the nodes of a snapshot to `page`. False if an object is missing or damaged.
bool stored_snapshot_read(const struct ox_sim_bucket *bucket, const struct snapshot_info *s, struct ox_str *page);
// Lists all of them, also the unfinished ones. The caller frees the list.
struct snapshot_list stored_snapshots_list(const struct ox_sim_bucket *bucket);

#endif
