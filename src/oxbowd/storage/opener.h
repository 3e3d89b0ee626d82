// opener.h - opens the storage that a URI names: an embedded store, a BookKeeper cluster or a bucket.
#ifndef OXBOWD_STORAGE_OPENER_H
#define OXBOWD_STORAGE_OPENER_H

#include "base/stats/metrics.h"
#include "bucket/bucket.h"
#include "io/disk/file.h"
#include "io/net/http.h"
#include "ledger/bookkeeper/bookkeeper.h"
#include "ledger/bucket/bucket_place.h"
#include "ledger/store/store.h"
#include "move/storage/storage.h"
#include "oxbowd/config/config.h"

// Stands in for the ZooKeeper of bookie clusters, in the simulator.
struct zookeeper_source {
    struct ox_meta *(*connect)(void *ctx, struct ox_loop *loop, const char *servers); // returns a new session
    void *ctx;
};

// Where buckets come from. A program sets the first two members, and the simulator the others. Zeroed: none opens.
struct bucket_source {
    struct ox_http *(*http_new)(struct ox_loop *loop);
    const char *const *environment; // for credentials
    // Returns a new connection to the bucket of a canonical URI, or NULL if there is no such bucket.
    struct ox_bucket *(*connect)(void *ctx, struct ox_loop *loop, const char *uri);
    void *ctx;
};

// Set the public members, then opener_init.
struct opener {
    struct ox_place_opener opener;  // read-only: what move/storage asks
    struct ox_loop *loop;           // public
    struct ox_fs *fs;               // public
    struct ox_net *net;             // public
    struct ox_tls *tls;             // public: for bookies, or NULL
    const struct ox_config *config; // public
    struct ox_metrics *metrics;     // public
    struct zookeeper_source zk;     // public: zeroed: real servers
    struct bucket_source buckets;   // public
    struct ox_meta *meta;           // public: the broker's, in which a bucket's ledgers are described
    struct ox_bucket_user *user;    // public: for the heartbeats in buckets, or NULL
    struct ox_fast_writes *fast;    // public: for buckets, or NULL
    const char *instance;           // public: the cluster's id; NULL while there is none
    bool restoring;                 // public: a bucket of this instance opens even if those descriptions are missing
    bool used_only;                 // public: a new bucket or store must hold data of this instance
    const char *cwd;                // public: absolute; where relative directories begin
    const char *data; // public: absolute; the data folder, in which metadata is: no storage may have it in it; NULL: none
    struct ox_table_source table; // public: of the stores' ledger tables; zeroed: LMDB
    uint64_t segment_bytes;       // public: of the stores' files, instead of the configured size; 0: as configured
    uint32_t opened;              // private: how many places it has opened
    char why[OX_BK_WHY_BYTES];    // private: why the last URI was refused
};
// Fills in the functions.
void opener_init(struct opener *o);
// A directory's one absolute form, without "." and "..", to be freed. It does not look at the disk: a symbolic link is another name.
char *opener_absolute(const char *cwd, const char *dir);
// Opens the BookKeeper cluster at a URI, as ox_place_opener.open does. It writes nothing there.
void opener_open_bookies(const struct opener *o, struct ox_op *op, const char *name, const char *uri,
                         struct ox_str *why, struct ox_place **ret);
// Likewise for a bucket. Unless it is `existing`, it must first pass opener_check_bucket.
void opener_open_bucket(const struct opener *o, struct ox_op *op, const char *name, const char *uri, bool existing,
                        struct ox_str *why, struct ox_place **ret);
// Opens an embedded store like ox_store_open, but only if its ledgers name this instance. It changes no other store.
// Its own errors, each explained in `why`: NOT_FOUND (there is no store), CONFLICT (it has no such ledger).
void opener_adopt_store(const struct opener *o, struct ox_op *op, const struct ox_store_config *config,
                        struct ox_str *why, struct ox_place **ret);
// Connects to a bucket without any request. The caller closes *ret. On an error, `why` gets the cause.
enum ox_err opener_connect_bucket(const struct opener *o, const char *uri, struct ox_str *why, struct ox_bucket **ret) OX_CHECKED;
// Runs ox_bucket_check on a connection of its own.
void opener_check_bucket(const struct opener *o, struct ox_op *op, const char *uri, struct ox_str *why);

#endif
