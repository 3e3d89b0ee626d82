// partition_int.h - what the files of a partition share.
#ifndef KAFKA_LOG_PARTITION_PARTITION_INT_H
#define KAFKA_LOG_PARTITION_PARTITION_INT_H

#include "base/pool.h"
#include "broker/compaction/cleaner.h"
#include "broker/core/hooks.h"
#include "broker/deletion/limit.h"
#include "broker/undo/limits.h"
#include "io/age.h"
#include "io/gate.h"
#include "kafka/log/config.h"
#include "kafka/log/lowered_default.h"
#include "kafka/log/state/state.h"
#include "mledger/kept.h"
#include "mledger/observer.h"
#include "mledger/replay.h"

struct ox_schema_check;

#define READ_HINTS 8
#define CHECK_MS_MAX 300000  // Kafka's log.retention.check.interval.ms
#define CONFIG_READ_WORK 30U // see io/gate.h

// A reader's place in the log: the entry at or after `pos` starts at or after `offset`.
struct bookmark {
    int64_t offset;
    struct ox_pos pos;
};

// The size of a range of offsets. Offsets that compaction has emptied count as records too.
struct extent {
    int64_t records, bytes;
};

// What the partitions of a shard share.
struct partition_feature {
    struct ox_shard *shard;
    struct ox_validator *validator;
    struct ox_schema_lookups *lookups;
    struct ox_metric invalid; // batches and messages that schema validation has refused
    struct ox_pool writes;
    struct ox_map unloaded; // the queue of partition_load_later
    struct ox_timer pause;
    unsigned loading;
    uint64_t ahead_bytes;               // reserved by reads ahead
    uint64_t ahead_bytes_max;           // 0 before the first of them
    uint32_t ignored;                   // the ignored policies that have been logged
    ox_partition_needed_fn needed_from; // may be NULL
    void *needed_context;
    ox_partition_lowered_fn lowered; // may be NULL
    void *lowered_context;
    struct {
        struct ox_metric used, limit; // in producers, each counted once for each partition
        struct ox_metric refusals;
        uint64_t next_sweep_ns;
        struct ox_gate gate; // for the work in proportion to a partition's producers: expiry and snapshots
    } room;
    struct ox_gate upkeep;      // for checks and reads of configs, which many partitions begin together
    struct ox_metric suspended; // the partitions with reported.long_wait
};

// How far Kafka clients have come with a partition. It only rises.
enum partition_use {
    USE_NONE,   // they have only looked at it
    USE_BEGUN,  // its rules are in force, and the next snapshot says so
    USE_STORED, // every later owner knows
};

struct partition {
    struct ox_partition pub;
    struct ox_ml_observer observer;
    struct log_state state;
    struct log_config config;
    enum partition_use use;
    bool configuring;       // its configs are being written to the log's record
    bool ready;             // it is recovered, and the log has a snapshot
    struct ox_list openers; // operations that wait for that
    struct ox_list watches;
    uint64_t used_ns;              // when a client last used it; 0: never
    bool held;                     // ox_partition_hold
    uint32_t producers_counted;    // its part of partition_feature.room.used
    struct ox_ticket expiry;       // at partition_feature.room.gate
    struct truncation *truncation; // that has closed the topic, or NULL

    struct ox_partition_last_cut last_cut; // before this load: every truncation closes the topic
    int64_t undone;                        // how often an undo has lowered the log start offset

