// journal_int.h - the journal that this process appends to, for the files that run it.
#ifndef LEDGER_BUCKET_WRITE_JOURNAL_INT_H
#define LEDGER_BUCKET_WRITE_JOURNAL_INT_H

#include "ledger/bucket/core/lease.h"
#include "ledger/bucket/write/writer.h"

enum bp_journal_state {
    BP_JOURNAL_STARTING, // for its nodes to be created
    BP_JOURNAL_RUNNING,  // for appends
    BP_JOURNAL_ENDING,   // for its seal and its requests; it has no writers, and is no longer the place's journal
};

// The job creates the nodes, commits objects as they are stored, and finally seals the journal.
struct bp_journal {
    struct bp_job job;
    struct bp_index *index;
    enum bp_journal_state state;

    // journal.c
    uint64_t session_id;     // that its registration belongs to
    struct ox_list starting; // struct ox_op: creates, waiting for the nodes
    uint32_t head;           // the objects up to this one are known to be committed
    uint32_t proposed;       // the highest head that a commit may have stored
    uint32_t read_head;      // of the node, at the last read
    bool read_sealed;        // likewise
    struct ox_backoff backoff;
    uint64_t give_up_ns; // while commits fail
    struct ox_meta_update update;
    struct ox_meta_step steps[3];
    struct ox_meta_multi multi;
    struct ox_meta_del unregister;
    char *paths[3];
    struct bp_marks renewal; // of the lease

    // flush.c
    struct ox_list dirty;   // struct bp_writer, in the order in which they get room in an object
    uint64_t waiting_bytes; // of their records
    struct ox_list objects; // that are not committed, in order
    uint32_t built;         // the last object
    uint64_t sent_ns;       // when its upload began
    struct ox_timer flush;

    // audit.c
    uint64_t audit_due_ns;

    // window.c
    struct ox_timer window; // for the oldest object to reach the window's age, or for a retry
    bool window_due;
    struct ox_op repack;
    struct ox_backoff repack_backoff;
};

// ---- journal.c

// Fails the appends of all its writers with `err`, and seals the journal. It has no effect on one that is ending.
void bp_journal_end(struct bp_journal *j, enum ox_err err, const char *why);
// Starts to renew the lease if it may end before an upload that begins now.
void bp_journal_prolong(struct bp_journal *j);

// ---- flush.c

// Prepares the members of flush.c.
void bp_flush_init(struct bp_journal *j);
// Sets the time of the next object, if appends are waiting and there is room for one.
void bp_flush_schedule(struct bp_journal *j);
// The last object that is stored together with all before it.
uint32_t bp_flush_stored(struct bp_journal *j);
// Raises j->head, and acknowledges the appends in the objects that it passes, unless their writer has stopped.
void bp_flush_acknowledge(struct bp_journal *j, uint32_t head);
// Cancels the uploads. The list of objects becomes empty as they end, each of which wakes the job.
void bp_flush_stop(struct bp_journal *j);

// ---- window.c

// Prepares the members of window.c.
void bp_window_init(struct bp_journal *j);
// Starts a repack if one is due, or waits for it to become due. The end of a repack wakes the job.
void bp_window_update(struct bp_journal *j);
// The least time between two objects, so that repacking can catch up. It is 0 unless that is three windows behind.
uint64_t bp_window_pause_ns(const struct bp_journal *j);

#endif
