// assignor.c - the uniform and range assignors.
#include "kafka/groups/membership/assignor.h"

#include <stdbool.h>
#include <string.h>

#include "base/mem.h"

#define BALANCE_PASSES_MAX 16 // only members with different subscriptions need more than one

static uint32_t uniform_lightest(const struct assignor_topic *topic, const size_t *load)
{
    uint32_t lightest = topic->subscribers[0];
    for (size_t i = 1; i < topic->n_subscribers; i++)
        if (load[topic->subscribers[i]] < load[lightest])
            lightest = topic->subscribers[i];
    return lightest;
}

// Gives the lightest subscribers the partitions without an owner, and takes from heavier owners until they are down to
// `quota`. True if anything changed.
static bool uniform_pass(const struct assignor_topic *topics, size_t n_topics, size_t *load, size_t quota)
{
    bool changed = false;
    for (size_t t = 0; t < n_topics; t++) {
        uint32_t lightest = uniform_lightest(&topics[t], load);
        for (size_t p = 0; p < topics[t].n_partitions; p++) {
            uint32_t owner = topics[t].owners[p];
            if (owner != ASSIGNOR_NOBODY && (load[owner] <= quota || load[owner] <= load[lightest] + 1))
                continue;
            if (owner != ASSIGNOR_NOBODY)
                load[owner]--;
            topics[t].owners[p] = lightest;
            load[lightest]++;
            lightest = uniform_lightest(&topics[t], load);
            changed = true;
        }
    }
    return changed;
}

// With equal subscriptions, the falling quotas ensure that no member both gives and receives.
static void uniform_assign(const struct assignor_topic *topics, size_t n_topics, size_t n_members)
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
}

static void range_assign(const struct assignor_topic *topics, size_t n_topics, size_t n_members)
{
    (void)n_members;
    for (size_t t = 0; t < n_topics; t++) {
        const struct assignor_topic *topic = &topics[t];
        size_t each = topic->n_partitions / topic->n_subscribers, extra = topic->n_partitions % topic->n_subscribers;
        for (size_t s = 0, p = 0; s < topic->n_subscribers; s++)
            for (size_t left = each + (s < extra); left > 0; left--)
                topic->owners[p++] = topic->subscribers[s];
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
