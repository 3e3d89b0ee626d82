// stalls.c - the periods in which messages, or writes, waited for long.
#include "base/mem.h"
#include "bench/bench.h"

void bench_stalls_note(struct bench_stalls *s, uint64_t due_ns, uint64_t now_ns)
{
    if (now_ns - due_ns < BENCH_STALL_NS)
        return;
    struct bench_stall stall = {due_ns, now_ns, now_ns - due_ns};
    for (; s->count && s->items[s->count - 1].to_ns >= stall.from_ns; s->count--) {
        stall.from_ns = OX_MIN(stall.from_ns, s->items[s->count - 1].from_ns);
        stall.longest_ns = OX_MAX(stall.longest_ns, s->items[s->count - 1].longest_ns);
    }
    *OX_APPEND(s->items, s->count, s->cap) = stall;
}

void bench_stalls_fini(struct bench_stalls *s)
{
    ox_free(s->items);
    *s = (struct bench_stalls){0};
}
