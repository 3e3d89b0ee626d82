// fixture.h - for tests: a broker with the Kafka front end on simulated ports, and clients on a second node.
//
//     struct oxk_metadata_request request = OX_KAFKA_DEFAULTS(oxk_metadata_request);
//     const struct oxk_metadata_response *response = kafka_ask(&w, OX_KAFKA_API_METADATA, 13, &request);
#ifndef KAFKA_FIXTURE_H
#define KAFKA_FIXTURE_H

#include "broker/fixture.h"
#include "client/kafka/client.h"
#include "kafka/kafka.h"

#define KAFKA_CLIENTS 16

struct kafka_world {
    struct rig rig;
    struct ox_kafka kafka;
    char address[64];
    struct ox_kafka_settings settings;              // for the next start
    const struct ox_kafka_service *const *services; // for the next start
    struct ox_sim_node *client_node;
    struct ox_kafka_client *clients[KAFKA_CLIENTS]; // each is one connection, which reconnects when needed
    struct ox_list calls;                           // responses live until the world ends
};

// A world with a running broker.
void kafka_world_init(struct kafka_world *w);
// Another cluster in the world of `first`, which must be ended after it. `host` is static.
void kafka_world_beside(struct kafka_world *w, const struct kafka_world *first, const char *host);
// Stops the broker cleanly and frees the world.
void kafka_world_fini(struct kafka_world *w);
// Stops the broker, or cleans up after its crash, and starts a new process.
void kafka_world_restart(struct kafka_world *w);
// kill -9 and a new process.
void kafka_world_crash(struct kafka_world *w);
// For KAFKA_TEST, whose *state is a world.
int kafka_world_setup(void **state);
int kafka_world_teardown(void **state);
#define KAFKA_TEST(test) cmocka_unit_test_setup_teardown(test, kafka_world_setup, kafka_world_teardown)

// Sends a request on one of the connections, without waiting. The call times out after half an hour.
struct ox_kafka_call *kafka_send(struct kafka_world *w, size_t client, enum ox_kafka_api_key key, int version,
                                 const void *request);
// Waits for a call and returns its response, or NULL if it failed.
const void *kafka_wait(struct kafka_world *w, struct ox_kafka_call *call);
// Sends a request on connection 0 and returns its response, which must arrive.
const void *kafka_ask(struct kafka_world *w, enum ox_kafka_api_key key, int version, const void *request)
    __attribute__((returns_nonnull));
// Creates a topic and returns its id. Config names and values follow in pairs, then NULL.
struct ox_kafka_uuid kafka_create_topic(struct kafka_world *w, const char *name, int32_t partitions, ...)
    __attribute__((sentinel));

#endif
