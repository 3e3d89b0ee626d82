// window.c - subtracts one reading of a summary from the next.
#include "base/stats/window.h"

static void window_subtract_seen(struct ox_window *w)
{
    for (size_t i = 0; i < OX_HIST_BUCKETS; i++)
        w->added.counts[i] -= w->seen.counts[i];
    w->added.count -= w->seen.count;
}

// An interval is recognized by the number of latencies that came before it.
void ox_window_read(struct ox_window *w, const struct ox_summary *s)
{
    uint64_t before = s->count - s->now->count;
    w->added = *s->now;
    if (before != w->before)
        ox_hist_merge(&w->added, s->last);
    if (s->count - w->added.count == w->before)
        window_subtract_seen(w);
    w->seen = *s->now;
    w->before = before;
}
