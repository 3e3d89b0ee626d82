// metadata.h - reads the metadata of a source's topics: ids, partitions, leaders and configs.
#ifndef KAFKA_MIRROR_SOURCE_METADATA_H
#define KAFKA_MIRROR_SOURCE_METADATA_H

#include "kafka/mirror/source/source.h"

#define SOURCE_EPOCH_MAX (INT32_MAX / 4) // a higher leader epoch leaves no room for local ones

struct source_topic {
    struct ox_map_node node;
    char *name;
    int16_t error;           // Kafka's error code. The members below are valid only if it is 0
    struct ox_kafka_uuid id; // zero if the source has none
    int32_t n_partitions;
    int32_t replication_factor; // the fewest replicas of a partition, since a reassignment adds some; 0: none are listed
    struct source_leader {
        int32_t node, epoch; // -1: none
        int64_t offset;      // -1 until offsets.h has asked the leader
    } *leaders;
    int32_t epoch;          // the highest leader epoch of its partitions
    bool unreadable;        // with `permissions`: the source says that it would refuse a fetch
    bool unwritable;        // likewise for a write
    int16_t configs_error;  // with `configs`: Kafka's error code
    char *cluster;          // with `configs`: the source's clusterName if it is Oxbow and reports one, or NULL
    char *senders;          // likewise: OX_MIRROR_SENDERS_CONFIG, or NULL
    struct ox_kv configs;   // the values in effect, whether they are inherited or not
    struct ox_kv overrides; // those of them that were set for this topic
    struct ox_kv defaults;  // with `defaults`: the values that the overrides replace, where the source reports them
};

// Zero it, set the inputs, and call source_metadata_want. Errors: those of ox_source_call.
struct source_metadata {
    struct ox_op op;
    bool all;                                    // in: `listing` has all topics of the source
    bool configs, permissions;                   // in: ask for these too
    bool defaults;                               // in, with `configs`: likewise
    const struct oxk_metadata_response *listing; // result
    const char *why;                             // result, after an error
    struct ox_map topics;                        // read-only

    struct ox_source *source;                             // private
    struct oxk_metadata_request metadata_request;         // private
    struct oxk_describe_configs_request configs_request;  // private
    const char *cluster_keys[2];                          // private: for that request
    struct ox_source_call metadata_call, configs_call;    // private
    struct oxk_describe_configs_request defaults_request; // private
    struct ox_source_call defaults_call;                  // private
    struct ox_arena arena;                                // private: for that request
    bool defaults_denied;                                 // private
    char broker_name[12];                                 // private: likewise
};

// Adds a topic to ask about, unless it is there already. The name is copied.
void source_metadata_want(struct source_metadata *v, const char *name);
// Starts the operation.
void source_metadata_start(struct source_metadata *v, struct ox_source *source);
// The result for a topic, or NULL if it was not wanted.
struct source_topic *source_metadata_find(const struct source_metadata *v, const char *name);
// True if a topic overrides retention.ms, and the mirror may not read the default. It needs `defaults`.
bool source_metadata_hides_retention(const struct source_metadata *v, const struct source_topic *t);
// Frees the results and zeroes the struct.
void source_metadata_fini(struct source_metadata *v);
// A static sentence for an error that a source returns for a topic or partition, or else the error's name.
const char *source_error_text(int16_t error);
// A static sentence on why no batch can be forwarded to a topic, or NULL. It needs `configs` and `permissions`.
const char *source_topic_explain_unwritable(const struct source_topic *t);

#endif
