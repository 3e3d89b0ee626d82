// unreplicated.h - finds the messages that geo-replication has not delivered yet, before a step that would lose them.
//
// The scan lists the stored cursors of each topic. For each cursor of a replicator it asks the topic's owner, which
// loads the topic and gives the replicator a few seconds to catch up. A later publish is not in the result. It is safe
// all the same: a deletion checks again as it closes the topic, and a replicator drains when its cluster is removed.
#ifndef BROKER_CATALOG_UNREPLICATED_H
#define BROKER_CATALOG_UNREPLICATED_H

#include "broker/core/peer.h"

enum ox_unreplicated_mode {
    OX_UNREPLICATED_ALL,     // for a deletion: counts every entry, except those of internal topics
    OX_UNREPLICATED_EARLIER, // counts only entries from before the question, so that steady traffic is no finding
    OX_UNREPLICATED_DROP,    // counts every entry without waiting, and makes the replicator skip it
};

// A missing namespace or topic has no findings. Errors: those of the metadata store.
struct ox_unreplicated {
    struct ox_op op;
    enum ox_unreplicated_mode mode; // in
    // in: whether a topic's replicator to a cluster counts; NULL: all do
    bool (*concerns)(struct ox_unreplicated *u, const struct ox_topic_name *topic, const char *cluster);
    size_t found;      // result: replicators that have a backlog, or whose topic could not be asked
    size_t unknown;    // result: the latter alone
    char summary[600]; // result: the first few of them, with their topics and backlogs
};
// Scans a topic with all its partitions or, if `topic` is NULL, the namespace `ns`. Both are borrowed until the end.
void ox_unreplicated_scan(struct ox_shard *sh, struct ox_unreplicated *u, const char *ns, const struct ox_topic_name *topic);

// The owner's side, whose context is the shard. With only the argument "topic", it just loads that topic.
extern const struct ox_peer_service ox_unreplicated_service;

#endif
