// cuts_int.h - the state of one seed.
#ifndef TESTS_SIM_CUTS_CUTS_INT_H
#define TESTS_SIM_CUTS_CUTS_INT_H

#include "../cluster/records.h"
#include "../cluster/traffic.h"

#define CUTS_BUNDLES 4U

struct cuts {
    struct rig *rig;
    struct traffic *traffic;
    struct records *records;
    struct rig_broker *entry; // gets the lookups of the Pulsar clients, so it keeps the metadata store
    json_t *counts;           // or NULL
    const char *episode;
    bool refuses; // a lost bucket refuses connections, instead of dropping packets
    bool lacks_storage[RIG_BROKERS_MAX];
    bool blocked[RIG_BROKERS_MAX][RIG_BROKERS_MAX]; // from, to
    unsigned yields;                                // that brokers have logged
    struct ox_ownership_request request;
};

#define BROKERS_EACH(c, b) \
    for (struct rig_broker * (b) = (c)->rig->brokers; (b) < (c)->rig->brokers + (c)->rig->count; (b)++)

// A broker's place in the arrays above.
static inline size_t cuts_index(const struct rig_broker *b)
{
    return (size_t)(b - b->rig->brokers);
}

// ---- links.c

// The hook of the simulated bucket; `ctx` is the state.
void cuts_choose_fate(void *ctx, const struct ox_bucket_call *call, struct ox_sim_bucket_fate *fate);
// Cuts or restores a broker's link to the bucket, or to all bookies.
void cuts_storage(struct cuts *c, struct rig_broker *b, bool cut);
// Silences the connections that one broker opens to another. Does nothing if they are the same.
void cuts_block(struct cuts *c, struct rig_broker *from, struct rig_broker *to);
// Cuts a broker off from all others, in both directions.
void cuts_isolate(struct cuts *c, struct rig_broker *b);
// Restores all links but those to the metadata store.
void cuts_mend(struct cuts *c);

// ---- oracle.c

// Requires that, within `bound_ns` from now, all owners can serve and every client makes progress.
void cuts_expect_progress(struct cuts *c, uint64_t bound_ns);
// Requires a status and (unless NULL) some words from a route below /admin/v2/brokers.
void cuts_expect_answer(struct cuts *c, const struct rig_broker *b, const char *route, unsigned status, const char *words);
// Transfers a bundle, or its first part after a split, and returns whether that broker then owns it.
bool cuts_give(struct cuts *c, uint32_t bundle, struct rig_broker *to);
// Restores all links, requires that every broker takes bundles again, and checks the Kafka topics.
void cuts_expect_recovery(struct cuts *c);

// ---- episodes.c

// Runs an episode on a healthy cluster, and leaves it healthy. Any number selects one.
void cuts_episode(struct cuts *c, uint64_t number);

#endif
