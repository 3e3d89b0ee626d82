// decision.h - the decision of the triage (triage.h), as a function of its facts.
#ifndef OX_RECOVERY_RESTORE_DECISION_H
#define OX_RECOVERY_RESTORE_DECISION_H

#include "metastore/doubt.h"

// The facts are read in stages, because reading has effects. For example, the review of the changes writes to the
// buckets, so they must first be known to belong to this database.
enum triage_stage { TRIAGE_AT_SERVER, TRIAGE_AT_REGISTRY, TRIAGE_AT_BUCKETS, TRIAGE_AT_CHANGES };

struct triage_facts {
    enum triage_stage stage; // the facts of later stages are still false
    // About the broker that is in doubt:
    bool has_served;    // so its metadata is no copy
    bool has_connected; // the doubt did not come from the server
    bool was_stale;     // it has seen a loss that a new session may not see
    // SERVER:
    enum ox_doubt doubt;
    bool restored_since;  // a restore has ended since that broker started
    bool refused_as_copy; // an earlier attempt on this metadata has found a live cluster in the bucket
    // REGISTRY:
    bool storage_closed;  // a storage cannot be opened
    bool unrecorded;      // a storage is no bucket, so there are no records of changes
    bool metadata_behind; // a storage or the data directory has seen newer metadata
    // BUCKETS, for any of them:
    bool old_writer;    // a broker without heartbeats may have used it
    bool other_address; // it belongs to a database at another address
    bool bucket_behind; // its generation is older than the metadata's
    // CHANGES:
    bool change_lost;    // the metadata lacks an operator's change
    bool broker_missing; // a broker that has not returned may know of a change that no bucket has a record of
};

enum triage_decision {
    TRIAGE_UNDECIDED, // it takes more facts
    TRIAGE_SETTLED,   // another process has removed the doubt
    TRIAGE_COMPLETE,  // the buckets show that nothing is lost, so the server is to be trusted
    TRIAGE_RESTORE,   // all brokers are to be locked out until a restore has ended
    // A later attempt may get further:
    TRIAGE_AWAIT_STORAGE,
    TRIAGE_AWAIT_BROKER,
    // An operator must decide:
    TRIAGE_DUMP,
    TRIAGE_OLD_RELEASE,
    TRIAGE_UNRECORDED,
    TRIAGE_FOREIGN, // the buckets belong to another database
    TRIAGE_OLD_BUCKET,
};

// Returns the decision, which at the last stage is never UNDECIDED. It does no I/O.
enum triage_decision triage_judge(const struct triage_facts *f);

#endif
