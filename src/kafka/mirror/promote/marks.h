// marks.h - makes the topics of a demotion read-only before its commit, and writable again if it is undone.
//
// Unlike a hold in the plan, the mark also stops Pulsar producers and a new owner whose view of the plan is old.
#ifndef KAFKA_MIRROR_PROMOTE_MARKS_H
#define KAFKA_MIRROR_PROMOTE_MARKS_H

#include "kafka/mirror/state/registry.h"

// Marks the topics that are `demoting` with the new run. `epochs` has, by topic, the epoch of its mark from before the plan
// entered DEMOTION_WRITES. The inputs are borrowed until done.
// Errors: CANCELED (a topic has another mark or more partitions by now), those of ox_mirror_topic_edit.
void marks_set(struct ox_kafka *k, struct ox_op *op, const struct plan *plan, int64_t run, const json_t *epochs);
// Undoes that. It raises the epoch of a topic that has not been marked too, so that a slow marks_set fails.
// Errors: those of the metadata store.
void marks_undo(struct ox_kafka *k, struct ox_op *op, const struct plan *plan, int64_t run);

#endif
