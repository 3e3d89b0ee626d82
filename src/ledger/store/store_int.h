// store_int.h - the engine's inner structures and the calls between its files.
#ifndef LEDGER_STORE_STORE_INT_H
#define LEDGER_STORE_STORE_INT_H

#include "base/list.h"
#include "base/map.h"
#include "base/stats/metrics.h"
#include "io/disk/file.h"
#include "io/seq.h"
#include "ledger/store/cache.h"
#include "ledger/store/format/format.h"
#include "ledger/store/format/index.h"
#include "ledger/store/format/scan.h"
#include "ledger/store/store.h"
#include "ledger/store/table.h"

#define STORE_ZERO_STEP \
    (1024u * 1024u) // zero-filling goes in steps of this: what the journal writes meanwhile waits for one of them at most
#define STORE_ZERO_STEP_SMALL \
    (256u * 1024u)          // likewise beside small batches, whose slowest hundredth would show the others
#define STORE_ZERO_SYNC 16u // large steps between syncs of the zeros
#define STORE_ZERO_PAUSE_NS \
    (2 * OX_MS) // between looks while the journal writes and the zeros are far enough ahead of it
#define STORE_ZERO_SMALL (32u * 1024u) // batches up to here are small
#define STORE_ZERO_WORTH (64u * 1024u) // from this batch size on, zeros double the bytes written and save little time
#define STORE_NEXT_AT \
    8u // a part of a segment: when so much is taken, the next one is made, and zeros have come too late for this one
#define STORE_ZERO_LOOK_NS (20 * OX_MS)  // until the next look at the batches' size
#define STORE_READ_CHUNK (1024u * 1024u) // one read of a segment
#define STORE_READ_GAP 4096u             // copying a gap up to this size costs less than another system call
#define STORE_READ_ENTRIES_MAX 10000u    // of one read operation
#define STORE_META_ROOM \
    (64u * 1024u) // at least kept in the last segment for closes and deletes while there is no next one
#define STORE_SMALL_BYTES (64u * 1024u) // the least that start-up makes of its first segment when the disk is full
#define STORE_ID_MAX (INT64_MAX - 1000000)
#define STORE_IDS_AHEAD 1000        // ids that one record makes available
#define STORE_SPARES_MAX 2u         // emptied files that an idle store keeps for reuse
#define STORE_OPEN_FILES_MAX 128u   // of sealed segments
#define STORE_TAILS_MAX 6u          // unsealed segments before appends wait for the table
#define STORE_IDLE_NS (200 * OX_MS) // a journal that rests this long has its durable position stored in the table
#define STORE_BUSY_NS (50 * OX_MS)  // a journal that writes nothing for this long has no priority any more
#define STORE_RETRY_NS OX_SEC       // between attempts at what failed for want of space

#define STORE_TABLE_FILE "table.mdb"

// Custom metadata of a ledger whose CREATE record is damaged: it can be read, but no caller can prove that it may delete it.
#define STORE_DAMAGED_KEY "oxbow/damaged"

struct store;

// Who asks for room in the journal. Each may take all that those before it may, and more (space.c).
enum space_claim {
    CLAIM_RECORDS, // entries of OX_ENTRY_RECORDS
    CLAIM_STATE,   // entries of OX_ENTRY_STATE
    CLAIM_CREATE,  // creates and amendments: a topic's last ledger can be deleted only after a new one has replaced it
    CLAIM_RELEASE, // closes, deletes and ids
};

// A segment file.
#define SEGMENT_STATES(X) X(READY) X(CURRENT) X(SEALING) X(SEALED) X(FREEING)
enum segment_state {
#define X(name) SEGMENT_##name,
    SEGMENT_STATES(X)
#undef X
};
struct segment {
    uint64_t number;
    struct ox_file *file; // on the pool; NULL: not open
    uint64_t file_bytes, live, live_entries;
    uint64_t begun;   // the store's `segments_begun` when its file came to matter (presence.c)
    uint64_t touched; // when last read, for closing the coldest file
    uint32_t used, items, runs;
    uint32_t pins; // reads and copies under way: not to be closed or freed
    enum segment_state state;
    bool keep;     // cannot be compacted: it holds damage
    bool moved;    // compacted: what lives there has been copied into a pack
    bool packed;   // a pack: written by compaction and not by the journal (pack.c)
    bool missing;  // the table knows it, the directory does not
};

