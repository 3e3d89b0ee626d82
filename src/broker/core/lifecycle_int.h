// lifecycle_int.h - what the load and close sequences share. Private to core/.
#ifndef BROKER_CORE_LIFECYCLE_INT_H
#define BROKER_CORE_LIFECYCLE_INT_H

#include "broker/core/namespaces.h"
#include "broker/core/topic_int.h"

// Names a hook for hooks_notify and hooks_wait.
#define HOOK(member) offsetof(struct ox_topic_hooks, member)

// The state of a topic that is loading, closing or being deleted.
struct topic_impl {
    struct ox_topic *topic;
    uint64_t since_ns; // when the load began
    struct ox_seq seq;
    struct ox_op op;
    size_t hooks_run; // in the current phase
    struct ox_namespace_get ns;
    struct scope_get scope;
    uint32_t partitions;
    char *kafka_id; // of the partitioned topic, or NULL
    struct ox_meta_get get;
    struct ox_ml_open open;
    bool create, explicit_create, marked;            // what the waiting requests ask for
    bool tried_create, tried_explicit, tried_marked; // what the load used
    bool doomed;                                     // the load is for a deletion, and reads no ledger
    bool ready;                                      // the `load` hooks have started
    enum ox_err load_err;                            // of a load that failed with the log open
    const char *why;                                 // of a load that failed
    bool refused;                                    // that is something which Pulsar could serve
    struct ox_list closers;                          // operations that wait for the close
    bool close_wanted;                               // close as soon as it is loaded
    struct ox_ticket ticket;                         // at shard->life_cycle
    bool is_admitted;                                // its turn there has come
    enum ox_err close_err;
    struct ox_mledger *emptied; // the log, once a deletion has taken it from the topic
};

// Changes the state; the transition is asserted.
void topic_set_state(struct ox_topic *t, enum ox_topic_state to, const char *why);
// Creates t->impl if the topic has none.
struct topic_impl *topic_impl_get(struct ox_topic *t);
// True if the load or the close may go on. Otherwise its sequence must sleep, and ask again when it is woken.
bool topic_pass_gate(struct topic_impl *impl);
// Starts loading a topic that was just added to the table.
void topic_load(struct ox_topic *t);
// Starts the close sequence. `state` is CLOSING or DELETING.
void topic_close_begin(struct ox_topic *t, enum ox_topic_state state);
// Removes the topic from the table. Waiting requests fail with `err`, or reload the topic if it is OK.
void topic_gone(struct ox_topic *t, enum ox_err err);
// Completes a request.
void topic_get_finish(struct ox_topic_get *g, struct ox_topic *t, enum ox_err err, const char *why);

// The hooks of a rank. They are all NULL if no feature has registered for it.
const struct ox_topic_hooks *hooks_get(const struct ox_shard *sh, size_t rank);
// Calls a synchronous hook of every feature.
void hooks_notify(struct ox_topic *t, size_t hook);
// Calls an asynchronous hook of the remaining features. True if one of them began the operation: wait, then call again.
bool hooks_wait(struct topic_impl *impl, size_t hook);

#endif
