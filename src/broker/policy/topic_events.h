// topic_events.h - the log of topics' own policies, the namespace's topic __change_events: read once, then followed, whoever writes to it.
#ifndef BROKER_POLICY_TOPIC_EVENTS_H
#define BROKER_POLICY_TOPIC_EVENTS_H

#include "broker/core/peer.h"
#include "broker/core/policy_scope.h"

struct topic_events {
    struct policy_scope *scope;
    struct ox_topic_name name; // of the log; zeroed if the namespace cannot have one
    struct ox_topic *topic; // while it is open and followed, else NULL
    struct ox_pos next;     // the first entry that has not been applied
    struct ox_topic_get get;
    struct ox_ml_read read;
    struct ox_cursor_view *read_view; // of the read: NULL: the log itself
    struct ox_seq seq;                // reading up to the log's end
    bool loading;                     // the first reading: the scope waits for it
    bool plain;                       // its compacted ledger could not be read: the log has it all
    struct ox_pos horizon;            // up to it the first reading takes what compaction left
    struct ox_ml_waiter waiter;
    struct ox_list applied; // of struct events_wait
    struct ox_list updates; // of struct ox_topic_policies_update: the first one is under way

    // With several brokers (replica.h).
    struct ox_meta_watch signal;
    struct ox_pos signalled; // the other brokers have been told about the events up to here
    struct ox_meta_get log_node;
    struct ox_peer_call fetch;
    bool again;                         // another reading must follow the one in progress
    struct ox_list refreshing, waiting; // operations that finish with this reading, and with the next one
    json_t *recent;                     // the topics that have had an event since recent_from, as member names
    struct ox_pos recent_from, recent_read;
};

// Somebody waits until an entry has been applied.
struct events_wait {
    struct ox_op *op;
    struct ox_pos pos;
    struct ox_link link;
};

// The name of the topic that holds a namespace's events; the caller's. Errors: INVALID_TOPIC_NAME.
enum ox_err topic_events_name(const char *ns, struct ox_topic_name *ret) OX_CHECKED;
// The events of a scope; made when they are first asked for.
struct topic_events *topic_events_of(struct policy_scope *scope);
// Reads a scope's topic policies from its events.
extern const struct scope_source topic_events_source;
// Follows the events while their topic is open, and removes the policies of a deleted topic.
extern const struct ox_topic_hooks policy_hooks;
// The `purge` hook.
void topic_policies_forget(struct ox_topic *t, struct ox_op *op);
// A topic has been opened: if it holds its namespace's events, they are followed.
void topic_events_opened(struct ox_topic *t);
// Finishes op (begun here) when the entry at pos has been applied; what the topic's closing leaves out: TOPIC_FENCED.
void topic_events_wait(struct topic_events *e, struct ox_op *op, struct ox_pos pos);
// Catches up with the log, wherever it is. `op` (may be NULL) finishes when a reading that began after this call ends.
void topic_events_refresh(struct policy_scope *scope, struct ox_op *op);

#endif
