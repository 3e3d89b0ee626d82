// fetch.h - gets an intact location of a sealed ledger into a place, so that it can become the primary.
//
// A retained copy in that place is used if it is read whole and matches the digest on record; the primary is not needed
// then. Otherwise the ledger is copied from its primary or, if that cannot be read, from a retained copy elsewhere.
#ifndef MOVE_STORAGE_COPY_FETCH_H
#define MOVE_STORAGE_COPY_FETCH_H

#include "move/storage/copy/proof.h"

// What a walk has found of a ledger, kept beyond the walk's step.
struct data_ledger {
    enum ox_ml_kind kind;
    struct ox_location primary;
    int64_t entries;
    uint64_t bytes;
    char *digest; // or NULL
    struct ox_copies copies;
};
// Copies what was found; free it with data_ledger_fini.
struct data_ledger data_ledger_of(const struct ox_ml_found *f);
// Frees its members.
void data_ledger_fini(struct data_ledger *l);

// Zero it and set the inputs, which are borrowed until op is done.
struct data_fetch {
    struct ox_op op;                  // Errors: as of data_copy; with several sources, that of the primary
    struct ox_storage *st;            // in
    const char *log;                  // in
    const struct data_ledger *ledger; // in
    uint32_t to;                      // in: place
    int64_t physical;                 // in: as in data_copy
    bool tiering;                     // in: as in data_copy
    bool (*go_on)(void *ctx);         // in
    void *ctx;                        // in
    struct ox_location made;          // result
    const char *digest;               // result, borrowed from `ledger` or `copy`
    bool copied;                      // result: `made` is a new copy, which `copy` describes and no record references
    struct data_copy copy;            // result
    bool at_target;                   // result on error: the target is what failed
    int64_t bad_entry;                // result on error: the entry at fault; -1: none in particular
    struct ox_str why;                // result on error: a sentence
    struct ox_seq seq;                // private
    struct data_proof proof;          // private
    size_t left;                      // private: retained copies that have not been tried in this phase
    enum ox_err err;                  // private: of copying from the primary
};
// Starts; op must be initialised.
void data_fetch_start(struct data_fetch *f);
// Frees the results; zeroed memory is allowed.
void data_fetch_fini(struct data_fetch *f);

#endif
