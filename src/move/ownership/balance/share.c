// share.c - moves topics from the brokers above the mean to those below it, as whole bundles where these fit.
#include "move/ownership/balance/share.h"

#include <math.h>

#include "base/mem.h"
#include "base/sets/search.h"

// Distances from the mean, as fractions of it. The gap between them keeps a few new topics from causing another move.
#define TOLERATED (1.0 / 6)
#define AIMED_AT (1.0 / 12)
#define FEW_TOLERATED (2.0 / 3) // below the mean, with fewer topics than SHARE_MEAN_MIN
#define FEW_MEAN_MIN 2U
#define PARTS_MAX 64U // a namespace with very many topics gets larger parts instead of more

struct pair {
    struct share_broker *giver, *taker;
};

static size_t namespace_count_below(const struct share_namespace *ns, uint32_t hash)
{
    return hash == UINT32_MAX ? ns->count : OX_LOWER_BOUND(i, ns->count, ns->hashes[i] < hash);
}

size_t share_count_topics(const struct share_namespace *ns, struct ox_bundle range)
{
    return namespace_count_below(ns, range.high) - namespace_count_below(ns, range.low);
}

static size_t namespace_part_topics(const struct share_namespace *ns)
{
    return OX_MAX(ns->count / PARTS_MAX, (size_t)SHARE_PART_TOPICS);
}

// Returns the mean.
static double share_count(struct share *s)
{
    size_t total = 0;
    for (size_t i = 0; i < s->broker_count; i++) {
        s->brokers[i].topics = 0;
        s->brokers[i].exhausted = false;
    }
    for (size_t i = 0; i < s->bundle_count; i++) {
        struct share_bundle *b = &s->bundles[i];
        b->topics = share_count_topics(b->ns, b->range);
        b->owner->topics += b->topics;
        total += b->topics;
    }
    return (double)total / fmax((double)s->broker_count, 1);
}

static double broker_excess(const struct share_broker *b, double mean)
{
    return (double)b->topics - mean;
}

// Finds the two brokers with the widest gap between which a move is wanted and allowed.
static bool share_find_pair(const struct share *s, double mean, struct pair *ret)
{
    size_t widest = 1;
    for (struct share_broker *giver = s->brokers; giver < s->brokers + s->broker_count; giver++) {
        for (struct share_broker *taker = s->brokers; taker < s->brokers + s->broker_count; taker++) {
            double excess = broker_excess(giver, mean), lack = -broker_excess(taker, mean);
            bool wanted = fmin(excess, lack) > 0 && fmax(excess, lack) > mean * AIMED_AT;
            bool allowed = !giver->exhausted && !taker->is_full && taker->usage <= giver->usage + s->margin;
            if (wanted && allowed && giver->topics > taker->topics + widest) {
                widest = giver->topics - taker->topics;
                *ret = (struct pair){giver, taker};
            }
        }
    }
    return widest > 1;
}

// Moves the bundle's topics from the hash `low` on.
static void share_move(struct share *s, struct pair p, struct share_bundle *b, uint32_t low)
{
    struct ox_bundle range = {low, b->range.high};
    size_t topics = share_count_topics(b->ns, range);
    OX_ASSERT(topics > 0 && p.taker->topics + topics < p.giver->topics);
    *OX_APPEND(s->moves, s->move_count, s->move_cap) =
        (struct share_move){b->ns, range, b->range.low, p.giver, p.taker, topics};
    b->ns->splits_left -= low > b->range.low;
    b->range.high = low;
    b->topics -= topics;
    p.giver->topics -= topics;
    p.taker->topics += topics;
}

// Moves the largest bundle of at most `topics_max` topics. One that would pause many clients is left to be split.
static bool share_move_whole(struct share *s, struct pair p, size_t topics_max)
{
    struct share_bundle *best = NULL;
    for (struct share_bundle *b = s->bundles; b < s->bundles + s->bundle_count; b++) {
        bool fits = b->topics <= topics_max && (b->topics < 2 * namespace_part_topics(b->ns) || !b->ns->splits_left);
        if (b->owner == p.giver && !b->stays && !b->home && fits && b->topics > (best ? best->topics : 0))
            best = b;
    }
    if (best)
        share_move(s, p, best, best->range.low);
    return best != NULL;
}

// Splits at most `topics_max` topics off the largest bundle, and moves them. Topics with the same hash stay together.
static bool share_move_part(struct share *s, struct pair p, size_t topics_max)
{
    struct share_bundle *best = NULL;
    for (struct share_bundle *b = s->bundles; b < s->bundles + s->bundle_count; b++)
        if (b->owner == p.giver && !b->stays && b->ns->splits_left && b->topics > (best ? best->topics : 1))
            best = b;
    if (!best)
        return false;
    size_t end = namespace_count_below(best->ns, best->range.high);
    size_t topics = OX_MIN(OX_MIN(topics_max, best->topics - 1), namespace_part_topics(best->ns));
    uint32_t last_kept = best->ns->hashes[end - topics - 1];
    if (last_kept == best->ns->hashes[end - 1] || last_kept + 1 == best->range.high)
        return false;
    share_move(s, p, best, last_kept + 1);
    return true;
}

// Bundles are never joined again, so a whole one that overshoots a little is better than a split.
static bool share_narrow(struct share *s, struct pair p, double mean)
{
    double wanted = fmax(fmin(broker_excess(p.giver, mean), -broker_excess(p.taker, mean)), 1);
    size_t helpful = (p.giver->topics - p.taker->topics) * 3 / 4;
    return share_move_whole(s, p, OX_MIN((size_t)(wanted + mean * AIMED_AT), helpful)) ||
           share_move_part(s, p, (size_t)wanted) || share_move_whole(s, p, helpful);
}

// A few topics move only for a broker that has almost none, as after its restart.
static bool broker_is_even(const struct share_broker *b, double mean)
{
    if (mean < SHARE_MEAN_MIN)
        return mean < FEW_MEAN_MIN || -broker_excess(b, mean) <= mean * FEW_TOLERATED;
    return fabs(broker_excess(b, mean)) <= mean * TOLERATED;
}

bool share_plan(struct share *s)
{
    double mean = share_count(s);
    bool is_even = true;
    for (size_t i = 0; i < s->broker_count; i++)
        is_even &= broker_is_even(&s->brokers[i], mean);
    if (is_even)
        return true;
    for (struct pair p = {0}; share_find_pair(s, mean, &p);)
        p.giver->exhausted = !share_narrow(s, p, mean);
    return false;
}
