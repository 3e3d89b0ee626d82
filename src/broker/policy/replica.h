// replica.h - copies of the topic policies on brokers that do not own __change_events.
#ifndef BROKER_POLICY_REPLICA_H
#define BROKER_POLICY_REPLICA_H

#include "broker/policy/topic_events.h"

// The owner rewrites the empty node OX_POLICY_SIGNAL_PATH/TENANT/NAMESPACE before it appends an event. The others watch
// that node. From the signal until they have fetched the change, their policies are in doubt and delete nothing.
#define OX_POLICY_SIGNAL_PATH "/oxbow/topic-policies"

// Rewrites the signal node. After success, the caller frees put->path.
void replica_signal(const struct policy_scope *scope, struct ox_meta_put *put);
// Likewise for an event that is already in the log. Nothing waits for the outcome.
void replica_signal_late(struct policy_scope *scope);
// Notes that an event for a topic is being applied, so that other brokers can fetch just the recent changes.
void replica_note(struct topic_events *e, const char *topic);
// Forgets the notes. Changes from e->next on will be noted.
void replica_forget(struct topic_events *e);
// The arguments with which this broker asks the owner for what it has not applied yet. A new reference.
json_t *replica_request(const struct topic_events *e);
// The owner's answer to those arguments. A new reference.
json_t *replica_export(const struct topic_events *e, const json_t *request);
// Applies the owner's answer. Errors: MALFORMED.
enum ox_err replica_import(struct topic_events *e, json_t *answer) OX_CHECKED;

#endif
