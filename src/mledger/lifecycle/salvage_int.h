// salvage_int.h - one salvage of a compacted ledger: salvage_plan.c reads and decides, and salvage_apply.c writes.
#ifndef MLEDGER_LIFECYCLE_SALVAGE_INT_H
#define MLEDGER_LIFECYCLE_SALVAGE_INT_H

#include "base/encoding/digest.h"
#include "mledger/compacted.h"
#include "mledger/format/compacted_ledger.h"
#include "mledger/gc/offline.h"
#include "mledger/salvage.h"

#define SALVAGE_ENTRIES 256                 // read at once
#define SALVAGE_BYTES (UINT64_C(256) << 10) // likewise

// The readable entries around a hole, or the ends of the ledger.
struct salvage_hole {
    struct ox_pos after, before;
    int64_t first_offset, end_offset; // of the Kafka offsets between them; end_offset is exclusive, or -1
    size_t entries;                   // that the hole has
    size_t log_entries;               // that were read from the log between `after` and `before`
    struct ox_buf *rebuilt;           // from those, as a compacted ledger stores them
    size_t rebuilt_count, rebuilt_cap;
    bool is_filled; // `rebuilt` is exactly what the hole held
};

// salvage_originals.c: finds the earliest horizon before a hole from which the log can be read up to the present horizon.
struct salvage_originals {
    struct ox_op op;            // Errors: CANCELED, CORRUPT, and those that say nothing about a ledger
    struct salvage *salvage;    // in
    struct salvage_hole *holes; // in, in order; those that the log can fill are filled
    size_t count;               // in
    struct ox_horizon found;    // result: the present horizon if the log covers no hole
};
// Starts it; op must be initialised.
void salvage_originals_start(struct salvage_originals *request);

struct salvage {
    struct ox_seq seq;
    struct ox_ml_factory *factory;
    struct ox_ml_salvage *request;
    bool applies;
    char *path, *cursor_path;
    // What the metadata says.
    struct ox_record *record;
    struct ox_compacted_list listed;
    int64_t named;                        // by the cursor, or -1
    const struct ox_compacted *damaged;   // in `listed`
    struct ox_horizon horizon;            // of `damaged`; pos.ledger is negative if it is not known
    int64_t entries;                      // of `damaged`
    const struct ox_compacted *inherited; // the one in `listed` that only the cursor references, or NULL
    // The plan.
    const struct ox_compacted *substitute; // in `listed`, or NULL for a copy
    struct ox_horizon target;              // the horizon of the substitute or the copy
    bool loses;                            // the copy may lack records
    bool silent;                           // a ledger that could reduce the loss has not answered
    // Reading.
    struct ox_copies locations;                   // of `damaged`
    struct ox_ledger *sources[OX_COPIES_MAX + 1]; // those that have opened
    size_t source_count, source, source_failures;
    ox_step_fn after_read;
    size_t at; // the location, the listed ledger or the side of a hole in hand
    struct salvage_hole *holes, since_substitute;
    struct ox_meta_get get;
    struct ox_ledger_open open;
    struct ox_read read;
    struct ox_op step;
    struct ox_kv custom; // of the substitute
    struct salvage_originals originals;
    // Writing.
    struct ox_router_create create;
    struct ox_compacted copy;
    int64_t next; // the entry of `damaged` to copy
    struct ox_digest digest;
    struct salvage_append {
        struct ox_append append;
        struct salvage *salvage;
    } appends[SALVAGE_ENTRIES];
    size_t appending;
    enum ox_err append_err;
    struct ox_ledger_close close;
    struct ml_node_edit edit;
    bool switched;                    // the cursor names the successor
    struct ox_location cursor_ledger; // that the edited cursor referenced
    struct ox_copies dropped;         // the locations that have left the record
};

// ox_ml_salvage_plan, after which the plan is carried out. The caller holds the claim on the log, which is not loaded.
// Further errors: CONFLICT (there is no way, or the metadata has changed), LOCKED (see `silent`), and those of writing a ledger.
void salvage_start(struct ox_ml_factory *f, struct ox_ml_salvage *request);
// False once the request's go_on is.
bool salvage_goes_on(const struct salvage *v);
// Notes the failure of a ledger that could reduce the loss. False for an error that says nothing about the ledger.
bool salvage_note_failure(struct salvage *v, enum ox_err err);
// Reads at least the first entry of a range of the damaged ledger into v->read, from any location, and continues with
// `then`. If none has it, the salvage ends with CONFLICT.
ox_step salvage_read(struct salvage *v, int64_t first, int64_t last, ox_step_fn then);
// The first step of carrying out a plan that has a way.
ox_step salvage_apply(struct ox_seq *s);

#endif
