// rig.h - whole brokers on one simulated ZooKeeper and two simulated BookKeeper clusters.
//
// Broker N has the id "bN:8080" and serves REST. The rig plays the ZooKeeper server, which expires silent sessions, and
// restarts a broker that has lost its registration.
#ifndef TESTS_SIM_CLUSTER_RIG_H
#define TESTS_SIM_CLUSTER_RIG_H

#include "../bystanders.h"
#include "../exemption.h"
#include "ledger/store/table_memory.h"
#include "metastore/subtree.h"
#include "move/ownership/records/bundle_record.h"
#include "oxbowd/broker.h"
#include "sim/bookie/sim_bookie.h"
#include "sim/bucket/sim_bucket.h"

#define RIG_BROKERS_MAX 5U
#define RIG_NS "public/default"
#define RIG_SESSION_NS (4 * OX_SEC)
#define RIG_PATIENCE_NS OX_SEC
#define RIG_TICK_NS (20 * OX_MS)
#define RIG_LIMIT_NS (300 * OX_SEC)
#define RIG_URI(name) "zk+hierarchical://" name ":2181" OX_SIM_LEDGER_ROOT // "default" or "two"
#define RIG_BUCKET_URI VARIANT_BUCKET_URI                                  // after rig_add_bucket

// One life of a broker.
struct rig_process {
    struct oxbowd oxbowd;
    struct rig_broker *broker;
    struct ox_link link;
    struct ox_config config;
    uint64_t session, heard_ns;
    uint64_t serves_ns; // since when it serves, or 0
    bool had_peer;      // when it last had a session, it must have known of another broker
    bool expired, lost, ended;
};

struct rig_broker {
    struct rig *rig;
    char id[16];
    struct ox_sim_node *node;
    struct ox_meta_memory_tree *tree; // the rig's, unless it is a standalone broker
    struct rig_process *process;      // NULL while it is down
    // Public, or NULL: the broker opens `metadata_url` through this, instead of getting a session on `tree`. The
    // opener then keeps the sessions, and sets the process's `expired`.
    struct ox_meta_opener *stores;
    struct metadata_source *server; // public, or NULL: like `stores`, but the broker runs its code for sessions too
    const char *metadata_url;       // public, with either: its setting at the next start
    struct ox_log log;
    struct ox_meta_memory_faults faults;
    struct ox_str trouble;         // the last words of its last process
    struct ox_memory_table *table; // of the one embedded store that it may open
    unsigned starts;
    bool frozen, cut;
};

struct rig {
    bool verbose;             // public: prints the brokers' logs
    uint32_t meta_fault_rate; // public: failed metadata calls of serving brokers, per thousand
    // Public, or NULL: can change the fate of a broker's call to any of the ZooKeeper servers.
    void (*meta_hook)(struct rig_broker *b, bool write, const char *path, struct ox_meta_fault *fault);
    struct ox_table_source tables; // public: of embedded stores, instead of each broker's one table
    const char *data_dir;          // public: of the brokers that start from now on; NULL: /data
    uint64_t segment_bytes;        // public: of embedded stores; 0: as configured
    bool expects_losses;           // public: the test destroys data, so a broker may log that some is missing
    bool pulsar_writes;            // public: Pulsar writes records too. They have no epoch, and can depose a live owner
    void (*check)(void *ctx);      // public, or NULL: is called after every step, with tick_ctx
    void (*tick)(void *ctx);       // public, or NULL: is called every RIG_TICK_NS, between two steps
    void (*logged)(void *ctx, const struct rig_broker *b, const char *line); // public, or NULL: gets the logs
    void *tick_ctx;                                                          // public
    char violation[512];                                                     // the first broken guarantee, or ""

    struct ox_sim *sim;
    struct ox_random random;
    struct ox_meta_memory_tree *tree;
    struct ox_sim_cluster *bookies[2];
    struct ox_sim_bucket *bucket;      // NULL until rig_add_bucket
    struct ox_sim_bucket *cold_bucket; // public, or NULL: the one that s3://cold/ names. The rig frees it
    struct ox_sim_node *outside;       // runs the clients and the observer
    struct ox_meta *meta;              // the observer's session, without delays or faults
    struct rig_broker brokers[RIG_BROKERS_MAX];
    size_t count;
    struct ox_str trace; // the states of RIG_NS's records as they were written, such as "Releasing Assigning Owned "
    unsigned variant;    // after rig_use_variant. With its balancer, the trace omits that one's moves, and all "Owned"

    json_t *settings;
    struct bystanders *bystanders; // NULL without a variant
    struct ox_list processes;
    struct subtree channel;
    struct ox_op meta_close;
    struct ox_map records;
    uint64_t tick_ns;
    bool check_due;
    bool store_is_down;
};

