// zone.c - gives the partitions of the busiest topics a bundle each, and brings those bundles home.
#include "move/ownership/balance/zone.h"

#include <stdlib.h>
#include <string.h>

#include "base/encoding/crc32c.h"
#include "base/mem.h"
#include "base/sets/search.h"
#include "base/text.h"

// Bundles are never joined again. A partition gets one only for this fraction of an average bundle's traffic at the limit.
#define WORTHWHILE 0.25

struct partition {
    const char *name;
    size_t base_len;
    uint32_t hash, number;
    const char *home; // NULL for a topic's only partition
    bool is_new;      // this plan adds its boundary
};

struct topic {
    struct partition *partitions;
    size_t count;
    double bytes_per_s; // for each partition
};

struct catalog {
    struct partition *partitions; // by name at first, then by hash
    struct topic *topics;         // valid while the partitions are sorted by name
    size_t count, cap, topic_count, topic_cap;
};

static int partition_compare_topics(const struct partition *a, const struct partition *b)
{
    if (a->base_len != b->base_len)
        return a->base_len < b->base_len ? -1 : 1;
    return memcmp(a->name, b->name, a->base_len);
}

static int partition_by_name(const void *left, const void *right)
{
    const struct partition *a = left, *b = right;
    int order = partition_compare_topics(a, b);
    return order ? order : (a->number > b->number) - (a->number < b->number);
}

static int partition_by_hash(const void *left, const void *right)
{
    const struct partition *a = left, *b = right;
    return a->hash != b->hash ? (a->hash > b->hash) - (a->hash < b->hash) : partition_by_name(a, b);
}

static int topic_busiest_first(const void *left, const void *right)
{
    const struct topic *a = left, *b = right;
    int order = (a->bytes_per_s < b->bytes_per_s) - (a->bytes_per_s > b->bytes_per_s);
    return order ? order : partition_by_name(a->partitions, b->partitions);
}

// Topics with equal counts begin in the same zone, because range assignors deal their partitions out together.
// Other counts begin elsewhere, so that the remainders spread. Brokers of different releases must agree on this.
static size_t topic_first_zone(const struct topic *t, size_t zone_count)
{
    size_t count = (size_t)t->partitions[t->count - 1].number + 1;
    if (count < zone_count)
        return ox_crc32c(0, t->partitions->name, t->partitions->base_len) % zone_count;
    return count % zone_count ? count / zone_count : 0;
}

static void catalog_add_topic(struct catalog *c, const struct zoning *z, struct topic t)
{
    size_t first = topic_first_zone(&t, z->zone_count);
    for (struct partition *p = t.partitions; p < t.partitions + t.count; p++)
        p->home = z->zones[(first + p->number) % z->zone_count];
    t.bytes_per_s = tally_get(z->rates, t.partitions->name, t.partitions->base_len) / (double)t.count;
    if (t.bytes_per_s >= ZONE_BUSY_BYTES_PER_S && t.bytes_per_s * (double)z->bundles_max >= z->bytes_per_s * WORTHWHILE)
        *OX_APPEND(c->topics, c->topic_count, c->topic_cap) = t;
}

// Its topics are the busy ones, the busiest first.
static struct catalog catalog_of(const struct zoning *z)
{
    struct catalog c = {0};
    for (size_t i = 0; i < z->ns->count; i++) {
        char *name = z->names[i];
        int32_t number = ox_partition_suffix(name);
        if (number >= 0)
            *OX_APPEND(c.partitions, c.count, c.cap) =
                (struct partition){.name = name,
                                   .base_len = ox_partition_base_len(name),
                                   .hash = ox_topic_name_hash(&(struct ox_topic_name){.full = name}),
                                   .number = (uint32_t)number};
    }
    if (c.partitions)
        qsort(c.partitions, c.count, sizeof *c.partitions, partition_by_name);
    for (size_t first = 0, end = 0; first < c.count; first = end) {
        while (end < c.count && partition_compare_topics(&c.partitions[first], &c.partitions[end]) == 0)
            end++;
        if (end - first > 1)
            catalog_add_topic(&c, z, (struct topic){.partitions = &c.partitions[first], .count = end - first});
    }
    if (c.topics)
        qsort(c.topics, c.topic_count, sizeof *c.topics, topic_busiest_first);
    return c;
}

// ---- splits

// NULL if the hash is a boundary already, or cannot become one now.
static struct share_bundle *zone_find_bundle_around(const struct zoning *z, uint32_t hash)
{
    for (struct share_bundle *b = z->share->bundles; b < z->share->bundles + z->share->bundle_count; b++)
        if (b->ns == z->ns && b->range.low < hash && hash < b->range.high)
            return b->in_grace ? NULL : b;
    return NULL;
}

