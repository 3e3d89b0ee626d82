// gather.c - the wait before a row, and its back-off.
#include "ledger/bucket/write/gather.h"

#include "base/mem.h"
#include "io/loop.h"

#define WAIT_MAX_NS (5 * OX_MS)
#define PENALTY_MAX 255U
#define SMALL_BYTES (12U << 10)  // a client that waits for answers has full batches, which by default are larger
#define LARGE_BYTES (256U << 10) // from here on, a commit's time depends mostly on its bytes

void bp_gather_answered(struct bp_gather *g, uint32_t appends, uint64_t took_ns, uint64_t now_ns)
{
    g->expected = g->skips > 0 ? 0 : appends;
    g->skips -= g->skips > 0;
    g->until_ns = now_ns + OX_MIN(took_ns * 3 / 4, WAIT_MAX_NS);
}

void bp_gather_arrived(struct bp_gather *g)
{
    g->expected -= g->expected > 0;
}

uint64_t bp_gather_wait_ns(struct bp_gather *g, uint64_t bytes, uint64_t now_ns)
{
    bool is_complete = g->expected == 0 || bytes < SMALL_BYTES || bytes >= LARGE_BYTES;
    if (!is_complete && now_ns < g->until_ns) {
        g->has_waited = true;
        return g->until_ns - now_ns;
    }
    if (g->has_waited) {
        g->skips = is_complete ? 0 : g->penalty;
        g->penalty = is_complete ? g->penalty / 2 : OX_MIN(2 * g->penalty + 1, PENALTY_MAX);
    }
    g->has_waited = false;
    g->expected = 0;
    return 0;
}