// What is in memory about a segment until its footer and the table hold it.
struct tail {
    struct ox_link link;
    struct segment *seg;
    struct ox_file *journal_file; // on the journal lane; NULL: replayed, not written any more
    uint64_t capacity;            // bytes that batches may fill
    uint64_t zeroed;   // really written so far, with zeros or by batches; the rest is reserved and reads as zeros
    uint64_t planned;  // where the next batch goes
    uint32_t writes;   // batches not over yet
    uint64_t sequence; // of the last batch that counts, 0: none
    bool filling;      // prepare.c has it in hand
    bool zeroing;      // a step of zeros is being written from `zeroed` on: no batch may reach there
    bool unsynced;     // holds batches that were written without a sync
    enum space_claim lowest; // that it accepts; above CLAIM_RECORDS it is an overflow segment, out of the reserve
    struct ox_index index;
    struct ox_map rows; // struct tail_row
};
// A ledger as changed in a segment.
struct tail_row {
    struct ox_map_node node;
    struct ox_table_row row;
};

// An open ledger, shared by its handles.
struct sledger {
    struct ox_map_node node;
    struct store *store;
    int64_t id;
    struct ox_list handles;
    struct handle *writer; // until it has closed or is fenced
    uint32_t refs;         // handles and requests
    bool mapped, creating, fenced, closing, deleted;
    enum ox_ledger_state state;
    int64_t last, next, encoded; // confirmed; next to be accepted; last put into a batch
    uint64_t length, encoded_length;
    uint64_t read_bytes;    // since it was opened
    enum ox_err append_err; // no append is encoded any more
    struct ox_kv custom;
    struct ox_table_extent extent;
    uint64_t extent_epoch; // extent holds while it is the store's
};
struct handle {
    struct ox_ledger base;
    struct sledger *sl;
    struct ox_link link;
    uint32_t pending;
    bool released;
    enum ox_err err; // of the first append that failed
};

// A record that is not an append: its owner embeds it.
struct jrecord {
    enum ox_segment_record_type type;
    int64_t ledger, entry;
    uint64_t arg;
    struct ox_buf payload;      // the owner's until done
    const struct ox_kv *custom; // CREATE, amendment: what payload says
    struct sledger *sl;         // CLOSE, amendment: entry and arg are taken from it when the record is encoded
    void *owner;                // for done
    void (*done)(struct jrecord *r, enum ox_err err); // called from the loop, behind all earlier records' effects
};

// The journal (journal.c).
struct journal_waiting {
    struct ox_append *append;
    struct jrecord *record;
};
struct journal {
    struct ox_list batches; // struct batch: in flight first, then the open one
    struct batch *open;     // takes records
    struct ox_list spares;  // empty ones kept for their memory
    uint64_t usual_bytes;   // of the largest batch lately
    uint32_t in_flight;
    struct journal_waiting *waiting;                 // what the open batch has no room for
    size_t waiting_head, waiting_count, waiting_cap; // a ring; cap is a power of two
    uint64_t bytes;                                  // of appends accepted and not over
    uint64_t waiting_bytes;                          // of those among them that are in no batch yet
    uint64_t sequence;                               // of the next batch
    struct ox_journal_pos mark;                      // durable up to here
    struct ox_journal_pos mark_written;              // the largest mark that stands in the journal itself
    uint64_t written_ns;                             // when the last batch was written
    bool sync_due;
    bool filling; // waiting records are being encoded
    struct ox_turn_hook hook;
    struct ox_timer sync_timer;
};

// What the next segment is made from.
enum space_source {
    SPACE_NONE,       // there is no room
    SPACE_FREE,       // a spare, or a new file
    SPACE_DROP_SPARE, // remove a spare, then measure again
};
struct space_plan {
    enum space_source source;
    uint64_t bytes;
    enum space_claim lowest; // that the segment accepts
    uint64_t beyond;         // how many further segments fit above the reserve
};

#define STORE_METRICS(X)                                                                                          \
    X(appends, "oxbow_store_appends_total", "Entries appended")                                                   \
    X(append_bytes, "oxbow_store_append_bytes_total", "Payload bytes appended")                                   \
    X(batches, "oxbow_store_batches_total", "Batches written to the journal")                                     \
    X(batch_bytes, "oxbow_store_batch_bytes_total", "Bytes written to the journal, headers and padding included") \
    X(syncs, "oxbow_store_syncs_total", "Syncs of the journal")                                                   \
    X(reads, "oxbow_store_read_entries_total", "Entries read from files")                                         \
    X(corrupt, "oxbow_store_corrupt_entries_total", "Corrupt entries found at start-up or in reads")              \
    X(sealed, "oxbow_store_segments_sealed_total", "Segments sealed")                                             \
    X(recycled, "oxbow_store_segments_recycled_total", "Emptied segment files reused or removed")                 \
    X(compacted, "oxbow_store_compaction_bytes_total", "Bytes copied by compaction")                              \
    X(failed, "oxbow_store_failed", "1 after a failed write or sync: appends are refused until a restart")        \
    X(full, "oxbow_store_full", "1 while free disk space is too low for a new segment")

