// saved.h - the state of a durable subscription, as the "data" of a part in the undo list.
//
//   {"name", "mark": POS, "after": POS, "ranges": [[ledger, first, last]], "batches": [[ledger, entry, word...]],
//    "replicated", "properties": {}}
//
// A POS is [ledger, entry]. "after" is the mark-delete position that the change has left. A deletion has none, and only
// it has the last two members. The name and the properties are percent-encoded. The newest ranges and batches are left
// out if there are too many, so their messages are delivered again. A reader ignores unknown members.
#ifndef BROKER_SUBSCRIPTION_SAVED_H
#define BROKER_SUBSCRIPTION_SAVED_H

#include "broker/subscription/subscription.h"

struct json_t;

// The state of a subscription that is about to move to `after`, or with OX_POS_LATEST to be deleted. The caller owns it.
struct json_t *saved_encode(const struct ox_subscription *s, struct ox_pos after);
// Its name, which the caller frees. NULL if `saved` is no such state.
char *saved_dup_name(const struct json_t *saved);
// True if it was saved for a deletion.
bool saved_is_deletion(const struct json_t *saved);
// True if it has as many acknowledged ranges as it can hold, so that later ones may be missing.
bool saved_is_full(const struct json_t *saved);
// Its mark-delete position.
struct ox_pos saved_mark(const struct json_t *saved);
// Adds its properties to a list. False if they were too large to be saved.
bool saved_add_properties(const struct json_t *saved, struct ox_kv *properties);
// The position up to which its acknowledgements may be put back into a cursor. They are all valid if the cursor has only
// moved on since the change. One that was rewound or created again may need all that follows its own position.
// One that is exactly at the saved position counts as put back by an interrupted undo.
struct ox_pos saved_valid_upto(const struct json_t *saved, const struct ox_cursor *c);
// Acknowledges its ranges and its parts of batches up to that position.
void saved_acknowledge(const struct json_t *saved, struct ox_cursor *c, struct ox_pos upto);

#endif
