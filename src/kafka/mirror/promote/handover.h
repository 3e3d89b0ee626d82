// handover.h - transactional ids that are too many for the plan, on their way from a promotion to their coordinators.
//
// They are stored before the commit in one node for each state log, /oxbow/mirror-ids/MIRROR/PROMOTION-LOG, in the text form
// of transactions.h. The commit then has HANDOVER_TEXT in their place.
#ifndef KAFKA_MIRROR_PROMOTE_HANDOVER_H
#define KAFKA_MIRROR_PROMOTE_HANDOVER_H

#include "kafka/mirror/promote/transactions.h"
#include "metastore/metastore.h"

#define HANDOVER_TEXT "(in nodes)"
#define HANDOVER_FROM_BYTES (64u << 10) // of the text; every broker reads the plan, and every log decodes all of it

// True if the text of a commit, which may be NULL, is HANDOVER_TEXT.
bool handover_is_used(const char *text);
// Writes all nodes of a promotion. The inputs are borrowed until done. Errors: those of the metadata store.
void handover_put(struct ox_meta *meta, struct ox_op *op, const char *mirror, int64_t promotion,
                  const struct source_transactions *t);
// Reads the node of a log.
void handover_get(struct ox_meta *meta, struct ox_meta_get *get, const char *mirror, int64_t promotion, int log);
// Deletes the nodes of a promotion that has ended, and of all before it. The name is borrowed until done.
// Errors: those of the metadata store; NOT_FOUND means that there was nothing to delete.
void handover_delete(struct ox_meta *meta, struct ox_op *op, const char *mirror, int64_t promotion);

#endif