// Creates a cluster of brokers that have not been started.
struct rig *rig_new(uint64_t seed, size_t brokers);
// Adds a broker to the cluster. It has not been started.
struct rig_broker *rig_add_broker(struct rig *r);
// Adds a broker that is a cluster of its own, with embedded storage. It is brokers[count], and has not been started.
struct rig_broker *rig_add_standalone(struct rig *r, const char *name);
// Gives the cluster the options of a variant (variant.h), and their bystanders. Call it before any broker starts. The
// variant's bucket becomes the storage, unless the caller has already set a bucket and its rows up.
void rig_use_variant(struct rig *r, unsigned variant);
// Adds the bucket that RIG_BUCKET_URI names.
void rig_add_bucket(struct rig *r);
// Gives a tree the table of fast writes, which takes this share of the brokers' budget. With 0, they must fall back.
void rig_advise_rows(struct ox_meta_memory_tree *tree, uint32_t percent);
// True if the node of a journal says that rows may hold entries which its objects lack.
bool rig_needs_rows(const struct ox_meta_memory_tree *tree);
// The highest number among a journal's notes of one kind, such as "sealed", or -1. `journal` is its name in keys.
long long rig_find_note(const struct ox_sim_bucket *bucket, const char *journal, const char *kind);
// True if the bucket says that a journal writes rows. A phase can end in the metadata before the bucket has that note.
bool rig_notes_show_open_phase(const struct ox_sim_bucket *bucket, const char *journal);
// Moves the observer to the tree (borrowed until rig_free) that now has the cluster's metadata.
void rig_observe(struct rig *r, struct ox_meta_memory_tree *tree);
// Stops all brokers. False after a violation.
bool rig_stop_all(struct rig *r);
// Frees a rig whose brokers have stopped.
void rig_free(struct rig *r);
// Sets a configuration key for the brokers that start from now on.
void rig_set(struct rig *r, const char *key, const char *value);
// Records a broken guarantee.
void rig_violation(struct rig *r, const char *format, ...) __attribute__((format(printf, 2, 3)));
// A random number below n.
uint32_t rig_roll(struct rig *r, size_t n);

// Takes one step of the simulation. False after a violation, which reaching `deadline_ns` is too.
bool rig_step(struct rig *r, uint64_t deadline_ns, const char *awaited);
// Runs until the condition holds, or until a violation.
#define RIG_UNTIL(r, condition)                                       \
    for (uint64_t rig_deadline = ox_sim_now((r)->sim) + RIG_LIMIT_NS; \
         !(condition) && rig_step((r), rig_deadline, #condition);)
// Runs for at least this long.
void rig_run(struct rig *r, uint64_t ns);

// Starts a broker that is down. Like a real one, it first ends the session of its predecessor.
void rig_start(struct rig_broker *b);
// Starts the brokers that are down, one after another, and waits until each serves.
void rig_start_all(struct rig *r);
// SIGTERM.
void rig_stop(struct rig_broker *b);
// kill -9. The session lives on until it times out.
void rig_kill(struct rig_broker *b);
// SIGSTOP or SIGCONT.
void rig_freeze(struct rig_broker *b, bool frozen);
// Cuts or restores the connection to the metadata store. Clients and bookies can still be reached.
void rig_cut(struct rig_broker *b, bool cut);
// Takes the metadata store down, or brings it back. No session expires meanwhile, and each gets a full timeout afterwards.
void rig_cut_all(struct rig *r, bool cut);
// The broker's daemon if it is running, neither frozen nor stopping; else NULL.
struct oxbowd *rig_serving(const struct rig_broker *b);

// The stored record of the bundle of RIG_NS that holds a hash; Init if there is none. `range` may be NULL.
const struct bundle_record *rig_record(const struct rig *r, uint32_t hash, struct ox_bundle *range);
// The broker that this record names as Owned, or NULL.
struct rig_broker *rig_owner(struct rig *r, uint32_t hash);
// True if every record is Free, or Owned by a broker that serves.
bool rig_settled(struct rig *r);

// ---- requests.c: what an operator asks of a serving broker

// Each starts a request on broker `via`, for a bundle of RIG_NS.
void rig_transfer(struct rig_broker *via, struct ox_ownership_request *q, struct ox_bundle range, const char *to);
void rig_split(struct rig_broker *via, struct ox_ownership_request *q, struct ox_bundle range, uint32_t boundary);
void rig_drain(struct rig_broker *via, struct ox_ownership_request *q, const char *broker, bool draining);
// Prepares any other operation on a broker.
struct ox_op *rig_op(struct rig_broker *via, struct ox_op *op);
// Waits for an operation and returns its outcome.
enum ox_err rig_wait(struct rig *r, struct ox_op *op);
// Writes a metadata node, or deletes it (NULL).
void rig_put(struct rig *r, const char *path, const char *value);
// Reads a metadata node as JSON; NULL if it does not exist. The caller releases it.
json_t *rig_get(struct rig *r, const char *path);

#endif
