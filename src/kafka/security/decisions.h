// decisions.h - the cache of authorization decisions.
//
// Clients that no rule can tell apart have the same *identity*, and share their decisions. They have the same names and
// groups, and the same ACLs cover their addresses. An identity is a number that is never used again, and is valid only
// while ox_kafka_permit_generation stays the same. A change of the rules thus ends all decisions without visiting them.
#ifndef KAFKA_SECURITY_DECISIONS_H
#define KAFKA_SECURITY_DECISIONS_H

#include "kafka/acl/acl.h"
#include "kafka/server/request.h"

// A client's identity; 0 for all clients if authorization is off.
uint64_t ox_kafka_identity_of(const struct ox_kafka *k, const struct ox_principal *who);
// The same for the client of a request. Its connection remembers the result.
uint64_t ox_kafka_request_identity(const struct ox_kafka_request *r);
// Like ox_kafka_principal_may, through the cache. `identity` is that of `who`.
bool ox_kafka_identity_may(const struct ox_kafka *k, uint64_t identity, const struct ox_principal *who,
                           struct ox_acl_action action);
// How many calls of ox_kafka_identity_may had to evaluate the rules.
uint64_t ox_kafka_decisions_missed(const struct ox_kafka *k);

// Creates the server's cache.
void kafka_decisions_init(struct ox_kafka *k);
// Frees it.
void kafka_decisions_fini(struct ox_kafka *k);

#endif
