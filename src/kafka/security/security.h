// security.h - what the broker's start-up needs from this folder.
#ifndef KAFKA_SECURITY_SECURITY_H
#define KAFKA_SECURITY_SECURITY_H

#include "kafka/acl/store.h"
#include "kafka/server/server.h"

// The `match` function for the ACLs of a struct ox_access.
enum ox_auth_acl_verdict ox_kafka_acls_match(const struct ox_auth_acls *acls, const struct ox_names *names,
                                             const char *peer, const struct ox_auth_request *request, struct ox_str *rule);

// DescribeAcls, CreateAcls and DeleteAcls. It also sets ox_kafka.admit.
extern const struct ox_kafka_service ox_kafka_acls_service;
// DescribeUserScramCredentials and AlterUserScramCredentials.
extern const struct ox_kafka_service ox_kafka_credentials_service;

#endif
