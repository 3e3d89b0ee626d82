// named.h - what nodes say about where ledgers are; for those that look at nodes without opening their log.
#ifndef MLEDGER_NODES_NAMED_H
#define MLEDGER_NODES_NAMED_H

#include "mledger/format/record.h"
#include "mledger/mledger.h"

#define ML_COMPONENT_BUCKET "delayed-index-bucket" // custom metadata "component" of Pulsar's delayed-delivery index

// The path of the node below `parent` that stands for a name, which is encoded. The caller frees it.
char *ml_child_path(const char *parent, const char *name);

// The ledger that a cursor's node names.
struct ml_cursor_ledger {
    int64_t id;        // logical; -1: none, the position is in the node
    int64_t physical;  // in its place
    const char *place; // name; NULL: the bootstrap place. Borrowed from the arena

    const Mldata__ManagedCursorInfo *info; // the whole node, in the arena
};
// Reads a cursor's node; the strings live in the arena. Errors: those of ox_cursor_decode, CORRUPT (an impossible physical id).
enum ox_err ml_cursor_ledger_find(struct ox_arena *arena, struct ox_buf node, struct ml_cursor_ledger *ret) OX_CHECKED;

enum ml_named {
    ML_NOT_NAMED,
    ML_NAMED,
    ML_UNREADABLE, // can't be understood, or has lost a stamp: it may mean this ledger
};
// Whether a log's (cursor false) or a cursor's node names a location. Only what is NOT_NAMED may be deleted.
enum ml_named ml_node_names(const struct ox_ml_factory *f, struct ox_buf node, bool cursor, const char *place,
                            int64_t physical);
// Whether a node has a ledger of this (logical or physical) id; *ret is where it says that one is (place OX_PLACE_UNKNOWN: in none that is known here).
bool ml_node_namesake(const struct ox_ml_factory *f, struct ox_buf node, bool cursor, int64_t id, struct ox_location *ret);

// refs.c
struct ml_ref {
    struct ox_location where;
    const char *component; // static: of a compacted or bucket ledger; NULL: a data or cursor ledger
    bool sealed;           // a sealed data ledger or a copy of one: never a ledger that has just been created
};
struct ml_refs {
    struct ml_ref *items; // sorted; the caller frees it
    size_t count, cap;
};
// The ledgers in registered places that a node references. What cannot be decoded is left out, so absence from this list
// does not permit a delete: ml_node_names decides that.
struct ml_refs ml_node_refs(const struct ox_ml_factory *f, struct ox_buf node, bool cursor);
// True if the list has a ledger with this place and physical id.
bool ml_refs_contain(const struct ml_refs *refs, struct ox_location where);
// True if a cursor property references a ledger of Pulsar's delayed-delivery index.
bool ml_key_is_bucket(const char *key);

#define ML_COMPACTION_CURSOR "__compaction"
// The compacted ledger that the position properties of that cursor reference, or -1.
int64_t ml_compacted_id(Mldata__LongProperty *const *properties, size_t count);

#endif