// Half a topic would gain little, so all its partitions are placed or none.
static void zone_place_topic(struct zoning *z, const struct topic *t)
{
    size_t needed = 0;
    for (size_t i = 0; i < t->count && needed <= z->splits_left; i++)
        needed += zone_find_bundle_around(z, t->partitions[i].hash) != NULL;
    if (needed > z->splits_left) {
        z->left_out++;
        return;
    }
    for (struct partition *p = t->partitions; needed && p < t->partitions + t->count; p++) {
        struct share_bundle *whole = zone_find_bundle_around(z, p->hash);
        if (!whole)
            continue;
        struct share_bundle part = {.ns = z->ns, .range = {p->hash, whole->range.high}, .owner = whole->owner};
        whole->range.high = p->hash;
        *OX_APPEND(z->share->bundles, z->share->bundle_count, z->share->bundle_cap) = part;
        p->is_new = true;
        z->splits_left--;
    }
}

// ---- moves

// NULL unless the bundle begins at a partition whose zone has a broker.
static const char *zone_find_home(const struct zoning *z, const struct catalog *c, const struct share_bundle *b)
{
    size_t at = OX_LOWER_BOUND(i, c->count, c->partitions[i].hash < b->range.low);
    const char *home =
        b->ns == z->ns && at < c->count && c->partitions[at].hash == b->range.low ? c->partitions[at].home : NULL;
    for (size_t i = 0; home && i < z->share->broker_count; i++)
        if (strcmp(z->share->brokers[i].zone, home) == 0)
            return home;
    return NULL;
}

static bool bundle_is_at_home(const struct share_bundle *b)
{
    return b->home && strcmp(b->owner->zone, b->home) == 0;
}

// The broker of a zone with the fewest placed partitions, or NULL.
static struct share_broker *zone_find_taker(const struct zoning *z, const char *zone, double usage_max)
{
    struct share_broker *best = NULL;
    for (struct share_broker *to = z->share->brokers; to < z->share->brokers + z->share->broker_count; to++)
        if (strcmp(to->zone, zone) == 0 && !to->is_full && to->usage <= usage_max && (!best || to->placed < best->placed))
            best = to;
    return best;
}

static void zone_move(struct share *s, struct share_bundle *b, struct share_broker *to)
{
    *OX_APPEND(s->moves, s->move_count, s->move_cap) =
        (struct share_move){b->ns, b->range, b->range.low, b->owner, to, share_count_topics(b->ns, b->range)};
    b->owner->placed -= bundle_is_at_home(b);
    b->owner = to;
    to->placed++;
}

// Returns true if no bundle was away.
static bool zone_bring_home(struct zoning *z)
{
    bool were_at_home = true;
    for (struct share_bundle *b = z->share->bundles; b < z->share->bundles + z->share->bundle_count; b++) {
        if (!b->home || bundle_is_at_home(b))
            continue;
        were_at_home = false;
        struct share_broker *to = b->stays ? NULL : zone_find_taker(z, b->home, z->overloaded);
        if (to)
            zone_move(z->share, b, to);
    }
    return were_at_home;
}

// A placed bundle that can leave the broker, or NULL.
static struct share_bundle *zone_find_movable(const struct share *s, const struct share_broker *owner)
{
    for (struct share_bundle *b = s->bundles; b < s->bundles + s->bundle_count; b++)
        if (b->owner == owner && !b->stays && bundle_is_at_home(b))
            return b;
    return NULL;
}

// Each move narrows the gap between two brokers of a zone. Returns true if there was one.
static bool zone_even_out(struct zoning *z)
{
    struct share_bundle *best = NULL;
    struct share_broker *taker = NULL;
    size_t widest = 1;
    for (struct share_broker *from = z->share->brokers; from < z->share->brokers + z->share->broker_count; from++) {
        struct share_broker *to = zone_find_taker(z, from->zone, from->usage + z->share->margin);
        struct share_bundle *b = to && from->placed > to->placed + widest ? zone_find_movable(z->share, from) : NULL;
        if (!b)
            continue;
        widest = from->placed - to->placed;
        best = b;
        taker = to;
    }
    if (best)
        zone_move(z->share, best, taker);
    return best != NULL;
}

bool zone_plan(struct zoning *z)
{
    OX_ASSERT(z->zone_count >= 2);
    struct share *s = z->share;
    struct catalog c = catalog_of(z);
    for (size_t i = 0; i < c.topic_count; i++)
        zone_place_topic(z, &c.topics[i]);
    if (c.count)
        qsort(c.partitions, c.count, sizeof *c.partitions, partition_by_hash);
    for (size_t i = 0; i < c.count; i++)
        if (c.partitions[i].is_new)
            *OX_APPEND(z->boundaries, z->boundary_count, z->boundary_cap) = c.partitions[i].hash;

    for (size_t i = 0; i < s->broker_count; i++)
        s->brokers[i].placed = 0;
    for (struct share_bundle *b = s->bundles; b < s->bundles + s->bundle_count; b++) {
        b->home = zone_find_home(z, &c, b);
        b->owner->placed += bundle_is_at_home(b);
    }
    ox_free(c.partitions);
    ox_free(c.topics);
    bool is_done = zone_bring_home(z) && z->boundary_count == 0;
    while (zone_even_out(z))
        is_done = false;
    return is_done;
}
