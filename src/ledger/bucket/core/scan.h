// scan.h - lists the ids of the ledgers that have a node.
#ifndef LEDGER_BUCKET_CORE_SCAN_H
#define LEDGER_BUCKET_CORE_SCAN_H

#include "ledger/bucket/core/place_int.h"

// Zero it before its first use. Errors: those of the metadata store.
struct bp_scan {
    struct ox_op op;
    int64_t *ids; // result, in order; the caller frees it after the last use
    size_t count; // result: fewer than were asked for only at the end
    size_t cap;   // private
};
// Lists at most `max` ids above `after`, including those of ledgers that are being deleted, or that a rebuild plans.
void bp_scan(struct bp_place *p, struct bp_scan *scan, int64_t after, size_t max);

#endif
