// cursor_impl.h - the hidden half of a cursor, for cursor*.c only.
#ifndef MLEDGER_CURSOR_CURSOR_IMPL_H
#define MLEDGER_CURSOR_CURSOR_IMPL_H

#include "io/seq.h"
#include "mledger/cursor/cursor_int.h"
#include "mledger/format/replication.h"
#include "mledger/nodes/ack_changes.h"
#include "mledger/nodes/cursor_node.h"
#include "wire/mldata.h"

#define CURSOR_MAGIC OX_MAGIC('C', 'U', 'R', 'S')
#define CURSOR_BLOCK_ENTRIES 4096 // the span in which the ranges of one block begin

// What the running flush sequence is for.
enum cursor_job {
    CURSOR_JOB_NONE,
    CURSOR_JOB_FLUSH,  // the position as of flushing_version becomes durable
    CURSOR_JOB_CREATE, // the node of a new cursor is written
    CURSOR_JOB_CLOSE,  // the last flush, then the cursor is freed
    CURSOR_JOB_REMOVE, // node and ledger are deleted, then the cursor is freed
};

// How far a cursor has come with following the active place.
enum cursor_follow_step {
    CURSOR_FOLLOW_MAKING,    // its next ledger is being made and begun, beside the flushes
    CURSOR_FOLLOW_READY,     // the next flush switches over to it
    CURSOR_FOLLOW_INTO_NODE, // the next flush puts the position into the node
    CURSOR_FOLLOW_SWITCHING, // that flush runs
};
struct cursor_follow {
    struct ox_seq seq;
    struct cursor_impl *impl;
    struct ox_op *op; // ends with the following
    enum cursor_follow_step step;
    struct ox_router_create create;
    struct ox_append append;
    struct ox_buf first; // first entry of the next ledger
    struct ox_pos first_pos;
    struct ox_ledger *handle; // of the next ledger, until a flush has it
    struct ox_location where;
    enum ox_err err; // why the switch went back
};

// What a flush asks of others.
struct cursor_io {
    struct ox_meta_get get;
    struct ox_meta_put put;
    struct ox_meta_del del;
    struct ox_router_create create;
    struct ox_append append;
    struct ox_ledger_close close;
};

// The acknowledgements since the last full record was packed.
struct cursor_changes {
    struct ox_str items; // encoded; incomplete once they have reached `room`
    size_t room;         // the size of that record, less the entries of changes since then; 0: none are noted
    int64_t base;        // that record's entry in the cursor ledger; -1: it is not stored, or no use as a base
    bool are_flushing;   // `record` holds changes
    bool end_ledger;     // the last stored entry holds changes, so a full record is still due
    bool (*is_readable)(const void *ctx); // see ox_cursor_allow_changes; may be NULL
    const void *ctx;
};

struct cursor_impl {
    uint32_t magic;
    struct ox_cursor *cursor;     // back
    char *path;                   // node
    int64_t node_version;         // OX_META_ABSENT before the node exists
    enum ox_err failed;           // not OK: the store lost us; every ack ends with it
    struct ox_location where;     // cursor ledger named by the node; id -1 = none
    struct ox_ledger *handle;     // writer's handle of `where` while OPEN
    int64_t next_entry;           // of the cursor ledger
    uint64_t ledger_since_ns;     // when the cursor ledger was made
    uint64_t ledger_bytes;        // of the records stored in it
    uint64_t paced_ns;            // no flush starts earlier: the last record was large
    bool record_is_small;         // the last record was, so receipts wait less for the next flush
    bool record_is_whole;         // the running flush has left out no range
    bool stored_in_part;          // the last one has, so no acknowledgement is confirmed
    bool is_paused;               // the pending read waits until cursor_pauses is false
    struct ox_pos stored_pos;     // mark-delete position as last stored
    struct ox_pos stored_audited; // likewise OX_BOOKMARK_AUDITED
    struct ox_list watchers;      // see ox_cursor_watchers
    uint64_t version;             // rises with every change
    uint64_t stored_version;      // changes up to it are durable
    uint64_t flushing_version;    // changes up to it are in the flush that runs
    uint64_t rewind_version;      // of the last seek that took acknowledgements back
    uint64_t fallback_version;    // this change must also reach the node, which is the fallback for a damaged ledger
    int64_t fallback_ledger;      // the log's ledger that the position was in when the cursor ledger was started
    uint64_t flushed_ns;          // start of the last flush
    struct ox_list acks;          // struct ox_cursor_ack that wait for stored_version, by version
    struct ox_timer timer;        // the next flush
    uint32_t rereads;             // tries to read the node since its outcome is unknown
    bool properties_dirty;        // the node must be written even if the position is in a ledger
    bool properties_writing;      // what `put` writes holds properties that no node has held before
    bool node_stale; // the stored position is none of this log any more: what was taken for it is stored at close, as Pulsar does
    enum cursor_job job;             // what seq runs for
    struct ox_op *ending;            // the close's or removal's operation
    bool had_last_flush;             // the close has tried to store the position in a ledger
    bool is_ledger_closed;           // by the close, which keeps it
    bool was_trimmed;                // the load found the position before the log's start, as each later load would
    bool unloading;                  // the end is a removal
    struct ox_cursor_open *creating; // the open that waits for the new node
    struct ox_cursor_read *reading;  // the pending read

