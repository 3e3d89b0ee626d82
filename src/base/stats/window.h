// window.h - the latencies that a summary has received between two readings, whatever its own interval is.
#ifndef BASE_STATS_WINDOW_H
#define BASE_STATS_WINDOW_H

#include "base/stats/hist.h"
#include "base/stats/metrics.h"

// Zero it first.
struct ox_window {
    struct ox_hist added; // read-only: the result of the last reading; only its count and quantiles are exact
    struct ox_hist seen;  // private: the summary's current interval at that time
    uint64_t before;      // private: the number of latencies in all earlier intervals
};

// Takes a reading. A summary keeps two intervals, so older latencies are left out.
void ox_window_read(struct ox_window *w, const struct ox_summary *s);

#endif
