// pump.h - decides when a dispatcher that reads a log runs: after a kick, a conversion, a used-up rate, a failed read
// or a wait for its turn to read.
#ifndef BROKER_DISPATCH_PUMP_H
#define BROKER_DISPATCH_PUMP_H

#include "broker/dispatch/dispatch_int.h"

struct pump {
    struct ox_cursor_read read;  // public: the dispatcher's read of its cursor
    bool rereading;              // public: it also has a read by position in flight
    struct converter converter;  // public: the dispatcher runs again when it is no longer busy
    struct ox_backoff backoff;   // public: zero it after a read that worked
    struct ox_op *stopping;      // read-only: finished when nothing is in flight
    struct ox_subscription *sub; // private
    void (*go)(struct pump *p);  // private
    struct ox_op kick;           // private
    struct ox_timer retry;       // private: started while the dispatcher is paused
    struct ox_ticket turn;       // private
};

// Prepares a zeroed pump. `go` delivers and reads what it can.
void pump_init(struct pump *p, struct ox_subscription *s, void (*go)(struct pump *p));
// Ends a pump that has nothing in flight (asserted).
void pump_fini(struct pump *p);
// Calls `go` after a read has ended, and then finishes a stop that waited for it.
void pump_run(struct pump *p);
// Calls `go` from the loop, for deliveries that must not happen inside the owner's call.
void pump_kick(struct pump *p);
// True if the rate is used up. The dispatcher is then paused until there is room.
bool pump_throttled(struct pump *p);
// True if the dispatcher may start a read of so many entries now. Otherwise `go` is called when it is its turn.
bool pump_may_read(struct pump *p, uint32_t entries) OX_CHECKED;
// Likewise for a read from the cursor's position. One that only waits for the next entry needs no turn.
bool pump_may_read_on(struct pump *p, uint32_t entries_max) OX_CHECKED;
// A read failed: the topic ends if the log cannot go on. Otherwise the dispatcher is paused before it tries again.
void pump_read_failed(struct pump *p, enum ox_err err);
// Ends a pause without calling `go`.
void pump_unpause(struct pump *p);
// As ox_dispatcher_body.kick.
void pump_follow(struct pump *p);
// As ox_dispatcher_body.stop.
void pump_stop(struct pump *p, struct ox_op *op);

// True if the last read failed or if the rate is used up, until the dispatcher is run again.
static inline bool pump_paused(const struct pump *p)
{
    return ox_timer_started(&p->retry);
}

#endif
