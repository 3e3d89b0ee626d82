// protocol.h - the parts of a pass. Each compares the view with what should be, and starts at most the next step.
#ifndef MOVE_OWNERSHIP_PROTOCOL_PROTOCOL_H
#define MOVE_OWNERSHIP_PROTOCOL_PROTOCOL_H

#include "move/ownership/view/view.h"

// ---- bundles.c

// The progress of the moves away from this broker, during one pass.
struct drain {
    bool wanted;    // this broker is draining
    size_t moving;  // bundles on their way to or from this broker
    size_t waiting; // bundles whose move can start later
};

// Continues the departures, and calls `advance` for each other bundle whose record may be written now. Returns how many
// bundles a broker that stops should still wait for.
size_t bundles_advance(struct ox_ownership *o, void (*advance)(struct channel_bundle *b, struct drain *drain));
// Takes an ordinary broker's next step for a bundle, and may free it.
void bundle_advance(struct channel_bundle *b, struct drain *drain);
// True if an Owned bundle may start to move away now. Otherwise it is counted as waiting.
bool drain_admits(struct drain *drain, const struct channel_bundle *b);
// Starts to transfer an Owned bundle of a draining broker. False if no broker can take it.
bool drain_transfer(struct drain *drain, struct channel_bundle *b);
// True if the record of a split bundle, or a Free one that the namespace no longer has, should be deleted now.
bool bundle_is_obsolete(struct channel_bundle *b);
// Starts to assign a bundle of the current layout that has no owner, to `to` or (NULL) to a broker of its own choice.
// Does nothing while that has to wait. Errors: NOT_OWNER (no broker may take it).
enum ox_err bundle_assign(struct channel_bundle *b, const struct member *to) OX_CHECKED;
// True if another record covers a part of the bundle, which must then wait for its assignment.
bool bundle_is_overlapped(const struct channel_bundle *b);
// Assigns a bundle that need not wait, and whose slot is ready.
void bundle_assign_to(struct channel_bundle *b, const struct member *to);
// Begins the write that starts the transfer of an Owned bundle, or its unload if `to` is NULL.
struct view_write *bundle_write_releasing(struct channel_bundle *b, const struct member *to, const char *reason);
// Writes the next state with the same brokers.
void bundle_proceed(struct channel_bundle *b, enum ox_bundle_state state);
// Ends a change of which this broker is the source, and keeps the bundle.
void bundle_roll_back(struct channel_bundle *b, const char *error);
// The reason to stop waiting for the record's destination (static), or NULL.
const char *bundle_destination_failure(const struct channel_bundle *b);

// ---- departure.c

// Starts, continues or ends the departure of a bundle from this broker.
void departure_advance(struct channel_bundle *b);
// True if the bundle was taken away while its topics reopen after a rollback. It cannot move on before those loads have
// ended, so they must not wait for its next owner.
bool departure_resumes_in_vain(const struct channel_bundle *b);

// ---- takeover.c

// Starts to load the topics of the namespace's bundles that are `taken_over`, and clears that mark. The shard's stop
// waits for the loads in flight.
void takeover_load(struct channel_ns *ns);

// ---- split.c

// Carries out a split of which this broker is the source.
void split_advance(struct channel_bundle *b);
// Splits an Owned bundle into the parts that the policies already list. False if they do not tile it.
bool split_follow_layout(struct channel_bundle *b);
// True once the view has all parts of a Deleted bundle.
bool split_parts_seen(const struct channel_bundle *b);

// ---- lookup.c, request.c

// Makes the shard's owner lookup use the view.
void lookups_install(struct ox_ownership *o);
// Answers the waiting lookups that can be answered, and assigns bundles for the others.
void lookups_advance(struct ox_ownership *o);
// Takes the next step of each transfer, split and drain request.
void requests_advance(struct ox_ownership *o);
// True while a request has a read or a write in flight.
bool requests_busy(const struct ox_ownership *o);
// Begins the write that sets or clears a broker's draining mark. `slot` may be NULL.
struct view_write *drain_write_mark(struct ox_ownership *o, const struct member *m, bool draining, struct write_slot *slot);

// ---- lease.c

// Starts to watch the metadata session.
void lease_open(struct ox_ownership *o);
// Begins the lease of a broker that was registered at `proven_ns`.
void lease_start(struct ox_ownership *o, uint64_t proven_ns);
// Renews the lease, suspends a broker whose lease has run out, and reports a lost registration.
void lease_advance(struct ox_ownership *o);
// Frees the lease.
void lease_close(struct ox_ownership *o);

// ---- links.c

// Registers the metrics.
void links_open(struct ox_ownership *o);
// Starts to watch the links once there is another broker, and cancels the probes of a broker that has left.
void links_advance(struct ox_ownership *o);
// Frees the state, if it was opened.
void links_close(struct ox_ownership *o);

// ---- history.c

enum move_kind { MOVE_TRANSFER, MOVE_UNLOAD, MOVE_SPLIT, MOVE_TAKEOVER, MOVE_TAKE, MOVE_KINDS };
enum move_outcome { MOVE_COMPLETED, MOVE_ROLLED_BACK, MOVE_INTERRUPTED, MOVE_OUTCOMES };
enum move_time { MOVE_WARM_UP, MOVE_RELEASE, MOVE_ASSIGN, MOVE_REDIRECT, MOVE_TOTAL, MOVE_PAUSE, MOVE_TIMES };

// A move in progress.
struct bundle_move {
    struct ox_ownership *ownership;
    enum move_kind kind;
    json_t *json;
    uint64_t times_ns[MOVE_TIMES];
};

// Registers the metrics.
void history_open(struct ox_ownership *o);
// Stores finished moves and updates the gauges. While bundles are `moving` it stores them once a second, so as
// not to lengthen the clients' pause. Returns true while it is storing.
bool history_advance(struct ox_ownership *o, bool moving);
// Frees the history, if it was opened.
void history_close(struct ox_ownership *o);
// Begins a move with the source, the destination and the reason of a record.
struct bundle_move *bundle_move_new(const struct channel_bundle *b, enum move_kind kind, const struct bundle_record *r);
// Logs, counts, stores and frees a move. `handover` and `error` may be NULL.
void bundle_move_end(struct bundle_move *m, enum move_outcome outcome, const struct ox_handover *handover, const char *error);
// For view_write_commit, where one write is the whole move: ends the move `ctx`, or discards it after an error.
void bundle_move_written(void *ctx, enum ox_err err);

#endif
