// prefetch.h - reads a batch of sibling nodes at once, for a scan that then takes them one by one.
#ifndef MLEDGER_NODES_PREFETCH_H
#define MLEDGER_NODES_PREFETCH_H

#include "base/map.h"
#include "metastore/metastore.h"

#define ML_PREFETCH_SIBLINGS 128U // nodes in one batch
#define ML_PREFETCH_CHILDREN 256U // children of those nodes in one batch

// Zero it and set `meta`.
struct ml_prefetch {
    struct ox_op op;             // always OK: an error is kept as the answer of its node
    struct ox_meta *meta;        // public
    struct ox_map values, lists; // private: answers by path
    size_t pending;              // private: requests in flight
    size_t children_left;        // private: of this batch's allowance
};

// Reads the first names below `parent`; with `children` it also lists each node and reads the first children.
// op must be initialised. No request is in flight once it has finished.
void ml_prefetch_start(struct ml_prefetch *p, const char *parent, char *const *names, size_t count, bool children);
// True if the answer for a node's value is waiting.
bool ml_prefetch_has(const struct ml_prefetch *p, const char *path);
// Like ox_meta_get, but takes the waiting answer if there is one.
void ml_prefetch_get(struct ml_prefetch *p, struct ox_meta_get *get, const char *path);
// Like ox_meta_children, but takes the waiting answer if there is one.
void ml_prefetch_children(struct ml_prefetch *p, struct ox_meta_children *list, const char *path);
// Frees all waiting answers; op must not be pending.
void ml_prefetch_clear(struct ml_prefetch *p);

#endif
