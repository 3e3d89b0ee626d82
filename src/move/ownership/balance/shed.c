// shed.c - pairs the busiest broker with the idlest and moves up to half of their difference.
#include "move/ownership/balance/shed.h"

#include <math.h>

#define SWAP_PEAK 0.75 // a swap disturbs two bundles, so it must lower the pair's peak to this fraction

// The brokers that take part, as they will be after the moves planned so far.
struct spread {
    double count, average, deviation;
    struct shed_broker *busiest, *idlest; // of those that are not paired yet
};

static struct spread shed_spread(const struct shed *s)
{
    struct spread all = {0};
    double sum = 0, squares = 0;
    for (struct shed_broker *b = s->brokers; b < s->brokers + s->count; b++) {
        if (b->skipped)
            continue;
        all.count++;
        sum += b->after;
        squares += b->after * b->after;
        if (!b->paired && (!all.busiest || b->after > all.busiest->after))
            all.busiest = b;
        if (!b->paired && (!all.idlest || b->after < all.idlest->after))
            all.idlest = b;
    }
    all.average = sum / fmax(all.count, 1);
    all.deviation = sqrt(fmax(squares / fmax(all.count, 1) - all.average * all.average, 0));
    return all;
}

// Why the spread calls for a move, or REASON_BALANCED.
static enum reason shed_reason(const struct shed *s, struct spread all)
{
    double target = s->settings->shed.target_std, little = fmin(target / 2, 0.5);
    if (!all.busiest || !all.idlest || all.busiest == all.idlest)
        return REASON_BALANCED;
    if (all.deviation > target || all.busiest->usage > fmax(s->settings->shed.overloaded, all.average + target))
        return REASON_OVERLOADED;
    if (all.idlest->usage < all.average * little || all.idlest->bytes_per_s < all.busiest->bytes_per_s * little)
        return REASON_UNDERLOADED;
    return REASON_BALANCED;
}

struct pair {
    const struct shed *shed;
    struct shed_broker *busy, *idle;
    enum reason reason;
    struct actions *moves;
};

// The usage that a bundle accounts for, or 0 if it must stay. Usage is assumed to be proportional to throughput.
static double pair_weight(const struct pair *p, const struct shed_broker *from, size_t index)
{
    const struct heavy_bundle *bundle = &from->heaviest[index];
    const char *to = from == p->busy ? p->idle->id : p->busy->id;
    if (!p->shed->may_move(p->shed->ctx, bundle, from->id, to))
        return 0;
    return bundle->bytes_per_s * p->busy->usage / p->busy->bytes_per_s;
}

static void pair_move(struct pair *p, struct shed_broker *from, size_t index, double weight)
{
    struct shed_broker *to = from == p->busy ? p->idle : p->busy;
    const struct heavy_bundle *bundle = &from->heaviest[index];
    actions_add(p->moves, (struct action){.reason = p->reason,
                                          .ns = bundle->ns,
                                          .range = bundle->range,
                                          .source = from->id,
                                          .destination = to->id,
                                          .whole_low = bundle->range.low,
                                          .bytes_per_s = bundle->bytes_per_s});
    from->after -= weight;
    to->after += weight;
    p->idle->paired = true;
}

static void pair_transfer(struct pair *p)
{
    size_t left = p->busy->bundles;
    for (size_t i = 0; i < p->busy->heavy_count && left > 1; i++) {
        double weight = pair_weight(p, p->busy, i);
        if (weight > 0 && p->idle->after + weight <= p->busy->after - weight) {
            pair_move(p, p->busy, i, weight);
            left--;
        }
    }
}

static bool pair_lowers_peak(const struct pair *p, double weight)
{
    return fmax(p->busy->usage - weight, p->idle->usage + weight) < p->busy->usage * SWAP_PEAK;
}

// Every bundle overshoots. One may still move, if need be in exchange for the idle broker's lightest bundles.
static void pair_swap(struct pair *p)
{
    size_t end = p->idle->heavy_count;
    for (size_t i = p->busy->heavy_count; i-- > 0;) {
        double weight = pair_weight(p, p->busy, i), back = 0;
        size_t first = end;
        while (first > 0 && !pair_lowers_peak(p, weight - back))
            back += pair_weight(p, p->idle, --first);
        if (!pair_lowers_peak(p, weight - back))
            continue;
        pair_move(p, p->busy, i, weight);
        for (; first < end; first++)
            if ((back = pair_weight(p, p->idle, first)) > 0)
                pair_move(p, p->idle, first, back);
        return;
    }
}

static void shed_add_moves(struct shed *s, struct actions *moves)
{
    for (int64_t pairs = 0; pairs < s->settings->shed.brokers_max;) {
        struct spread all = shed_spread(s);
        struct pair p = {s, all.busiest, all.idlest, shed_reason(s, all), moves};
        if (p.reason == REASON_BALANCED)
            break;
        p.busy->paired = true;
        if (p.busy->bundles < 2 || p.busy->bytes_per_s <= 0)
            continue;
        pair_transfer(&p);
        if (!p.idle->paired)
            pair_swap(&p);
        pairs += p.idle->paired;
    }
}

struct ox_balance_plan *shed_plan(struct shed *s)
{
    for (size_t i = 0; i < s->count; i++)
        s->brokers[i].after = s->brokers[i].usage;
    struct spread before = shed_spread(s);
    struct ox_balance_plan *plan = ox_malloc_raw(sizeof *plan);
    *plan = (struct ox_balance_plan){.decision = shed_reason(s, before),
                                     .average = before.average,
                                     .deviation = before.deviation,
                                     .brokers = ox_calloc(s->count, sizeof *plan->brokers)};
    shed_add_moves(s, &plan->proposal.moves);
    plan->deviation_after = shed_spread(s).deviation;
    if (plan->proposal.moves.count == 0 && plan->decision != REASON_BALANCED)
        plan->decision = REASON_NO_BUNDLES;
    else if (before.count < 2)
        plan->decision = REASON_NO_BROKERS;
    for (const struct shed_broker *b = s->brokers; b < s->brokers + s->count; b++)
        plan->brokers[plan->broker_count++] =
            (struct plan_broker){ox_strdup(b->id), b->skipped, b->usage, b->after, b->bytes_per_s, b->bundles};
    return plan;
}
