// holdings.h - every stored ledger of every site at one moment, and what the metadata says of it.
#ifndef TESTS_SIM_DISASTER_HOLDINGS_H
#define TESTS_SIM_DISASTER_HOLDINGS_H

#include "mledger/format/gaps.h"
#include "site.h"

enum ledger_kind {
    LEDGER_DATA,
    LEDGER_COMPACTED,
    LEDGER_CURSOR,
    LEDGER_SCHEMA,
    LEDGER_POLICY,
    LEDGER_STATE,
    LEDGER_KINDS
};

struct holding {
    const struct site *site;
    const struct stored_ledger *stored;
    enum ledger_kind kind;
    const char *owner;       // the name of its log or schema, or ""; borrowed from `stored`
    int64_t logical;         // the id under which its owner knows it
    bool named;              // the metadata references it, as a primary or as a retained copy
    bool verified;           // it is a primary whose digest is on record
    bool whole;              // it has every entry, undamaged
    bool copy;               // a move has written it
    struct ox_gaps given_up; // the entries of its log that readers pass over, if the record lists it as data
    // Of a compacted ledger that the record lists:
    int64_t compacted_id;  // its logical id; otherwise -1
    int64_t newest_in_use; // the newest such id in the intact positions of the topic's compaction cursor, or -1
    bool is_finished;      // the record says that it is closed
    bool cursor_whole;     // all of those positions are intact
};

struct holdings {
    struct holding *ledgers;
    size_t count;
    struct stored_ledgers stored[SITES];
    bool registered[SITES];
};

// Reads the sites and the metadata. No virtual time passes.
void holdings_read(struct holdings *ret, struct site sites[SITES]);
// Tells which sites a tree of metadata has registered.
void holdings_read_registry(bool ret[SITES], const struct ox_meta_memory_tree *tree);
// Frees them; the list is then empty.
void holdings_fini(struct holdings *s);
// The name of a kind of ledger.
const char *ledger_kind_name(enum ledger_kind kind);

#endif