    struct {
        int64_t ms, bytes; // in force now; negative: no limit
    } retention;
    struct {
        struct ox_limits former; // the retention under which it has last deleted, or a higher present one
        bool retention;          // the present one keeps less
        bool policy;             // that is because cleanup.policy has gained "delete"
        bool compaction;         // it was switched on, and waits
    } lowered;
    struct {
        struct ox_list waiting; // of struct write: not yet handed to the log
        struct ox_list sent;    // of struct write: not yet acknowledged
        int64_t gap;            // offsets that those skip
        uint64_t last_request;  // of the latest append
        unsigned paused;        // reads of the config that appends wait for
        bool pumping, again;
        uint64_t quiet_until_ns; // the log names no further refusal of schema validation before then
        bool bypassed;           // the log has said that Pulsar's messages bypass the configs
    } writes;
    struct {
        bool wait;      // for a source's configs
        bool long_wait; // that has lasted an hour
        bool delay;     // of a Pulsar message, which Kafka consumers ignore
        bool compacted; // a read that was refused because it would lack compacted keys
        bool lowered_default;
    } reported;
    struct {
        struct bookmark hints[READ_HINTS]; // where recent reads ended
        unsigned next_hint;
        struct ox_list ahead;
        struct ox_map lookups; // of next_record.c
        uint64_t pruned; // counts the aborted transactions that were forgotten, and the falls of the log start offset
    } reads;
    struct {
        uint64_t gaps_added;    // of the log, when the spans last took all its gaps into account
        struct ox_list waiters; // operations that wait for that
        uint64_t splits;        // of spans, since the partition was loaded; each may move offsets up
        bool running;
    } aligned;
    struct {
        struct ox_pos last;     // state.last in the stored snapshot
        int64_t start;          // state.start in it, or what a trim has made of that
        int64_t generation;     // of the stored snapshot or of a later attempt
        uint64_t due_bytes;     // pub.bytes at which the next one is due
        uint64_t bytes;         // of the last one
        struct ox_list waiters; // operations that wait for the next one
        bool has_parts;         // there may be nodes with parts of a snapshot
        bool truncates;         // the next one also drops the entries after state.last
        bool deletes;           // the next one has a log start offset that a user has raised
        bool running, wanted;
        struct ox_ml_replay replay;
    } saved;
    struct {
        struct ox_timer timer;
        struct ox_ticket ticket; // of a check that is due
        struct ox_op step;
        int64_t active_since_ms;  // when the ledger that takes appends got its first entry
        int64_t first_timestamp;  // of that entry; 0: unknown
        int64_t configured_ms;    // when the configs were last read
        uint64_t confirmed_ns;    // when it was loaded, or last saw that all sources had confirmed their configs
        int64_t expirable_end;    // of the records that retention may delete while the partition is read-only
        int64_t due_start;        // that the running check is about to set
        int64_t undone;           // partition.undone when that check began
        struct ox_list deletions; // sequences that wait for a write-back
        bool soon;                // the timer is at its shortest interval
    } upkeep;
    struct {
        struct ox_cleaner cleaner;
        struct cleaning *run;
        struct ox_pos horizon; // entries up to here are read from the compacted ledger; OX_POS_EARLIEST: none
        int64_t end;           // the offset after the horizon
        int64_t expiring_ms;   // when the oldest tombstone in it was first kept; 0: it has none
        bool carries;          // it has entries without offsets, from a ledger that Pulsar's rules wrote
        // What a recovery has found out about `end` if the cursor has lost it.
        enum { END_UNKNOWN, END_AT_LEAST, END_EXACT } derived;
    } cleaned;
};
#define PARTITION_OF(p) CONTAINER_OF(p, struct partition, pub)

// The loop of its shard.
static inline struct ox_loop *partition_loop(const struct partition *p)
{
    return p->pub.topic->shard->loop;
}
// The wall time.
static inline int64_t partition_now_ms(const struct partition *p)
{
    return (int64_t)ox_wall_ms(partition_loop(p));
}
// The time for deciding that something is old enough to delete, as in ox_age_now_ms.
static inline int64_t partition_age_now_ms(const struct partition *p)
{
    return (int64_t)ox_age_now_ms(partition_loop(p));
}
// The time for storing as the start of an age, as in ox_age_stamp_ms.
static inline int64_t partition_stamp_ms(const struct partition *p)
{
    return (int64_t)ox_age_stamp_ms(partition_loop(p));
}
// True until the topic starts to close.
static inline bool partition_is_open(const struct partition *p)
{
    return p->pub.topic->state == OX_TOPIC_OPEN;
}
// True if the entry at `pos` is read from the compacted ledger.
static inline bool partition_is_cleaned(const struct partition *p, struct ox_pos pos)
{
    return p->cleaned.horizon.ledger >= 0 && ox_pos_cmp(pos, p->cleaned.horizon) <= 0;
}
// False while offsets that are counted across a new gap would be too low.
static inline bool partition_is_aligned(const struct partition *p)
{
    return p->aligned.gaps_added == p->pub.topic->ml->gaps_added;
}
// The position of a ledger's last entry.
static inline struct ox_pos ledger_last(const struct ox_ml_ledger *l)
{
    return (struct ox_pos){l->where.id, l->entries - 1};
}

