// chaos.h - one seed of `oxsim --cluster`.
#ifndef TESTS_SIM_CLUSTER_CHAOS_H
#define TESTS_SIM_CLUSTER_CHAOS_H

#include "rig.h"

#define CHAOS_REQUESTS_MAX 8U
#define CHAOS_SWITCH (1U << 9) // the highest bit of `enabled`: storage switches

// Random requests and faults on a rig. Zero it and set the public members.
struct chaos {
    struct rig *rig;                     // public
    uint32_t enabled;                    // public: a bit for each action
    uint64_t repair_ns[RIG_BROKERS_MAX]; // when a broker's faults end; 0: it has none
    uint64_t clients_reset_ns;           // read-only: when the clients' connections to a broker were last reset
    struct ox_ownership_request requests[CHAOS_REQUESTS_MAX];
    struct ox_storage_call storage;
};

// Chooses the actions, the variant and some settings, and starts the brokers.
void chaos_begin(struct chaos *c, uint64_t seed);
// A random broker.
struct rig_broker *chaos_broker(struct chaos *c);
// A request that is not in use, or NULL if there is none or the broker cannot take it.
struct ox_ownership_request *chaos_request(struct chaos *c, const struct rig_broker *via);
// Kills, freezes or disconnects a broker, or arms one of its crash points. A later tick repairs it.
void chaos_fail(struct chaos *c, struct rig_broker *b);
// Repairs the brokers that are due, starts random actions, and runs the rig for one tick.
void chaos_tick(struct chaos *c);
// Ends all faults, starts the brokers that are down, and waits for the requests.
void chaos_heal(struct chaos *c);

// Runs 3 to 5 brokers under random faults and requests. Prints the violation and returns false if there is one.
bool chaos_run(uint64_t seed, bool verbose, uint64_t *ret_hash);

#endif
