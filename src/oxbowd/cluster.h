// cluster.h - connects move/ownership to the rest of the broker.
#ifndef OXBOWD_CLUSTER_H
#define OXBOWD_CLUSTER_H

#include "oxbowd/broker.h"

// Creates b->ownership on the open metadata store, whose session has this timeout.
void oxbowd_cluster_init(struct oxbowd *b, uint64_t session_ns);
// Registers the broker, once its bookie clusters and its listeners are open. Errors: those of ox_ownership_join.
void oxbowd_cluster_join(struct oxbowd *b, struct ox_op *op);

#endif
