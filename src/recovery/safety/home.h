// home.h - DATA/cluster: the cluster that a data directory belongs to, and how far that cluster's metadata had come.
//
// The file has five lines: the instance id, the generation, the URL of the metadata store, the registered bookie clusters
// separated by spaces, and the CRC-32C of those four lines in decimal. A sixth line, if there is one, is the configured
// URL from which the metadata has moved. Later lines are ignored, so a later version can add some. An empty file
// belongs to no cluster, and a damaged one counts as missing. It is replaced atomically.
//
// The generation is a counter in the node /oxbow/generation. A broker raises the node first and its file second, so a
// file that is ahead of the node shows that ZooKeeper went back, even if BookKeeper's metadata went back with it. Only
// shared metadata has this counter: embedded metadata is backed up together with the file.
#ifndef OX_RECOVERY_SAFETY_HOME_H
#define OX_RECOVERY_SAFETY_HOME_H

#include "io/disk/file.h"
#include "io/seq.h"
#include "metastore/update.h"

#define HOME_INSTANCE_PATH "/oxbow/instance" // the id that this cluster's ledgers carry
// The end of every refusal that the loss of embedded metadata can cause.
#define HOME_METADATA_REMEDY                                                                                          \
    "copy only the metadata from a backup and run oxbowd --restore-metadata, which keeps the newer messages (with a " \
    "bucket, --from-bucket needs no backup; see docs/operate/restore.md)"

// What the file says. Zeroed memory belongs to no cluster.
struct home_record {
    char *instance; // NULL: not known
    uint64_t generation;
    char *url;        // NULL: not known
    char *clusters;   // NULL: not known
    char *former_url; // NULL: the metadata has not moved
};
// Parses the file's text into a zeroed record. Errors: CORRUPT.
enum ox_err home_record_parse(struct home_record *record, const char *text) OX_CHECKED;
// Frees the strings and zeroes the record.
void home_record_fini(struct home_record *record);

// Zero it and set the public members, which are borrowed. One call runs at a time.
struct home {
    struct ox_fs *fs;           // public
    const char *dir;            // public: the data directory
    const char *configured_url; // public: of the metadata store
    const char *url;            // public: of the store in use, which differs after a move
    bool shared;                // public: several brokers can use that store
    bool trails;                // public: the file gets a generation only from home_confirm
    struct ox_str *trouble;     // public: gets a sentence if home_open or home_check fails
    char *instance;             // read-only: the id that home_check found in the metadata, or NULL
    bool went_back;             // read-only: home_check found the metadata older than the directory knows it
    uint64_t restored_ms;       // read-only, on PostgreSQL: when the metadata was last restored, as home_check found it
    uint64_t generation;        // read-only: of shared metadata, as last read or written

    // private
    struct home_record record;
    struct ox_seq seq;
    struct ox_op step;
    struct ox_meta *meta;
    struct ox_meta_get get;
    struct ox_meta_update update;
    struct ox_file *file;
    uint64_t file_bytes;
    struct ox_str text;
    size_t text_len;
    struct iovec part;
    ox_step_fn then;
    bool restoring, saved, warned, tried;
};

// Reads the file, before the metadata store is opened. Stored by earlier releases: a directory without it, whose
// cluster is inferred from the other files.
// Errors: CONFLICT (the directory is used with another kind of store), those of the disk.
void home_open(struct home *h, struct ox_op *op);
// The URL to which the configured store's metadata has moved, if the file knows one. Borrowed until the next call.
const char *home_find_successor(const struct home *h);
// Appends to `trouble` how to use the configured store again after the metadata has moved from it.
void home_explain_return(const struct home *h);
// What to do after this error of the metadata store: a restore if embedded metadata is damaged, or else `otherwise`.
const char *home_advice(const struct home *h, enum ox_err err, const char *otherwise);
// True if the file on the disk names the store in use.
bool home_is_current(const struct home *h);
// Checks that the metadata is the directory's cluster and, unless `restoring`, is not older than the directory knows
// it. It writes nothing. Errors: CONFLICT, those of the metadata store.
void home_check(struct home *h, struct ox_op *op, struct ox_meta *meta, bool restoring);
// Ties the directory to this instance and advances the generation. With `restoring`, the new generation exceeds that of
// every directory; otherwise a node that went back makes it declare the metadata stale. A file that cannot be written
// is only logged. Errors: CONFLICT, those of the metadata store.
void home_advance(struct home *h, struct ox_op *op, struct ox_meta *meta, const char *instance, bool restoring);
// Saves the generation of the last home_advance, after every storage has advanced too. With `trails`, a file that is
// ahead of the metadata thus proves that a storage which is not ahead comes from a backup. op ends with OK.
void home_confirm(struct home *h, struct ox_op *op);
// Sets the names of the registered bookie clusters, which the next home_advance saves.
void home_set_clusters(struct home *h, const char *names);
// The names as they were last set or saved, or NULL. Borrowed until they are set.
const char *home_clusters(const struct home *h);
// Makes the directory refuse shared metadata until that has been restored on purpose. op ends with OK.
void home_distrust(struct home *h, struct ox_op *op);
// Frees what it holds. Has no effect on a zeroed struct.
void home_fini(struct home *h);

#endif
