// services.h - requests between brokers about transactions. Their context is the struct ox_admin.
#ifndef ADMIN_TRANSACTIONS_SERVICES_H
#define ADMIN_TRANSACTIONS_SERVICES_H

#include "admin/rest/request.h"
#include "broker/core/peer.h"

#define TXN_ROWS_A_TURN 256U // of a list, in one loop iteration

// Describes the Pulsar coordinator `most` as {url, stats, transactions}, in Pulsar's JSON and without positions. The
// transactions are the one numbered `least`, or the unfinished ones that are `olderThanMs`. With `abort`, it first aborts
// that one. Errors: those of ox_txn_request, but TOPIC_FENCED while the coordinator is unavailable, and CORRUPT if
// it is damaged.
extern const struct ox_peer_service admin_coordinator_service;

// Lists what is open in the broker's loaded topics, as {protocol, id, topic, subscription, position, ageMs}. Of Kafka's
// transactions it has only each partition's oldest, with the id "producer N". With `least`, it lists only the
// Pulsar transaction (most, least), and with `abort` also aborts it in them. Errors: those of ox_txn_apply.
extern const struct ox_peer_service admin_participants_service;

#endif
