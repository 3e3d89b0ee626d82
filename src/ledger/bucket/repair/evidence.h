// evidence.h - the checks that the sweep, the rebuild and give-up share.
#ifndef LEDGER_BUCKET_REPAIR_EVIDENCE_H
#define LEDGER_BUCKET_REPAIR_EVIDENCE_H

#include "ledger/bucket/core/index.h"
#include "ledger/bucket/format/key.h"

// Reads the blocks from..to-1 of a node's chunks, and sets *damaged to the number of their entries that are missing or
// damaged. The pointers are borrowed until `op` is done. Errors: PLACE_CHANGED, and those of the bucket.
void bp_blocks_verify(struct bp_place *p, struct ox_op *op, int64_t id, const struct bp_node *node, size_t from,
                      size_t to, int64_t *damaged);

// Fills in the tail of a ledger that is not closed, from the loaded index of its sealed journal. True if a hole may hold
// entries that follow it.
bool bp_node_find_tail(struct bp_node *node, const struct bp_index *index);
// Closes a node after the entries that it locates. If its end is lost, it gets one more entry, which cannot be read.
// The layers above then list that loss, and do not use the ledger's last offsets again.
void bp_node_close(struct bp_node *node, bool end_lost);

#endif
