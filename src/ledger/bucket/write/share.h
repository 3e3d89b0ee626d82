// share.h - assembles a journal object or a row from the entries of many ledgers.
#ifndef LEDGER_BUCKET_WRITE_SHARE_H
#define LEDGER_BUCKET_WRITE_SHARE_H

#include "ledger/bucket/write/writer.h"

// Consecutive entries of one ledger, which are either appends or records.
struct bp_share {
    struct bp_section section;
    struct bp_writer *writer;      // whose list `sent` has the appends; NULL once they are records
    const struct ox_append *first; // of those
    struct ox_buf records;
};

// Zeroed memory is an empty list.
struct bp_shares {
    struct bp_share *items;
    size_t count, cap;
    uint64_t bytes;   // of all records
    bool allows_gaps; // public: a ledger may lack entries between its shares, and then gets several sections
    bool splits;      // public: a section ends at BP_EXTENT_BYTES_FULL
};

// Adds an append from the writer's list `sent`. The list must be assembled before the loop runs again.
void bp_shares_add_append(struct bp_shares *shares, struct bp_writer *w, const struct ox_append *append);
// Adds a copy of a section, and a reference to its records.
void bp_shares_add_records(struct bp_shares *shares, const struct bp_section *section, struct ox_buf records);
// Sorts the shares, and returns true if those of each ledger follow each other without a gap or an overlap.
bool bp_shares_sort(struct bp_shares *shares);
// Adds the sections of each ledger to an empty footer, and returns the whole object, which the caller owns. Afterwards
// the shares are records in that object. bp_shares_sort must accept them (asserted). `summary` may be empty.
struct ox_buf bp_shares_assemble(struct bp_shares *shares, struct ox_buf summary, struct bp_footer *footer);
// Frees the list, which is then empty.
void bp_shares_fini(struct bp_shares *shares);

#endif
