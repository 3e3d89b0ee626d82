// fence.h - the ACLs with which a promotion keeps forgotten producers from writing to the source.
//
// Nothing else works: a limit on the size of batches would also stop transaction markers. Superusers ignore the fence.
#ifndef KAFKA_MIRROR_PROMOTE_FENCE_H
#define KAFKA_MIRROR_PROMOTE_FENCE_H

#include "kafka/mirror/source/source.h"
#include "kafka/mirror/state/plan.h"

enum fence_verb {
    FENCE_PLAN,  // sets `fence` in the topics that are being promoted, and changes none of their ACLs
    FENCE_RAISE, // creates the ACLs of those topics
    FENCE_LOWER, // deletes the ACLs that are left over
};

// Errors: those of ox_source_call, UNSUPPORTED (no authorizer), ACCESS, TIMEOUT (the source does not show the change).
struct fence {
    struct ox_op op;
    char why[512]; // result: a sentence for the user, after an error
};
// Starts the operation, which succeeds at once if no topic is concerned. The inputs are borrowed until done.
void fence_start(struct fence *fence, enum fence_verb verb, struct ox_source *source, struct plan *plan);
// True if a promotion that was not committed may have left ACLs on the topic.
bool fence_is_left_over(const struct planned_topic *t);

#endif
