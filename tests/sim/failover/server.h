// server.h - stands in for a PostgreSQL primary and its standby: the sessions, and the doubt about lost commits.
#ifndef TESTS_SIM_FAILOVER_SERVER_H
#define TESTS_SIM_FAILOVER_SERVER_H

#include "../cluster/rig.h"

struct server;

// Makes the rig's tree the primary's, and the rig's brokers its clients. With `looks_synchronous`, the server has no
// doubt after a promotion, whether or not the standby was lagging.
struct server *server_new(struct rig *r, bool looks_synchronous);
// Frees it, once all brokers have stopped.
void server_free(struct server *s);
// Reconnects the brokers and expires sessions. Call it at each tick of the rig.
void server_tick(struct server *s);
// Lets the standby catch up.
void server_replicate(struct server *s);
// Replaces the primary by the standby, which accepts connections after `outage_ns`.
void server_promote(struct server *s, uint64_t outage_ns);
// True if the standby lacks a change of a node.
bool server_lags(const struct server *s);
// True while a session of this broker runs an automatic recovery.
bool server_has_recovery(struct server *s, const struct rig_broker *b);

#endif