struct store {
    struct ox_place place;
    struct ox_store_config cfg;
    struct ox_loop *loop;
    struct ox_fs *fs;
    struct ox_log *log;
    char *dir;
    uint32_t salt;
    struct ox_file *lock;
    struct ox_table *table;
    struct ox_table_meta meta; // as the table holds it, or is being told
    struct segment **segs;     // sorted by number
    size_t seg_count, seg_cap;
    uint64_t segments_begun;
    uint32_t open_files;
    uint64_t last_number; // of a segment, ever
    struct ox_list tails; // oldest first; the last one is current
    struct tail *next;    // prepared for when the current is full
    char **spares;        // names of emptied files
    size_t spare_count, spare_cap;
    struct ox_map ledgers;
    struct journal journal;
    struct ox_index_cache cache;
    uint64_t extent_epoch;
    uint64_t rows_scanned; // of the tails, by listings
    int64_t id_next, id_ceiling, id_max;
    bool id_asking;            // a record for those who wait is on its way
    struct ox_list id_waiters; // ox_op.link of next_id and push_id
    bool open, closing, failed, full;
    char *vanished;             // the first path that was removed or replaced from outside, or NULL (presence.c)
    struct ox_file_id table_id; // of table.mdb; zero if the table has no file
    uint32_t probes;            // of presence.c, under way
    bool exhausted;             // full, and the current segment takes no more records either
    bool starved;               // the reserve has no segment for what needs one; until the next attempt
    bool unmade;                // the last attempt to make a segment's file has failed, whatever the free space says
    uint64_t live_bytes;        // the sum of `live` of all segments
    uint64_t demand;            // bytes of the batch that waits for an overflow segment, or 0
    uint64_t beyond;            // how many segments fit above the reserve, besides the next one and the spares
    struct release *release;    // release.c; NULL while it rests
    uint64_t release_resume_ns; // the end of its pause
    struct ox_space space;
    uint64_t unmeasured; // bytes of the files that were removed since that measurement
    struct ox_op space_op;
    struct ox_space space_new, space_new2; // of prepare.c, of the timer
    struct ox_timer space_timer;
    uint64_t journal_seen, journal_recent; // bytes written up to the last measurement of space, and since the one before
    // read.c
    struct ox_list bulk_waiters; // large reads that wait for the disk, oldest first
    uint64_t bulk_bytes;         // of the large reads that have been given to the disk
    // prepare.c
    struct ox_seq prepare;
    struct ox_op prepare_op;
    struct tail *preparing;
    char *prepare_path;
    uint64_t prepare_size; // of the file as found
    struct space_plan plan;
    enum ox_err prepare_err;
    bool prepare_fresh;
    uint8_t *prepare_block;
    struct iovec prepare_iov;
    struct ox_timer prepare_timer;
    int64_t fill_batches, fill_bytes; // of the journal, when last looked at
    uint64_t fill_step;               // bytes of the next step of zeros
    // maintain.c
    struct ox_seq maintain;
    struct ox_op maintain_op;
    struct maintain_work *work;
    int64_t *deletes; // durable in the journal, to be told to the table
    size_t delete_count, delete_cap;
    struct ox_timer maintain_timer;
    struct ox_timer idle_timer;
    struct ox_journal_pos idle_mark; // the durable position when that timer was started
    bool checkpoint_due;
    bool stuck;      // the last background job has failed and is tried again
    bool empty_due;  // a segment may have become empty since the last search
    bool sparse_due; // a segment may have become worth compacting since the last search
    struct compaction *compaction;
    struct tail *pack;             // being written by compaction, or waiting to be sealed
    struct batch *pack_batch;      // the copies that are not written yet
    struct store_opening *opening; // recover.c; NULL once open
    bool current_needed;           // start-up takes an overflow segment if no other one fits
    // close
    struct ox_seq closing_seq;
    struct ox_op closing_op;
    struct ox_op *close_op;
    enum ox_err close_err;
    struct ox_metrics own_metrics;
#define X(field, name, help) struct ox_metric m_##field;
    STORE_METRICS(X)
#undef X
};

