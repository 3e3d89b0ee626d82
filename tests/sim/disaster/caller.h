// caller.h - a Kafka client that goes to each broker in turn until one accepts a request.
#ifndef TESTS_SIM_DISASTER_CALLER_H
#define TESTS_SIM_DISASTER_CALLER_H

#include "disaster_int.h"

struct caller {
    struct run *run;
    struct kafka_client kafka;
};

// A caller without a connection. caller_disconnect frees what its requests leave.
struct caller caller_open(struct run *run);
// Waits for the request that c->kafka has started, and returns kafka_error.
int caller_wait(struct caller *c);
// Repeats an attempt, twice on each broker, until it succeeds.
bool caller_try(struct caller *c, bool (*attempt)(struct caller *c, void *ctx), void *ctx);
// Asks for a coordinator, which creates its topic. False if there is no response.
bool caller_find_coordinator(struct caller *c, const char *key, bool is_transactional);
// An attempt to produce the item `ctx`, whose position it sets. An item with a partner belongs to run->transaction.
bool caller_produce(struct caller *c, void *ctx);
// Closes the connection, if there is one.
void caller_disconnect(struct caller *c);

#endif
