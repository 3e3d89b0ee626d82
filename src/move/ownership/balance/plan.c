// plan.c - lists of actions, and the ranking of the planners.
#include "move/ownership/balance/plan.h"

#include <string.h>

const char *reason_name(enum reason reason)
{
    switch (reason) {
    case REASON_BALANCED: return "Balanced";
    case REASON_NO_BROKERS: return "NoBrokers";
    case REASON_NO_BUNDLES: return "NoBundles";
    case REASON_OVERLOADED: return "Overloaded";
    case REASON_UNDERLOADED: return "Underloaded";
    case REASON_SHARE: return "UnevenShares";
    case REASON_ZONE: return "HomeZone";
    case REASON_TOO_LARGE: return "BundleTooLarge";
    case REASON_SPLIT: return "Split";
    case REASON_ISOLATION: break;
    }
    return "Isolation";
}

bool reason_is(const char *name, enum reason reason)
{
    return name && strcmp(name, reason_name(reason)) == 0;
}

// ---- actions

struct action *actions_add(struct actions *all, struct action action)
{
    action.ns = ox_strdup(action.ns);
    action.source = ox_strdup(action.source);
    action.destination = action.destination ? ox_strdup(action.destination) : NULL;
    *OX_APPEND(all->items, all->count, all->cap) = action;
    return &all->items[all->count - 1];
}

static void action_fini(struct action *action)
{
    ox_free((char *)action->ns);
    ox_free((char *)action->source);
    ox_free((char *)action->destination);
}

void actions_drop_first(struct actions *all)
{
    if (all->count == 0)
        return;
    action_fini(all->items);
    memmove(all->items, all->items + 1, --all->count * sizeof *all->items);
}

void actions_fini(struct actions *all)
{
    for (size_t i = 0; i < all->count; i++)
        action_fini(&all->items[i]);
    ox_free(all->items);
    *all = (struct actions){0};
}

// ---- plans

void proposal_fini(struct proposal *proposal)
{
    ox_free(proposal->boundaries);
    actions_fini(&proposal->moves);
    *proposal = (struct proposal){0};
}

static bool proposal_is_for_zones(const struct proposal *proposal)
{
    bool is_for_zones = proposal->boundary_count > 0;
    for (size_t i = 0; i < proposal->moves.count; i++)
        is_for_zones |= proposal->moves.items[i].reason == REASON_ZONE;
    return is_for_zones;
}

bool plan_is_by_inventory(const struct ox_balance_plan *plan)
{
    return plan->decision == REASON_SHARE || plan->decision == REASON_ZONE;
}

void plan_rank(struct ox_balance_plan *plan, struct proposal *give_inventory)
{
    OX_ASSERT(!plan_is_by_inventory(plan) && plan->proposal.boundary_count == 0);
    if (proposal_is_for_zones(give_inventory))
        plan->decision = REASON_ZONE;
    else if (give_inventory->moves.count > 0 && plan->decision != REASON_OVERLOADED)
        plan->decision = REASON_SHARE;
    if (!plan_is_by_inventory(plan)) {
        proposal_fini(give_inventory);
        return;
    }
    proposal_fini(&plan->proposal);
    plan->proposal = *give_inventory;
    *give_inventory = (struct proposal){0};
    plan->deviation_after = plan->deviation; // an inventory has no estimate of the load
    for (size_t i = 0; i < plan->broker_count; i++)
        plan->brokers[i].usage_after = plan->brokers[i].usage;
}

void ox_balance_plan_free(struct ox_balance_plan *plan)
{
    if (!plan)
        return;
    for (size_t i = 0; i < plan->broker_count; i++)
        ox_free(plan->brokers[i].id);
    ox_free(plan->brokers);
    proposal_fini(&plan->proposal);
    ox_free(plan);
}