// partition.c
// Register the hooks, and free what the shard's partitions share.
void partition_feature_init(struct ox_shard *sh);
void partition_feature_fini(struct ox_shard *sh);
// The shard's shared state.
struct partition_feature *partition_feature_of(const struct ox_shard *sh);
// The topic's partition, which may still be loading, or NULL.
struct partition *partition_of_topic(const struct ox_topic *t);
// Brings the public offsets up to date with the state, and tells the watches.
void partition_publish(struct partition *p);
// What follows from the configs and the topic's policies.
struct ox_rules partition_rules(const struct partition *p);
// Call after p->config has changed.
void partition_configured(struct partition *p);

// late_load.c
// Queues a topic to be loaded in the background, for its retention and compaction. The name is copied.
void partition_load_later(struct ox_shard *sh, const struct ox_topic_name *name);
// Set up and free the queue.
void late_loads_init(struct partition_feature *f);
void late_loads_fini(struct partition_feature *f);

// recover.c
// Makes the partition ready. Errors: CORRUPT, UNSUPPORTED (a newer snapshot), TOPIC_FENCED, those of the stores.
void partition_recover(struct partition *p, struct ox_op *op);

// realign.c
// Splits the spans after the gaps in them. The caller keeps the topic pinned. Errors: TOPIC_FENCED, those of reading
// the log.
void partition_realign(struct partition *p, struct ox_op *op);
// Starts that in the background, unless the partition is aligned or the topic is closing.
void partition_realign_soon(struct partition *p);
// Applies the log's next entry to the state. After a gap, it begins a span.
void partition_apply(struct partition *p, const struct ox_kentry *e, struct ox_pos pos, size_t bytes);

// checkpoint.c
// Reads the snapshot, if there is one, into the empty state. Errors: CORRUPT, UNSUPPORTED, those of the metadata store.
void checkpoint_load(struct partition *p, struct ox_op *op);
// Stores a snapshot that is taken after this call. op may be NULL.
void checkpoint_save(struct partition *p, struct ox_op *op);
// Stores a snapshot if one is due after the entry at this position, which has just been stored.
void checkpoint_note_stored(struct partition *p, struct ox_pos pos);
// Deletes the nodes of a snapshot, for a topic that is being deleted.
void checkpoint_delete(struct partition *p, struct ox_op *op);

// write.c
// The observer's `stored`.
void writes_stored(struct ox_ml_observer *o, const struct ox_ml_append *entry);
// The offset of the next entry that is handed to the log.
int64_t writes_next_offset(const struct partition *p);
// Counts and logs the result of a check, if it is that the records are invalid.
void writes_report_schemas(struct partition *p, const struct ox_schema_check *c);
// Advances the waiting appends.
void writes_pump(struct partition *p);

// sends.c
// Turns the schema validation of Pulsar's producers on or off, as p->config says.
void sends_follow_config(struct partition *p);

// room.c
// Set up and free the account of the shard's idempotent producers.
void room_init(struct partition_feature *f);
void room_fini(struct partition_feature *f);
// Brings that account up to date with the partition's producers.
void room_count(struct partition *p);
// Forgets the producers that have been idle too long. It may go on in later iterations of the loop.
void room_expire(struct partition *p);
// Ends that, and forgets all producers and aborted transactions. Many are freed by a worker thread.
void room_release(struct partition *p);
// True if the partition may remember a further producer. For that, it may forget idle ones in any partition.
bool room_make(struct partition *p);
// Reports the limit for which room_make has failed, and returns the retriable refusal.
struct ox_kcheck_result room_refuse(struct partition *p);

// ahead.c
// Takes over a read that was started ahead with the same arguments. Its operation has begun. False if there is none.
bool ahead_claim(struct partition *p, struct ox_partition_read *c);
// Frees the results that are waiting, when the topic starts to close.
void ahead_drop(struct partition *p);

// next_record.c
// Frees the answers that nobody has asked for within this time.
void lookups_forget(struct partition *p, uint64_t unused_ns);

// read.c
// Runs a read whose operation has begun.
void partition_read_start(struct partition *p, struct ox_partition_read *c);
// Spares the next read from that offset the search for its entry.
void partition_hint(struct partition *p, struct bookmark at);
// The id of the entry after the last one of span i, which must not be compacted.
int64_t partition_span_end_entry(const struct partition *p, size_t i);
// The first offset of an entry. `counted` is the offset after the entry before it.
int64_t partition_offset_of(const struct partition *p, const struct ox_kentry *e, struct ox_pos pos, bool cleaned,
                            int64_t counted);

