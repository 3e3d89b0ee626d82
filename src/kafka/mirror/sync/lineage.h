// lineage.h - asks a source about its own mirrors, to refuse loops and to find where a failback continues.
#ifndef KAFKA_MIRROR_SYNC_LINEAGE_H
#define KAFKA_MIRROR_SYNC_LINEAGE_H

#include "kafka/mirror/source/source.h"

// Asks the source about its own mirrors before topics are added. A source without the mirror APIs leaves all results
// as they are. Errors: those of the source.
struct ox_mirror_lineage {
    struct ox_op op;
    struct ox_source *source;
    struct ox_mirror_lineage_topic {
        struct ox_mirror_item *item; // result: CONFLICT and a sentence, if the source still mirrors it from here
        int32_t n_partitions;
        // result, preset to -1: the largest last mirrored offsets of the source's stopped mirrors from this cluster
        int64_t *offsets;
        bool mirrored;           // result: the source still mirrors the topic from any cluster
        struct ox_map_node node; // private
    } *topics;
    size_t n_topics;
};
// Starts the operation.
void ox_kafka_mirror_lineage(struct ox_kafka *k, struct ox_mirror_lineage *lineage);

#endif
