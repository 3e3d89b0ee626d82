// grants.h - questions about the grants of all roles.
#ifndef AUTH_GRANTS_H
#define AUTH_GRANTS_H

#include "auth/auth.h"

// True if some role is granted PRODUCE or CONSUME on a namespace, or on a topic in it, which is a full name. With a NULL
// topic, a grant on any topic of the namespace counts.
bool ox_auth_grants_anyone(const struct ox_auth *auth, enum ox_auth_action action, const char *ns, const char *topic);

#endif
