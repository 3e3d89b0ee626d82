// bucket_place.h - ledgers in an object store: a bucket and the broker's metadata store together are a place.
#ifndef LEDGER_BUCKET_BUCKET_PLACE_H
#define LEDGER_BUCKET_BUCKET_PLACE_H

#include "base/stats/metrics.h"
#include "ledger/fast_writes.h"
#include "ledger/place.h"
#include "metastore/metastore.h"

struct ox_bucket;

#define OX_BUCKET_PLACE_WHY_BYTES 1200          // a sentence that names the cause of an error
#define OX_BUCKET_PLACE_IDENTITY_KEY "identity" // the object that shows a prefix to be a place

// The end of the refusal of a bucket that this cluster has used after its metadata was backed up.
#define OX_BUCKET_PLACE_USED_WHY                                                                           \
    "this cluster has used the prefix, but its metadata comes from a backup that predates that; stop all " \
    "brokers and run oxbowd --restore-metadata --register-storage NAME=URI"

// The end of every refusal that the loss of all metadata can cause.
#define OX_BUCKET_PLACE_LOST_REMEDY \
    "if the metadata is lost, stop all brokers and run oxbowd --restore-metadata --from-bucket"

// The warning of an open bucket that has lost its identity.
#define OX_BUCKET_PLACE_NO_IDENTITY_WHY                                                                           \
    "the object `identity` is missing, so the storage will not open again; remove what has deleted it, stop all " \
    "brokers and run oxbowd --restore-metadata"

// Every size and time of the place. docs/design/0047-ledgers-in-a-bucket.md explains the terms.
struct ox_bucket_place_config {
    uint64_t flush_interval_ns; // the least time between two journal objects that are not full
    uint64_t write_timeout_ns;  // appends fail when the bucket or the metadata store has refused them for so long
    uint64_t sweep_interval_ns; // between two sweeps for unreferenced objects
    uint64_t window_ns;         // the journal is repacked into chunks when its oldest object has this age ...
    uint64_t window_bytes;      // ... or when it has this size
    uint64_t repack_bytes;      // memory for the entries that are being repacked
    uint64_t cache_bytes;       // memory for the blocks that reads have fetched; 0: a share of all memory
    uint32_t journal_objects;   // a journal ends after so many objects, before its sequence numbers run out
    uint32_t object_bytes;      // a journal object is full at this size
    uint32_t chunk_bytes;       // likewise for a chunk
    uint32_t block_bytes;       // the part of a chunk that one request reads
    uint32_t merge_chunks;      // an open ledger may gather so many chunks that are smaller than a block; 0: no merges
};
// 250 ms, 30 s and a day; windows of 10 minutes or 2 GiB; 256 and 64 MiB of memory; 2^31 objects of 8, 16 and 2 MiB;
// 24 chunks.
struct ox_bucket_place_config ox_bucket_place_config_default(void);

// What a process's heartbeat says about it.
struct ox_bucket_user_info {
    const char *broker; // its id, borrowed
    // Of its metadata, without secrets: HOST,HOST/NAME. Two addresses are the same if they have the same name and a host
    // in common. No heartbeat begins while it is empty.
    char address[4096];
    uint64_t directory; // equal only for processes that cannot run at the same time; 0: unknown
    bool restoring;     // it will never serve
    bool serving;       // it has joined its cluster
};
// The process that uses a place. Its heartbeat begins before it first raises the mark, takes a lease or takes over.
struct ox_bucket_user {
    void (*describe)(struct ox_bucket_user *user, struct ox_bucket_user_info *info); // called about once a second
};

// What a place is opened with. The strings are copied.
struct ox_bucket_place_params {
    struct ox_bucket *give_bucket; // from ox_bucket_retry_new; closed with the place, or before a failed open finishes
    struct ox_meta *meta;          // borrowed: the broker's store, which must stay open until the place has closed
    struct ox_metrics *metrics;    // borrowed; may be NULL
    struct ox_bucket_user *user;   // borrowed; NULL: the process leaves no heartbeat
    struct ox_fast_writes *fast;   // borrowed; NULL: it writes no rows, but still recovers those of others
    const char *name, *uri;        // of the place
    bool create;                   // an empty prefix gets a new identity
    const char *instance;          // the cluster's id, by which its marks are known; NULL if it has none yet
    bool adopt; // for a restore: an identity that the metadata does not know is accepted, if the instance has a mark;
                // and so is a missing one that the other objects prove, which a rebuild then stores
    struct ox_bucket_place_config config;
};

// Errors: NOT_FOUND (the prefix has no identity, and `create` is false), CORRUPT (the identity is damaged, or the prefix
// has objects and no identity), CONFLICT (the identity was not created with this metadata), UNSUPPORTED (a newer
// format), BUCKET_MISCONFIGURED (a rule would expire the objects of an empty prefix), and those of the bucket and the
// metadata store.
struct ox_bucket_place_open {
    struct ox_op op;
    struct ox_place *place;              // result
    char why[OX_BUCKET_PLACE_WHY_BYTES]; // result on error
};
// Opens the place on the loop of op->op, which must be initialised. It writes nothing unless it creates the identity.
//
// Its calls pass the errors of the bucket and the metadata store on, except NOT_FOUND: a missing object is CORRUPT, or
// PLACE_CHANGED if the identity is gone too. While the bucket is down or refuses writes, creates fail at once, and
// ox_place_capacity says why. The capacity has no sizes. OX_OPEN_REWRITE answers CONFLICT. The journals of stopped
// brokers are repacked only by ox_place_upkeep. Raising a mark does not read it, so the result is `at_least`.
// A read may return fewer entries than fit, unless its bytes_max is UINT64_MAX.
// With fast writes, OX_OPEN_READ_ONLY can miss the last entries of a ledger that is not closed. OX_OPEN_PEEK waits
// for their upload, and answers BUSY if a live writer has neither made it nor given up within its time limits.
// Reading a mark also starts a check that the committed objects of this process's journal still exist.
void ox_bucket_place_open(struct ox_bucket_place_open *op, const struct ox_bucket_place_params *params);

// What the operator should know about an open bucket, such as a rule that expires its objects. The caller frees it.
// NULL if there is nothing, or if `place` is NULL or of another kind.
char *ox_bucket_place_warning_dup(struct ox_place *place);
// Likewise, but only about a rule that expires its objects.
char *ox_bucket_place_expiry_dup(struct ox_place *place);
// True if `place` is an open bucket on a real server that has not shown its lifecycle rules.
bool ox_bucket_place_hides_rules(struct ox_place *place);
#define OX_BUCKET_PLACE_HIDDEN_RULES_WHY \
    "the broker cannot read the lifecycle rules; make sure that none deletes or archives objects under this prefix"
// Starts to bring that warning up to date, which otherwise happens every five minutes. `place` must be a bucket for
// which ox_bucket_place_has_lifecycle is true. Errors: PLACE_CHANGED (the identity is missing), and those of the bucket.
void ox_bucket_place_check_lifecycle(struct ox_place *place, struct ox_op *op);
// True if `place`, which may be NULL, is a bucket whose objects a rule may expire.
bool ox_bucket_place_has_lifecycle(struct ox_place *place);

#endif
