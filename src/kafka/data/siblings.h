// siblings.h - loads the rest of a wide topic when producers wait for many of its partitions at once.
//
// A producer has only five requests in flight. After a transfer, it would thus ask for its partitions in waves, and
// each wave would wait for the metadata store and the storage anew.
#ifndef KAFKA_DATA_SIBLINGS_H
#define KAFKA_DATA_SIBLINGS_H

#include "kafka/data/target.h"

#define SIBLINGS_DEMAND 16U // overlapping loads of one topic that start the others

// The latest loads, while they are of one topic and this broker has got no further bundle.
struct siblings {
    struct ox_kafka_uuid topic;
    uint64_t bundles_gained;
    size_t loads;
};

// A Produce has just started the load of this partition.
void siblings_note_load(const struct ox_kafka_target *t);

#endif
