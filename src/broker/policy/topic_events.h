// topic_events.h - one log of topics' own policies: __change_events or a partition of it. It is read once and then
// followed, for any writer. A broker that does not own the log fetches its content from the owner (replica.h).
#ifndef BROKER_POLICY_TOPIC_EVENTS_H
#define BROKER_POLICY_TOPIC_EVENTS_H

#include "broker/core/peer.h"
#include "broker/core/policy_scope.h"
#include "broker/policy/event_schema.h"
#include "mledger/scan.h"

struct topic_events {
    struct policy_scope *scope;
    struct ox_topic_name name;
    uint32_t partitions;    // of __change_events; 0 if it is not partitioned
    struct ox_topic *topic; // while it is open and followed, else NULL
    struct ox_pos next;     // the first entry that has not been applied
    bool wanted;            // somebody needs its policies
    bool loaded;            // it has been read to its end once
    bool in_doubt;          // since then it could not be read, or is being read from another broker
    bool behind;            // it may have events after `next`
    bool doubts_all;        // an event was lost or belongs to an unknown topic, so any topic's policies may be wrong
    json_t *unconfirmed;    // the keys, as member names, that a reading from the start has not met yet
    struct ox_topic_get get;
    struct ox_ml_scan scan;
    struct event_schema schema; // of the last entry, while the log is followed
    struct ox_op schema_load;
    struct ox_seq seq;        // reading up to the log's end
    bool plain;               // its compacted ledger could not be read
    bool from_checkpoint;     // the events before its checkpoint could not be read
    struct ox_pos horizon;    // up to it a reading from the start takes what compaction left
    struct ox_pos checkpoint; // from where the log repeats all policies (rewrite.h), or OX_POS_EARLIEST
    struct ox_ml_waiter waiter;
    struct ox_list applied;     // of struct events_wait
    struct ox_list checkpoints; // `checkpoint` hooks that wait for their update
    struct ox_list updates;     // of struct ox_topic_policies_update: the first one is under way

    // With several brokers (replica.h).
    struct ox_pos signalled; // the other brokers have been told about the events up to here
    struct ox_meta_get log_node;
    struct ox_peer_call fetch;
    bool again;                         // another reading must follow the one in progress
    struct ox_list refreshing, waiting; // operations that finish with this reading, and with the next one
    json_t *recent;                     // the topics that have had an event since recent_from, as member names
    struct ox_pos recent_from, recent_read;
    const json_t *offer; // of the running update: a copy that replaces reading, if it reaches the log's end

    // On a guest.
    bool with_pulsar; // Pulsar may hold its bundle, and signals no change
    char *owner;      // the guest that held it last, or NULL
    int32_t epoch;    // of that guest
};

// Somebody waits until an entry has been applied.
struct events_wait {
    struct ox_op *op;
    struct ox_pos pos;
    struct ox_link link;
};

// The name of a namespace's log, or with partition >= 0 of a partition of it; the caller's. Errors: INVALID_TOPIC_NAME.
enum ox_err topic_events_name(const char *ns, int32_t partition, struct ox_topic_name *ret) OX_CHECKED;
// Prepares a zeroed log that has its scope, name and number of partitions.
void topic_events_init(struct topic_events *e);
// Frees the members, including the name.
void topic_events_fini(struct topic_events *e);

// True if the events for a key belong in this log.
bool topic_events_holds(const struct topic_events *e, const char *key);
// Those of its keys that have policies or a doubt, as the member names of a new object.
json_t *topic_events_keys(const struct topic_events *e);
// Marks all its keys as unconfirmed. Their policies stay in force until the sweep.
void topic_events_unconfirm(struct topic_events *e);
// Removes the policies and doubts of the keys that are still unconfirmed.
void topic_events_sweep(struct topic_events *e);

// Its topic is open, and is followed from now on.
void topic_events_opened(struct topic_events *e, struct ox_topic *t);
// Its topic is closing.
void topic_events_closing(struct topic_events *e, const struct ox_topic *t);
// Finishes op (begun here) when the entry at pos has been applied; what the topic's closing leaves out: TOPIC_FENCED.
void topic_events_wait(struct topic_events *e, struct ox_op *op, struct ox_pos pos);
// Catches up with the log, wherever it is. `op` (may be NULL) finishes when a reading that began after this call ends.
void topic_events_refresh(struct topic_events *e, struct ox_op *op);
// Likewise, for a log that may have new events.
void topic_events_suspect(struct topic_events *e);
// On a guest: notes who holds the log, and reads it again if Pulsar may have held it since the last call.
void topic_events_review_owner(struct topic_events *e);

#endif
