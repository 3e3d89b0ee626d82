// changes_int.h - the state that the recorder, the uploader, the keeper and the comparisons share.
#ifndef OX_RECOVERY_CHANGES_CHANGES_INT_H
#define OX_RECOVERY_CHANGES_CHANGES_INT_H

#include "base/mem.h"
#include "io/seq.h"
#include "ledger/side.h"
#include "metastore/subtree.h"
#include "recovery/changes/changes.h"
#include "recovery/changes/record.h"

#define RECEIPT_PATH CHANGES_PATH "/receipts/%s" // of a series: {"last": N}; the metadata has its batches up to N
#define SHARED_PATH CHANGES_PATH "/shared"
#define SHARED_RECORDS "deferred/" // SERIES: its deferred record
#define SHARED_BROKERS "brokers/"  // SERIES, ephemeral: {SERIES: N}, the deferred records that this broker has saved

// All JSON objects have a member for each series.
struct changes_state {
    struct changes *owner;
    struct ox_loop *loop;
    char series[SERIES_BYTES]; // of this process; empty until it serves on PostgreSQL
    bool closing;
    size_t jobs;             // sequences that changes_close waits for
    struct ox_list progress; // for OX_PARK: woken by changes_notify
    struct ox_seq seq;       // opens and closes
    struct ox_op step;

    json_t *pending;  // records that some bucket lacks
    json_t *deferred; // those whose changes may have been acknowledged all the same
    json_t *known;    // the last number that was ever in `deferred`
    json_t *uploaded; // the last number that all buckets have
    bool failing;     // the last attempt to upload has failed

    json_t *processes; // an array of the latest ids under which this data directory has used a bucket
    json_t *file;      // what the data directory has, or NULL

    struct subtree shared;
    json_t *brokers;  // the values below SHARED_BROKERS
    json_t *versions; // of the nodes below SHARED_RECORDS
    bool joined;      // other brokers wait for this one before they acknowledge a deferred change

    uint64_t audit_due_ns;
    uint32_t clean_storages; // how many storages there were at the last review, if it found nothing; otherwise 0
};

// The first member of a job's struct.
struct changes_job {
    struct ox_seq seq;
    struct changes_state *state;
    struct ox_op *op;
    void (*fini)(void *job);
};
// Starts a job in `size` zeroed bytes, which are freed after `fini`. `op` and `fini` may be NULL.
void *changes_job_start(struct changes_state *c, size_t size, struct ox_op *op, ox_step_fn first, void (*fini)(void *job));
// The struct that begins with this sequence's job.
static inline void *changes_job_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct changes_job, seq);
}
// Wakes all that are parked on `progress`.
void changes_notify(struct changes_state *c);
// True if the metadata is in PostgreSQL.
bool changes_on_postgres(const struct changes_state *c);
// True if a slot of the router is a registered bucket, open or not.
bool changes_is_bucket(const struct changes_state *c, uint32_t slot);
// Binds a call to a job and starts it. If the bucket is not open, it fails with PLACE_CLOSED.
void changes_call(struct changes_job *job, struct ox_side_call *call, uint32_t slot, enum ox_side_verb verb);
// Binds a put of a JSON value to a job and starts it.
void changes_put(struct changes_job *job, struct ox_meta_put *put, char *give_path, const json_t *value, int flags);
// Makes a record deferred, unless a later one of its series has been.
void changes_defer(struct changes_state *c, const char *series, json_t *record);
// Tells the buckets whether a record is deferred.
void changes_mark_buckets(const struct changes_state *c);

// Holds administrative writes until they are recorded.
void recorder_start(struct changes_state *c);
// Uploads the pending records, and the witness's markers.
void uploader_start(struct changes_state *c);
// Stores the records in an object (borrowed) in one bucket.
void upload_records(struct changes_state *c, struct ox_op *op, uint32_t slot, json_t *records);
// Keeps the data directory and the shared nodes up to date.
void keeper_start(struct changes_state *c);
// Reads the data directory's file. One that is missing, damaged or of another cluster counts as empty.
void saved_load(struct changes_state *c, struct ox_op *op);
// Replaces that file durably, if it is out of date.
void saved_store(struct changes_state *c, struct ox_op *op);
// Declares the metadata stale if it lacks a change (CONFLICT). Otherwise a serving broker prunes. `op` may be NULL.
void comparison_audit(struct changes_state *c, struct ox_op *op);

#endif
