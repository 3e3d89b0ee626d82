// merger.h - the background job that runs a process's merges (merge.h), paces them, and deletes their sources.
//
// It uses the memory of a repack, and at most half of the time. It waits while the process does not serve, and while a
// broker of the cluster could not restore a merge that the metadata has lost.
#ifndef LEDGER_BUCKET_PACK_MERGER_H
#define LEDGER_BUCKET_PACK_MERGER_H

#include "ledger/bucket/core/place_int.h"

// For p->node_stored: if the node has chunks that are due, they are merged within about half a window.
void bp_merger_offer(struct bp_place *p, int64_t id, const struct bp_node *node);
// Goes through all ledgers, unless that is under way. It finds those that no running process has been offered.
void bp_merger_scan(struct bp_place *p);

#endif