    struct ox_pos *unacked; // ascending: entries of trimmed ledgers that were read from a view since the last rewind
    size_t unacked_count, unacked_cap;
    uint64_t replaced_unread; // entries of the log's replacement after those, as of the last read of it; 0: unknown

    struct cursor_changes changes;

    struct ox_seq seq;
    struct cursor_io *io;       // while seq runs
    struct ox_buf node_value;   // the node as last read or written: what the next value is made from
    struct ox_buf node_writing; // what `put` writes
    struct ox_buf record;       // PositionInfo or changes being stored
    struct ox_buf first_record; // PositionInfo that begins a cursor ledger
    struct ox_pos record_pos, record_audited;
    struct ox_ledger *new_handle; // being made current
    struct ox_location new_where;
    struct ml_follower follower;  // durable cursors
    struct cursor_follow *follow; // or NULL
};

// The search for the newest state in a cursor ledger, from its last entry backwards.
struct cursor_search {
    int64_t entry;              // to be read next; -1: none is left
    struct ox_buf held;         // not empty: an entry of changes, whose base is `entry`
    struct ack_changes changes; // borrowed from `held`
};

// The hidden half, checked.
struct cursor_impl *cursor_impl(const struct ox_cursor *c);

// cursor.c
// A fresh cursor in memory, linked into ml->cursors.
struct ox_cursor *cursor_new(struct ox_mledger *ml, const char *name, bool durable, struct ox_pos mark_delete);
// The first position to read behind a mark-delete position; in a compacted log it may lie in a ledger that is gone.
struct ox_pos cursor_after(const struct ox_mledger *ml, struct ox_pos mark_delete);
// Unlinks and frees; nothing may be pending.
void cursor_free(struct ox_cursor *c);
// Adds acknowledged entries first..last of a ledger behind mark_delete without looking further.
void cursor_add_hole(struct ox_cursor *c, int64_t ledger, int64_t first, int64_t last);
// Moves mark_delete over what follows it without a gap, forgets holes at or before it, lifts the read position behind it.
void cursor_settle(struct ox_cursor *c);
// Records the entries of trimmed ledgers that a read has returned, which hold back the mark-delete position.
void cursor_track_trimmed(struct ox_cursor *c, const struct ox_ml_read *read);
// Like ox_ml_clamp, but the compaction cursor keeps a position that was given up: its ledger still reaches that far.
struct ox_pos cursor_clamp(const struct ox_cursor *c, struct ox_pos p);
// Notes a change; ack (may be NULL) ends when it is durable.
void cursor_changed(struct ox_cursor *c, struct ox_cursor_ack *ack);
// Likewise for an operation of the caller's.
void cursor_change_with_op(struct ox_cursor *c, struct ox_op *op);
// Likewise for an acknowledgement that changes nothing: it ends when what it repeats is durable.
void cursor_unchanged(struct ox_cursor *c, struct ox_cursor_ack *ack);
// Why nothing is acknowledged any more; OK: it is.
enum ox_err cursor_refuses(const struct ox_cursor *c);
// True if an entry exists and is not acknowledged.
bool cursor_has_entry(const struct ox_cursor *c, struct ox_pos p);
// Custom metadata of a cursor ledger, also what owner checks expect.
void cursor_custom(const struct ox_cursor *c, struct ox_kv *ret);

