// ownership.h - several brokers on one metadata store: which are alive, which leads, and which owns each bundle.
//
//     /loadbalance/brokers/HOST:WEBPORT       ephemeral: a live broker and its addresses
//     /loadbalance/extension/leader           ephemeral: the leader
//     /service_unit_state/TENANT/NS/RANGE     the state of a bundle
//     /oxbow/node-ids[/HOST:WEBPORT]          the next free node id, and the id of each broker
//     /oxbow/moves                            the latest moves
//
// Every call works on any broker. `ns` is "tenant/namespace". Strings in views are borrowed until the caller returns to
// the loop. The protocol is described in docs/design/0014-bundle-ownership.md.
#ifndef MOVE_OWNERSHIP_OWNERSHIP_H
#define MOVE_OWNERSHIP_OWNERSHIP_H

#include "broker/core/shard.h"
#include "broker/handover/handover.h"

#define OX_BROKERS_PATH "/loadbalance/brokers"
#define OX_SAME_ADDRESS_FORMAT                                                                                 \
    "the broker %s is live, and this one has the same address; give each broker its own advertisedAddress or " \
    "webServicePort"
#define OX_OWNERSHIP_WHY_BYTES 512u

struct ox_broker_view;
struct ox_ownership;

// ---- starting and stopping

struct ox_ownership_settings {
    uint64_t patience_ns; // loadBalancerInFlightServiceUnitStateWaitingTimeInMillis: for a silent destination
    uint64_t request_ns;  // namespaceBundleUnloadingTimeoutMs: how long a request waits for its outcome
    uint64_t stale_ns;    // metadataStoreOutageReadSeconds: how long topics stay readable without the lease
};

struct ox_ownership_config {
    struct ox_meta *meta;
    struct ox_log *log;
    const struct ox_handover_ops *handover;
    uint64_t session_ns;                          // the session timeout, if `meta` reports none
    const struct ox_ownership_settings *settings; // borrowed, and read at each use
    struct ox_str *trouble;                       // borrowed: receives the reason why a check or the join failed
    bool guest;                                   // pulsarGuestMode (guest.h)
    // Asked before becoming a guest. False refuses, with a sentence added to `trouble`.
    bool (*may_be_guest)(void *ctx);
    // The broker has been a guest, and is now an ordinary one.
    void (*finished)(void *ctx);
    // Asked before joining other brokers, of which `other` is one. False refuses, with a sentence added to `trouble`.
    bool (*may_share)(void *ctx, const struct ox_broker_view *other);
    // The registration has ended, or a broker that ignores the channel has appeared. The process must stop at once.
    void (*lost)(void *ctx, const char *reason);
    void *ctx;
};

// Creates the state of a broker that has not joined yet. From now on `lost` may be called. The config is copied.
struct ox_ownership *ox_ownership_new(const struct ox_ownership_config *config);
// Checks that this broker could join the live ones, without writing anything.
// Errors: CONFLICT (one is a Pulsar broker or too old a release, or `may_share` refuses), those of the metadata store.
void ox_ownership_check(struct ox_ownership *o, struct ox_op *op);
// Installs the owner lookup in the shard, and registers the addresses of ox_owners_self and `storage` (borrowed until
// done). It sets owners.kafka_node_id to a number that is unique in the cluster and stays with this broker's id.
// Errors: those of ox_ownership_check, INVALID (the broker's id), CORRUPT.
void ox_ownership_join(struct ox_ownership *o, struct ox_shard *sh, const char *storage, struct ox_op *op);
// Starts to take bundles and to answer lookups. The shard must be running.
void ox_ownership_serve(struct ox_ownership *o);
// Instead of the three calls above, for a running shard on a store that no other broker can reach: joins with the node
// id that the shard has, becomes the leader and the owner of every bundle that has topics, and serves. No topic closes.
// config.trouble is not used afterwards. After an error the shard is unchanged; leave and close `o`, and try a new one.
// Errors: those of ox_ownership_join, CONFLICT (it took too long), SHUTDOWN.
void ox_ownership_enrol(struct ox_ownership *o, struct ox_shard *sh, const char *storage, struct ox_op *op);
// Transfers every bundle to other brokers, if there are any, for at most `limit_ns`. Then fails all waiting calls with
// SHUTDOWN and stops using the shard's topics. Always finishes with OK.
void ox_ownership_leave(struct ox_ownership *o, uint64_t limit_ns, struct ox_op *op);
// Frees everything, after ox_ownership_leave and after the last use of the owner lookup. Always finishes with OK.
void ox_ownership_close(struct ox_ownership *o, struct ox_op *op);
// The ownership that a shard has joined, or NULL for a broker on embedded metadata that has not enrolled.
struct ox_ownership *ox_ownership_of(const struct ox_shard *sh);

