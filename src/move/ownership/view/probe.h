// probe.h - asks the HTTP port of every other broker once a second.
//
// Any response shows that the link works. Durations are counted in ticks, so that they stretch while this broker is
// overloaded or frozen.
#ifndef MOVE_OWNERSHIP_VIEW_PROBE_H
#define MOVE_OWNERSHIP_VIEW_PROBE_H

#include "move/ownership/ownership.h"

#define TICKS_PER_SEC UINT64_C(4)
#define TICK_NS (OX_SEC / TICKS_PER_SEC)

// What this broker has seen of another one's process.
struct peer_link {
    struct probe *probe;   // the request in flight, or NULL
    uint64_t probe_ticks;  // since the last request began
    uint64_t silent_ticks; // since the first request that has had no response, or 0

    // For protocol/links.h.
    uint64_t alive_ticks; // since it has shown that it is alive although it is silent, or 0
    int64_t report;       // the number of its last report
    uint64_t report_ns;   // when this broker began to check its storage for that report
    bool has_probed;      // its own probe has arrived here
    bool unfit;           // by link_brokers_judge
    bool doubted;         // this broker is unfit, and has no evidence that the other is better off
};

// Advances the clock of all links by one tick, and starts and ends the requests that are due. While this broker's own
// TLS handshakes are late, the clock of a request in flight stands still.
void probes_tick(struct ox_ownership *o, bool tls_is_late);
// Cancels the request in flight and zeroes the link.
void peer_link_reset(struct peer_link *link);
// The latest time, on this broker's clock, at which another broker's session is known to have been confirmed by the
// metadata store, or 0. It is never later than the true time.
uint64_t probes_store_seen_ns(const struct ox_ownership *o);

#endif
