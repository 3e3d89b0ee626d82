// rebuild_int.h - what a rebuild has found in the bucket, for ending each journal and mending each ledger's node.
#ifndef LEDGER_BUCKET_REPAIR_REBUILD_INT_H
#define LEDGER_BUCKET_REPAIR_REBUILD_INT_H

#include "ledger/bucket/rebuild.h"
#include "ledger/bucket/repair/evidence.h"

// What the bucket holds of one ledger.
struct bp_trace {
    struct bp_ref ledger;      // a nonce of 0 only says that the id has a node
    const struct bp_key *keys; // its chunks in the order of their entries, then its end notes
    size_t key_count;
    uint32_t amendment;           // the number of its highest one, or 0
    bool deleted;                 // it has the note of a delete
    const struct bp_index *index; // of the journal whose untrimmed objects have entries of it, or NULL
    bool predates;                // it has an entry that was committed before the backup
};

// What becomes of a journal whose node is not sealed.
struct bp_ending {
    uint32_t head;
    enum bp_rows rows; // STRANDED: rows follow the head, and are to be rescued
    bool is_short;     // acknowledged entries may be missing, so it is sealed only with consent
};

// What the bucket and the backup say about one journal.
struct bp_found_journal {
    uint64_t id;
    uint32_t trimmed, last;       // the highest trimmed note, and the highest object
    const struct bp_key *objects; // in order
    size_t object_count;
    int64_t fast_phase, whole_phase; // the highest with such a note, or 0
    uint32_t whole;                  // the highest object that a whole note names
    bool short_noted;
    struct bp_ending ending;     // zeroed if its node was sealed
    uint32_t last_cut;           // the highest cut note, or 0
    uint32_t first;              // the lowest object after `trimmed`, or 0
    const struct bp_key *sealed; // its highest sealed note, or NULL
    uint32_t first_seal;         // the lowest one
    uint32_t backup_head;        // its head in the backup
    uint32_t backup_trimmed;     // likewise; 0 if that is not known
    struct ox_ranges written;    // includes the ledgers with entries in the objects that were trimmed after the backup
    struct bp_index *index;      // loaded, after it has been sealed
};

// All members are read-only while ledgers are being mended, except the results of the request.
struct bp_findings {
    struct ox_place_rebuild *request;
    struct ox_rebuild_rows *rows;
    bool accept_loss;
    bool rehearsal;      // the pass only adds what a rebuild with consent would report, and writes nothing
    struct bp_key *keys; // sorted by journal, ledger, kind and entry
    size_t key_count, key_cap;
    struct bp_found_journal *journals; // sorted by id
    size_t journal_count, journal_cap;
};

// What has been read for bp_ending_decide.
struct bp_ending_facts {
    enum ox_rebuild_age age;
    struct bp_footer footer; // of the object that bp_ending_witness names; empty if it is missing or damaged
    uint32_t last_row;       // the highest object of the journal's rows; 0 unless its node needs rows
};
// The object whose footer must be read to end a journal that is not sealed, or 0.
uint32_t bp_ending_witness(const struct bp_found_journal *j, const struct bp_journal_node *node);
// Decides how such a journal ends.
struct bp_ending bp_ending_decide(const struct bp_found_journal *j, const struct bp_journal_node *node,
                                  const struct bp_ending_facts *facts);

// Adds a finding to `hidden` or `lost` of the request. A rehearsal does not repeat a name.
void bp_findings_add(const struct bp_findings *found, struct ox_kv *list, const char *name, const char *cause);
// Brings the node of one ledger id up to date with its traces, which are borrowed, and adds what is lost to the request.
// Errors: UNSUPPORTED, PLACE_CHANGED, and those of the bucket and the metadata store.
void bp_mend(struct bp_place *p, struct ox_op *op, const struct bp_findings *found, const struct bp_trace *traces,
             size_t count);

#endif
