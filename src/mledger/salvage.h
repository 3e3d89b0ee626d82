// salvage.h - what takes the place of a compacted ledger that cannot be read whole.
//
// Another listed ledger is preferred, if it is intact and nothing is lost by it. Otherwise the readable entries are
// copied into a new ledger. It ends before a hole if the log is readable from there up to the horizon. Readers then get
// the originals in their order, and the next run compacts them again. Any other hole is filled from the log only if
// compaction has provably kept those very messages, because the log also has values that were superseded or deleted.
//
// For example, the ledger has the offsets 0 to 999, with holes at 100 and 700, and the log begins at 500. The new ledger
// has 0 to 699 without 100, which is the only loss. If the log begins at 1,000, the horizon stays and both are lost.
#ifndef MLEDGER_SALVAGE_H
#define MLEDGER_SALVAGE_H

#include "mledger/loss.h"

enum ox_salvage_way {
    OX_SALVAGE_NONE,       // it can only be given up whole
    OX_SALVAGE_SUBSTITUTE, // another listed ledger serves, and nothing is lost
    OX_SALVAGE_COPY,       // its readable entries are copied
    OX_SALVAGE_LATER,      // it is not in use, and the ledger that is must be salvaged first
};

// Zero it and set the inputs, which are borrowed until op is done.
struct ox_ml_salvage {
    // Errors: NOT_FOUND (the ledger is not listed), CANCELED (by go_on), CONFLICT (an entry outside the holes cannot be
    // read), CORRUPT (the metadata, or the format of an entry), and those of the metadata store.
    struct ox_op op;
    const char *log;                      // in
    int64_t ledger;                       // in: its logical id
    const struct ox_gaps *holes;          // in: the entries that no location has; none: all
    ox_ml_count_offsets_fn count_offsets; // in: as for ox_ml_give_up
    bool (*go_on)(void *ctx);             // in: asked before each step
    void *ctx;                            // in
    enum ox_salvage_way way;              // result
    bool has_offsets;                     // result of COPY: Kafka's rules have written the ledger
    struct ox_gaps offsets;               // result if so: the lost records are among these offsets. The caller frees it
};
// Finds the way by reading, and changes nothing. ox_ml_give_up carries it out. op must be initialised.
void ox_ml_salvage_plan(struct ox_ml_factory *f, struct ox_ml_salvage *request);

#endif
