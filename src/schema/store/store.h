// store.h - reads and changes locators and schema ledgers. Schemas have no owner: any broker may do this at any time.
//
// A change is a transaction: ox_schema_txn_begin reads the locator, ox_schema_txn_write writes new ledgers, the caller
// edits the locator in memory, and ox_schema_txn_commit stores it. Every ledger is referenced by a locator or by an
// intent (intent.h) at all times, so a crash leaks nothing.
#ifndef SCHEMA_STORE_STORE_H
#define SCHEMA_STORE_STORE_H

#include "base/log/log.h"
#include "io/seq.h"
#include "ledger/router.h"
#include "metastore/metastore.h"
#include "schema/store/locator.h"

#define OX_SCHEMA_COMPONENT "schema"               // the custom metadata "component" of a schema ledger
#define OX_SCHEMA_ID_KEY "pulsar/schemaId"         // the custom metadata that names its schema
#define OX_SCHEMA_VERSION_KEY "OxbowSchemaVersion" // the custom metadata from ox_locator_item_label, for a restore
#define OX_SCHEMA_TXN_LEDGERS 256U                 // how many ledgers one transaction should add or drop at most

// The environment. It has no state, so each user may fill in its own. Everything is borrowed.
struct ox_schema_store {
    struct ox_loop *loop;
    struct ox_log *log;
    struct ox_meta *meta;
    struct ox_router *router;
    const bool *stamps;           // new versions are stamped even in the bootstrap place
    const bool *guards;           // locators that Pulsar would misread are stored in the guarded form
    const uint32_t *pulsar_place; // where Pulsar looks for ledgers
    const char *instance;         // for OX_INSTANCE_KEY, or NULL
};

// Adds the custom metadata that every ledger of a schema carries to ret. token is that of an intent, or NULL.
void ox_schema_owner(const char *id, const char *token, struct ox_kv *ret);
// Where an item's primary ledger is. The place is UINT32_MAX, for which every call answers NO_PLACE, if it is unknown.
struct ox_location ox_schema_locate(const struct ox_schema_store *store, const struct ox_locator_item *item);

// Reads an item's entry into *ret, which the caller then owns, from a copy if the primary is unreadable. A ledger that
// was never closed is recovered first. `id` is borrowed until op finishes. Errors: those of ox_sealed_open.
void ox_schema_item_read(const struct ox_schema_store *store, struct ox_op *op, const char *id,
                         const struct ox_locator_item *item, struct ox_buf *ret);

// Zeroed memory is ready for ox_schema_txn_begin. One call runs at a time.
struct ox_schema_txn {
    struct ox_locator locator;           // public: empty if the schema does not exist
    struct ox_copies abandoned;          // public: more ledgers for the commit to drop, which were never referenced
    char label[OX_SCHEMA_LABEL_BYTES];   // public: OX_SCHEMA_VERSION_KEY of the ledger that is written next, or empty
    int purpose;                         // public: 0, or OX_META_HOUSEKEEPING if no user has asked for the deletion
    struct ox_meta_dropped dropped;      // public: as in struct ox_meta_step
    struct ox_buf stored;                // read-only: the node's value when it was read
    char *id;                            // read-only
    const struct ox_schema_store *store; // read-only
    int64_t version, generation;         // private: the versions of the two nodes that were read
    struct ox_list intents;              // private: struct intent, for the ledgers written or dropped
};

// Reads the locator of a schema ("tenant/namespace/encoded topic", copied), replacing what an earlier begin has read.
// Errors: CORRUPT, and those of the metadata store.
void ox_schema_txn_begin(const struct ox_schema_store *store, struct ox_schema_txn *t, struct ox_op *op, const char *id);
// Writes a closed ledger with one entry (referenced) in where->place, and stores its id in *where. Whatever the
// outcome, a commit or an abort must follow. Errors: those of the place and the metadata store.
void ox_schema_txn_write(struct ox_schema_txn *t, struct ox_op *op, struct ox_location *where, struct ox_buf entry);
// Stores t->locator with one compare-and-set; an empty locator deletes the node. Then it deletes the ledgers that the
// locator no longer references and the written ones that it never did, or leaves them to ox_schema_sweep.
// Errors: BAD_VERSION (begin again), UNKNOWN_OUTCOME (begin again to find out), and those of the metadata store.
void ox_schema_txn_commit(struct ox_schema_txn *t, struct ox_op *op);
// Deletes the ledgers that were written, or leaves them to ox_schema_sweep. It never fails.
void ox_schema_txn_abort(struct ox_schema_txn *t, struct ox_op *op);
// Frees the transaction and zeroes it.
void ox_schema_txn_fini(struct ox_schema_txn *t);

// Deletes the unreferenced schema ledgers of a place. Ledgers whose write began after `before_ms` (wall time) are
// skipped. Sweeping one too early is safe, but makes its commit fail. The sweep ends early once *stop (may be NULL) is
// true. Errors: the first of the place or the metadata store.
void ox_schema_sweep(const struct ox_schema_store *store, struct ox_op *op, uint32_t place, uint64_t before_ms,
                     const bool *stop);
// The path, to be freed, of the node that has one child for each schema ledger being written or deleted in a place.
char *ox_schema_intents_path(const char *place);

#endif