static inline struct store *store_of(struct ox_place *p)
{
    return CONTAINER_OF(p, struct store, place);
}
// The largest entry that fits into a segment.
uint64_t store_entry_max(const struct store *s);
// Something went on: starts what can go on now, in this or another file.
void store_woken(struct store *s);
// Asks for the file system's free space again.
void store_measure_space(struct store *s);

// segment.c
void segment_set_state(struct store *s, struct segment *seg, enum segment_state to);
struct segment *segment_new(struct store *s, uint64_t number, enum segment_state state);
struct segment *segment_find(const struct store *s, uint64_t number);
// Closes the file, takes it out of the set, frees it.
void segment_free(struct store *s, struct segment *seg);
// DIR/seg-NUMBER, DIR/spare-NUMBER; to be freed.
char *segment_path(const struct store *s, uint64_t number);
char *segment_spare_path(const struct store *s, uint64_t number);
// DIR/pack-NUMBER for a pack, and otherwise as segment_path.
char *segment_file_path(const struct store *s, const struct segment *seg);
// The first block of a segment's file; to be freed.
uint8_t *segment_header(const struct store *s, const struct segment *seg);
// Opens the file if it is not open (op finishes with OK). The segment must be pinned.
void segment_open(struct store *s, struct segment *seg, struct ox_op *op);
void segment_close_file(struct store *s, struct segment *seg);
// Starts closing the coldest file of a sealed segment if too many are open.
void segment_limit_files(struct store *s);
void segment_pin(struct store *s, struct segment *seg);
void segment_unpin(struct store *s, struct segment *seg);
struct tail *tail_new(struct segment *seg);
void tail_free(struct tail *t);
static inline struct tail *tail_current(struct store *s)
{
    struct ox_link *link = ox_list_last(&s->tails);
    return link ? CONTAINER_OF(link, struct tail, link) : NULL;
}

// rows.c - ledgers as the tails know them, on top of the table
enum rows_known { ROWS_NOTHING, ROWS_CHANGED, ROWS_WHOLE, ROWS_DELETED };
// Lays the tails' changes over a row (found or not). *found and row are updated.
enum rows_known rows_overlay(const struct store *s, int64_t id, struct ox_table_row *row, bool *found);
// Makes a record's effect on a tail; also at replay. custom: of a CREATE or an amendment.
void rows_apply(struct store *s, struct tail *t, const struct ox_segment_record *r, uint32_t offset,
                const struct ox_kv *custom);
// After damage that may have hidden CREATE records: makes every ledger that the tail changes exist.
void rows_adopt(struct store *s, struct tail *t);

// journal.c
void journal_init(struct store *s);
void journal_append(struct store *s, struct ox_append *a);
void journal_record(struct store *s, struct jrecord *r);
// Goes on after a segment, space or zeros have come.
void journal_pump(struct store *s);
// Refuses all further appends, and fails those that are not in flight.
void journal_fail(struct store *s, enum ox_err err);
bool journal_idle(const struct store *s);
// True while it has work, and for STORE_BUSY_NS after its last batch. Other work on the disk then holds back.
bool journal_is_busy(const struct store *s);
// Up to where a segment is, or will be, taken by batches.
uint64_t journal_end(const struct store *s, const struct tail *t);
void journal_fini(struct store *s);
// Writes one batch of copies of the records found beyond the mark, with the CUT flag; op finishes when it is durable. *ret_offsets gets where each stands.
struct journal_copy {
    struct ox_segment_record record;
    const uint8_t *payload;
};
void journal_write_cut(struct store *s, struct ox_op *op, const struct journal_copy *records, size_t count,
                       uint32_t *ret_offsets);

// presence.c
// Fails the store for good, because this file or directory is gone or has been replaced. Reads continue.
void presence_lost(struct store *s, const char *path);
// Only records and logs that a segment's file is not in place, for the journal, which then fails its batches in order.
void presence_note_segment(struct store *s, const struct segment *seg);
// Checks in the background that the table's file is in place.
void presence_probe_table(struct store *s);
// Closes a sealed segment's file once it is known to be in place. Otherwise the descriptor is the only way to its data.
void presence_probe_and_close(struct store *s, struct segment *seg);
// A segment's file was not found. Fails the store and returns true if it has vanished since the store was opened.
bool presence_note_absent(struct store *s, const struct segment *seg);
// Compares a listing of the directory with the open files and the segments. `begun` is s->segments_begun from before the listing.
// Errors: PLACE_FAILED (a file is gone or replaced, or was earlier), list_err.
enum ox_err presence_check(struct store *s, enum ox_err list_err, const struct ox_dirlist *files, uint64_t begun) OX_CHECKED;

