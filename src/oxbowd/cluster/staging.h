// staging.h - what `oxbowd --copy-settings-to` takes from a cluster's metadata.
//
// spec/trees.json says which nodes are taken. None references a ledger, a storage, a mirror or another cluster's
// address, so brokers on the copy cannot find any of those. Their first start creates an instance id.
#ifndef OXBOWD_CLUSTER_STAGING_H
#define OXBOWD_CLUSTER_STAGING_H

#include "metastore/copy/copy.h"

// Zero it and set the public members.
struct staging {
    struct ox_loop *loop;       // public
    const char *cluster;        // public: the clusterName of both sides
    struct ox_str own_policies; // result, the caller's to free: the namespaces that have a log of topic policies
};

// The `select` of struct ox_meta_copy, for a struct staging. Errors: NOT_FOUND (the node is left out), CORRUPT.
enum ox_err staging_select(void *staging, const char *path, struct ox_buf *value) OX_CHECKED;

#endif
