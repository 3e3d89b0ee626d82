// triage.h - decides whether metadata in PostgreSQL needs a restore, and whether one may run without an operator.
//
// The caller holds the restore's lock (lock.h). After an error, `trouble` has a sentence. Errors: CONFLICT (an operator
// must decide), BUSY (a broker that may still return is missing), and those of the metadata store and the storages.
#ifndef OX_RECOVERY_RESTORE_TRIAGE_H
#define OX_RECOVERY_RESTORE_TRIAGE_H

#include "recovery/restore/decision.h"
#include "recovery/restore/restore.h"
#include "recovery/safety/home.h"

// Why an earlier attempt on this metadata has refused. The node /oxbow/refused holds "NUMBER GENERATION", and counts
// only while the metadata has that generation (home.h). A restore or a serving broker therefore ends it.
enum triage_refusal {
    TRIAGE_NO_REFUSAL = 0,
    TRIAGE_COPY = 1,  // a live cluster had the bucket, so this metadata must not take it while that cluster restarts
    TRIAGE_LOSSY = 2, // the plan had losses, which perhaps only that broker's data directory shows
};

// Zero it and set the inputs, which describe the broker that is in doubt.
struct triage {
    struct triage_facts facts;     // in: those about the broker
    uint64_t known_restore_ms;     // in: the time of the last restore before it started, or 0
    struct ox_str *trouble;        // in
    enum triage_decision decision; // result
    enum triage_refusal refusal;   // result

    // private
    struct ox_seq seq;
    struct ox_op step;
    struct ox_meta *store;
    const struct home *home;
    struct ox_meta_update node;
    enum ox_err err;
    struct ox_meta_recovery server;
    struct ox_router *router;
    const struct restore_request *request;
    char *closed; // why storages cannot be opened, or NULL
    uint32_t place;
    struct ox_place_users users;
};

// The first half, before any storage is opened; it writes nothing. `store` was opened with
// `recovering`, and `home` has checked it. The decision is then SETTLED or UNDECIDED.
void triage_server(struct triage *t, struct ox_op *op, struct ox_meta *store, const struct home *home);
// The second half, once `request` has the storages' generations. The decision is then COMPLETE or RESTORE.
void triage_buckets(struct triage *t, struct ox_op *op, struct ox_router *router, const struct restore_request *request);
// Stores a refusal after the first half. op then fails with LOCKED for COPY, and with CONFLICT for LOSSY.
void triage_refuse(struct triage *t, struct ox_op *op, enum triage_refusal refusal);

#endif
