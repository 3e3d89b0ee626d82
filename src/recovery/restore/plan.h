// plan.h - turns the evidence about a topic or schema into new nodes and losses. Nothing here does I/O.
#ifndef OX_RECOVERY_RESTORE_PLAN_H
#define OX_RECOVERY_RESTORE_PLAN_H

#include "recovery/restore/evidence.h"

enum loss_kind {
    // Any topic may have gone on unseen. These have no holder.
    LOSS_CLUSTERS_CLOSED,
    LOSS_CLUSTER_UNKNOWN, // the backup lacks it
    LOSS_CLUSTER_UNMOVED, // it may have been restored with the metadata
    LOSS_BUCKET_MISSED,   // brokers may have run without a bucket that this restore registers
    LOSS_ENDS_UNKNOWN,    // the offsets of all topics jump, because of the above or a lost journal object
    // Of a bucket. It has no holder either.
    LOSS_IN_BUCKET,
    // Of a topic.
    LOSS_RECORD_UNUSABLE,
    LOSS_LEDGER_MISSING,
    LOSS_LEDGER_UNRECOVERED,
    LOSS_ENTRIES,          // of a data ledger
    LOSS_LEDGER_WENT_BACK, // it was open, and its storage comes from a backup
    LOSS_LEDGER_SHORT,     // it was open, and rows of its journal may be lost
    LOSS_LEDGER_BYPASSED,  // it fits nowhere in the record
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
// Something that a restore cannot bring back. Members that do not apply to its kind are zero.
struct loss {
    enum loss_kind kind;
    const struct holder *holder;
    int64_t ledger, version;
    int64_t count;       // entries or versions
    int64_t first, last; // entries or offsets
    uint32_t place;
    char *clusters;                   // owned: the unknown storage, or the closed ones as the router describes them
    const struct ox_kv_pair *finding; // borrowed from a rebuild: what is lost, and why
};

// What is to be done about one topic or schema.
struct change {
    const struct holder *holder;
    struct nodes writes;  // in the order in which they must be stored; none equals the stored node
    bool created;         // the topic was created after the backup, perhaps in place of a former one
    const char *topic_id; // of such a topic, as Kafka knows it; or NULL
    bool gained;          // it has messages that were written after the backup
    bool needs_hold;      // its settings may be out of date, so it gets a subscription that holds its messages
};

// It borrows from the evidence. Zeroed memory is an empty plan.
struct restore_plan {
    struct change *changes;
    size_t change_count, change_cap;
    struct loss *losses;
    size_t loss_count, loss_cap;
    struct ox_ranges needless; // physical ids of topics' ledgers that no reader needs, so that damage in them is no loss
    size_t adopted;            // data ledgers with entries that were created after the backup
    int64_t highest_id;        // of the ledgers that the records name
};

// Adds what a topic needs. Planning again on the resulting nodes writes nothing.
void restore_plan_topic(struct restore_plan *p, const struct evidence *e, const struct holder *h);
// Likewise for a schema.
void restore_plan_schema(struct restore_plan *p, const struct evidence *e, const struct holder *h);
// Adds a loss, and takes its text over.
void restore_plan_lose(struct restore_plan *p, struct loss loss);
// Frees it; it is then empty.
void restore_plan_fini(struct restore_plan *p);

#endif
