// leftovers.h - records that only the source has, in topics that have failed over.
#ifndef KAFKA_MIRROR_CONTROL_LEFTOVERS_H
#define KAFKA_MIRROR_CONTROL_LEFTOVERS_H

#include "kafka/mirror/control/describe.h"

struct planned_topic;

// The lag of a row of the topic, without the records that have been rescued.
int64_t leftovers_lag(const struct planned_topic *t, struct oxk_mirror_record_row row);
// True if a STOPPED topic is known to have records that only the source has.
bool leftovers_exist(const struct ox_mirror_topic_view *topic);

// Asks the source for the ends of a described mirror's STOPPED topics, and raises the source offset and the lag of their
// partitions to them. Each end that it tells confirms the row. A topic that the source has taken back in a failback is
// only marked. The view must live, and the caller must hold the server, until it is done.
// Errors: those of source/offsets.h and sync/lineage.h.
void ox_mirror_find_leftovers(struct ox_mirrors *m, struct ox_op *op, struct ox_mirror_view *view);

#endif
