// incarnations.h - compares topic ids, to find out whether the source has re-created a topic under the same name.
//
// Kafka stores offsets by name, so those of a deleted topic would apply to a new one. The mirror notices a new topic only
// at its next refresh. The group's coordinator at the source is therefore asked before offsets go there, and after they
// have come from there. A source without topic ids cannot tell.
#ifndef KAFKA_MIRROR_RELAY_INCARNATIONS_H
#define KAFKA_MIRROR_RELAY_INCARNATIONS_H

#include "kafka/mirror/relay/route.h"

// Zero it before its first use. Errors, in routed.op: those of route_call.
struct incarnations {
    struct routed_call routed;
    struct oxk_metadata_request request; // private
};
// Adds a topic to ask about. The name and the arena are borrowed until the answer has come.
void incarnations_want(struct incarnations *all, struct ox_arena *arena, const char *topic);
// Starts the operation, whose op must be initialised. It succeeds without a call if no topic is wanted.
void incarnations_ask(struct ox_mirrors *m, struct incarnations *all, const char *mirror, const char *group);

enum incarnation {
    INCARNATION_SAME,
    INCARNATION_UNTOLD, // the source has a topic of the name, but the ids cannot be compared
    INCARNATION_OTHER,
    INCARNATION_ABSENT, // the source shows no topic of the name
};
// Compares the answer with the id of the local topic. The plan may be NULL.
enum incarnation incarnations_compare(const struct incarnations *all, const struct plan *plan, const char *topic,
                                      struct ox_kafka_uuid id);
// A topic that was created here during a write-back has another id at the source. Clients know only the local one, so
// the assignments of consumer groups are translated. Both functions return `id` for any other topic.
// The local id of a topic that has `id` at the source. The plan may be NULL.
struct ox_kafka_uuid incarnations_local_id(const struct plan *plan, const char *topic, struct ox_kafka_uuid id);
// The source's id, according to the answer, of a topic that has `id` here.
struct ox_kafka_uuid incarnations_source_id(const struct incarnations *all, const char *topic, struct ox_kafka_uuid id);
// Frees the answer, and zeroes the struct.
void incarnations_fini(struct incarnations *all);

#endif
