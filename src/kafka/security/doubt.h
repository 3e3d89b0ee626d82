// doubt.h - ACLs and quotas that are well-formed, but do not do what they seem to.
//
// Each function returns NULL, or a static phrase that gives the cause and the remedy.
#ifndef KAFKA_SECURITY_DOUBT_H
#define KAFKA_SECURITY_DOUBT_H

#include "auth/auth.h"
#include "kafka/acl/acl.h"

// Why a valid ACL matches no request, whatever the settings are, although the client and the resource may exist.
const char *ox_kafka_acl_mistake(const struct oxk_access_record_acl *acl);
// That, or why it may miss the requests that it is meant for. `auth` may be NULL.
const char *ox_kafka_acl_doubt(const struct ox_auth *auth, const struct oxk_access_record_acl *acl);
// Why a user's name in an ACL or a quota may miss that user. `denied` is true for a DENY. `auth` may be NULL.
const char *ox_kafka_user_doubt(const struct ox_auth *auth, const char *user, bool denied);

#endif
