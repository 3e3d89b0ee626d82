// seq.h - sequences: a job of several operations, written as step functions in reading order.
#ifndef IO_SEQ_H
#define IO_SEQ_H

#include "io/deadline.h"

struct ox_seq;
typedef enum {
    OX_STEP_WAIT,
    OX_STEP_THEN,
    OX_STEP_NEXT,
    OX_STEP_DONE
} ox_step; // how a step left; made by the macros below only
typedef ox_step (*ox_step_fn)(struct ox_seq *s);

// Embedded in the job's owner. A step after OX_WAIT looks at s->err (the outcome of the operation waited for) first.
struct ox_seq {
    enum ox_err err;                                 // read-only for steps: outcome of what was last waited for
    struct ox_loop *loop;                            // read-only
    const char *name;                                // read-only, static: the job
    const char *step;                                // read-only, static: the step waited in, or running
    ox_step_fn next;                                 // private
    void (*done)(struct ox_seq *s, enum ox_err err); // private: called once, from the loop
    void (*cleanup)(struct ox_seq *s);               // private: of ox_seq_start_op
    struct ox_op *op;                                // read-only: of ox_seq_start_op
    bool needs_success;                              // private: the wait is an OX_THEN
    bool active;                                     // read-only
    struct ox_op kick;                               // private
    struct ox_deadline deadline;                     // private: limits the current wait
    struct ox_list *parked;                          // private: the list that OX_PARK put `kick` on
    size_t forks;                                    // private: operations of ox_seq_fork that are not done
};

// Starts a job at `first`, which runs from the ready queue (not inside this call). `done` is called exactly once when a step returns OX_FINISH.
void ox_seq_start(struct ox_seq *s, struct ox_loop *loop, const char *name, ox_step_fn first,
                  void (*done)(struct ox_seq *s, enum ox_err err));
// Like ox_seq_start, for a job that implements the operation `op`: begins it, and finishes it with the job's outcome.
// `cleanup` (may be NULL) then runs with that outcome in s->err, and may free the sequence. It runs before the
// operation's owner is called, so it may still fill in results.
void ox_seq_start_op(struct ox_seq *s, struct ox_loop *loop, struct ox_op *op, const char *name, ox_step_fn first,
                     void (*cleanup)(struct ox_seq *s));
// Prepares an operation (also one inside a typed operation: `&get.op`) whose completion resumes the sequence with the operation's outcome. Use it instead of
// ox_op_init right before the call that starts it; that step returns OX_WAIT.
void ox_seq_bind(struct ox_seq *s, struct ox_op *op, const char *what);
// Like ox_seq_bind, for one of several operations that run at once. The step that starts them returns OX_JOIN.
void ox_seq_fork(struct ox_seq *s, struct ox_op *op, const char *what);
// A last step that finishes the job with the outcome of what it waited for.
ox_step ox_seq_end(struct ox_seq *s);
// Resumes a waiting sequence by hand with an outcome (from an op's own done function, a timer or an event); the step runs from the ready queue. Once per wait (asserted).
void ox_seq_resume(struct ox_seq *s, enum ox_err err);
// Ends an OX_SLEEP or OX_PARK early, with this outcome. It has no effect on a sequence that is zeroed, finished, waiting
// for an operation or already woken, so the step after a wait must still check what the caller changed.
void ox_seq_wake(struct ox_seq *s, enum ox_err err);
// True during an OX_SLEEP or OX_PARK that has not ended.
bool ox_seq_sleeping(const struct ox_seq *s);
// For the macros: begins a wait that no operation ends. `waiters` is NULL for a sleep.
void ox_seq_suspend(struct ox_seq *s, struct ox_list *waiters, uint64_t timeout_ns);
// For the macros: notes where to go on.
ox_step ox_seq_goto(struct ox_seq *s, ox_step_fn fn, const char *step, ox_step how);
ox_step ox_seq_join(struct ox_seq *s, ox_step_fn fn, const char *step);
ox_step ox_seq_finish(struct ox_seq *s, enum ox_err err);

// Wait for the bound operation, then run fn.
#define OX_WAIT(s, fn) ox_seq_goto((s), (fn), #fn, OX_STEP_WAIT)
// Like OX_WAIT, but fn runs only if the operation succeeds. Otherwise the job ends with the operation's error.
#define OX_THEN(s, fn) ox_seq_goto((s), (fn), #fn, OX_STEP_THEN)
// Wait for all forked operations (there may be none), then run fn with the first error among them, or OX_OK.
#define OX_JOIN(s, fn) ox_seq_join((s), (fn), #fn)
// Like OX_WAIT for the bound and started operation `op`, with a deadline (see ox_deadline_start). fn may see TIMEOUT.
#define OX_WAIT_WITHIN(s, op, timeout_ns, fn) (ox_deadline_start(&(s)->deadline, (op), (timeout_ns)), OX_WAIT((s), fn))
// Run fn after delay_ns, with OX_OK. A delay of 0 lets the loop serve I/O first.
#define OX_SLEEP(s, delay_ns, fn) (ox_seq_suspend((s), NULL, (delay_ns)), OX_WAIT((s), fn))
// Wait on a list until its owner calls ox_op_finish_all, then run fn with that outcome, or with TIMEOUT after
// timeout_ns (which may be OX_FOREVER). The list must not be spliced or moved meanwhile.
#define OX_PARK(s, waiters, timeout_ns, fn) (ox_seq_suspend((s), (waiters), (timeout_ns)), OX_WAIT((s), fn))
// Run fn at once (no trip through the loop).
#define OX_GOTO(s, fn) ox_seq_goto((s), (fn), #fn, OX_STEP_NEXT)
// The job is over; `done` is called before the sequence machinery returns to the loop; the owner may free the sequence in it.
#define OX_FINISH(s, err) ox_seq_finish((s), (err))

#endif
