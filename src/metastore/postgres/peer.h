// peer.h - for this folder: decides whether the process of another broker's session has died.
//
// Each connection holds an advisory lock on its session's id. A free lock alone shows only a broken connection. The
// process counts as dead if the port in its registration also refuses connections, which a frozen one's does not.
//
//   what this connection has seen of the port    the lock must be free for
//   It has accepted a connection.                0.1 s
//   Nothing, as after a restart of the server.   3 s, in which a live broker connects again
//   It refuses although the lock is held.        the session timeout: the address is of no use from here
#ifndef METASTORE_POSTGRES_PEER_H
#define METASTORE_POSTGRES_PEER_H

#include "base/buf.h"
#include "io/loop.h"

struct pg_peer;

// `address` is the payload of a PG_SESSION item. Returns NULL if it has no host and port. `died` is called from the
// loop; its verdict is about the session as of the last pg_peer_observe.
struct pg_peer *pg_peer_new(struct ox_loop *loop, struct ox_buf address, void (*died)(void *owner), void *owner);
// Frees *peer unless it is NULL, and sets it to NULL.
void pg_peer_free(struct pg_peer **peer);
// Takes the result of a survey: whether the lock is held, and whether the session was renewed since the previous one.
void pg_peer_observe(struct pg_peer *peer, bool is_connected, bool was_renewed);

#endif
