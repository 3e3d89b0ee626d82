// intent.h - nodes that say "this schema ledger may exist although no locator references it".
//
// An intent is created, with version 0, before its ledger. The commit that references the ledger deletes the intent
// atomically and requires version 0. Raising the version therefore fences the writer, even one that is only frozen.
// A commit that drops a ledger creates its intent atomically.
#ifndef SCHEMA_STORE_INTENT_H
#define SCHEMA_STORE_INTENT_H

#include "schema/store/store.h"

struct intent {
    struct ox_link link;
    char *id;    // of the schema
    char *place; // by name, because it need not be registered here
    int64_t physical;
    char *token; // tells the ledger being written from any other with its id; NULL: the ledger was dropped
    char *path;
    struct ox_buf value;
    int64_t version; // of the node, or OX_META_ANY if that is not known
};

// An intent in memory. The strings are copied, and token may be NULL.
struct intent *intent_new(const char *id, const char *place, int64_t physical, const char *token);
// Frees an intent that is in no list.
void intent_free(struct intent *i);
// Fences the intent, deletes its ledger unless the locator references it, and deletes the intent.
// Errors: CORRUPT (the locator), and those of the place and the metadata store. The intent then stays.
void intent_resolve(const struct ox_schema_store *store, struct ox_op *op, struct intent *give_intent);

#endif
