// give_up.h - giving up the ledgers of a bookie cluster that cannot be read any more.
#ifndef MOVE_STORAGE_GIVE_UP_H
#define MOVE_STORAGE_GIVE_UP_H

#include "move/storage/storage.h"

struct ox_give_up {
    bool accept_loss;   // false: nothing is changed
    bool whole_ledgers; // a ledger that is partly readable is given up whole
    json_t *ledgers;    // the accepted losses (loss/listed.h), of which a reference is taken. NULL: any
};

// Reads the ledgers in a bookie cluster, and lists those that it fails to read and that have no intact copy. With
// accept_loss it gives up what it lists, and makes the intact copies primary. The answer is
//
//   {cluster, acceptLoss, checked, lostCount, promotedCount, leftCount,
//    lost: [{topic, kind, cursor?, ledger, entries, bytes, ranges?: [[first, last]], offsets?, cause, givenUp}],
//    promoted: [{topic, kind, ledger, to, superseded?}], left: [{topic, ledger, reason}]}
//
// kind is data, cursor, compacted, schema, policy, state or copy. entries and bytes are null where they are not known.
// offsets has the ranges of Kafka offsets that a compacted ledger loses. A superseded one is dropped without loss.
// A lost object of a bucket has the kind object, its key as the topic, and the ledger -1.
// `left` has what could not be decided or changed. Errors: NO_PLACE, LOCKED, and those of the metadata store; c->answer
// then still lists what was given up before the error, if anything.
void ox_storage_give_up(struct ox_storage *st, struct ox_storage_call *c, const char *name, const struct ox_give_up *how);
// ox_storage_unregister, which with accept_loss first gives up the entries of its ledgers that no location can read.
// The answer, also after a refusal, is then as above. A refusal has changed nothing, unless its reason says otherwise.
void ox_storage_unregister_with(struct ox_storage *st, struct ox_storage_call *c, const char *name,
                                const struct ox_give_up *how);

#endif
