// bystanders.h - clients that give a variant's options something to act on, beside the clients of a mode.
//
// For idle deletion, a Pulsar producer now and then sends a message to a topic without subscriptions or retention. For
// zones, a Kafka consumer that states its zone keeps reading a topic with three partitions. Both ignore errors, because
// the mode's oracle judges what the deletions and moves do to the cluster.
#ifndef TESTS_SIM_BYSTANDERS_H
#define TESTS_SIM_BYSTANDERS_H

#include "metastore/memory.h"
#include "sim/sim.h"
#include "variant.h"

#define BYSTANDERS_IDLE_NS "public/idle"

struct bystanders;

// The pointers are borrowed until bystanders_free.
struct bystanders_config {
    unsigned variant;
    struct ox_sim *sim;
    struct ox_sim_node *node;         // on which they run
    struct ox_meta_memory_tree *tree; // the cluster's metadata, which gets the namespace of the idle topics
    const char *cluster;              // its name; NULL: "standalone"
};

// Prepares the clients that the variant needs, which may be none.
struct bystanders *bystanders_new(struct bystanders_config config);
// Names a broker that serves; it may be known already. The first call starts the clients.
void bystanders_add_broker(struct bystanders *b, const struct ox_sim_node *broker);
// Lets the clients end after their present requests.
void bystanders_stop(struct bystanders *b);
// Stops the clients, runs the simulation until they have ended, and frees them.
void bystanders_free(struct bystanders *b);

#endif
