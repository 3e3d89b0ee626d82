// port.h - serves the requests that have `for_registry` set.
#ifndef ADMIN_REGISTRY_PORT_H
#define ADMIN_REGISTRY_PORT_H

#include "admin/rest/request.h"

// The state of a port that is on. It borrows `admin`, which must have a Kafka server.
struct admin_registry *admin_registry_new(struct ox_admin *admin);
// Frees it, after the HTTP server has closed. NULL is allowed.
void admin_registry_free(struct admin_registry *port);

// Like admin_identify, but it also accepts Kafka's SCRAM users, for which it may begin r->password_wait.
void admin_registry_identify(struct admin_request *r, const struct ox_stream *stream);
// Answers the request, with 501 if the port is off.
void admin_registry_dispatch(struct admin_request *r);
// Counts an answered request.
void admin_registry_finish(const struct admin_request *r);

#endif
