// proof.h - proves that one location of a ledger is intact, by reading every entry that is stored there.
//
// Metadata says where a ledger should be. Code that deletes a copy, makes one primary or calls a bookie cluster safe to
// release needs to know that the entries are really there, and gets that evidence here.
#ifndef MOVE_STORAGE_COPY_PROOF_H
#define MOVE_STORAGE_COPY_PROOF_H

#include "move/storage/copy/data_int.h"

// A place that has answered no proof for this long is not asked again by the same operation.
#define DATA_SILENCE_NS (30 * OX_SEC)

enum data_health {
    DATA_INTACT,      // every entry was read, and the count and the digest agree with the record
    DATA_DAMAGED,     // the place answered, and the ledger is missing, short, unreadable or different
    DATA_UNREACHABLE, // the place or the ledger's bookies gave no usable answer, so nothing is known
    DATA_INTERRUPTED, // the broker is stopping, or go_on returned false
};

// Shared by the proofs of one operation, so that a dead place costs one timeout and not one for each ledger. Zeroed
// memory is ready for use.
struct data_silence {
    uint64_t *since_ns; // private: by place, when the first of a run of unanswered proofs began, plus 1; otherwise 0
    uint32_t count;     // private
};
// Frees it.
void data_silence_fini(struct data_silence *s);

// One proof. Zero it or use data_proof_of. The strings are borrowed until op is done, and there is nothing to free.
struct data_proof {
    struct ox_op op;              // OK if and only if the health is DATA_INTACT; otherwise the cause
    struct ox_storage *st;        // in
    const char *log;              // in: a log's name or a schema's path
    enum ox_ml_kind kind;         // in
    const char *cursor;           // in: for a cursor ledger, the cursor's name
    struct ox_location where;     // in: the primary or a copy; place UINT32_MAX: not registered
    int64_t entries;              // in: it must hold at least so many; 0: the record has no count
    const char *digest;           // in: of all its entries, or NULL: the record has none
    struct ox_gaps gaps;          // in, borrowed: entries that need not be there; with any, digest must be NULL
    bool to_end;                  // in: an open ledger in a bucket is intact only if no lost object hides its end
    bool (*go_on)(void *ctx);     // in, or NULL: asked before each read
    void *ctx;                    // in
    struct data_silence *silence; // in, or NULL
    enum data_health health;      // result
    enum ox_err cause;            // result: the error behind that health
    int64_t bad_entry;            // result: the first entry that could not be read; -1: none in particular
    uint64_t entries_read, bytes; // result
    char why[320];                // result unless intact: a sentence with the ledger, the bookie cluster and the cause
    struct ox_seq seq;            // private
    struct ox_ledger_open open;   // private
    struct ox_ledger_list list;   // private
    struct data_scan scan;        // private
    uint64_t begun_ns;            // private
    enum ox_open_mode mode;       // private
    bool was_short;               // private: it was opened again, because it seemed to lack entries
};

// The next mode for a ledger that is sealed on record, but was not closed when it was opened with `mode`. After a
// rollover in a bucket, its writer may still be uploading. A recovery would end that broker's whole journal if the
// upload is late, so a peek waits for it first.
enum ox_open_mode data_next_open_mode(const struct ox_place *place, enum ox_open_mode mode);

// True if the record of such a ledger says how many entries count. Later ones, which a restore can leave unreadable,
// are served to nobody.
static inline bool data_has_count(enum ox_ml_kind kind, int64_t entries)
{
    return (kind == OX_ML_KIND_DATA || kind == OX_ML_KIND_SCHEMA) && entries > 0;
}

// The inputs for the primary location of a ledger that a walk has found. They borrow from log and f. To prove a copy,
// change `where`.
struct data_proof data_proof_of(struct ox_storage *st, const char *log, const struct ox_ml_found *f);
// Starts a proof; op must be initialised. It reads exactly that location, whatever the read mode is, at the throttle's
// rate and within the copier's memory budget. An open ledger is read up to its last confirmed entry and is not fenced.
// A ledger that was trimmed since the walk is DATA_DAMAGED too: ask storage_named before reporting it.
void data_proof_start(struct data_proof *p);

#endif
