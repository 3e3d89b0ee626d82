// scenario.h - the fixture of the named scenarios: four brokers, and traffic on four topics in one bundle.
//
// Every scenario ends with the oracle of traffic.h and a clean stop of all brokers. OX_SIM_VERBOSE=1 prints the logs.
#ifndef TESTS_SIM_CLUSTER_SCENARIO_H
#define TESTS_SIM_CLUSTER_SCENARIO_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "broker/core/topic.h"
#include "traffic.h"

struct scenario {
    struct rig *rig;
    struct traffic *traffic;
    struct rig_broker *leader, *source, *destination;
    struct rig_broker *entry; // gets the clients' lookups and the operator's requests
    struct ox_ownership_request request, rival;
};

// Creates the brokers without starting them, so that a test can change settings.
struct scenario *scenario_new(void);
// Starts the brokers, gives every bundle to the source, starts the traffic and clears the trace. Returns `s`.
struct scenario *scenario_start(struct scenario *s, size_t topics);
// Both of the above, with four topics.
struct scenario *scenario_begin(void);
// Requires that traffic still flows and that no guarantee was broken, and frees everything.
void scenario_end(struct scenario *s);
// Fails the test if the rig has a violation.
void scenario_check(const struct scenario *s);
// Waits for a condition, or fails the test.
#define AWAIT(s, condition)            \
    do {                               \
        RIG_UNTIL((s)->rig, condition) \
        {                              \
        }                              \
        scenario_check(s);             \
    } while (0)

// Waits until the record of hash 0 has a state.
void scenario_await_state(struct scenario *s, enum ox_bundle_state state);
// Waits until every bundle has an owner that serves, and returns how long that took.
uint64_t scenario_settle(struct scenario *s);
// Starts the transfer to the destination with s->request, and returns as soon as its record has a state.
void scenario_transfer_until(struct scenario *s, enum ox_bundle_state state);
// Waits for s->request, and requires its outcome and (unless NULL) a part of its message.
void scenario_expect(struct scenario *s, enum ox_err err, const char *words);
// The recorded moves with this value of a member. The caller releases the array.
json_t *scenario_moves(struct scenario *s, const char *member, const char *value);
// How many of them there are.
size_t scenario_count_moves(struct scenario *s, const char *member, const char *value);
// A broker as the entry broker sees it.
struct ox_broker_view scenario_view(struct scenario *s, const struct rig_broker *b);
// Sends a REST request to the entry broker. True if it succeeds and its answer contains `words`.
bool scenario_ask(struct scenario *s, const char *method, const char *path, const char *body, const char *words);
// Writes Releasing for an Owned bundle. A NULL destination unloads it, as a broker does that finds no other owner.
void scenario_release(struct scenario *s, uint32_t hash, const char *destination);
// How many of a running broker's topics are in a state.
size_t scenario_count_topics(const struct rig_broker *b, enum ox_topic_state state);

#endif
