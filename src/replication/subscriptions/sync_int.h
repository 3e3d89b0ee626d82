// sync_int.h - the state of a topic's replicated subscriptions. Private to this folder.
#ifndef REPLICATION_SUBSCRIPTIONS_SYNC_INT_H
#define REPLICATION_SUBSCRIPTIONS_SYNC_INT_H

#include <string.h>

#include "base/mem.h"
#include "broker/producer/append.h"
#include "broker/subscription/replicated.h"
#include "replication/subscriptions/sync.h"
#include "wire/marker.h"

// A subscription that an update has created is a copy, and the one that a client or an administrator has created is its
// original (the "founder"). Both have the same random id (the "lineage"). This bookmark is not a position: its `ledger`
// is that id, and its `entry` is 1 in the original and 0 in a copy.
#define BOOKMARK_LINEAGE "lineage"
// Only in a copy: the position of the update that created it.
#define BOOKMARK_COPIED "copied"
// Only in a copy. This is not a position: its `ledger` is the wall time of the creation, in milliseconds.
#define BOOKMARK_COPIED_MS "copied_ms"

struct sync_metrics {
    struct ox_metric pending, timed_out;
    struct ox_summary duration;
};

// A complete snapshot. A subscription that has acknowledged up to `local` has passed the remote positions in the
// marker.
struct snapshot {
    struct ox_link link;
    struct ox_pos local;
    struct ox_buf entry; // its marker
};

// Attached to a topic that has had a remote cluster.
struct sync {
    struct ox_topic *topic;
    struct sync_metrics *metrics;
    char **remotes;
    size_t remote_count;
    struct ox_pos *received; // by remote: its last message since the topic was loaded, as a position there
    ox_sync_gap_fn gap;
    struct ox_timer tick;              // begins snapshots and audits; runs only while there is work
    struct ox_ml_waiter waiter;        // starts `tick` when the log grows
    uint64_t markers;                  // how many markers were stored since the topic was loaded
    struct ox_pos run_after, run_last; // the newest consecutive markers are (run_after, run_last]

    struct ox_list attempts; // incomplete snapshots, oldest first
    struct ox_list recent;   // of struct snapshot, oldest first
    uint64_t covered;        // the number of entries other than markers when the last attempt began
    unsigned attempts_left;  // how many more may begin before a new message arrives

    bool is_auditing;
    bool is_scanning;     // the entries that an update covers are being read
    struct ox_list scans; // other updates wait here, and then continue from where that read has ended

    bool owes_announcements; // a replicator has connected since the last announcements
    uint64_t announced;      // the number of non-marker entries at the last announcements; UINT64_MAX: never
    uint64_t warned_ns;      // when the current minute of warnings began
    unsigned warnings;       // how many there were in that minute
};

// ---- sync.c

// The topic's state, or NULL.
struct sync *sync_find(const struct ox_topic *t);
// The index of a remote cluster, or remote_count if it is none.
size_t sync_remote_index(const struct sync *y, const char *cluster);
// The same for a name in an entry.
size_t sync_source_index(const struct sync *y, struct ox_span cluster);
// The last message that is known to have come from a remote cluster, as a position there, or OX_POS_EARLIEST.
struct ox_pos sync_last_received(const struct sync *y, size_t remote);
// True if markers can be appended to the topic now.
bool sync_is_writable(const struct sync *y);
// Appends a marker, or does nothing unless sync_is_writable. The arguments are those of ox_marker_encode.
void sync_write(struct sync *y, const ProtobufCMessage *message, const char *only_to);
// Notes a marker that was stored, and acknowledges it for the subscriptions that have no backlog.
void sync_stored(struct sync *y, struct ox_pos pos);
// Advances a mark-delete position over the newest markers, unless a message lies between. If 7:5 is a message and 7:6
// and 7:7 are markers, 7:5 becomes 7:7, and 7:4 stays as it is.
struct ox_pos sync_past_markers(const struct sync *y, struct ox_pos mark);
// Schedules a tick, unless one is scheduled.
void sync_wake(struct sync *y);
// Counts a warning. False if the topic has had too many in this minute.
bool sync_may_warn(struct sync *y);
// Returns the subscription's bookmark NAME.CLUSTER, a position that is stored with its cursor, or OX_POS_EARLIEST.
struct ox_pos sync_bookmark(const struct ox_subscription *s, const char *name, const char *cluster);
// Sets it.
void sync_set_bookmark(struct ox_subscription *s, const char *name, const char *cluster, struct ox_pos pos);
// Starts to read the range (after, end], which must not be empty, and continues `q` when that is done. The result may
// hold only the first entries of the range, and may also hold entries beyond `end`.
void sync_read(const struct sync *y, struct ox_seq *q, struct ox_ml_read *read, struct ox_pos after, struct ox_pos end);
// Returns the last position that a successful sync_read has covered, but at most `end`.
struct ox_pos sync_read_end(const struct ox_ml_read *read, struct ox_pos end);

