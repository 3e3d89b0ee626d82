// verdict.h - reads the locations of a ledger and judges them, for `give-up` and for a restore of the metadata.
#ifndef MOVE_STORAGE_LOSS_VERDICT_H
#define MOVE_STORAGE_LOSS_VERDICT_H

#include "move/storage/copy/proof.h"

// ---- exam.c: which entries of one location can be read

// A request of an exam that the storage could not serve.
struct loss_failure {
    enum { LOSS_FAILED_NOTHING, LOSS_FAILED_OPEN, LOSS_FAILED_READ } kind;
    enum ox_open_mode mode; // in which the ledger was opened
    int64_t entry;          // of the read
};

struct loss_exam {
    struct ox_op op;         // OK, or an error that says nothing about the ledger, such as SHUTDOWN or ACCESS
    struct data_proof proof; // in: from data_proof_of. Result: the verdict and its cause
    bool verdict_only;       // in: it ends at the first failure, and only `proof` is a result
    int64_t entries;         // result: on record, or else as a closed ledger says; -1: not known
    uint64_t bytes;          // result: as a closed ledger says, or 0
    bool whole;              // result: no entry can be read
    bool complete;           // result: it is closed and counts all entries on record
    bool refused;            // result: a bucket has refused the broker, which says nothing about the entries
    struct ox_gaps holes;    // result unless `whole`: the entries that cannot be read; the caller frees it

    struct loss_failure failure; // result
    // Private.
    struct ox_seq seq;
    struct ox_ledger_open open;
    struct ox_read read;
    int64_t count, next, span;
    int64_t bad, good; // while the end of a hole is searched: the last entry known to fail, and the first known to work
    uint32_t misses;
    bool tail; // the proof has passed, and the entries of an open ledger after the confirmed ones are being read
};
// Starts it; op must be initialised.
void loss_exam_start(struct loss_exam *e);
// True if a bucket has answered, but does not let the broker in.
static inline bool loss_is_refusal(enum ox_err err)
{
    return err == OX_E_BUCKET_DENIED || err == OX_E_BUCKET_MISCONFIGURED;
}

// ---- verdict.c: what to do about one ledger. No I/O.

enum loss_action {
    LOSS_NEEDED,    // the cluster holds readable entries of it
    LOSS_UNDECIDED, // a copy in another cluster may be intact, but that cluster does not answer
    LOSS_PROMOTE,   // a copy is intact, and the primary is not
    LOSS_SPARE,     // the primary is intact elsewhere, and the copy in this cluster is not
    LOSS_COPY,      // neither the primary elsewhere nor the copy in this cluster is intact
    LOSS_LEDGER,    // the ledger, or some of its entries, cannot be read anywhere
};
struct loss_verdict {
    enum loss_action action;
    size_t at;             // the location that it is about; with LOSS_LEDGER, the one that stays primary
    struct ox_gaps ranges; // LOSS_LEDGER: the entries that are lost; none: all. The caller frees it
};
// exams[0] is the primary's and the others are the copies'. `subject` is the one in the cluster that is given up.
struct loss_verdict loss_judge(const struct loss_exam *exams, size_t count, size_t subject, bool whole_ledgers);

#endif
