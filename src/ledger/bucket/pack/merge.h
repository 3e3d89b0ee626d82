// merge.h - replaces neighbouring small chunks of one ledger by a single chunk.
#ifndef LEDGER_BUCKET_PACK_MERGE_H
#define LEDGER_BUCKET_PACK_MERGE_H

#include "ledger/bucket/core/objects.h"

// The blocks from..to-1 of a node. Each is a whole chunk that is smaller than a block, and no gap is between them.
struct bp_run {
    size_t from, to;
};
// The first run that is due for a merge and begins at the block `start` or later. It is empty if there is none, and
// otherwise has at least two chunks and at most config->chunk_bytes. No I/O.
struct bp_run bp_merge_choose(const struct ox_bucket_place_config *config, const struct bp_node *node, size_t start);

// Merges at most one run. A damaged chunk is logged and passed over. Errors: NO_LEDGER, CONFLICT (the node has changed
// meanwhile), CORRUPT and UNSUPPORTED (the node), CHECKSUM, and those of the bucket and the metadata store.
struct bp_merge {
    struct ox_op op;
    int64_t id;              // in: of the ledger
    struct bp_keys *garbage; // in: gets the chunks that are to be deleted once the generation has advanced
    size_t merged;           // result: so many chunks were replaced
    bool has_more;           // result: another run is due
};
// It holds twice the run's bytes in memory.
void bp_merge(struct bp_place *p, struct bp_merge *merge);

#endif
