// update.h - reads a node, lets the caller change it, and writes it back with compare-and-set.
//
// If another writer came first, the update starts again from the read. The write is settled (settle.h). A write whose
// answer was lost, and that another writer has replaced since, also counts as a conflict. The change can therefore see
// its own earlier effect, and must be safe to repeat.
#ifndef METASTORE_UPDATE_H
#define METASTORE_UPDATE_H

#include "metastore/metastore.h"

struct ox_meta_update;

// Decides what to do with the node, once for each attempt. It returns the result of ox_meta_update_put or
// ox_meta_update_delete, OX_OK to write nothing, or an error that ends the update.
typedef enum ox_err (*ox_meta_change_fn)(struct ox_meta_update *u);

// Errors: that of the change, BAD_VERSION (attempts_max conflicts), and those of a read and a settled write.
struct ox_meta_update {
    struct ox_op op;
    unsigned attempts_max;    // public: 0 repeats after every conflict
    int flags;                // public: enum ox_meta_flags, for a node that is created
    bool exists;              // read-only: the node existed at the last read
    struct ox_buf value;      // read-only, valid only during the change: what was read; empty if there is no node
    struct ox_meta_stat stat; // read-only: of what was read, then of what was put. Without a node: OX_META_ABSENT
    bool written;             // result: the update ended with a put or a delete
    char *path;               // read-only while pending

    struct ox_meta *meta;     // private
    ox_meta_change_fn change; // private
    unsigned attempts;        // private
    union {                   // private
        struct ox_meta_get get;
        struct ox_meta_put put;
        struct ox_meta_del del;
    };
};

// Starts an update. u->op must be initialised, and the path is copied. The store must stay open until it is done.
void ox_meta_update(struct ox_meta *meta, struct ox_meta_update *u, const char *path, ox_meta_change_fn change);
// For the change: creates the node or replaces its value. Returns OX_OK.
enum ox_err ox_meta_update_put(struct ox_meta_update *u, struct ox_buf give_value) OX_CHECKED;
// For the change: deletes the node, which must exist. Returns OX_OK.
enum ox_err ox_meta_update_delete(struct ox_meta_update *u) OX_CHECKED;

#endif
