// sync.h - copies what is not records: the offsets of the source's groups, and its ACLs.
#ifndef KAFKA_MIRROR_SYNC_SYNC_H
#define KAFKA_MIRROR_SYNC_SYNC_H

#include "kafka/mirror/state/registry.h"

// One run of a sync, on the mirror's coordinator. It runs when a topic has been added, at every refresh and at
// failover. The runs of one mirror never overlap. The inputs live, and the caller holds the server, until it is finished.
struct ox_mirror_sync {
    struct ox_op op;
    const char *mirror;
    const struct plan_filters *filters;
    struct ox_source *source;
    struct ox_map topics; // of struct ox_mirror_sync_topic, by name; not empty
    // The topics fail over when this run is finished. If the source is slow, its calls fail after a few seconds.
    bool final;
    struct ox_mirror_status *status; // gets the report at the end of the run
};

struct ox_mirror_sync_topic {
    struct ox_map_node node;
    char *name;
    struct ox_kafka_uuid id; // of the local topic
    int64_t added_ms;        // the wall time of the `add` that began this run
    int32_t n_partitions;
    struct ox_mirror_range {
        int64_t start, end; // of the copy; both are -1 for a partition that must be left alone
    } * partitions;
};
#define SYNC_TOPIC_OF(n) CONTAINER_OF(n, struct ox_mirror_sync_topic, node)

// Copies the committed offsets of the source's consumer groups.
void ox_kafka_sync_groups(struct ox_kafka *k, struct ox_mirror_sync *sync);
// Copies the source's ACLs on mirrored topics, on groups and on transactional ids. It deletes only ACLs that the same
// mirror has copied.
void ox_kafka_sync_acls(struct ox_kafka *k, struct ox_mirror_sync *sync);

#endif
