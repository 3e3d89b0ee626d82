// site.h - a whole storage that a test can stop, damage, back up, restore and read without the broker.
#ifndef TESTS_SIM_DISASTER_SITE_H
#define TESTS_SIM_DISASTER_SITE_H

#include "../cluster/rig.h"

#define SITES 2U
#define STRIKES_MAX 4U

// A ledger as it is stored.
struct stored_ledger {
    int64_t id;
    uint64_t nonce; // in a bucket
    bool is_open;   // on bookies
    struct ox_kv custom;
    struct ox_buf *entries; // a damaged or missing entry is empty
    size_t count;
    size_t in_rows; // so many of them were found in rows of the metadata store
};

// All ledgers of a site. Zeroed memory is an empty list.
struct stored_ledgers {
    struct stored_ledger *items;
    size_t count;
    bool needs_rows; // the node or the notes of a journal show an open phase of fast writes
};

enum site_state {
    SITE_UP,
    SITE_DOWN, // it may return with its data
    SITE_GONE, // it will not
};

// Members are read-only unless they say otherwise.
struct site {
    const struct site_ops *ops;
    struct rig *rig;
    const char *name; // as it is registered
    char uri[80];
    enum site_state state;
    bool has_backup;
    bool outdated; // public: it was restored, and the brokers refuse it until the metadata is restored too

    struct ox_sim_cluster *bookies, *saved_bookies; // of a BookKeeper cluster
    struct ox_memory_table *table, *saved_table;    // of an embedded store, which is on the first broker's disk
    struct ox_sim_bucket *bucket, *saved_bucket;    // of a bucket, like the next two
    struct ox_meta_memory_tree *replaced[STRIKES_MAX + 1];
    size_t replaced_count;
};

struct site_ops {
    // Appends every ledger to `ret`, whatever the site's state. No virtual time passes.
    void (*scan)(struct site *s, struct stored_ledgers *ret);
    // Stops the site or starts it again. Stopping an embedded store kills its broker, and removes its files if it is gone.
    void (*set_down)(struct site *s, bool down);
    // Flips a bit in every replica of an intact entry. A bucket may damage or lose the whole object instead.
    void (*damage)(struct site *s, const struct stored_ledger *ledger, size_t entry);
    // Takes a backup.
    void (*save)(struct site *s);
    // Puts the backup in place of the site, which is down.
    void (*restore)(struct site *s);
    void (*fini)(struct site *s);
};

// Prepares the rig's BookKeeper cluster of this name and index as a site.
void site_init_bookies(struct site *s, struct rig *r, const char *name, size_t index);
// Removes an entry from all bookies.
void site_remove_entry(struct site *s, int64_t ledger, size_t entry);
// Deletes a ledger from BookKeeper, as its shell does.
void site_remove_ledger(struct site *s, const struct stored_ledger *ledger);
// Prepares an embedded store in the directory /NAME as a site.
void site_init_disk(struct site *s, struct rig *r, const char *name);
// Adds the rig's bucket as a site.
void site_init_bucket(struct site *s, struct rig *r, const char *name);
// True if the site is a bucket that is up, and the broker is repacking a group of ledgers in it.
bool site_is_repacking(const struct site *s, const struct rig_broker *b);
// To be called before the metadata goes back in time. A bucket's ledgers are described there, and its scans go on
// finding the entries that only the present metadata locates. Other sites are not affected.
void site_remember_metadata(struct site *s);
// Undoes all but the first `keep` of those calls, once the metadata must locate every entry again.
void site_forget_metadata(struct site *s, size_t keep);
// The source of the embedded stores' ledger tables, for the rig. `sites` is borrowed.
struct ox_table_source site_tables(struct site sites[SITES]);

// Appends a ledger without entries. The result is borrowed until the next one is appended.
struct stored_ledger *stored_add_ledger(struct stored_ledgers *all, int64_t id);
// Appends an entry to a ledger.
void stored_add_entry(struct stored_ledger *ledger, struct ox_buf give_bytes);
// Frees the ledgers; the list is then empty.
void stored_fini(struct stored_ledgers *all);

#endif
