// tier_topics.h - tells the cold tier which logs are system topics, and what their Kafka configs ask for.
#ifndef OXBOWD_STORAGE_TIER_TOPICS_H
#define OXBOWD_STORAGE_TIER_TOPICS_H

#include "move/storage/tier.h"

struct tier_topics {
    struct ox_tier_topics topics; // read-only: for ox_storage_ports
    struct ox_meta *meta;         // private
};
// Initialises it. The store is borrowed, and there is nothing to free.
void tier_topics_init(struct tier_topics *t, struct ox_meta *meta);

#endif
