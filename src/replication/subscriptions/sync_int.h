// sync_int.h - the state of a topic's replicated subscriptions. Private to this folder.
#ifndef REPLICATION_SUBSCRIPTIONS_SYNC_INT_H
#define REPLICATION_SUBSCRIPTIONS_SYNC_INT_H

#include <string.h>

#include "base/mem.h"
#include "broker/producer/append.h"
#include "broker/subscription/replicated.h"
#include "replication/subscriptions/sync.h"
#include "wire/marker.h"

// Not a position: the `lineage` of a subscription's updates, and 1 or 0 for their `is_founder`.
#define BOOKMARK_LINEAGE "lineage"
// The update that created the subscription, and the time of that in place of a ledger.
#define BOOKMARK_COPIED "copied"
#define BOOKMARK_COPIED_MS "copied_ms"

struct sync_metrics {
    struct ox_metric pending, timed_out;
    struct ox_summary duration;
};

// A complete snapshot.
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
    ox_sync_gap_fn gap;
    struct ox_timer tick;              // runs only while there is work
    struct ox_ml_waiter waiter;        // starts it when the log grows
    uint64_t markers;                  // how many were stored since the load
    struct ox_pos run_after, run_last; // the entries in (run_after, run_last] are markers

    struct ox_list attempts; // incomplete snapshots, oldest first
    struct ox_list recent;   // of struct snapshot, oldest first
    uint64_t covered;        // the number of entries other than markers when the last attempt began
    unsigned attempts_left;  // until another such entry arrives

    bool is_auditing;
    bool is_scanning;     // the entries that an update covers are being read
    struct ox_list scans; // other updates wait here, so that they need not read the same entries

    bool owes_announcements; // since a replicator connected
    uint64_t announced;      // like `covered`, when they were last made; UINT64_MAX: never
    uint64_t warned_ns;      // when the current minute of warnings began
    unsigned warnings;       // since then
};

// ---- sync.c

// The topic's state, or NULL.
struct sync *sync_find(const struct ox_topic *t);
// The index of a remote cluster, or remote_count if it is none.
size_t sync_remote_index(const struct sync *y, const char *cluster);
// True if the topic takes markers now.
bool sync_is_writable(const struct sync *y);
// Appends a marker if it does. The arguments are those of ox_marker_encode.
void sync_write(struct sync *y, const ProtobufCMessage *message, const char *only_to);
// Notes a marker that was stored, and acknowledges it for the subscriptions that have no backlog.
void sync_stored(struct sync *y, struct ox_pos pos);
// `mark`, or the end of the latest markers if no message lies between the two.
struct ox_pos sync_past_markers(const struct sync *y, struct ox_pos mark);
// Schedules a tick, unless one is scheduled.
void sync_wake(struct sync *y);
// Counts a warning. False if the topic has had too many in this minute.
bool sync_may_warn(struct sync *y);
// The subscription's bookmark NAME.CLUSTER.
struct ox_pos sync_bookmark(const struct ox_subscription *s, const char *name, const char *cluster);
// Sets it.
void sync_set_bookmark(struct ox_subscription *s, const char *name, const char *cluster, struct ox_pos pos);
// Reads the first entries of (after, end], which is not empty, for the next step of `q`. Later ones may follow them.
void sync_read(const struct sync *y, struct ox_seq *q, struct ox_ml_read *read, struct ox_pos after, struct ox_pos end);
// How far such a read has got, if it has succeeded.
struct ox_pos sync_read_end(const struct ox_ml_read *read, struct ox_pos end);

// ---- snapshot.c