// retention.c
// Sets up the timer and the observer's callbacks for trimming.
void retention_init(struct partition *p);
// Schedules a check of rollover, retention and compaction.
void retention_check_soon(struct partition *p);
// For the hook `keeps_from`: Kafka's reasons to keep records.
int64_t retention_keeps_from(const struct partition *p, const struct ox_keep_question *question);
// Makes the public log start offset follow saved.start and the log's floor, and tells the watches.
void retention_show_start(struct partition *p);
// An offset below which no undo can lower the log start offset.
int64_t retention_kept_start(const struct partition *p);
// The log start offset that other limits would make of `from` now.
int64_t retention_start_under(const struct partition *p, int64_t from, struct ox_limits limits);
// Estimates the size of the offsets [from, to).
struct extent retention_measure(const struct partition *p, int64_t from, int64_t to);
// Call for each stored entry.
void retention_note_stored(struct partition *p, struct ox_pos pos, size_t bytes);
// Notes that the cluster has confirmed the configs that the partition has just read.
void sources_confirm(struct partition *p, const char *cluster);

// config.c
// Stores those of the `former` configs as the topic's own that keep more than the present ones, and then appends a
// sentence to `message`. Both are borrowed until done. Errors: TOPIC_FENCED, BUSY, CORRUPT, those of the metadata store.
void log_config_restore(struct partition *p, struct ox_op *op, const json_t *former, struct ox_str *message);

// lowered.c
// The retention that the configs and the policies ask for.
struct ox_limits lowered_present(const struct partition *p);
// The highest default retention for Kafka that the log has seen, unless its topic has stored one. Otherwise zeros.
struct ox_limits lowered_former_default(const struct partition *p);
// Brings p->lowered up to date with the configs, the policies and the entries that have ended.
void lowered_follow(struct partition *p);
// True if an entry must be recorded before the retention sets the log start offset to `start`, or leaves it there.
bool lowered_needs_entry(const struct partition *p, int64_t start);
// Records those entries. The caller pins the topic. Errors: TOPIC_FENCED, those of ox_limits_record.
void lowered_record(struct partition *p, struct ox_op *op, int64_t start);
// Records that the lowered retention deletes up to `start`. Only r->op must be set. `mirror` is as in undo_part_init.
void lowered_record_retention(struct partition *p, struct ox_undo_record *r, int64_t start, const char *mirror);

// undo.c
// Registers the handlers of Kafka's kinds.
void undo_register(struct ox_shard *sh);
// Reads p->undone from the log's record.
void undo_load(struct partition *p);
// What a struct ox_undo_record borrows until its operation has started.
struct undo_part {
    char *name, *who;
    json_t *data;
};
// Fills in `r`, except for its operation, `kind` and `what`, for raising the log start offset to `offset`. `mirror`
// names the one that follows its source to there, or is NULL.
void undo_part_init(struct undo_part *part, const struct partition *p, struct ox_undo_record *r, int64_t offset,
                    const char *mirror);
// Frees the members.
void undo_part_fini(struct undo_part *part);

// truncate.c
// Reads p->last_cut from the log's record.
void truncation_load(struct partition *p);
// For the `close` hook: completes p->truncation.
void truncation_commit(struct partition *p, struct ox_op *op);

// cleaner.c
// Reads how far the topic is compacted, and takes over its compaction if cleanup.policy asks for that.
void cleaner_attach(struct partition *p);
// The last entry that Kafka's compaction has covered, and the offset after it. False if it has never run.
bool cleaner_find_horizon(const struct partition *p, struct ox_pos *ret_horizon, int64_t *ret_end);
// True if the cursor has been repaired, and does not say whose rules wrote the compacted ledger or at which offset it ends.
bool cleaner_lacks_end(const struct partition *p);
// Then derives both from an entry of that ledger, or from the log if `entry` is NULL.
void cleaner_derive_end(struct partition *p, const struct ox_entry *entry);
// True if a run of compaction is worth its cost now.
bool cleaner_is_due(const struct partition *p);

// ---- revival.c: the members of struct ox_log_extension for undoing a topic's deletion

#define SNAPSHOTS_PATH "/oxbow/kafka/snapshots"
// Implements find_offsets.
bool revival_find_offsets(const struct ox_topic *t, int64_t *ret_start, int64_t *ret_end);
// Implements is_automatic.
bool revival_is_automatic(const json_t *properties, const char *key);
// Implements revive_node.
const char *revival_change_node(json_t *node, const struct ox_node_revival *revival);
// Lets the trash list the open transactions of a deleted partition, and end them after an undo.
void revival_register(struct ox_shard *sh);

#endif
