// history.h - evidence that `_schemas` may lack ids that clients have been given, and the leap over those ids.
#ifndef KAFKA_REGISTRY_HISTORY_H
#define KAFKA_REGISTRY_HISTORY_H

#include "kafka/registry/registry.h"
#include "metastore/update.h"

#define LEAP_MIN 1000000 // ids, until they run out

// Finds out when the cluster's metadata was last restored or copied, or the topic replaced.
// Errors: those of the metadata store.
struct history {
    struct ox_op op;
    uint64_t token;     // result: changes with each such event, and is 0 before the first
    int64_t unseen_ids; // result: rises by the ids that a snapshot may lack, at each start that may be a rollback to one

    struct ox_seq seq;                     // private
    struct ox_meta *meta;                  // private
    struct ox_registry_file file;          // private
    const char *topic;                     // private
    struct ox_meta_get instance, restored; // private
    struct ox_meta_update home;            // private
};
// Starts the operation, which also stores where the metadata is now. `topic` identifies the present `_schemas`, or is
// empty if that is not known. It is borrowed until the operation is done.
void history_read(struct history *h, struct ox_meta *meta, struct ox_registry_file file, const char *topic);

// The id after which new ids start, if unknown ones may follow `highest_id`. It is INT32_MAX if no safe id is left.
int32_t history_leap(int32_t highest_id, uint64_t wall_ms);

#endif