// Counts timeouts, and begins a snapshot if one is wanted and due. True if another tick is needed.
bool snapshots_tick(struct sync *y, bool is_wanted);
// Forgets all snapshots, complete or not.
void snapshots_reset(struct sync *y);
// Acts on a remote cluster's request that was stored at `pos`.
void snapshot_requested(struct sync *y, const struct ox_marker *marker, struct ox_pos pos);
// Likewise for a response.
void snapshot_answered(struct sync *y, const struct ox_marker *marker, struct ox_pos pos);
// One position for each remote cluster, all OX_POS_EARLIEST. It is one allocation for ox_free, and borrows the names.
Markerpb__ClusterPosition **snapshot_positions_new(const struct sync *y);

// ---- update.c

// Tells the other clusters of a subscription's progress, as far as the recent snapshots allow.
void update_send(struct sync *y, struct ox_subscription *s);
// Announces all replicated subscriptions if that is owed, but never twice without a message in between.
void updates_announce(struct sync *y);
// Sends a snapshot that the audit has passed, if consumers have too and it is later than the last one.
void update_write(struct sync *y, struct ox_subscription *s, struct ox_buf snapshot);

// ---- audit.c

// Makes the log keep what the replicated subscriptions acknowledge until it is audited, or stops that.
void audit_enable(struct ox_topic *t, bool is_enabled);
// Audits each replicated subscription up to its mark-delete position, unless an audit is running.
void audit_subscriptions(struct sync *y);
// True if the subscription's bookmarks tell what it has missed up to `pos`.
bool audit_has_reached(const struct ox_subscription *s, struct ox_pos pos);
// A remote cluster's last message before the subscription began. OX_POS_LATEST if it began after that cluster's response
// to the snapshot at this position.
struct ox_pos audit_began(const struct ox_subscription *s, const char *cluster, struct ox_pos snapshot);

// ---- coverage.c

// Where an entry was published.
struct origin {
    size_t remote;          // as from sync_remote_index
    struct ox_pos pos;      // in that cluster; OX_POS_EARLIEST if it is unknown
    struct ox_pos previous; // of a remote entry: no message between the two was meant for this cluster
    uint64_t publish_ms;
    struct ox_buf metadata; // borrowed from the entry
    bool is_chained;        // the source has named `previous`, which Pulsar does not
    bool is_local, is_marker, is_snapshot;
};
// A malformed entry is neither local nor from a remote cluster.
struct origin origin_of(const struct sync *y, const struct ox_entry *entry);

struct coverage_run {
    struct ox_pos after, last;
};
struct coverage_message {
    struct ox_pos here, there;
    uint64_t publish_ms;
};
// The entries that an update acknowledges.
struct coverage {
    const struct sync *sync;
    const struct ox_marker *update;
    struct ox_pos examined;         // the next entry to add follows it
    struct ox_pos unsent;           // the gap of our replicator to the sender
    struct ox_pos lost;             // the last message that the sender has published and then lost
    struct coverage_message newest; // of the sender's own
    struct ox_pos rewound;          // OX_BOOKMARK_REWOUND
    struct ox_pos copied;           // BOOKMARK_COPIED
    uint64_t copied_ms;
    bool shares_start;   // the subscription is a copy of the sender's, and wants nothing from before that began
    bool is_provisional; // the next update has to judge these entries again
    struct coverage_run *runs;
    size_t count, cap;
};
// Begins after the entries that the subscription has acknowledged, or has kept from the same sender. Borrows `update`.
void coverage_init(struct coverage *c, const struct sync *y, const struct ox_marker *update,
                   const struct ox_subscription *s);
// Frees one, which may also be zeroed.
void coverage_fini(struct coverage *c);
// Judges the next entry; `is_request` if the update points to it. False if only a later update can: the entry's cluster
// took no part in the snapshot.
bool coverage_add(struct coverage *c, const struct ox_entry *entry, bool is_request);
// Applies the result to the cursor.
void coverage_acknowledge(const struct coverage *c, struct ox_subscription *s);

// ---- receive.c

// Implements ox_subscription_sync.receive.
void receive_marker(struct ox_topic *t, struct ox_op *op, struct ox_buf entry, struct ox_pos *ret_pos);

#endif
