// loss_int.h - finding out what a bookie cluster has lost, and acting on it.
#ifndef MOVE_STORAGE_LOSS_LOSS_INT_H
#define MOVE_STORAGE_LOSS_LOSS_INT_H

#include "io/fan.h"
#include "mledger/salvage.h"
#include "move/storage/copy/proof.h"
#include "move/storage/give_up.h"
#include "move/storage/loss/assessment.h"
#include "move/storage/loss/listed.h"

// One ledger that has a location in the place: an entry of the plan.
struct loss_item {
    const char *log; // borrowed from its batch
    enum ox_ml_kind kind;
    char *cursor, *digest; // or NULL
    bool open;
    int64_t entries;      // on record
    uint64_t bytes;       // likewise
    struct ox_gaps known; // its entries that have been given up
    struct loss_location {
        struct ox_location where;
        struct loss_failure failure; // of its exam, like `whole` and `holes`
        bool whole;
        struct ox_gaps holes;
    } *locations; // the primary, then the copies, as the walk found them
    size_t count;
    struct loss_assessment assessment; // its steps are those that are accepted and still to be done
    int64_t entries_found;             // in the primary; -1: not known
    bool superseded;                   // a compacted ledger that goes without a loss
    const char *label;                 // static: its kind in the answer
    json_t *lost;                      // its row in the answer, or NULL
    bool promoted;                     // the answer lists it as such
};
// The items of one step of the walk, which belong to one log.
struct loss_batch {
    struct ox_link link;
    struct ox_op op; // of its first reading
    struct loss_search *search;
    char *log;
    struct loss_item *items;
    size_t count, cap;
};

// ---- search.c: one pass over all ledgers of a place, which makes the plan. Zero it and set the inputs.

struct loss_search {
    struct ox_op op;       // Errors: LOCKED, SHUTDOWN and those of the metadata store; `why` explains them
    struct ox_storage *st; // in
    uint32_t place;        // in
    enum loss_rule rule;   // in: with LOSS_RULE_RELEASE, the pass ends at the first obstacle
    bool accept_loss;      // in
    json_t *listed;        // in, taken: the accepted losses, from loss_listed_index
    uint64_t needed;       // result: ledgers with readable entries there
    uint64_t released;     // result: the locations in the place of the ledgers that the plan changes
    bool changed;          // result: a change has been made or tried
    struct ox_str why;     // result: of the error, or the first obstacle to a release
    // Private.
    struct ox_seq seq;
    struct ox_place_give_up objects;
    struct data_walk walk;
    struct ox_list plan; // of batches
    uint64_t checked, lost_count, left_count;
    json_t *lost_objects, *left;
    enum loss_step step;  // that is being executed
    struct ox_link *next; // the first batch that has not begun that step
    struct ox_fan workers;
    struct loss_reach {
        struct ox_seq seq;
        struct ox_list waiters;
        struct storage_opening opening;
        struct ox_op close;
        uint64_t begun_ns, valid_until_ns;
        bool mismatched; // the place answers, but stays closed because it does not match the metadata or this release
        bool denied;     // it stays closed because it refuses the broker
    } reach;
};
// Makes the plan; op must be initialised. It changes nothing, except that a give-up takes a bucket's accepted objects.
void loss_search_start(struct loss_search *s);
// Frees the plan and the results.
void loss_search_fini(struct loss_search *s);
// False once the pass has failed, the broker is stopping, or a release has met an obstacle.
bool loss_search_goes_on(void *search);
// Ends the search or the execution: explains q->err in `why`.
void loss_search_explain(struct ox_seq *q);

// ---- reach.c: whether the place has returned

// Opens the place if it is closed, or lets it notice that its storage is back. Returns the step of q that waits for that
// and then runs `then`. q ends with an error if the place is locked, or is a bucket that does not match the metadata.
ox_step loss_reach(struct loss_search *s, struct ox_seq *q, ox_step_fn then);
// True if the place comes from a backup or from a later release. It fails all calls, although its ledgers may be intact.
bool loss_place_is_mismatched(const struct loss_search *s);

// ---- item.c: the facts about each ledger

// How many locations of a ledger are in the place of this name.
size_t loss_count_locations(const struct ox_ml_found *f, const char *place);
// Copies what a walk has found.
void loss_item_init(struct loss_item *i, const struct loss_batch *b, const struct ox_ml_found *f);
// Frees its members.
void loss_item_fini(struct loss_item *i);
// The inputs for a proof of one of its locations. They borrow from the item.
struct data_proof loss_item_proof(struct loss_search *s, const struct loss_item *i, struct ox_location where);
// Reads and plans the items whose step is LOSS_STEP_READ. Errors: SHUTDOWN and those of the metadata store.
void loss_items_read(struct loss_batch *b, struct ox_op *op);

// ---- plan.c: the operator's consent, and the plan as the answer shows it. No I/O.

// Lists an item that has its assessment, and keeps its steps only if they are accepted. `offsets` is NULL, or has the Kafka
// offsets that a compacted ledger loses.
void loss_plan_add(struct loss_search *s, struct loss_item *i, const struct loss_facts *f, const struct ox_gaps *offsets);
// Notes the outcome of an item's present step. After a failure, the item has no further steps.
void loss_plan_note(struct loss_search *s, struct loss_item *i, enum ox_err outcome);
// Takes an item out of the plan and its lists.
void loss_plan_remove(struct loss_search *s, struct loss_item *i);
// Lists something that could not be decided or changed. `cause` may be NULL.
void loss_plan_leave(struct loss_search *s, const char *log, int64_t ledger, const char *what, const char *cause);
// The answer that give_up.h describes; the caller owns it.
json_t *loss_plan_answer(const struct loss_search *s);

// ---- execute.c, change.c and recheck.c: carrying the plan out

// Executes the plan of a search that has succeeded, and has met no obstacle if it is a release. s->op must be initialised
// again. What fails is listed, and sets `why`.
void loss_execute(struct loss_search *s);
// Does the present step for one item, unless that step is CONFIRM or GIVE_UP. Errors: NOT_FOUND and CONFLICT (the
// metadata has changed), NO_ENTRY (the primary of a spare has failed), BUSY, and those of loss_recheck and the stores.
void loss_change(struct loss_search *s, struct ox_op *op, const struct loss_item *i);
// Repeats the failed requests of those items that have the present step. With `thorough`, their damaged locations are
// examined again first. OK if all still fail. Errors: EXISTS (a storage answers again), and those of an exam.
void loss_recheck(struct loss_search *s, struct ox_op *op, const struct loss_item *items, size_t count, bool thorough);

// ---- deletes.c: the deletes that wait for a place

// Counts the waiting deletes that keep a place from being released: none if the place cannot be read any more.
// Errors: those of the metadata store.
void loss_deletes_count(struct ox_storage *st, struct ox_ml_deletes_count *c);
// Forgets the deletes that wait for a place, by its name. Errors: those of the metadata store.
void loss_deletes_forget(struct ox_storage *st, struct ox_op *op, const char *place);

#endif
