// scope.h - the one place that decides whether this broker serves a request or redirects it.
#ifndef ADMIN_REST_SCOPE_H
#define ADMIN_REST_SCOPE_H

#include "admin/rest/request.h"

// Runs the handler of r->route if this broker is the one that the route's scope asks for, and answers 307 otherwise.
// A bundle without an owner gets one first, and a request for a moving bundle waits for the move.
void admin_scope_enter(struct admin_request *r);
// Likewise for a group's coordinator, whatever the route's owner is. It sets r->owned_ns if Kafka is being served.
void admin_scope_group(struct admin_request *r, const char *group_id);
// Redirects the request to another broker, or relays it for a client that cannot follow redirects.
void admin_scope_pass_on(struct admin_request *r, const struct ox_broker_info *to);
// For a handler whose topic has left this broker since then. True if it has answered with a redirect.
bool admin_scope_retry(struct admin_request *r) OX_CHECKED;

// On a guest, passes the request on to a Pulsar broker, unless `ns` (may be NULL) is a namespace that guests hold wholly.
// False, and nothing is done, in that case, on any other broker, and if no Pulsar broker is live.
bool admin_pass_to_pulsar(struct admin_request *r, const char *ns) OX_CHECKED;
// Answers 409 on a guest, saying that `what` needs the end of guest mode. True if it has.
bool admin_refuse_on_guest(struct admin_request *r, const char *what) OX_CHECKED;
// Answers 501 for a feature of Pulsar that Oxbow lacks. A guest does not redirect, because Pulsar would accept the
// request and then enforce it only for its own bundles. It adds that to `reason`.
void admin_refuse_feature(struct admin_request *r, const char *reason);
// The host by which the client has reached this machine, for ox_broker_dup_url_at. The caller frees it.
char *admin_dup_arrival(const struct admin_request *r);

#endif
