// fast_writes.h - what a broker's buckets share for acknowledging entries by rows in the metadata store (metastore/rows.h).
#ifndef LEDGER_FAST_WRITES_H
#define LEDGER_FAST_WRITES_H

#include <stdbool.h>
#include <stdint.h>

struct ox_fast_writes {
    // Public. The buckets follow a change within a second.
    bool enabled;
    uint64_t bytes_per_s; // the budget for rows; not 0
    // The limits of a journal's *pending* rows, whose objects are not committed yet.
    uint64_t pending_bytes_max;
    uint64_t pending_ns_max; // 0: it depends on ox_rows_advice.is_replicated

    // Read-only.
    uint32_t journals;           // of this process that use rows, or have not yet recorded that they need none
    uint32_t stalled;            // those of them that write no rows, because the bucket is too far behind
    uint32_t late;               // those of them with pending rows that are older than two seconds
    uint64_t pending_bytes;      // of the pending rows of all journals
    uint64_t rows, row_bytes;    // committed
    uint64_t failures;           // appends of rows that have failed
    uint64_t entries_by_rows;    // that a row has acknowledged
    uint64_t entries_by_objects; // that have waited for their object
    uint64_t throttled_ns;       // for how long entries have waited for the budget
};

#endif
