// rig.h - for tests: brokers that share a simulated bucket and metadata store, and calls that wait for their outcome.
#ifndef LEDGER_BUCKET_RIG_H
#define LEDGER_BUCKET_RIG_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "ledger/bucket/bucket_place.h"
#include "ledger/bucket/rebuild.h"
#include "metastore/memory.h"
#include "sim/bucket/sim_bucket.h"

#define RIG_CLIENTS 3

struct rig {
    struct ox_sim *sim;
    struct ox_sim_bucket *bucket;
    struct ox_sim_bucket_faults *faults; // of the bucket
    struct ox_sim_bucket_counts *counts; // likewise
    struct ox_meta_memory_tree *tree;
    struct ox_bucket_place_params params;      // public: for later connects
    struct ox_meta_memory_faults *meta_faults; // public: for later connects
    struct ox_fast_writes fast;                // public: of all clients, after rig_use_rows
    struct ox_sim_node *nodes[RIG_CLIENTS];
    struct ox_meta *metas[RIG_CLIENTS];   // NULL: not connected
    struct ox_place *places[RIG_CLIENTS]; // likewise
    struct ox_kv owner;
    char key[OX_BUCKET_KEY_BYTES_MAX + 1]; // of the last rig_key
    char why[OX_BUCKET_PLACE_WHY_BYTES];   // of the last connect
};

// Starts an empty bucket and metadata store, without connecting a client.
void rig_init(struct rig *r, uint64_t seed);
// Releases all handles and frees everything. It asserts that no key was ever given other bytes.
void rig_fini(struct rig *r);
// A cmocka test whose state is a new rig with seed 1.
#define RIG_TEST(test) cmocka_unit_test_setup_teardown(test, rig_setup, rig_teardown)
// The two halves of RIG_TEST.
int rig_setup(void **state);
int rig_teardown(void **state);

// Gives the metadata store a table of rows, and switches fast writes on for later connects.
void rig_use_rows(struct rig *r);
// Starts to open the client's place, with a new metadata session.
void rig_start_connect(struct rig *r, size_t client, struct ox_bucket_place_open *op);
// Waits for that open.
enum ox_err rig_await_connect(struct rig *r, size_t client, struct ox_bucket_place_open *op);
// Both of these.
enum ox_err rig_connect(struct rig *r, size_t client);
// Releases the client's handles, and closes its place and its session.
void rig_disconnect(struct rig *r, size_t client);
// Kills the client's process unless it is dead, frees it and restarts its node. Its session then expires.
void rig_crash(struct rig *r, size_t client);
// The client's place; it connects if necessary.
struct ox_place *rig_place(struct rig *r, size_t client);
// Lets the client do the leader's upkeep for a span of time.
void rig_lead(struct rig *r, size_t client, uint64_t ns);

// The payload of an entry: its size and bytes follow from the ids. The caller owns one reference.
struct ox_buf rig_payload(int64_t ledger, int64_t entry);
// Starts the append of that payload; a->parts[0] is the caller's to give back.
void rig_start_append(struct ox_ledger *l, struct ox_append *a, int64_t entry, ox_op_fn done);
// Asserts that a read returned those payloads, and frees them.
void rig_check_read(int64_t ledger, struct ox_read *read);

// Calls that wait.
enum ox_err rig_create(struct rig *r, size_t client, int64_t id, bool bulk, struct ox_ledger **ret);
enum ox_err rig_open(struct rig *r, size_t client, int64_t id, enum ox_open_mode mode, struct ox_ledger **ret);
// Appends `count` entries at once, after the last confirmed one, and returns the outcome of the last.
enum ox_err rig_append(struct rig *r, struct ox_ledger *l, size_t count);
enum ox_err rig_close(struct rig *r, struct ox_ledger *l);
enum ox_err rig_delete(struct rig *r, size_t client, int64_t id);
// Reads and checks all confirmed entries. r->why says where a read failed.
enum ox_err rig_read_all(struct rig *r, struct ox_ledger *l);
// Recovers a ledger, reads it whole and releases it. Returns the number of its entries. Both calls must succeed.
int64_t rig_verify(struct rig *r, size_t client, int64_t id);
// Creates a ledger, and appends `objects` times ten entries, each time in a journal object of their own.
struct ox_ledger *rig_write(struct rig *r, size_t client, int64_t id, size_t objects);
// Writes and closes a bulk ledger.
void rig_write_bulk(struct rig *r, size_t client, int64_t id, size_t entries);
// The key at `index` among those that begin with `prefix`, which must exist. Valid until the next call.
const char *rig_key(struct rig *r, const char *prefix, size_t index);
// Raises the mark of the instance "ours". A value of 0 reads it.
void rig_mark(struct rig *r, size_t client, uint64_t value);
// Lets a day pass, and then lets the client lead until it has swept the bucket.
void rig_sweep(struct rig *r, size_t client);
// Starts the plan of a rebuild. The caller has set its inputs.
void rig_start_rebuild(struct rig *r, size_t client, struct ox_rebuild *op);
// Waits for that plan, and applies it if it has taken the bucket over.
enum ox_err rig_await_rebuild(struct rig *r, struct ox_rebuild *op);
// Both of these. Without a takeover, it asserts that no node and no object is written.
enum ox_err rig_rebuild(struct rig *r, size_t client, struct ox_rebuild *op);
// How many metadata nodes have this text in their path.
size_t rig_count_nodes(struct rig *r, const char *text);

#endif
