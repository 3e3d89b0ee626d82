// node_walk.h - reads all nodes of one kind below a metadata path, many at a time and in no order.
#ifndef BROKER_CATALOG_NODE_WALK_H
#define BROKER_CATALOG_NODE_WALK_H

#include "metastore/metastore.h"

#define NODE_WALK_PARTITIONED_PATH "/admin/partitioned-topics"
#define NODE_WALK_TOPICS 0u // as a depth: the nodes below a domain, since a name with a cluster has one level more

// Nodes that are missing are no error. Errors: the others of the metadata store.
struct node_walk {
    struct ox_op op;
    // in: gets each node. The arguments are borrowed for the call.
    void (*found)(struct node_walk *w, const char *path, const struct ox_meta_get *node);

    // private
    struct ox_meta *meta;
    unsigned depth;
    struct ox_list queue;
    unsigned reads;
    enum ox_err err;
};
// Reads the nodes that are `depth` levels below `root`, which is copied.
void node_walk_start(struct ox_meta *meta, struct node_walk *w, const char *root, unsigned depth);

#endif