// ---- views

enum ox_bundle_state {
    OX_BUNDLE_INIT,      // it has no record
    OX_BUNDLE_FREE,      // the next lookup assigns it
    OX_BUNDLE_OWNED,     // the destination serves it
    OX_BUNDLE_ASSIGNING, // waiting for the destination to accept it
    OX_BUNDLE_RELEASING, // waiting for the source to close its ledgers
    OX_BUNDLE_SPLITTING, // waiting for the source to create its parts
    OX_BUNDLE_DELETED,   // it has been split
};
// Pulsar's name of a state, such as "Owned".
const char *ox_bundle_state_name(enum ox_bundle_state state);

struct ox_bundle_view {
    const char *ns;
    struct ox_bundle range;
    enum ox_bundle_state state;
    const char *owner;                // the destination if Owned, the source if Releasing or Splitting, else NULL
    const char *source, *destination; // as in the record, or NULL. An Owned bundle with a source was moved
    const char *reason;               // of the last move, or NULL
    int64_t version;
    uint64_t changed_ms; // the writer's wall time
    uint64_t seen_ns;    // when this broker first saw the record, by the loop's clock
};
// Returns the bundles that have a record, of one namespace or (NULL) of all. The caller frees the array with ox_free.
struct ox_bundle_view *ox_ownership_bundles(const struct ox_ownership *o, const char *ns, size_t *ret_count);
// Finds the bundle that holds a hash. False if it has no record.
bool ox_ownership_find(const struct ox_ownership *o, const char *ns, uint32_t hash, struct ox_bundle_view *ret) OX_CHECKED;

struct ox_broker_view {
    struct ox_broker_info info; // kafka_node_id is always valid
    const char *version;
    const char *storage; // the identity of the bookie cluster that was active when it started
    uint64_t started_ms;
    bool self, leader;
    bool draining;  // it gives its bundles away and takes none
    bool drained;   // a cause of that: an operator has asked for it, or the broker is stopping
    bool yielding;  // the other cause: it has lost the storage or its peers
    size_t bundles; // those it owns or is about to receive
    size_t leaving; // those it is giving away. A drain is complete when both counts are 0
};
// Returns the live brokers. The caller frees the array with ox_free.
struct ox_broker_view *ox_ownership_brokers(const struct ox_ownership *o, size_t *ret_count);
// Likewise without the counts of bundles, which take a walk over all bundles.
struct ox_broker_view *ox_ownership_members(const struct ox_ownership *o, size_t *ret_count);
// True while this broker accepts no writes because its lease has run out.
bool ox_ownership_suspended(const struct ox_ownership *o);
// True while this broker is the leader.
bool ox_ownership_leads(const struct ox_ownership *o);

// ---- links to the storage and to other brokers (docs/design/0065-yielding.md). `o` may be NULL.

enum ox_links_state {
    OX_LINKS_SUFFICE, // it has a link to each broker that does not yield
    OX_LINKS_CUT,     // it lacks one of those
    OX_LINKS_YIELDED, // it cannot serve, and leaves its bundles to others
    OX_LINKS_RESTING, // it could serve again, and waits to see whether that lasts
};
// The state of this broker.
enum ox_links_state ox_ownership_links(const struct ox_ownership *o);
// Names this broker's lost links to others, and the brokers that yield for want of the storage, or returns NULL. The
// caller frees the text.
char *ox_ownership_dup_lost_links(const struct ox_ownership *o);
// True if another broker reports no fault of the active storage.
bool ox_ownership_peer_has_storage(const struct ox_ownership *o);
// True if a broker that is not draining reports that it cannot write to the active storage.
bool ox_ownership_storage_is_down(const struct ox_ownership *o);
// The response to another broker's probe. The caller releases it.
struct json_t *ox_ownership_answer_probe(const struct ox_ownership *o);
// Notes that such a probe has arrived, with this value of fromBroker.
void ox_ownership_note_probe(struct ox_ownership *o, const char *sender);

