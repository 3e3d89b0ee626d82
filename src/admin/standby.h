// standby.h - answers probes on the HTTP port while a broker that has lost its registration waits to join again.
#ifndef ADMIN_STANDBY_H
#define ADMIN_STANDBY_H

#include "admin/http/limits.h"
#include "io/net/stream.h"

struct ox_standby;

// Starts serving: the liveness route gets 200, and every other request 503. `limits` is copied. The schema
// registry's listener may be NULL.
struct ox_standby *ox_standby_new(struct ox_loop *loop, struct ox_listener *give_listener,
                                  struct ox_listener *give_registry_listener, const struct ox_admin_limits *limits);
// Closes the listener and all connections. Has no effect on NULL.
void ox_standby_free(struct ox_standby *standby);

#endif
