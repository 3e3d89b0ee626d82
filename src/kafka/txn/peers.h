// peers.h - connections to the Kafka ports of the other brokers.
#ifndef KAFKA_TXN_PEERS_H
#define KAFKA_TXN_PEERS_H

#include "client/kafka/client.h"
#include "kafka/topics/leader.h"

// Sends a request to a broker; the errors are those of ox_kafka_call. Each API has a connection of its own, because
// responses are ordered and a transaction check may be waiting for a marker.
void txn_peers_call(struct ox_kafka *k, struct ox_map *peers, const struct ox_kafka_node *node,
                    struct ox_kafka_call *call, const void *request);
// Fails the calls to brokers that have left or are cut off, so that they go to the next owner without a timeout.
void txn_peers_review(struct ox_map *peers);
// Closes all connections of a server that is stopping.
void txn_peers_close(struct ox_map *peers);

#endif