// ---- snapshot.c

// Counts timeouts, and begins a snapshot if one is wanted and due. True if another tick is needed.
bool snapshots_tick(struct sync *y, bool is_wanted);
// Forgets all snapshots, complete or not.
void snapshots_reset(struct sync *y);
// Answers a remote cluster's request with `pos`, the position at which the request was stored here.
void snapshot_requested(struct sync *y, const struct ox_marker *marker, struct ox_pos pos);
// Counts a remote cluster's response, which was stored at `pos`. The last response completes the snapshot.
void snapshot_answered(struct sync *y, const struct ox_marker *marker, struct ox_pos pos, int64_t load_id);
// One position for each remote cluster, all OX_POS_EARLIEST. It is one allocation for ox_free, and borrows the names.
Markerpb__ClusterPosition **snapshot_positions_new(const struct sync *y);

// ---- update.c

// Sends an update for the newest snapshot in memory that the subscription has passed. If the audit has not got that
// far, it starts the audit instead. It also announces a subscription that the other clusters have not been told of.
void update_send(struct sync *y, struct ox_subscription *s);
// Announces all replicated subscriptions if a replicator has connected since the last time. An announcement makes the
// other clusters create the subscription. It is never repeated without a new message in between.
void updates_announce(struct sync *y);
// Sends an update for a snapshot marker up to which the audit has read. It does nothing if local consumers have not
// acknowledged that far, or if the same or a later snapshot has been sent.
void update_write(struct sync *y, struct ox_subscription *s, struct ox_buf snapshot);

// ---- loads.c

#define LOADS_MAX 8U

// A subscription has got a source's messages with this load id up to `last`, or its start or gap covers them.
struct load {
    int64_t id; // 0: the messages came without one, so they stand for any load
    struct ox_pos last;
};
// The newest first. A zeroed struct is empty.
struct loads {
    struct load items[LOADS_MAX];
    size_t count;
};
// True if the message with this load id and source position is accounted for.
bool loads_include(const struct loads *l, int64_t id, struct ox_pos pos);
// Accounts for a load's messages up to `pos`. A new load may displace the oldest.
void loads_add(struct loads *l, int64_t id, struct ox_pos pos);
// Reads a cluster's loads from the subscription's bookmarks. `head` is the last audited entry of that cluster.
struct loads loads_read(const struct ox_subscription *s, const char *cluster, struct ox_pos head);
// Writes them there.
void loads_save(const struct loads *l, struct ox_subscription *s, const char *cluster, struct ox_pos head);

// ---- audit.c

// When enabled, the log keeps the entries that a replicated subscription has acknowledged until the audit has read
// them.
void audit_enable(struct ox_topic *t, bool is_enabled);
// Audits each replicated subscription up to its mark-delete position: reads the entries that it has acknowledged, to
// record which messages it was never offered. It does nothing while an audit is running.
void audit_subscriptions(struct sync *y);
// True if the audit has read up to `pos`, so that the bookmarks record all that the subscription has missed before it.
bool audit_has_reached(const struct ox_subscription *s, struct ox_pos pos);
// Returns the last message of `cluster` from before the subscription began, as a position in that cluster. `snapshot`
// is the local position of the snapshot that is being sent. The cases are tested in this order:
// - If no start is recorded, as after Pulsar, the result is OX_POS_EARLIEST: no message counts as before the start.
// - If the subscription began at or after `snapshot`, or has seen no entry of that cluster, the result is
//   OX_POS_LATEST: it got none of the messages that the snapshot covers.
struct ox_pos audit_began(const struct ox_subscription *s, const char *cluster, struct ox_pos snapshot);

