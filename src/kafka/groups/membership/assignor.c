// assignor.c - the uniform and range assignors.
#include "kafka/groups/membership/assignor.h"

#include <stdbool.h>
#include <string.h>

#include "base/mem.h"
#include "base/sets/search.h"

#define BALANCE_PASSES_MAX 16 // only members with different subscriptions need more than one
#define EXCHANGE_TRIES_MAX 64 // likewise

// ---- zones

// A partition whose owner is not known to be in its zone.
struct remote {
    const struct assignor_topic *topic;
    size_t index;
    struct remote *next; // of the same owner
};

struct holder {
    size_t load;
    struct remote *remotes;
};

static bool remote_is_near(const struct remote *r, uint32_t rack)
{
    return rack != ASSIGNOR_NOWHERE && r->topic->zones[r->index] == rack;
}

static bool topic_has_subscriber(const struct assignor_topic *topic, uint32_t member)
{
    size_t at = OX_LOWER_BOUND(i, topic->n_subscribers, topic->subscribers[i] < member);
    return at < topic->n_subscribers && topic->subscribers[at] == member;
}

// Unlinks a remote partition that the member `to` may have. NULL if there is none.
static struct remote *holder_take(struct holder *h, uint32_t to)
{
    struct remote **link = &h->remotes;
    for (int tries = 0; *link && tries < EXCHANGE_TRIES_MAX; tries++, link = &(*link)->next) {
        struct remote *r = *link;
        if (topic_has_subscriber(r->topic, to)) {
            *link = r->next;
            return r;
        }
    }
    return NULL;
}

// Gives the partition at *link to a subscriber in its zone that has fewer, or else that has a remote one to give back.
static bool remote_bring_near(struct remote **link, struct holder *holders, const uint32_t *racks)
{
    struct remote *r = *link;
    uint32_t from = r->topic->owners[r->index];
    for (size_t i = 0; i < r->topic->n_subscribers; i++) {
        uint32_t to = r->topic->subscribers[i];
        if (!remote_is_near(r, racks[to]))
            continue;
        bool has_room = holders[to].load < holders[from].load;
        struct remote *back = has_room ? NULL : holder_take(&holders[to], from);
        if (!has_room && !back)
            continue;
        r->topic->owners[r->index] = to;
        *link = r->next;
        holders[from].load -= has_room;
        holders[to].load += has_room;
        if (back)
            back->topic->owners[back->index] = from;
        if (back && !remote_is_near(back, racks[from])) {
            back->next = *link;
            *link = back;
        }
        return true;
    }
    return false;
}

// Each step leaves fewer remote partitions. True if there was one.
static bool zones_pass(struct holder *holders, const uint32_t *racks, size_t n_members)
{
    bool changed = false;
    for (size_t m = 0; m < n_members; m++) {
        for (struct remote **link = &holders[m].remotes; *link;) {
            if (remote_bring_near(link, holders, racks))
                changed = true;
            else
                link = &(*link)->next;
        }
    }
    return changed;
}

static void zones_prefer(const struct assignor_topic *topics, size_t n_topics, const uint32_t *racks, size_t n_members)
{
    size_t total = 0;
    for (size_t t = 0; t < n_topics; t++)
        total += topics[t].n_partitions;
    OX_CLEANUP(ox_free_ptr)
    struct remote *all = ox_calloc(total + 1, sizeof *all);
    OX_CLEANUP(ox_free_ptr)
    struct holder *holders = ox_calloc(n_members, sizeof *holders);
    for (size_t t = 0, at = 0; t < n_topics; t++) {
        for (size_t p = 0; p < topics[t].n_partitions; p++, at++) {
            uint32_t owner = topics[t].owners[p];
            all[at] = (struct remote){&topics[t], p, holders[owner].remotes};
            holders[owner].load++;
            if (!remote_is_near(&all[at], racks[owner]))
                holders[owner].remotes = &all[at];
        }
    }
    for (int pass = 0; pass < BALANCE_PASSES_MAX; pass++)
        if (!zones_pass(holders, racks, n_members))
            break;
}

// ---- uniform

// The position of the first of the lightest subscribers.
static size_t uniform_lightest(const struct assignor_topic *topic, const size_t *load)
{
    size_t lightest = 0;
    for (size_t i = 1; i < topic->n_subscribers; i++)
        if (load[topic->subscribers[i]] < load[topic->subscribers[lightest]])
            lightest = i;
    return lightest;
}

