// plan_cache.h - decodes one version of a plan after another, and parses only the topics whose text has changed.
#ifndef KAFKA_MIRROR_STATE_PLAN_CACHE_H
#define KAFKA_MIRROR_STATE_PLAN_CACHE_H

#include "kafka/mirror/state/plan.h"

// Zero it. It is used only where the bytes are equal, so it never changes a result. All members are private.
struct plan_cache {
    struct cached_topic *topics; // in the order of the last node
    size_t count, cap;
};

// Like plan_decode.
enum ox_err plan_cache_decode(struct plan_cache *cache, struct plan *p, struct ox_buf node) OX_CHECKED;
// Frees and zeroes a cache.
void plan_cache_fini(struct plan_cache *cache);

#endif
