// history.h - one schema in memory: its locator, and the versions that have been read from their ledgers.
#ifndef SCHEMA_HISTORY_H
#define SCHEMA_HISTORY_H

#include "io/fan.h"
#include "schema/registry.h"

#define HISTORY_WORK_BYTES_MAX (256U << 10) // parsed before the event loop may do other work

// Zeroed memory is an empty history.
struct history {
    struct ox_schema_txn txn;
    struct ox_schema_version **versions; // one for each item of the locator, as of the last history_update
    size_t count;
    size_t live;        // the index of the first live version; `count` if there is none
    size_t work_bytes;  // of the stored definitions that checks have parsed since the registry last paused
    struct ox_buf seen; // the node's value at the last history_update

    // The progress of the running request.
    struct ox_schema_def *proposed; // its schema, once parsed
    size_t compared;                // the versions, from the latest back, that have passed its check
    struct ox_fan loading;          // see history_load
};

// Frees everything.
void history_fini(struct history *h);
// Follows a locator that has just been read. Loaded versions are kept. If it has changed, read errors are forgotten.
void history_update(struct history *h);
// Forgets read errors, so that those versions are read again when they are needed.
void history_forget_errors(struct history *h);
// Reads the wanted versions, from a copy if the primary fails. h->loading.op must be initialised.
// Errors: one of those that the versions now carry.
void history_load(struct history *h);
// Roughly the memory that the versions from index `first` on take.
size_t history_bytes(const struct history *h, size_t first);

#endif
