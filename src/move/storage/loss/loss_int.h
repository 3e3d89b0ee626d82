// loss_int.h - finding out what a bookie cluster has lost, and acting on it.
#ifndef MOVE_STORAGE_LOSS_LOSS_INT_H
#define MOVE_STORAGE_LOSS_LOSS_INT_H

#include "mledger/salvage.h"
#include "move/storage/copy/proof.h"
#include "move/storage/give_up.h"
#include "move/storage/loss/listed.h"
#include "move/storage/loss/verdict.h"

// ---- search.c: one pass over all ledgers of a place. Zero it and set the inputs.

struct loss_search {
    struct ox_op op;       // Errors: LOCKED, SHUTDOWN and those of the metadata store; `why` explains them
    struct ox_storage *st; // in
    uint32_t place;        // in
    struct ox_give_up how; // in, borrowed until done
    bool release;          // in: the place is to be released, so the pass ends at the first ledger that it still holds
    bool drop_spares;      // in: unreadable copies whose primary is intact are taken out of the metadata
    uint64_t checked, lost_count, promoted_count, left_count; // results
    uint64_t needed;                                          // result: ledgers and copies with readable entries there
    uint64_t spares;                // result: unreadable copies that are still on record, and whose primary is intact
    json_t *lost, *promoted, *left; // results: the lists of the answer
    struct ox_str why;              // result: of the error, or the first obstacle to a release
    // Private.
    struct ox_seq seq;
    struct storage_opening opening;
    bool mismatched; // the place answers, but stays closed because it does not match the metadata or this release
    struct ox_op close;
    struct ox_place_give_up objects;
    struct data_walk walk;
    json_t *listed;     // the index of how.ledgers
    uint64_t waited_ns; // for the place to notice that its storage has returned
    uint64_t reserved;  // rows of `lost` that are taken or promised
};
// Starts it; op must be initialised.
void loss_search_start(struct loss_search *s);
// The answer that give_up.h describes; the caller owns it.
json_t *loss_search_answer(const struct loss_search *s);
// Frees the results.
void loss_search_fini(struct loss_search *s);
// False once the pass has failed, the broker is stopping, or a release has met an obstacle.
bool loss_search_goes_on(void *search);
// Lists something that could not be decided or changed.
void loss_search_leave(struct loss_search *s, const char *log, int64_t ledger, const char *reason);
// True if the operator also gives up the ledgers of a place that answers, but refuses the broker or is refused by it.
static inline bool loss_search_takes_refused(const struct loss_search *s)
{
    return s->how.whole_ledgers && !s->release; // a release sets whole_ledgers by itself
}

// ---- recheck.c: whether a location in the place still fails as it did in its exam

struct loss_recheck {
    struct ox_op op;                  // OK if it does. Errors: EXISTS (the storage answers again), and those of an exam
    const struct loss_search *search; // in
    const struct loss_exam *exam;     // in, borrowed until done
    // Private.
    struct ox_seq seq;
    struct ox_ledger_open open;
    struct ox_read read;
};
// Starts it; op must be initialised.
void loss_recheck_start(struct loss_recheck *r);
// True if the place has noticed that it comes from a backup. It then fails all calls, although its ledgers may be intact.
bool loss_place_went_back(const struct loss_search *s);

// ---- change.c: changes of one ledger's metadata, by the log's owner or in a schema's locator

enum loss_change_kind { LOSS_CHANGE_PROMOTE, LOSS_CHANGE_DROP, LOSS_CHANGE_LOSE_SCHEMA };
struct loss_change {
    struct ox_op op;       // Errors: NOT_FOUND and CONFLICT (the metadata has changed), BUSY, and those of the stores
    struct ox_storage *st; // in
    enum loss_change_kind what;       // in
    const char *log;                  // in, borrowed until done
    enum ox_ml_kind kind;             // in
    struct ox_location primary, copy; // in
    const char *digest;               // in, borrowed until done: to promote
    bool loses;                       // in: it belongs to an accepted loss
    struct loss_recheck *recheck;     // in: must pass before each try of a loss, and each retry of a drop
    // Private.
    struct ox_seq seq;
    struct ox_storage_call call;
    struct ox_schema_store store;
    struct ox_schema_txn txn;
    struct ox_op step;
    int tries;
};
// Starts it; op must be initialised.
void loss_change_start(struct loss_change *c);

// ---- item.c: one location in the place, from its examination to the change that it needs

struct loss_item {
    struct ox_op op;             // Errors: SHUTDOWN and those of the metadata store
    struct loss_search *search;  // read-only
    const char *log;             // read-only
    struct ox_ml_loss loss;      // result if `due`: what the log's owner is to give up
    struct loss_recheck recheck; // result if `due`: ready to be started
    bool due;                    // result
    bool promotes_next; // result if `due`: a short copy becomes primary in another round, once its end is given up
    bool wanted;        // for the batch, true at first: it is to be started in this round
    // Private.
    struct ox_seq seq;
    char *cursor, *digest;
    struct ox_location *locations; // the primary, then the copies
    struct loss_exam *exams;       // of each
    size_t count, subject, examined;
    int64_t entries; // on record
    uint64_t bytes;  // likewise
    struct loss_verdict verdict;
    const char *kind;
    struct ox_meta_get node;
    struct ox_ml_named named;
    struct loss_change change;
    struct ox_ml_salvage salvage;
};
// Copies what a walk has found. `subject` is 0 for the primary and n for the nth copy. log is borrowed.
void loss_item_init(struct loss_item *i, struct loss_search *s, const char *log, const struct ox_ml_found *f, size_t subject);
// Examines it, and lists or changes what is needed, except for a loss that is `due`. op must be initialised.
void loss_item_start(struct loss_item *i);
// Lists a loss that was due, with the outcome of giving it up. If that makes a former primary a spare, the item is
// `wanted` again, and its next start only drops that.
void loss_item_conclude(struct loss_item *i, enum ox_err outcome);
// Prepares another loss_item_start for a ledger that its owner has sealed or recovered since.
void loss_item_reopen(struct loss_item *i);
// Frees its members.
void loss_item_fini(struct loss_item *i);

// ---- batch.c: the ledgers of one step of the walk
// Starts examining those that have a location in the place, as a job of the walk.
void loss_batch_start(struct loss_search *s, const struct ox_ml_walk *step);

// ---- deletes.c: the deletes that wait for a place

// Counts the waiting deletes that keep a place from being released: none if the place cannot be read any more.
// Errors: those of the metadata store.
void loss_deletes_count(struct ox_storage *st, struct ox_ml_deletes_count *c);
// Forgets the deletes that wait for a place, by its name. Errors: those of the metadata store.
void loss_deletes_forget(struct ox_storage *st, struct ox_op *op, const char *place);

#endif
