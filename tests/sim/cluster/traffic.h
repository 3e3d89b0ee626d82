// traffic.h - producers and consumers on a rig, and the oracle: nothing is lost, duplicated or reordered.
#ifndef TESTS_SIM_CLUSTER_TRAFFIC_H
#define TESTS_SIM_CLUSTER_TRAFFIC_H

#include "client/client.h"
#include "rig.h"

struct traffic_topic;

// The counters are for tests to read and reset.
struct traffic {
    uint64_t receipts;
    uint64_t reattachments;   // of consumers
    uint64_t redeliveries;    // of messages that the consumer had acknowledged, with or without a confirmation
    uint64_t longest_send_ns; // from a send to its receipt

    bool skips_confirmations; // public: the consumers ask for no confirmation of their acknowledgements

    struct rig *rig;
    struct traffic_topic *topics;
    size_t count;
    struct ox_timer pace;
    uint64_t pace_ns;
};

// Subscribes to the topics t0, t1, ... of RIG_NS, each with a client of its own and the subscription types in rotation.
// Then it sends a message to one of them every `pace_ns`. Lookups go to `entry`, or (NULL) to all brokers in rotation.
struct traffic *traffic_start(struct rig *r, size_t topics, uint64_t pace_ns, const struct rig_broker *entry);
// Allows the loss of the messages that were stored from `since_ns` until now. One without a receipt may get a new id.
void traffic_allow_loss(struct traffic *t, uint64_t since_ns);
// Waits until every topic has stored and delivered a message that was sent after this call.
void traffic_await_progress(struct traffic *t);
// Stops sending, waits for all receipts and deliveries, and compares each topic with them. Frees `t` unless the rig
// has a violation.
void traffic_finish(struct traffic *t);

#endif
