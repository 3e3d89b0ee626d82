// restore.h - compares the metadata with the ledgers that the bookie clusters hold, and repairs metadata from a backup.
#ifndef OX_RECOVERY_RESTORE_RESTORE_H
#define OX_RECOVERY_RESTORE_RESTORE_H

#include "mledger/factory.h"
#include "move/storage/storage.h"
#include "recovery/changes/changes.h"
#include "recovery/safety/generation.h"

#define RESTORE_LIST_ID_LEN 12 // hexadecimal digits that name a list of losses

// Zero it and set the inputs.
struct restore_request {
    bool dry_run;        // in: it ends after printing the plan; the caller must then write nothing either
    bool accept_loss;    // in
    const char *list_id; // in, or NULL: accept_loss holds only for the list that a refusal has named so
    struct ox_kv older;  // in: its keys name storages that come from a backup; the caller frees it
    void (*say)(void *ctx, const char *line); // in: gets the report, line by line; NULL: nobody does
    void *ctx;                                // in
    struct generation_findings mismatched;    // in: the clusters that do not match; the caller frees it
    const char *clusters;    // in, or NULL: the names registered before the restore, separated by spaces
    struct ox_kv added;      // in: the names and URIs of storages that the backup lacks; the caller frees it
    bool went_back;          // in: the data directory has seen newer metadata
    bool is_elsewhere;       // in: the data directory has not run on this shared metadata store
    bool outdated;           // in: a storage is ahead of the metadata, or was taken over
    struct changes *changes; // in
    const char *from_bucket; // in, or NULL: the metadata comes from a snapshot in this bucket; "": in that of storageUrl
    uint64_t snapshot;       // in: the number of that snapshot; 0: the newest
    bool replaces_original;  // in: if that bucket is a copy, the other storages and the mirrors stay in use
    bool has_trash;          // in: the brokers keep deleted topics, so the restore does too
    bool enforces_rights;    // in: the brokers do, so a lost change of rights is a loss
    bool lacks_records;      // in: the brokers did not record the administrative changes after the snapshot
    struct ox_str omitted;   // in: a line for each credential that the snapshot lacks; these are losses too
    // In: the run ends once the plan of its preview is accepted. The next run, on equal metadata, then makes none.
    bool ends_with_preview;
    struct report *preview; // private: what the operator has been told by such a run
    // In, or NULL: no operator has asked for it. It runs only if this triage, whose first half is done, finds that
    // necessary, and only if no record and no administrative change is lost. It then holds no topic.
    struct triage *automatic;
};
// Frees `omitted`, and what a preview has left.
void restore_request_fini(struct restore_request *request);
// Repairs the nodes of all topics, and moves the id generators past every id that may have been used. No broker may be
// running. Unless it is automatic, it writes nothing before its plan is accepted. On an error, `trouble` gets a sentence.
// The request's added storages are registered in `st`, which must not have been started.
// Errors: CONFLICT (live brokers, or a loss that was not accepted), those of a registration, and
// those of the metadata store and the clusters.
void restore_run(struct ox_storage *st, struct ox_ml_factory *f, struct ox_op *op, struct restore_request *request,
                 struct ox_str *trouble);

// For metadata that no generation ties to its clusters yet: looks for a ledger that is newer than its topic's record.
// It writes nothing, and other brokers may be running. On an error, `trouble` gets a sentence.
// Errors: CONFLICT (there is such a ledger), and those of the metadata store.
void restore_check(struct ox_ml_factory *f, struct ox_op *op, struct ox_str *trouble);

#endif