// cursor_acked.c. It uses only the public half of a cursor, and not its log.
// The last acknowledged entry of a block.
static inline struct ox_pos cursor_block_end(const struct ox_cursor_holes *block)
{
    return (struct ox_pos){block->ledger, block->acked.items[block->acked.count - 1].last};
}
// The index of the first block that ends at or after p.
size_t cursor_block_index(const struct ox_cursor *c, struct ox_pos p);
// The range that holds p, or NULL. Borrowed until the next change.
const struct ox_range *cursor_range_find(const struct ox_cursor *c, struct ox_pos p);
// Adds the entries first..last of a ledger.
void cursor_add_range(struct ox_cursor *c, int64_t ledger, int64_t first, int64_t last);
// Frees the blocks from index `from` up to, but not including, `end`.
void cursor_drop_blocks(struct ox_cursor *c, size_t from, size_t end);
// Forgets the entries up to the mark-delete position.
void cursor_drop_passed(struct ox_cursor *c);

// cursor_holes.c
// The oldest `max` ranges, in the arena.
Mldata__MessageRange **cursor_ranges(const struct ox_cursor *c, struct ox_arena *arena, size_t max, size_t *ret_count);
// Adds them to a record that is otherwise complete. False if the newest are left out, beyond OX_CURSOR_ENTRY_BYTES_MAX.
bool cursor_pack_holes(const struct ox_cursor *c, struct ox_arena *arena, Mldata__PositionInfo *info);
// Roughly the most that the ranges and the partly acknowledged batches take in a record.
uint64_t cursor_acks_bytes_max(const struct ox_cursor *c);
// True if the cursor must not read on, because further acknowledgements might not be stored. It logs the limit. Entries
// before the last acknowledged one are always read, so that consumers can close the holes.
bool cursor_pauses(const struct ox_cursor *c);

// cursor_changes.c
// Adds the acknowledged entries first..last of a record to a cursor.
typedef void cursor_take_fn(struct ox_cursor *c, int64_t ledger, int64_t first, int64_t last);
// Note an acknowledgement for the next entry of changes.
void cursor_changes_note_range(struct ox_cursor *c, int64_t ledger, struct ox_range entries);
// Likewise.
void cursor_changes_note_part(struct ox_cursor *c, const struct ox_batch_ack *part);
// The next flush must write a full record. Call it for each change that is not a noted acknowledgement, or a move of
// the mark-delete position forward.
void cursor_changes_drop(struct ox_cursor *c);
// True if the last full record is a base for changes.
bool cursor_changes_may_follow(const struct cursor_impl *impl);
// True if a flush that begins now may append the changes only.
bool cursor_changes_suffice(const struct cursor_impl *impl);
// The entry for that flush; the caller owns one reference.
struct ox_buf cursor_changes_pack(struct ox_cursor *c);
// True if the entry that was read holds changes. The search then keeps them, and their base is to be read next.
bool cursor_search_holds(struct cursor_search *search, struct ox_buf entry);
// The entry is damaged. The search goes on before it, and drops any changes that need it.
void cursor_search_go_back(struct cursor_search *search);
// Applies changes to a cursor that has the state of their base.
void cursor_changes_apply(struct ox_cursor *c, const struct ack_changes *changes, cursor_take_fn *take);

// cursor_read.c
// Starts a read again that cursor_pauses has stopped.
void cursor_read_resume(struct ox_cursor *c);

// cursor_parts.c
// Forgets the sets of entries that are acknowledged or not there (any more).
void cursor_forget_parts(struct ox_cursor *c);
// An upper bound of what the sets take in a record.
size_t cursor_parts_bytes_max(const struct ox_cursor *c);
// The sets of the first `max` entries for a record, in the arena.
Mldata__BatchedEntryDeletionIndexInfo **cursor_pack_parts(const struct ox_cursor *c, struct ox_arena *arena, size_t max,
                                                          size_t *ret_count);
// Takes a record's sets.
void cursor_take_parts(struct ox_cursor *c, Mldata__BatchedEntryDeletionIndexInfo **parts, size_t count);

// cursor_store.c
// Starts or schedules a flush for what is not durable yet.
void cursor_schedule(struct ox_cursor *c);
// Ends waiting acks up to stored_version with OK, or all with an error.
void cursor_answer(struct ox_cursor *c, enum ox_err err);