// space.c
static inline bool tail_is_overflow(const struct tail *t)
{
    return t->lowest > CLAIM_RECORDS;
}
// The offset up to which a claim may fill the current segment.
uint64_t space_limit(const struct store *s, const struct tail *t, enum space_claim claim);
// For ox_place_admits.
bool space_admits(struct ox_place *p, enum ox_entry_class entry_class, uint64_t bytes);
// Chooses the next segment from s->space.
struct space_plan space_plan(struct store *s);
// The planned segment is ready.
void space_taken(struct store *s, struct space_plan plan);
// s->space has been measured again.
void space_measured(struct store *s);
// True if little is free above the reserve, so that getting space back matters more than latency.
bool space_is_scarce(const struct store *s);
// How many spares to keep for the journal.
size_t space_spares_wanted(const struct store *s);
// For ox_place_reclaimable.
uint64_t space_reclaimable(struct ox_place *p);
// The capacity of the next pack.
uint64_t space_for_pack(const struct store *s);

// release.c
// Starts removing the spares that are not wanted; ends a pause when the store closes.
void release_kick(struct store *s);

// prepare.c
void prepare_init(struct store *s);
// Starts making the next segment if there is none.
void prepare_want(struct store *s);
// The same without waiting for the end of the pause after a failure.
void prepare_hurry(struct store *s);
// True while the sequence runs.
bool prepare_active(const struct store *s);

// maintain.c
void maintain_init(struct store *s);
void maintain_kick(struct store *s);
void maintain_delete(struct store *s, int64_t ledger);
// The durable position has advanced.
void maintain_synced(struct store *s);
bool maintain_idle(const struct store *s);
// Closing: seals the current segment too.
void maintain_fini(struct store *s);

// sparse.c
struct sparse_plan {
    struct segment *sparsest; // of the candidates, or NULL
    uint64_t backlog;         // bytes that copying all candidates would write
    uint64_t waste;           // bytes that it would free
    bool due;                 // compaction should start
};
struct sparse_plan sparse_plan(const struct store *s);
// Bytes per second.
uint64_t sparse_rate(const struct store *s, uint64_t backlog);

// pack.c: one call at a time. After an error, only pack_abandon may follow.
// Creates s->pack and its file, for about `backlog` bytes.
void pack_open(struct store *s, struct ox_op *op, uint64_t backlog);
// Adds a copy of an entry. Deleting its ledger takes it out again, until the pack is sealed.
void pack_add(struct store *s, int64_t ledger, int64_t entry, struct ox_buf payload);
bool pack_is_full(const struct store *s);
bool pack_wants_flush(const struct store *s);
// Makes the added copies durable.
void pack_flush(struct store *s, struct ox_op *op);
// Passes the flushed pack to maintain.c, which seals it and clears s->pack.
void pack_finish(struct store *s, struct ox_op *op);
// Clears s->pack at once, and removes its file.
void pack_abandon(struct store *s, struct ox_op *op);

// compact.c
// Starts a run if one is due; ends a pause when the store closes.
void compact_kick(struct store *s);

// read.c: reads entries of any ledger; err_where as ox_read.where.
void read_start(struct store *s, struct sledger *sl, struct handle *h, struct ox_read *r, int64_t last);

// ledgers.c
extern const struct ox_place_body store_body;
void ledgers_append_done(struct ox_append *a, enum ox_err err);
// An entry is confirmed.
void ledgers_confirmed(struct sledger *sl, int64_t entry, uint64_t length);
void handle_unpend(struct handle *h);
// A ledger's shared state, made from a row (whose custom metadata it takes) where it is not open yet; one reference more. _unref gives it back.
struct sledger *sledger_get(struct store *s, struct ox_table_row *take_row);
void sledger_unref(struct sledger *sl);
struct sledger *sledger_find(const struct store *s, int64_t id);
// Looks a ledger up: tails over table. *ret_found and *ret (to be finished in either case) are valid when op finishes OK.
void ledgers_find(struct store *s, struct ox_op *op, int64_t id, struct ox_table_row *ret, bool *ret_found);

// recover.c
// Something that start-up may wait for has happened.
void recover_woken(struct store *s);

// store.c
struct store *store_new(struct ox_loop *loop, struct ox_fs *fs, const struct ox_store_config *config);
void store_free(struct store *s);
// Ends a store that could not be opened; close_op finishes with close_err.
void store_abandon(struct store *s);
void store_close_place(struct ox_place *p, struct ox_op *op);
void store_capacity(struct ox_place *p, struct ox_capacity *ret);

#endif
