// gate.h - bounds one kind of work between two polls of the sockets (docs/design/0074-neighbours.md).
//
// Work is counted, so that a simulation stays deterministic. One unit stands for about a microsecond. A gate closes when
// its budget is spent, and opens again after the next poll. It never leaves the loop idle while somebody waits.
#ifndef IO_GATE_H
#define IO_GATE_H

#include "io/loop.h"

#define OX_GATE_WORK 2000U // the usual budget
#define OX_AFTER_POLL_NS 1 // the delay of a timer that is started within a loop iteration, and fires in the next

// A place in a gate's queue. Zero it and set `admitted`.
struct ox_ticket {
    void (*admitted)(struct ox_ticket *ticket); // public: called from the loop; it may free the ticket, but not the gate
    struct ox_gate *gate;                       // read-only: at which it waits, or NULL
    struct ox_link link;                        // private
};

struct ox_gate {
    uint64_t work_max;               // read-only
    uint64_t work;                   // read-only: since it last opened
    struct ox_list queue;            // read-only
    const struct ox_ticket *holder;  // private: the ticket whose `admitted` is running
    struct ox_turn_hook before_poll; // private
    struct ox_timer after_poll;      // private
};

// Prepares an open gate.
void ox_gate_init(struct ox_gate *gate, struct ox_loop *loop, uint64_t work_max);
// Ends a gate at which nobody waits.
void ox_gate_fini(struct ox_gate *gate);
// True if the caller may work now. Otherwise the ticket joins the queue, or keeps its place in it. Within its `admitted`,
// a ticket may enter again and again until the budget is spent.
bool ox_gate_enter(struct ox_gate *gate, struct ox_ticket *ticket) OX_CHECKED;
// Counts work that was done, or that is about to run from the ready queue.
void ox_gate_spend(struct ox_gate *gate, uint64_t work);
// Counts `work`, or the time since began_ns if that is more. The time covers what nobody counts, such as the check of a
// signature. It is 0 in a simulation.
void ox_gate_spend_since(struct ox_gate *gate, uint64_t work, uint64_t began_ns);
// Takes a ticket out of its queue; no effect if it does not wait.
void ox_ticket_cancel(struct ox_ticket *ticket);

#endif
