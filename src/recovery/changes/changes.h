// changes.h - keeps a record of each administrative change in the buckets, so that its loss from PostgreSQL is noticed
// and named. docs/design/0056-recording-changes.md has the design.
#ifndef OX_RECOVERY_CHANGES_CHANGES_H
#define OX_RECOVERY_CHANGES_CHANGES_H

#include "io/disk/file.h"
#include "ledger/router.h"
#include "move/metadata/metadata.h"
#include "recovery/changes/lost.h"

#define CHANGES_LOST "the metadata lacks administrative changes that were made, so it is outdated"

// Zero it and set the public members, which are borrowed.
struct changes {
    struct ox_fs *fs;         // public
    struct ox_meta *meta;     // public
    struct ox_mover *mover;   // public: of `meta`, or NULL
    struct ox_router *router; // public
    const char *dir;          // public: the data directory
    const char *instance;     // public
    const char *storage_root; // public: the path of the storage registry
    char *const *url;         // public: where the URL of the metadata store in use is
    const bool *stopping;     // public: once it is true, no answer waits for the metadata store or for other brokers
    bool restoring;           // public: nothing is recorded, and the data directory is only read

    struct ox_str lost;    // result of a review: a line for each lost change that needs an operator
    struct ox_str missing; // result of a review: the brokers and storages that may know of further changes, or empty
    struct lost_changes all_lost; // result of a review

    struct changes_state *state; // private
};

// Call it once the storages are open, and before any generation advances. Unless `restoring` is set, it declares the
// metadata stale if that lacks a change. Errors: CONFLICT (it has done so), and those of the store and the disk.
void changes_open(struct changes *c, struct ox_op *op);
// Begins to record, if the metadata is in PostgreSQL. Call it before any port opens, and again after each move.
void changes_serve(struct changes *c);
// True if the metadata is in PostgreSQL and every registered storage is a bucket. False before changes_open.
bool changes_are_recorded(const struct changes *c);
// For a restore: uploads what this data directory knows, and sets `lost` and `missing`. It writes no metadata, and may
// be repeated. Errors: those of the buckets and the store.
void changes_review(struct changes *c, struct ox_op *op);
// Like changes_review, but it uploads nothing, and only `lost` is complete.
void changes_preview(struct changes *c, struct ox_op *op);
// Ends a restore: repeats the lost creations, and keeps all lost changes from being reported again.
// Errors: BUSY (a loss has appeared since a review that found none), and those of a review.
void changes_settle(struct changes *c, struct ox_op *op);
// Frees everything. Deferred records stay in the data directory. Call it after changes_open, and before owner_stop.
void changes_close(struct changes *c, struct ox_op *op);

#endif
