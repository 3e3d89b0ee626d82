// peers_fixture.h - three brokers on shared stores, whose beliefs about owner and leader the test sets by hand.
#ifndef MOVE_STORAGE_PEERS_FIXTURE_H
#define MOVE_STORAGE_PEERS_FIXTURE_H

#include "move/storage/control_fixture.h"

#define assert_err(actual, expected) assert_string_equal(ox_err_name(actual), ox_err_name(expected))

struct peer {
    struct ox_storage_peers peers;
    struct team *team;
    int index;
    int owner, leader; // whom this broker takes for the owner of all logs, and for the leader
    bool silent;       // requests to it fail
    int lost_answers;  // so many of its next answers as an owner are lost
    int served;        // requests that it has received as the owner
    int assigns;       // how often it has asked for an owner
};

struct team {
    struct cluster c;
    struct peer peers[CLUSTER_BROKERS];
    struct broker *leader, *owner, *other; // brokers 0, 1 and 2, named after their first roles
};

// Starts the brokers on "default". The stores sim:a to sim:c are shared and sim:d is embedded. Ends with cluster_fini.
void team_init(struct team *t, uint64_t seed);
// Starts or restarts a broker and registers it as live.
void team_start(struct team *t, int i);
// Tells all brokers.
void team_set_roles(struct team *t, int leader, int owner);

// Initialises an operation on a broker's loop and returns it.
struct ox_op *broker_prepare(struct broker *b, struct ox_op *op);
// Switches, superseding, and waits for DONE.
void broker_switch_done(struct broker *b, const char *target);
// Runs a verb that takes a name. The answer or the reason is in b->trouble.
enum ox_err broker_call_on(struct broker *b,
                           void (*verb)(struct ox_storage *st, struct ox_storage_call *c, const char *name),
                           const char *name);
// Verbs for broker_call and broker_call_on: a forced cleanup of all places, a plan, and a hand-back without snapshots.
void verb_cleanup(struct ox_storage *st, struct ox_storage_call *c);
void verb_plan(struct ox_storage *st, struct ox_storage_call *c, const char *target);
void verb_hand_back(struct ox_storage *st, struct ox_storage_call *c, const char *name);
// Resolves the intents of logs and schemas in all open places, whatever the outcome.
void broker_collect(struct broker *b);

#endif