// Ends or removes a cursor that was asked to, if nothing of it is under way.
void cursor_end_if_quiet(struct cursor_impl *impl);
// For a step that then waits: creates a cursor ledger in the log's target place.
void cursor_create_ledger(struct ox_seq *s, struct ox_router_create *create, const struct ox_cursor *c);
// For a step that then waits: appends one entry to a cursor ledger. `bytes` is borrowed until the answer.
void cursor_append(struct ox_seq *s, struct ox_append *a, struct ox_ledger *ledger, int64_t entry, struct ox_buf bytes);
// Deletes a cursor ledger that no node names (any more), in the background.
void cursor_discard(const struct cursor_impl *impl, struct ox_location where);

// cursor_follow.c
extern const struct ml_follower_ops cursor_follower_ops;
// True if it waits for a flush; while it still makes the next ledger; while a flush switches over.
bool cursor_follow_waits(const struct cursor_impl *impl);
bool cursor_follow_is_making(const struct cursor_impl *impl);
bool cursor_follow_is_switching(const struct cursor_impl *impl);
// For a flush: takes over the ledger that was begun (new_handle, new_where), whose entry 1 comes next; or is to write the node. False: an ordinary flush.
bool cursor_follow_take(struct cursor_impl *impl);
bool cursor_follow_into_node(struct cursor_impl *impl);
// The following is over; a ledger that was begun and not taken is deleted. drop: only if it waits for a flush.
void cursor_follow_end(struct cursor_impl *impl, enum ox_err err);
void cursor_follow_drop(struct cursor_impl *impl, enum ox_err err);

// cursor_record.c
// The PositionInfo of a mark-delete position with the ranges known now, packed; the slice is the caller's.
// `ret_is_whole` may be NULL. It tells whether all ranges did fit.
struct ox_buf cursor_pack_position(const struct ox_cursor *c, struct ox_pos mark_delete, bool *ret_is_whole);
// The position that starts a cursor ledger: the stored one, unless properties belong to the current one.
struct ox_pos cursor_first_position(const struct ox_cursor *c);
// The node's value. with_position: cursor ledger -1 and the whole state. Otherwise it names the cursor ledger `where`,
// and holds a fallback: `snapshot`, or the position and properties of the record being flushed if that has properties.
struct ox_buf cursor_pack_node(const struct ox_cursor *c, bool with_position, struct ox_location where,
                               struct ox_pos snapshot);

// A PositionInfo on its way into a cursor. Zeroed memory is ready for cursor_intake_decode.
struct cursor_intake {
    struct ox_arena arena;
    Mldata__PositionInfo *info;
    struct ox_kv longs;
    cursor_take_fn *take;
    size_t range, bitmap, word; // the next ones to take
};
// Decodes a record. It may run on a worker thread. Errors: CORRUPT, which leaves the intake zeroed.
enum ox_err cursor_intake_decode(struct cursor_intake *in, struct ox_buf record) OX_CHECKED;
// Takes the position and its properties as the cursor's.
void cursor_intake_begin(struct cursor_intake *in, struct ox_cursor *c);
// Takes the next ranges, and returns their number. If that is less than `enough`, all are taken. An empty word counts as one.
size_t cursor_intake_continue(struct cursor_intake *in, struct ox_cursor *c, size_t enough);
// Takes the partly acknowledged batches, and then the changes since the record, which may be NULL. Zeroes the intake.
void cursor_intake_end(struct cursor_intake *in, struct ox_cursor *c, const struct ack_changes *changes);
// The full record for a base and its changes, of a log that is not open; the caller owns one reference.
// Errors: CORRUPT, TOO_BIG.
enum ox_err cursor_merge(struct ox_ml_factory *f, const char *log, const char *cursor, struct ox_buf base,
                         const struct ack_changes *changes, struct ox_buf *ret) OX_CHECKED;
// An upper bound of what the position's properties take in a record: deduplication has one for each producer.
size_t cursor_longs_bytes_max(const struct ox_cursor *c);
// Takes a node's value: properties, position where it is in the node, and where the cursor ledger is. Errors: CORRUPT, NO_PLACE.
enum ox_err cursor_take_node(struct ox_cursor *c, struct ox_buf value, struct ox_location *ret_where) OX_CHECKED;
// True if a node is that of a cursor which has never stored more than a position.
bool cursor_node_is_unused(struct ox_buf value);
// True if the ranges fit into the node.
bool cursor_fits_node(const struct ox_cursor *c);

#endif
