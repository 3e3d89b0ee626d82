// mover.h - the state that the three parts of one broker's mover share.
//
// The follower always runs, and keeps the gate in step with the move's record in the source. During a move, every
// broker also has a participant, which holds its session in the target. Only the broker that got the operator's request
// has a coordinator, which copies the nodes and commits.
#ifndef MOVE_METADATA_MOVER_H
#define MOVE_METADATA_MOVER_H

#include "io/seq.h"
#include "metastore/subtree.h"
#include "move/metadata/gate.h"
#include "move/metadata/metadata.h"
#include "move/metadata/record.h"

#define MOVE_PRODUCER_NAMES_PATH "/counters/producer-name" // the only parent of sequential nodes
#define MOVE_ROWS_POLL_NS (100 * OX_MS)
#define MOVE_ROWS_LIMIT_NS (25 * OX_SEC) // for the buckets to get what only rows hold; the leader looks every 10 s
#define MOVE_ROWS_WHY                                                                                             \
    "records of fast writes have not reached their bucket; see oxbowctl status, and try again once every bucket " \
    "takes writes"

struct coordinator;
struct participant;

// The private state of follower.c.
struct follower {
    struct ox_seq seq;
    struct ox_op step;
    struct subtree fence;
    struct ox_meta_get coordinator; // reads the coordinator's registration, to see if it is alive
    struct ox_mover_search arrival; // removes the target's reservation after the gate has switched
    struct ox_str why;
    bool outdated;      // the record may have changed, so `view` must be read again
    bool store_is_full; // the last attempt to write an abort failed for lack of space
    json_int_t seen_id; // the move to clean up after if it is aborted; 0 once that has begun
    json_int_t held_id; // the move for which the gate has been paused and drained
    uint64_t held_ns;   // since when
};

struct ox_mover {
    struct ox_mover_config config;
    struct ox_loop *loop;
    char *url; // of the store in use
    struct move_paths trees;
    struct gate gate;
    struct move_view view; // of the store in use
    struct follower follower;
    struct participant *participant; // in the move of the view, or NULL
    struct coordinator *coordinator; // or NULL
    json_int_t failed_id;            // the move that this broker must abort
    char *failure;                   // why
    struct ox_list waiters;          // woken by mover_notify
    struct ox_list jobs;             // struct mover_job
    bool enrolling, stopping, closing;
};

// Work that uses a store directly. It keeps that store, and the mover, from being closed.
struct mover_job {
    struct ox_link link;
    struct ox_meta *store;
};

// ---- mover.c

// Begins a job on the store that is in use.
void mover_job_begin(struct ox_mover *m, struct mover_job *job);
// Ends a job.
void mover_job_end(struct ox_mover *m, struct mover_job *job);
// True if a job uses this store.
bool mover_store_is_used(struct ox_mover *m, const struct ox_meta *store);
// Wakes the waiters, which then check their conditions again.
void mover_notify(struct ox_mover *m);
// True once this broker knows that the move is committed or aborted, or has called mover_fail for it.
bool mover_is_over(const struct ox_mover *m, json_int_t id);
// Marks a move as failed. The follower then aborts it, unless it is already committed or aborted. Only the first reason
// is kept.
void mover_fail(struct ox_mover *m, json_int_t id, const char *format, ...) __attribute__((format(printf, 3, 4)));
// The longest time for which this broker may pause its metadata calls: half of its session timeout.
uint32_t mover_hold_ms_max(const struct ox_mover *m);

// ---- follower.c: keeps the gate in the mode that the record requires. Before a commit, it never waits for the target.

// Starts it. It runs until the mover closes.
void follower_start(struct ox_mover *m);
// Makes it read the view again.
void follower_wake(struct ox_mover *m);

// ---- participant.c: this broker's session in the target

// Sets m->participant for the move in m->view. Call it once the gate is GATE_RECORDING.
void participant_start(struct ox_mover *m);
// The move in which it takes part.
json_int_t participant_id(const struct participant *p);
// True if the source was unreachable, and the participant has learnt from the target that the move is committed. `p`
// may be NULL.
bool participant_has_seen_commit(const struct participant *p);
// Switches the gate to the target of a committed move. False if this broker's ephemeral nodes are not there.
bool participant_switch(struct participant *p) OX_CHECKED;
// Clears m->participant, if there is one. It then closes the store that the gate does not use.
void participant_dismiss(struct ox_mover *m);

// ---- plan.c: the checks before a move

// A move that is ready to begin. Zero it and set the inputs.
struct move_plan {
    struct ox_meta *source;          // in
    char *url;                       // in, owned
    struct ox_mover_options options; // in; a hold of 0 is replaced by the default
    struct move_view view;           // of the source
    struct ox_meta *target;          // or NULL; the caller closes it, also after an error
    json_t *record;                  // the move's record, which has no "state" yet
    json_t *brokers;                 // an array of the registered ones
    int64_t joins_version;           // of MOVE_JOINS_PATH, read before the brokers were listed
    uint64_t producer_names;         // an upper bound for the numbers in generated producer names
};
// Fills in a plan. Errors: those of ox_mover_begin, some with a sentence in `why`.
void move_plan_make(struct ox_mover *m, struct ox_op *op, struct move_plan *plan, struct ox_str *why);
// False, with a sentence in `why`, if a store's warning rules the move out. The target must be open.
bool move_plan_check_warnings(const struct move_plan *plan, struct ox_str *why);
// True if the target is not reserved, or is reserved by an earlier move of the same cluster.
bool move_plan_may_claim(const struct move_plan *plan, const struct move_view *target);
// Frees the members.
void move_plan_fini(struct move_plan *plan);

// ---- coordinator.c

// Sets m->coordinator, which plans and runs a move. `op` finishes once that has begun. Errors: those of move_plan_make.
void coordinator_start(struct ox_mover *m, struct ox_op *op, const char *url, struct ox_mover_options options,
                       struct ox_str *why);
// True if this broker's coordinator may still commit that move.
bool coordinator_runs(const struct ox_mover *m, json_int_t id);

#endif
