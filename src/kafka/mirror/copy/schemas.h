// schemas.h - what the schema registry needs to know about a mirror of its topic.
//
// In each call, `p` is the partition of `_schemas`, which the caller holds.
#ifndef KAFKA_MIRROR_COPY_SCHEMAS_H
#define KAFKA_MIRROR_COPY_SCHEMAS_H

#include "kafka/log/mirrored.h"

struct ox_kafka;

#define OX_SCHEMAS_MIRRORED_TEXT                                                                                     \
    "the topic _schemas is mirrored, so the source's registry assigns the ids. Make this change there, or take the " \
    "topic over with `oxbowctl mirrors promote` or `oxbowctl mirrors remove`"
#define OX_SCHEMAS_BEHIND_TEXT                                                                                     \
    "this is not in the copy of _schemas, but the source may have it: the copy is behind, or the source does not " \
    "answer. See `oxbowctl mirrors describe`. If the source is lost, fail the topic over with `oxbowctl mirrors "  \
    "remove`"

// Tells the mirrors that this broker's registry port is on. Call it between ox_kafka_listen and ox_kafka_serve.
void ox_mirror_serve_schemas(struct ox_kafka *k);
// True if this cluster has a mirror, whose records may contain the ids of another registry.
bool ox_mirror_may_bring_ids(const struct ox_kafka *k);
// True if the topic was promoted or failed over while the port was on, and has had no record since. The registry is
// then its writer, and must leap ahead of the ids that only the source knows.
bool ox_mirror_schemas_are_handed_over(struct ox_kafka *k, const struct ox_partition *p);
// Waits up to five seconds until the copy has all records that the source has now, or until the copying has ended.
// Errors: TIMEOUT (also at once, if the copy cannot catch up), TOPIC_FENCED, SHUTDOWN.
void ox_mirror_await_schemas(struct ox_kafka *k, struct ox_op *op, struct ox_partition *p);

#endif
