// peers_int.h - asks a log's owner for a change, or all other brokers for their state.
#ifndef MOVE_STORAGE_PEERS_PEERS_INT_H
#define MOVE_STORAGE_PEERS_PEERS_INT_H

#include "mledger/loss.h"
#include "move/storage/core/storage_int.h"

// Has the owner of the log in the body's "topic" run a request (peers.h). c is zeroed or holds an earlier result, and
// its op is initialised.
void storage_ask_owner(struct ox_storage *st, struct ox_storage_call *c, const char *verb, json_t *give_body);
// Asks the owner to make `to` the primary of a data or compacted ledger in place of `from`. `tier` is as in
// struct ox_ml_relocate.
void storage_ask_promote(struct ox_storage *st, struct ox_storage_call *c, const char *log, enum ox_ml_kind kind,
                         struct ox_location from, struct ox_location to, const char *digest, const char *tier);
// Asks the owner to drop a copy of such a ledger. copy_of is as in struct ox_ml_drop_copy.
void storage_ask_drop(struct ox_storage *st, struct ox_storage_call *c, const char *log, enum ox_ml_kind kind,
                      struct ox_location where, const char *copy_of);
// The body of the request "promote-cursor".
json_t *storage_promote_body(const char *topic, const char *cursor, const char *target, int64_t expected);

// One item of "losses" in the request "give-up"; the caller owns it.
json_t *storage_give_up_row(const struct ox_storage *st, const struct ox_ml_loss *loss);
// The outcome of that item in the answer. It updates the loss's entries and bytes.
enum ox_err storage_give_up_outcome(const json_t *answer, size_t row, struct ox_ml_loss *loss);
// Serves that request for a log that this broker owns. log and body are borrowed until op is done.
void storage_give_up_serve(struct ox_storage *st, struct ox_op *op, const char *log, json_t *body, json_t **ret_answer);

// Serves the request "report". The call has begun.
void storage_report(struct ox_storage *st, struct ox_storage_call *c, json_t *body);

// Collects the reports of all other live brokers. Zero it, set the inputs and initialise op.
struct storage_poll {
    struct ox_op op;        // OK: every broker follows this epoch and passes the checks. Otherwise CONFLICT, with `why`
    bool reread;            // in: each broker first reads all records again
    bool stamps;            // in: each broker stamps its new ledgers from now on
    const char *writable;   // in, or NULL: each broker must be able to write to this place, whatever its epoch
    const char *unused;     // in, or NULL: no broker may have a ledger of this place open
    bool allows_readers;    // in: open ledgers do not count as a use of `unused`
    size_t brokers;         // result: how many others are alive
    struct ox_ml_left left; // result: their logs and cursors that still write elsewhere
    char why[512];          // result
    // Result, if `writable` is an embedded store: the guard for a storage_put that fails once another broker has joined.
    struct ox_meta_step alone;
    // Private.
    struct ox_meta_get joins;
    struct ox_storage *st;
    struct ox_meta_children live;
    size_t pending;
};
// Starts it. Without peers it succeeds without any I/O.
void storage_poll(struct ox_storage *st, struct storage_poll *p);

#endif
