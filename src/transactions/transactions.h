// transactions.h - the coordinators of Pulsar's transactions.
//
// Coordinator N runs on the owner of partition N of OX_TXN_COORDINATORS, for as long as that topic is loaded. It gives
// out the ids (N, counter). With sh->config.transactions off, it runs only if it has a log and the broker is no guest,
// and only to end the transactions in that log.
#ifndef TRANSACTIONS_TRANSACTIONS_H
#define TRANSACTIONS_TRANSACTIONS_H

#include "broker/catalog/coordinators.h"
#include "broker/core/topic.h"
#include "transactions/machine.h"

#define OX_TXN_DISABLED_TEXT "transactions are not enabled: set transactionCoordinatorEnabled=true on every broker"

struct ox_transactions;

// Attaches the service to a shard, before any topic is loaded. It stops with the shard.
struct ox_transactions *ox_transactions_new(struct ox_shard *sh);
// Frees the service, after ox_shard_stop and before ox_shard_fini. It may be NULL.
void ox_transactions_free(struct ox_transactions *service);

// The topic whose owner runs a coordinator; the caller frees it. Errors: INVALID (no partition can have that number).
enum ox_err ox_txn_coordinator_topic(int64_t number, struct ox_topic_name *ret) OX_CHECKED;
// True for OX_TXN_COORDINATORS and its partitions.
bool ox_txn_is_coordinator_topic(const struct ox_topic_name *name);
// Walks the coordinators that run on this broker: returns the one after `previous`, the first for NULL, and NULL at
// the end. The result is borrowed until the loop runs again.
const struct ox_txn_table *ox_txn_coordinator_next(const struct ox_shard *sh, const struct ox_txn_table *previous);
// Likewise for one coordinator. NULL if it does not run here; OX_TXN_CONNECT starts it.
const struct ox_txn_table *ox_txn_coordinator_find(const struct ox_shard *sh, int64_t number);

// A request to a coordinator of this broker, which is started if necessary. A commit or an abort finishes once every
// participant has applied it. Pointers are borrowed until the operation is done.
// If a transaction has just finished, repeating its end succeeds on a `connection` that has not had the answer.
// Errors: NOT_ALLOWED (transactions are off, or a limit was reached), NO_COORDINATOR (look it up and ask again; the
// request may have taken effect), TXN_NOT_FOUND (also for another role's), TXN_STATUS (it has been decided otherwise).
// With transactions off, a superuser may still connect, abort, or add nothing. If there is no log, the first two get
// TXN_NOT_FOUND and the last gets NO_COORDINATOR.
struct ox_txn_request {
    struct ox_op op;
    enum ox_txn_verb verb;                         // in
    struct ox_txn_id id;                           // in; BEGIN sets `least`, and CONNECT ignores it
    const char *role;                              // in: who asks; NULL without authentication
    bool is_superuser;                             // in: it may use the transactions of all roles
    bool forwards;                                 // in: pass it on if another broker runs the coordinator
    uint64_t connection;                           // in: identifies the client's connection, or is 0
    uint64_t timeout_ms;                           // in: for BEGIN
    const struct ox_txn_participant *participants; // in: for ADD
    size_t participant_count;                      // in
    const char *why;                               // result on errors: a static sentence, or NULL
    bool is_damaged;                               // result with NO_COORDINATOR: it cannot be loaded without a repair
};
void ox_txn_request(struct ox_shard *sh, struct ox_txn_request *request);

// A coordinator's decision, as it is sent to a participant.
struct ox_txn_outcome {
    struct ox_txn_id id;
    bool commit;
    int64_t low_water_mark;
};
// Applies a decision durably to a topic of this broker, or to one of its subscriptions, and loads the topic for that.
// It succeeds if the participant has been deleted. The strings are copied. Every error is worth a retry.
// It also works with transactions off, because other participants may have applied the decision already.
void ox_txn_apply(struct ox_shard *sh, struct ox_op *op, const struct ox_txn_participant *participant,
                  const struct ox_txn_outcome *outcome);

// Serves the requests that other brokers pass on (broker/core/peer.h). Its context is the shard.
extern const struct ox_peer_service ox_txn_peer_service;

#endif