// ---- coverage.c

// Where an entry was published.
struct origin {
    size_t remote;            // as from sync_remote_index
    struct ox_pos pos;        // in that cluster; OX_POS_EARLIEST if it is unknown
    struct ox_pos previous;   // the source's last earlier message that was meant for this cluster
    int64_t load_id;          // of its ledger in that cluster, or 0
    int64_t previous_load_id; // likewise for `previous`
    uint64_t publish_ms;
    struct ox_buf metadata; // borrowed from the entry
    bool is_chained;        // the source sent `previous`; Pulsar does not, so it is then a guess
    bool follows_gap;       // the source has dropped `previous`
    bool is_local, is_marker, is_snapshot;
};
// Finds out where an entry was published. A malformed entry counts as neither local nor from a remote cluster.
struct origin origin_of(const struct sync *y, const struct ox_entry *entry);

// Consecutive entries to acknowledge: those in (after, last].
struct coverage_run {
    struct ox_pos after, last;
};
// A replicated message, with its position in this log and in its source's.
struct coverage_message {
    struct ox_pos here, there;
    uint64_t publish_ms;
};
// The entries that an update acknowledges.
struct coverage {
    const struct sync *sync;
    const struct ox_marker *update;
    struct ox_pos after;            // the entries after this one are examined
    struct ox_pos examined;         // the entries up to here have been decided
    struct ox_pos unsent;           // our replicator to the sender may have dropped entries up to here
    struct ox_pos lost;             // the last message that the sender has lost in a restore
    struct coverage_message newest; // the newest message so far that was published at the sender
    struct ox_pos rewound;          // a seek has brought the messages up to here back
    struct ox_pos copied;           // the position of the update that created the subscription
    uint64_t copied_ms;
    struct history *histories; // one for each of the update's remote clusters, and then the sender's
    int64_t request_load_id;   // of the sender's snapshot request, or 0
    bool shares_start;         // the sender has our original, so what precedes that one's start is acknowledged too
    bool is_judged;            // `histories` say which messages are in doubt
    bool is_provisional;       // the next update has to judge these entries again
    struct coverage_run *runs;
    size_t count, cap;
};
// Has the next updates examine everything again, if the cursor has lost what earlier ones acknowledged, as in a restore.
// Call it before consumers attach: delivery acknowledges markers, which would hide that loss.
void coverage_forget_undone(const struct sync *y, struct ox_subscription *s);
// Prepares to examine the entries after the mark-delete position. It skips those that an earlier update from the same
// sender has examined and left unacknowledged, unless a seek has gone back over them since. Borrows `update`.
void coverage_init(struct coverage *c, const struct sync *y, const struct ox_marker *update,
                   const struct ox_subscription *s, int64_t request_load_id);
// Frees the members. A zeroed struct is valid too.
void coverage_fini(struct coverage *c);
// Decides whether the update acknowledges the next entry. `is_request` is true for the entry at the update's position.
// Returns false if the entry's cluster took no part in the snapshot: the caller stops there, and a later update
// decides.
bool coverage_add(struct coverage *c, const struct ox_entry *entry, bool is_request);
// Call it after the last entry. True if a cluster may have lost some of the messages: the caller must then add the
// entries after `examined` again, and those messages are left out. A second call returns false.
bool coverage_judge(struct coverage *c);
// Applies the result to the cursor.
void coverage_acknowledge(const struct coverage *c, struct ox_subscription *s);

// ---- history.c

// The entries of one remote cluster in a part of this log. Zero it, and free `ledgers` in the end.
struct history {
    struct history_ledger *ledgers;
    size_t count, cap;
    struct ox_pos doubt; // in this log: the last message that the cluster may have lost, or OX_POS_EARLIEST
};
// Adds the next entry, which must name its predecessor.
void history_add(struct history *h, const struct origin *o, struct ox_pos here);
// Sets `doubt` by what the cluster still had when it wrote entries with this load id. With the id 0, nothing is in doubt.
// False if a later entry may end the doubt, because none with this id has arrived. Call it once.
bool history_judge(struct history *h, int64_t load_id);

// ---- receive.c

// Implements ox_subscription_sync.receive.
void receive_marker(struct ox_topic *t, struct ox_op *op, struct ox_buf entry, struct ox_pos *ret_pos);

#endif
