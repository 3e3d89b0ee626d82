// offsets.h - asks the source for the current start or end offsets of whole topics.
#ifndef KAFKA_MIRROR_SOURCE_OFFSETS_H
#define KAFKA_MIRROR_SOURCE_OFFSETS_H

#include "kafka/mirror/source/metadata.h"

// Zero it, and name the topics with source_metadata_want. Free it with source_metadata_fini(&o->metadata).
// Errors: NOT_FOUND (there is no source), and those of the source if none of its brokers answers.
struct source_offsets {
    struct ox_op op;
    bool starts;                     // in: find the log start offsets rather than the high watermarks
    struct source_metadata metadata; // in and result
    char why[400];                   // result: why the last failed call failed, or empty
};
// Starts the operation, and releases the reference to the source, which may be NULL. The caller holds the server.
void source_offsets_start(struct source_offsets *o, struct ox_source *give_source);
// The offset of a partition, or -1 if it is not known. It may be called after an error too.
int64_t source_offsets_find(const struct source_offsets *o, const char *topic, int32_t partition);

#endif