// The same after the one at `previous` has received a partition. Only those behind it can still be lighter.
static size_t uniform_next_lightest(const struct assignor_topic *topic, const size_t *load, size_t previous)
{
    for (size_t i = previous + 1; i < topic->n_subscribers; i++)
        if (load[topic->subscribers[i]] < load[topic->subscribers[previous]])
            return i;
    return uniform_lightest(topic, load);
}

static bool topics_share_subscribers(const struct assignor_topic *a, const struct assignor_topic *b)
{
    return a->subscribers == b->subscribers && a->n_subscribers == b->n_subscribers;
}

// Gives the lightest subscribers the partitions without an owner, and takes from heavier owners until they are down to
// `quota`. True if anything changed.
static bool uniform_pass(const struct assignor_topic *topics, size_t n_topics, size_t *load, size_t quota)
{
    bool changed = false;
    for (size_t t = 0, at = 0; t < n_topics; t++) {
        if (t == 0 || !topics_share_subscribers(&topics[t - 1], &topics[t]))
            at = uniform_lightest(&topics[t], load);
        for (size_t p = 0; p < topics[t].n_partitions; p++) {
            uint32_t lightest = topics[t].subscribers[at];
            uint32_t owner = topics[t].owners[p];
            if (owner != ASSIGNOR_NOBODY && (load[owner] <= quota || load[owner] <= load[lightest] + 1))
                continue;
            if (owner != ASSIGNOR_NOBODY)
                load[owner]--;
            topics[t].owners[p] = lightest;
            load[lightest]++;
            at = uniform_next_lightest(&topics[t], load, at);
            changed = true;
        }
    }
    return changed;
}

// With equal subscriptions, the falling quotas ensure that no member both gives and receives.
static void uniform_assign(const struct assignor_topic *topics, size_t n_topics, const uint32_t *racks, size_t n_members)
{
    OX_CLEANUP(ox_free_ptr)
    size_t *load = ox_calloc(n_members, sizeof *load);
    size_t total = 0;
    for (size_t t = 0; t < n_topics; t++)
        for (size_t p = 0; p < topics[t].n_partitions; p++, total++)
            if (topics[t].owners[p] != ASSIGNOR_NOBODY)
                load[topics[t].owners[p]]++;
    uniform_pass(topics, n_topics, load, SIZE_MAX);
    uniform_pass(topics, n_topics, load, total / n_members + 1);
    uniform_pass(topics, n_topics, load, total / n_members);
    for (int pass = 0; pass < BALANCE_PASSES_MAX; pass++)
        if (!uniform_pass(topics, n_topics, load, 0))
            break;
    if (racks)
        zones_prefer(topics, n_topics, racks, n_members);
}

// ---- range

static bool topics_can_be_joined(const struct assignor_topic *a, const struct assignor_topic *b)
{
    return a->n_partitions == b->n_partitions && a->n_subscribers == b->n_subscribers &&
           memcmp(a->subscribers, b->subscribers, a->n_subscribers * sizeof *a->subscribers) == 0;
}

// Of topics that can be joined, the zones of the first decide for all.
static void range_prefer_zones(const struct assignor_topic *first, const struct assignor_topic *topic,
                               const uint32_t *racks, size_t n_members)
{
    while (!topics_can_be_joined(first, topic))
        first++;
    if (first == topic)
        zones_prefer(topic, 1, racks, n_members);
    else
        memcpy(topic->owners, first->owners, topic->n_partitions * sizeof *topic->owners);
}

static void range_assign(const struct assignor_topic *topics, size_t n_topics, const uint32_t *racks, size_t n_members)
{
    for (size_t t = 0; t < n_topics; t++) {
        const struct assignor_topic *topic = &topics[t];
        size_t each = topic->n_partitions / topic->n_subscribers, extra = topic->n_partitions % topic->n_subscribers;
        for (size_t s = 0, p = 0; p < topic->n_partitions; s++)
            for (size_t left = each + (s < extra); left > 0; left--)
                topic->owners[p++] = topic->subscribers[s];
        if (racks)
            range_prefer_zones(topics, topic, racks, n_members);
    }
}

const struct assignor assignors[ASSIGNORS] = {{"uniform", uniform_assign}, {"range", range_assign}};

const struct assignor *assignor_find(const char *name)
{
    for (size_t i = 0; i < ASSIGNORS; i++)
        if (strcmp(assignors[i].name, name) == 0)
            return &assignors[i];
    return NULL;
}
