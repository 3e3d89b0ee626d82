// copy.h - copies every persistent node of one store to another, and verifies the copy.
#ifndef METASTORE_COPY_COPY_H
#define METASTORE_COPY_COPY_H

#include "base/str.h"
#include "metastore/metastore.h"

// Paths and values are copied. Versions, times and the counters of sequential nodes start again in the target.
struct ox_meta_copy {
    struct ox_op op;
    struct ox_meta *source, *target; // public; nothing else may write to either during the copy
    struct ox_str *why;              // public: receives the node at which the copy failed, and the cause
    // Public, may be NULL: may replace each node's value. NOT_FOUND leaves out the node and all below it, and another
    // error fails the copy. Such a copy is not verified, so others may write to its source.
    enum ox_err (*select)(void *ctx, const char *path, struct ox_buf *value);
    void *ctx;             // public
    uint64_t nodes, bytes; // result: what was verified
};

// Writes the nodes over any that exist, then reads both trees again and compares them. Top-level nodes that only the
// target has are ignored. Errors: CONFLICT (the trees differ), those of the stores.
void ox_meta_copy(struct ox_meta_copy *copy);

#endif
