// intent.h - administrative changes of several steps, which are noted in the metadata store while they run.
//
// A change that fails or loses its broker keeps its note, the intent, and `oxbowctl status` names it until it is
// repeated or dismissed. The brokers finish only one kind by themselves: the deletion of a partitioned topic.
#ifndef BROKER_CATALOG_INTENT_H
#define BROKER_CATALOG_INTENT_H

#include "broker/core/shard.h"

struct json_t;
struct ox_intent;

// Stores the intent of a change that is about to begin, and sets *ret at once. The text names the change for operators,
// and must be the same when the change is repeated. `op` always ends with OK: a change goes on without its intent, so
// that a full metadata store cannot block the deletions that would free it.
void ox_intent_begin(struct ox_shard *sh, struct ox_op *op, struct ox_intent **ret, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

enum ox_intent_outcome {
    OX_INTENT_WHOLE,   // nothing is left to do, also of earlier attempts
    OX_INTENT_REFUSED, // this attempt has changed nothing
    OX_INTENT_PARTIAL, // it may have taken effect in part
};
// The outcome of a change that checks everything before its first step.
enum ox_intent_outcome ox_intent_outcome_of(enum ox_err err);
// Ends a change, once the operation of ox_intent_begin is done. *intent may be NULL, and is NULL afterwards.
void ox_intent_end(struct ox_intent **intent, enum ox_intent_outcome outcome);

// Lists the changes that have begun and not ended, as docs/reference/admin.md describes them. That includes topics and
// namespaces that are marked for deletion without an intent, so it reads the node of each namespace and partitioned
// topic. Errors: those of the metadata store.
struct ox_unfinished_list {
    struct ox_op op;
    struct json_t *changes; // result: an array, which the caller releases
};
// Starts the operation.
void ox_unfinished_list(struct ox_shard *sh, struct ox_unfinished_list *list);
// Forgets an interrupted change, by the id in that list. For an undecided deletion, it removes the topic's mark too.
// Errors: NOT_FOUND, those of the metadata store.
void ox_unfinished_dismiss(struct ox_shard *sh, struct ox_op *op, const char *id);

#endif
