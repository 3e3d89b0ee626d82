// bookkeeper.h - the BookKeeper client: a cluster of bookies as a place.
#ifndef LEDGER_BOOKKEEPER_BOOKKEEPER_H
#define LEDGER_BOOKKEEPER_BOOKKEEPER_H

#include "base/stats/metrics.h"
#include "io/tls/tls.h"
#include "ledger/place.h"
#include "metastore/metastore.h"

#define OX_BK_WHY_BYTES 320 // a sentence that names the cause of an error

// How ledger ids map to node paths.
enum ox_bk_layout {
    OX_BK_LAYOUT_ANY, // whatever the cluster's LAYOUT node says
    OX_BK_LAYOUT_HIERARCHICAL,
    OX_BK_LAYOUT_LONG_HIERARCHICAL,
};

// A parsed metadata service URI. It owns its strings.
struct ox_bk_uri {
    char *servers;   // "a:2181,b:2181": lower case, sorted, each with its port
    char *root;      // the ledger root, chroot included: "/pulsar/ledgers"
    char *canonical; // "zk+hierarchical://a:2181;b:2181/pulsar/ledgers"
    enum ox_bk_layout layout;
};
// True if the URI's scheme is one of BookKeeper's, whether or not the rest is valid.
bool ox_bk_uri_matches(const char *text);
// Parses zk://, zk+null://, zk+hierarchical:// and zk+longhierarchical://HOST[:PORT][;HOST...]/ROOT, and Pulsar's
// metadata-store:zk:HOST[:PORT][,HOST...][/CHROOT], whose root is CHROOT/ledgers. Errors: INVALID, UNSUPPORTED (another
// layout or driver); `why` then names the cause.
enum ox_err ox_bk_uri_parse(const char *text, struct ox_bk_uri *ret, char why[OX_BK_WHY_BYTES]) OX_CHECKED;
// Frees the strings; zeroed memory is allowed.
void ox_bk_uri_fini(struct ox_bk_uri *uri);

// The client's settings, each with the name that Pulsar gives it.
struct ox_bk_config {
    struct ox_quorums quorums;    // managedLedgerDefaultEnsembleSize, ...WriteQuorum, ...AckQuorum
    uint64_t timeout_ns;          // bookkeeperClientTimeoutInSeconds: a bookie that takes longer to answer has failed
    uint64_t speculative_read_ns; // bookkeeperClientSpeculativeReadTimeoutInMillis; 0: no speculative reads
    bool health_check;            // bookkeeperClientHealthCheckEnabled
    uint64_t health_interval_ns;  // bookkeeperClientHealthCheckIntervalSeconds
    uint32_t health_errors;       // bookkeeperClientHealthCheckErrorThresholdPerInterval
    uint64_t quarantine_ns;       // bookkeeperClientHealthCheckQuarantineTimeInSeconds
    bool rack_aware;              // bookkeeperClientRackawarePolicyEnabled
    uint32_t racks_min;           // bookkeeperClientMinNumRacksPerWriteQuorum
    bool racks_enforced;          // bookkeeperClientEnforceMinNumRacksPerWriteQuorum
    uint32_t frame_bytes_max; // maxMessageSize + OX_FRAME_SLACK_BYTES; the bookies' nettyMaxFrameSizeBytes must match
    uint64_t lag_bytes_max;   // memory for the adds that one bookie has not answered; then writers wait
    struct ox_tls *tls;       // bookkeeperTLSClientAuthentication; borrowed, or NULL for plain connections
};
// Pulsar's defaults, except that speculative reads are on.
struct ox_bk_config ox_bk_config_default(void);

// What a cluster is opened with. The strings are copied.
struct ox_bk_params {
    struct ox_net *net;         // borrowed
    struct ox_meta *give_meta;  // an open store; it is closed with the place, or before a failed open finishes
    struct ox_metrics *metrics; // borrowed; may be NULL
    const char *name, *uri;     // of the place
    const char *root;           // the ledger root in that store
    enum ox_bk_layout layout;
    struct ox_bk_config config;
};
// Errors: NOT_FOUND (the root is not formatted), UNSUPPORTED (the layout), CORRUPT (INSTANCEID), INVALID (the quorums),
// and those of the metadata store.
struct ox_bk_open {
    struct ox_op op;
    struct ox_place *place;    // result
    char why[OX_BK_WHY_BYTES]; // result on error
};
// Opens a formatted cluster without writing to it. A cluster with too few bookies opens, and ox_place_capacity says why
// it is not writable. Capacity is the bookies' disk space divided by the default write quorum.
void ox_bk_open(struct ox_bk_open *op, const struct ox_bk_params *params);

#endif