enum ox_readiness {
    OX_READINESS_READY,     // its links are no reason to fail a readiness probe
    OX_READINESS_UNREACHED, // it is new, and waits until other brokers reach it
    OX_READINESS_YIELDED,   // see OX_LINKS_YIELDED
};
// What this broker's links mean for its readiness. `is_published` says that its name resolves even while it is not ready.
enum ox_readiness ox_ownership_readiness(const struct ox_ownership *o, bool is_published);

// ---- placement

// Chooses brokers for bundles. Without one, the broker with the fewest bundles is chosen.
struct ox_bundle_placer {
    // Returns the index of the best of `count` >= 1 candidates, or SIZE_MAX if policies allow none of them.
    size_t (*choose)(struct ox_bundle_placer *p, const char *ns, struct ox_bundle range,
                     const struct ox_broker_view *candidates, size_t count);
    // Returns the reason why a policy forbids a transfer to a named broker (borrowed), or NULL. May be NULL.
    const char *(*forbids)(struct ox_bundle_placer *p, const char *ns, struct ox_bundle range, const char *broker);
};
// Installs a placer (borrowed), or removes it (NULL).
void ox_ownership_set_placer(struct ox_ownership *o, struct ox_bundle_placer *placer);
// The installed placer, or NULL.
struct ox_bundle_placer *ox_ownership_placer(const struct ox_ownership *o);

// ---- requests
//
// Arguments are copied. `reason` is a word for the record of the move, such as "Admin" or "Overloaded". A request
// finishes when its change is complete. After a refusal the bundle is served as before.
// Errors: NAMESPACE_NOT_FOUND, INVALID (the range is not a current bundle, or a boundary is outside it), NOT_FOUND (the
// broker is not live), EXISTS (the destination is the owner), NOT_ALLOWED (by a policy), CONFLICT (another change is
// under way, the destination is draining, or no other broker is left), CANCELED (the transfer was rolled back), TIMEOUT
// (the change may still complete), SHUTDOWN, CORRUPT, those of the metadata store.
struct ox_ownership_request {
    struct ox_op op;
    char why[OX_OWNERSHIP_WHY_BYTES]; // result: after any error, a sentence for the user
};

// Transfers a bundle to a broker ("HOST:WEBPORT"); a bundle without an owner is assigned to it. With a NULL
// destination the placer chooses another broker. If there is none the bundle is unloaded, and if the bundle has no
// owner nothing happens.
void ox_ownership_transfer(struct ox_ownership *o, struct ox_ownership_request *request, const char *ns,
                           struct ox_bundle range, const char *destination, const char *reason);
// Splits a bundle at `count` >= 1 boundaries and updates the namespace's policies. The parts stay with the owner.
void ox_ownership_split(struct ox_ownership *o, struct ox_ownership_request *request, const char *ns,
                        struct ox_bundle range, const uint32_t *boundaries, size_t count, const char *reason);
// Marks a broker as draining until it restarts, or removes the mark. It finishes once the mark is stored;
// ox_ownership_brokers shows the progress.
void ox_ownership_drain(struct ox_ownership *o, struct ox_ownership_request *request, const char *broker, bool draining);

// Reads the cluster's latest 200 moves, oldest first. Errors: SHUTDOWN, those of the metadata store.
// Each is {"bundle", "kind": "transfer" | "unload" | "split" | "takeover" | "take", "reason", "source", "destination",
// "outcome": "completed" | "rolledBack" | "interrupted", "error", "startedAt"}. Transfers and unloads add {"warmUpMs",
// "releaseMs", "assignMs", "redirectMs", "totalMs", "pauseMs", "topics", "producers", "consumers", "relayed"}.
// A take, in which a guest gets a bundle from Pulsar, adds "pauseMs".
struct ox_ownership_moves {
    struct ox_op op;
    struct json_t *moves; // result: an array, which the caller releases
};
// Starts the read.
void ox_ownership_moves(struct ox_ownership *o, struct ox_ownership_moves *op);

#endif
