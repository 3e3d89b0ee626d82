// undo_int.h - what the files of this folder share.
#ifndef BROKER_UNDO_UNDO_INT_H
#define BROKER_UNDO_UNDO_INT_H

#include "base/encoding/json.h"
#include "broker/undo/undo.h"
#include "metastore/subtree.h"

// What space.c knows about one storage.
struct undo_storage {
    uint64_t live, live_ns;     // its live bytes, and when they were noted
    uint64_t growth;            // of those before that, in bytes per second
    uint64_t purged, purged_ns; // the bytes that have given way, and when the last did
    uint64_t resume_ns;         // nothing is searched for before this time, unless producers wait
    uint64_t searched_ns;       // the last search has considered all entries from before this time
};

struct undo_space {
    struct ox_timer timer;
    struct undo_storage *storages; // by the index in the router
    size_t count, cap;
    bool is_purging;
    uint64_t unchecked;   // the bytes that may be appended before the next check
    struct ox_timer hold; // runs while producers wait
    uint64_t hold_ns;     // since when they do
};

// The shard's part.
struct ox_undo {
    struct ox_shard *shard;
    struct undo_kind {
        const struct ox_undo_handler *handler; // or NULL
        void *context;
    } kinds[OX_UNDO_KIND_COUNT];
    json_t *running; // an object whose names are the ids that this broker is undoing or purging
    json_t *sizes;   // by id: the sums of the parts of large deleted topics (list.c)
    json_t *names;   // by id: the original topic, a zero byte and the subject, for lists with a filter (list.c)

    struct authors *authors; // the write of OX_UNDO_AUTHORS_PATH that is under way, or NULL (limits.c)

    // The review, which only the leader runs.
    struct ox_shard_listener listener;
    struct subtree entries;
    struct ox_timer timer; // until the next review
    uint64_t due_ns;       // when that timer fires
    uint64_t pause_ns;     // between a change of the list and its review
    json_t *ahead;         // by id and end: when the last review's entries from the future were first seen, in ns
    bool is_following, is_reviewing;
    bool is_outdated; // the list has changed during the review
    struct ox_metric bytes;
    struct undo_space space;
};

// The path of an entry's node, or with `part` of that part's. The caller frees it.
char *undo_dup_path(const char *id, const char *part);
// The JSON of a node that was read, or NULL after any error. It releases the read's value, and the caller the result.
json_t *undo_take_node(struct ox_meta_get *get);
// The full name of a partition of an entry's topic, or with -1 of that topic. The caller frees it.
char *undo_dup_partition(const struct ox_undo_entry *entry, json_int_t partition);
// Appends the pairs of a log line about an entry. `who` may be NULL.
void undo_describe(struct ox_str *out, const struct ox_undo_entry *entry, const char *who);

// What a broker asks the owner of a part's partition to do. It answers {"kept", "refused", "message"}.
#define UNDO_ACTION_CHECK "check"     // only answer
#define UNDO_ACTION_UNDO "undo"       // lower the floor and call the handler
#define UNDO_ACTION_RELEASE "release" // end the keep
// What it asks all brokers. The one that is undoing or purging the entry answers [true].
#define UNDO_ACTION_FIND "find"

// True if a part keeps ledgers.
static inline bool undo_part_keeps(const json_t *part)
{
    return json_is_integer(json_object_get(part, "keeps"));
}

// Makes the entries that name a deleted topic, and are older than its deletion, name the topic that it has come back as.
// The arguments are borrowed until `op` is done. Errors: those of the metadata store.
void undo_follow_topic(struct ox_shard *sh, struct ox_op *op, const struct ox_undo_entry *deletion, const char *restored);
// Removes an entry that is UNDONE or PURGING with its parts, and its series if that ends with it. It is borrowed until
// `op` is done. Errors: those of the metadata store.
void undo_remove(struct ox_shard *sh, struct ox_op *op, const struct ox_undo_entry *entry);
// Like ox_undo_end, for the leader. It fails with BUSY if the entry's node has changed since `listed` was read.
void undo_end_listed(struct ox_shard *sh, struct ox_undo_end *end, const struct ox_undo_entry *listed);
// Prepares undo->space.
void undo_space_init(struct ox_undo *undo);
// Starts or stops checking whether entries must give way. The leader checks while there are any.
void undo_space_watch(struct ox_undo *undo, bool is_on);
// True if the storage that a topic writes to refuses producers for lack of space, or is about to.
bool undo_space_is_exhausted(const struct ox_shard *sh, const struct ox_topic_name *topic);
// True if an undo that has stopped halfway must be finished, because it has left something that clients cannot use.
static inline bool undo_must_finish(enum ox_undo_kind kind)
{
    return kind == OX_UNDO_TOPIC || kind == OX_UNDO_NAMESPACE;
}

#endif
