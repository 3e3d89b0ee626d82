// edit.h - reads a ledger's node, lets the caller change it, and writes it back with compare-and-set.
//
// It is metastore/update.h for a transaction. A version alone would not do: it starts at 0 again when an id is used
// again, so a frozen process could overwrite the new ledger's node. Each write therefore checks the nonce's node too.
// After a conflict the edit starts again from the read. A change can thus see its own effect, and must allow for that.
#ifndef LEDGER_BUCKET_CORE_EDIT_H
#define LEDGER_BUCKET_CORE_EDIT_H

#include "ledger/bucket/core/place_int.h"

enum bp_action {
    BP_KEEP,    // write nothing
    BP_CONFIRM, // write nothing, but start again if the read came from a server that lags behind
    BP_PUT,     // store `node`, which creates it if it did not exist
    BP_REMOVE,  // delete the node
};

struct bp_edit;
// Decides what to do with e->node, once for each attempt, and sets e->action. An error ends the edit.
typedef enum ox_err (*bp_change_fn)(struct bp_edit *e);

// Zero it before its first use; it may then be started again. Errors: that of the change, NO_LEDGER (there is no node,
// or it has another nonce), BAD_VERSION (only from `extra`), CORRUPT, UNSUPPORTED, and those of the metadata store.
struct bp_edit {
    struct ox_op op;
    bool may_create;           // in: a missing node is given to the change, zeroed
    bool is_new;               // in: the first attempt takes the node for missing, without a read
    bool exists;               // read-only: the node existed at the last read
    int64_t version;           // read-only: its version then
    struct bp_node node;       // as read and changed; the caller may take it, and frees it with bp_node_fini
    enum bp_action action;     // for the change to set; BP_KEEP before each call
    struct ox_meta_step extra; // for the change to set: a further step of a BP_PUT, if it has a path; borrowed
};

// Starts an edit. A nonce of 0 accepts any. Without a change, the edit only reads.
void bp_edit(struct bp_place *p, struct bp_edit *e, struct bp_ref ledger, bp_change_fn change);

#endif
