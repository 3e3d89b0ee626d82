// index.h - where the entries in a journal's committed objects are.
//
// The journal's writer adds each object as it commits it. Any other process reads the summaries (format/summary.h)
// to open a ledger, and all footers to repack or repair the journal.
// An index that is not in use is dropped after a minute.
#ifndef LEDGER_BUCKET_CORE_INDEX_H
#define LEDGER_BUCKET_CORE_INDEX_H

#include "ledger/bucket/core/place_int.h"

// The extents of one ledger, of which there is at least one. A pointer to it is valid until the loop runs again.
struct bp_trail {
    struct ox_map_node node;
    struct bp_ref ledger;
    struct bp_extents extents;
};

// All members are read-only outside index.c, unless they say otherwise.
struct bp_index {
    struct ox_map_node node;
    struct bp_place *place;
    uint64_t journal;
    struct bp_journal_node state; // the journal's node at the last load
    uint32_t trimmed, loaded;     // it covers the objects after `trimmed` and up to `loaded`
    struct ox_map trails;         // struct bp_trail, by nonce
    uint64_t bytes;               // of the records in all trails
    size_t extent_count;          // in all trails
    uint32_t *holes;              // the covered objects whose footer is missing or damaged, in order
    size_t hole_count, hole_cap;
    struct ox_ranges unseen; // the covered objects that are known only from a summary, and so may be missing

    struct ox_ranges idle;  // for write/window.c: the ids of the writer's empty ledgers at its last repack
    bool seal_noted;        // for note.c: the note of the seal is stored or owed
    struct ox_list noters;  // for note.c: struct ox_op, waiting for that note to be owed
    bool fencing;           // for write/fence.c: a fence is changing the journal's node
    struct ox_list fencers; // for write/fence.c: struct ox_op, waiting for that
    bool sealing;           // for write/seal.c: a seal is under way
    struct ox_list sealers; // for write/seal.c: struct ox_op, waiting for its outcome

    uint32_t refs;
    bool loading;
    uint64_t reads, reads_completed; // of the journal's node: all that loads have begun, and up to the last success
    struct ox_list loaders;          // struct ox_op, waiting for the load that is under way
    struct ox_timer expiry;
};

// The journal's index with a new reference. It is empty if this process had none.
struct bp_index *bp_index_ref(struct bp_place *p, uint64_t journal);
// Gives a reference back, and clears the pointer, which may be NULL already.
void bp_index_unref(struct bp_index **index);
// Frees all indexes, none of which may be in use (asserted).
void bp_indexes_fini(struct bp_place *p);

// Reads the journal's node into `state`, and the footers up to its head. A missing or damaged footer is a hole,
// until a later load can read it.
// Errors: CORRUPT (the node is damaged or missing), UNSUPPORTED, and those of the bucket and the metadata store.
void bp_index_load(struct bp_index *index, struct ox_op *op, enum ox_bucket_traffic traffic);
// The same, but it skips the footers that a summary repeats. It thus finds every entry, and each hole that has
// a ledger's last entries, but may miss other holes. `op` may be NULL.
void bp_index_skim(struct bp_index *index, struct ox_op *op);
// Loads the indexes of all journals that await a repack, all at once, so that later loads have less to read. It fails
// with the first error of a load.
void bp_indexes_preload(struct bp_place *p, struct ox_op *op);
// Adds a committed object, unless it has been added already. The objects before it must be covered (asserted).
void bp_index_add(struct bp_index *index, const struct bp_footer *footer);
// Forgets the objects up to `trimmed`, which the journal's node must already have.
void bp_index_trim(struct bp_index *index, uint32_t trimmed);
// Forgets all objects, for a rebuild that takes the head or a trim back. No load may be under way (asserted).
void bp_index_reset(struct bp_index *index);

// For the journal's writer: the summary that belongs into this object, or no bytes. The caller owns the result.
struct ox_buf bp_index_summarize(const struct bp_index *index, uint32_t carrier);
// A ledger's trail, or NULL.
struct bp_trail *bp_index_find(const struct bp_index *index, uint64_t nonce);
// The first hole after the object `after` that has not been given up, or 0.
uint32_t bp_index_hole(const struct bp_index *index, uint32_t after);
// Replaces node->tail by the ledger's extents that follow its chunks, in the objects up to `cut`. Returns the last of
// those objects that is known to have an entry of the ledger, or node->after.
uint32_t bp_index_fill_tail(const struct bp_index *index, struct bp_node *node, uint32_t cut);

#endif
