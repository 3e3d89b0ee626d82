// bundle_topics.h - the loaded topics of a bundle.
#ifndef BROKER_HANDOVER_BUNDLE_TOPICS_H
#define BROKER_HANDOVER_BUNDLE_TOPICS_H

#include "broker/core/topic.h"
#include "io/seq.h"

// The topic after `after` (NULL: the first) among those of the bundle, in any state, or NULL. A topic that still waits
// for its policies is left out: it checks the ownership again before it opens its log.
struct ox_topic *ox_bundle_next_topic(struct ox_shard *sh, const char *ns, struct ox_bundle bundle, struct ox_topic *after);

// Waits up to 10 s for the `settle` hooks of a bundle, which the caller then closes at once. If it does not, they resume
// their writes by themselves. It has no errors, and canceling ends the wait. `ns` is borrowed until done.
struct ox_bundle_settle {
    struct ox_op op;
    struct ox_shard *shard;  // in
    const char *ns;          // in
    struct ox_bundle bundle; // in
    struct ox_seq seq;       // private
    uint64_t deadline_ns;    // private
};
void ox_bundle_settle(struct ox_bundle_settle *op);

// Closes the topics of a bundle; they stop serving inside this call. A log that does not close cleanly is no error,
// because its next owner recovers it. Canceling ends the wait (CANCELED), but not the closes that have begun.
struct ox_bundle_close {
    struct ox_op op;
    bool unused_only;    // in: close only topics without clients, a few at a time, to leave the others undisturbed
    uint32_t closed;     // incremented for each topic
    enum ox_err unclean; // set to the error of the first such log
    struct bundle_closing *closing; // private
};
void ox_bundle_close(struct ox_shard *sh, struct ox_bundle_close *op, const char *ns, struct ox_bundle bundle);

#endif
