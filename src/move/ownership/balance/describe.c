// describe.c - a plan as the REST API shows it.
#include <math.h>

#include "base/encoding/json.h"
#include "move/ownership/balance/inputs.h"
#include "move/ownership/balance/plan.h"

static double rounded(double usage)
{
    return round(usage * 1000) / 1000;
}

static json_t *broker_describe(const struct plan_broker *b)
{
    return json_pack("{s:s, s:f, s:f, s:I, s:I, s:s*}", "broker", b->id, "usage", rounded(b->usage), "usageAfter",
                     rounded(b->usage_after), "bytesPerSecond", llround(b->bytes_per_s), "bundles",
                     (json_int_t)b->bundles, "skipped", b->skipped);
}

static json_t *move_describe(const struct action *m, bool is_by_inventory)
{
    OX_CLEANUP(ox_free_ptr)
    char *key = balance_key(m->ns, m->range);
    if (!is_by_inventory)
        return json_pack("{s:s, s:I, s:s, s:s, s:s}", "bundle", key, "bytesPerSecond", llround(m->bytes_per_s),
                         "source", m->source, "destination", m->destination, "reason", reason_name(m->reason));
    OX_CLEANUP(ox_free_ptr)
    char *whole = m->whole_low < m->range.low ? balance_key(m->ns, (struct ox_bundle){m->whole_low, m->range.high}) : NULL;
    return json_pack("{s:s, s:s*, s:s, s:s, s:s, s:I, s:i}", "bundle", key, "splitFrom", whole, "source", m->source,
                     "destination", m->destination, "reason", reason_name(m->reason), "topics", (json_int_t)m->topics,
                     "bytesPerSecond", 0);
}

json_t *ox_balance_plan_describe(const struct ox_balance_plan *plan)
{
    json_t *brokers = json_array(), *moves = json_array(), *boundaries = plan_is_by_inventory(plan) ? json_array() : NULL;
    for (size_t i = 0; i < plan->broker_count; i++)
        json_array_append_new(brokers, broker_describe(&plan->brokers[i]));
    for (size_t i = 0; i < plan->proposal.moves.count; i++)
        json_array_append_new(moves, move_describe(&plan->proposal.moves.items[i], plan_is_by_inventory(plan)));
    for (size_t i = 0; i < plan->proposal.boundary_count; i++)
        json_array_append_new(boundaries, json_integer(plan->proposal.boundaries[i]));
    return json_pack("{s:s, s:f, s:f, s:f, s:o, s:o, s:o*}", "decision", reason_name(plan->decision), "average",
                     rounded(plan->average), "deviation", rounded(plan->deviation), "deviationAfter",
                     rounded(plan->deviation_after), "brokers", brokers, "moves", moves, "boundaries", boundaries);
}
