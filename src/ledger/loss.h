// loss.h - what a plan cannot bring back. A bucket's rebuild, a restore and give-up decide on these values, and put
// them into words only to print them.
#ifndef LEDGER_LOSS_H
#define LEDGER_LOSS_H

#include "base/mem.h"

enum loss_kind {
    // Any topic may have gone on unseen. These have no holder.
    LOSS_CLUSTERS_CLOSED,
    LOSS_CLUSTER_UNKNOWN, // the backup lacks it
    LOSS_CLUSTER_UNMOVED, // it may have been restored with the metadata
    LOSS_CLUSTER_MISSED,  // brokers may have run without a storage that this restore registers
    LOSS_ENDS_UNKNOWN,    // the offsets of all topics jump, because of the above or a lost journal object
    // Of a bucket. These have no holder either, and the first two may have held entries of any ledger.
    LOSS_JOURNAL_OBJECT,
    LOSS_JOURNAL_ROWS,
    LOSS_JOURNAL_FORKED, // two metadata stores have used it
    LOSS_JOURNAL_OLDER,  // than its node, so a trim is taken back
    LOSS_NODE_UNDECODABLE,
    LOSS_NODE_CONTESTED,  // two ledgers have had its id
    LOSS_NODE_UNNAMED,    // nothing names the ledger's topic
    LOSS_NODE_INCOMPLETE, // the bucket lacks some of the ledger's entries
    // Of a topic.
    LOSS_RECORD_UNUSABLE,
    LOSS_LEDGER_MISSING,
    LOSS_LEDGER_UNRECOVERED,
    LOSS_ENTRIES,          // of a data ledger
    LOSS_LEDGER_WENT_BACK, // it was open, and its storage comes from a backup
    LOSS_LEDGER_SHORT,     // it was open, and rows of its journal may be lost
    LOSS_LEDGER_TAIL,      // it is open, and its last entry is damaged
    LOSS_LEDGER_BYPASSED,  // it fits nowhere in the record
    LOSS_LEDGER_REPLACED,  // a newer log has the topic's name, and no deletion names this ledger; also of a schema
    LOSS_NEWER_MISSING,    // a ledger that was written after the backup
    LOSS_NEWER_UNRECOVERED,
    LOSS_NEWER_OVERLAPS, // it uses Kafka offsets again
    LOSS_HORIZON,        // the ledger up to which the topic is compacted
    LOSS_COMPACTED,
    LOSS_COMPACTED_ENTRIES,
    LOSS_COMPACTION_USED,   // its ledger may be unfinished, and replaces the one before it
    LOSS_COMPACTION_UNUSED, // likewise, but the one before it stays
    // Of a schema.
    LOSS_SCHEMA_UNDECODABLE,
    LOSS_SCHEMA_MISSING,
    LOSS_SCHEMA_NEWER,
};

// It owns no memory. Members that do not apply to its kind are zero.
struct loss {
    enum loss_kind kind;
    const char *holder; // the topic's log or the schema; in a restore, the path of its node
    int64_t ledger, version;
    int64_t count;       // entries or versions
    int64_t first, last; // entries or offsets
    uint32_t place;
    uint32_t object; // of the journal
    uint64_t journal;
    const char *clusters; // the unknown storage, or the closed ones as the router describes them
};

// Zeroed memory is an empty list. Its owner frees `items`.
struct losses {
    struct loss *items;
    size_t count, cap;
};
// Appends a loss.
static inline void losses_add(struct losses *all, struct loss loss)
{
    *OX_APPEND(all->items, all->count, all->cap) = loss;
}

#endif
