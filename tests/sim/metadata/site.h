// site.h - a cluster whose metadata moves, with its operator, its faults and its oracle.
#ifndef TESTS_SIM_METADATA_SITE_H
#define TESTS_SIM_METADATA_SITE_H

#include "../cluster/chaos.h"
#include "../cluster/traffic.h"
#include "client/http/call.h"
#include "move/metadata/record.h"
#include "stores.h"

#define SITE_REQUESTS_MAX 6U
#define AWAIT(s, condition)            \
    do {                               \
        RIG_UNTIL((s)->rig, condition) \
        {                              \
        }                              \
    } while (0)

enum store_role {
    STORE_SPARE, // it is empty, or holds an uncommitted copy
    STORE_HOME,  // the cluster has begun on it, or the latest commit names it
    STORE_LEFT,  // it has been the home
};

// What the oracle has seen of one store.
struct shadow {
    struct site *site;
    struct store *store;
    enum store_role role;
    json_t *nodes;  // for each path, a text with the version, the creation time, the kind and the value's checksum
    json_t *record; // of the latest move, or NULL
    bool claimed;   // it is the target of a copy, and has not been released
    bool held;      // brokers must not write to it
};

// A fault that waits for a step of the move.
struct strike {
    char *name;
    const struct blow *blow;
    struct rig_broker *victim;
    struct store *store;
    uint32_t armed; // a bit for each broker whose crash point it is still waiting for
};

// Changes to the metadata beside those that the traffic causes.
struct site_churn {
    bool enabled;
    struct ox_http_call calls[3];
    struct scribble {
        struct ox_meta_multi multi;
        struct ox_meta_step step;
        char path[32];
    } scribbles[8];
};

struct site {
    struct rig *rig;
    struct stores stores;
    struct chaos chaos;
    struct traffic *traffic;
    struct site_churn churn;
    struct strike strike;
    struct ox_mover_request requests[SITE_REQUESTS_MAX];
    const char *settings[RIG_BROKERS_MAX]; // the URL with which each broker has served last, or has first started
    struct store *target;                  // of the latest request, until the site has settled
    const struct shadow *observed;         // by the rig
    bool calm;                             // there are no faults, so even the ephemeral nodes must arrive
    json_t *counts;                        // borrowed, or NULL

    // the oracle's
    struct shadow shadows[STORES_MAX], *home;
    uint64_t balanced_ns;             // when a move of the balancer last wrote a record of RIG_NS, or 0
    json_t *history;                  // a key for each state that a node has had in a home, and each producer epoch
    unsigned served[RIG_BROKERS_MAX]; // the last of each broker's starts that has led to serving
};

// ---- site.c

// Creates brokers that have not been started. An embedded store needs `brokers` to be 1.
struct site *site_new(uint64_t seed, size_t brokers, bool embedded, bool verbose);
// Starts the brokers and the traffic.
void site_start(struct site *s);
// Adds a broker with an empty data directory, and starts it, unless the rig is full.
void site_add_broker(struct site *s);
// Counts an event.
void site_count(struct site *s, const char *event);
// One of the first two spare stores, so that attempts often meet the leftovers of earlier ones.
struct store *site_choose_target(struct site *s);
// Each sends a request, and returns it. NULL if the broker does not serve, or too many requests are pending.
struct ox_mover_request *site_begin(struct site *s, struct rig_broker *via, struct store *target, uint32_t hold_ms);
struct ox_mover_request *site_abort(struct site *s, struct rig_broker *via);
// True while a request is pending, or a move is undecided.
bool site_is_moving(const struct site *s);
// Lets the moves and the faults end. All brokers must then serve from the home, and use no other store.
void site_settle(struct site *s);
// Moves the metadata without faults. That must succeed, and disturb neither owners nor clients.
void site_move_calmly(struct site *s, struct store *target);
// Restarts the brokers without the old stores, checks the traffic and stops. False after a violation.
bool site_finish(struct site *s);
// Frees a site that has finished without a violation.
void site_free(struct site *s);

// ---- strikes.c

// The number of combinations of step, party and fault for this kind of source.
size_t strikes_count(bool embedded);
// Begins a move, and arms a combination for it.
void strike_begin(struct site *s, size_t index);
// Strikes if the step has been reached. Call it after every step of the simulation.
void strike_check(struct site *s);
// Disarms the strike, if it is still waiting.
void strike_disarm(struct site *s);

// ---- churn.c

// Starts some changes, if the churn is enabled. They are rarer between moves.
void site_churn_tick(struct site *s);
// Disables the churn, and waits for its changes.
void site_churn_stop(struct site *s);

// ---- oracle.c

// Begins to observe the stores.
void oracle_init(struct site *s);
// Checks the brokers that have begun to serve.
void oracle_tick(struct site *s);
// The number of nodes in the home whose paths begin with `prefix`.
size_t oracle_count_nodes(const struct site *s, const char *prefix);
// Stops observing.
void oracle_fini(struct site *s);

#endif
