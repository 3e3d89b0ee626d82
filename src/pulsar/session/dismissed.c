// dismissed.c - keeps a Go consumer that the broker has closed from coming back too early.
//
// On CloseConsumer, the Go client (v0.21.0) starts the reconnect and only then removes the consumer from the connection.
// If the reconnect registers it on the same connection first, that registration is removed. The consumer then looks
// healthy to both sides, but the client drops all its messages. So it is sent through a lookup, and its SUBSCRIBE is
// refused if it overtakes the answer to a ping that follows the close. The client tries again after 100 ms.
//
// Refusing every first attempt would also cover a SUBSCRIBE that is delayed inside the client. But a refusal ends a
// consumer that may reconnect only once. And a reader that has received nothing subscribes at `latest` again, so it
// misses what is published meanwhile: during the lookup, and for 100 ms more after a refusal.
#include "pulsar/session/session.h"

bool dismissed_needs_lookup(const struct session *s, const struct ox_topic_name *topic)
{
    return s->size.library == LIBRARY_GO && ox_owner_check(&s->server->shard->owners, topic).state == OX_OWNER_LOCAL;
}

void dismissed_add(struct session *s, uint64_t id)
{
    if (s->size.library != LIBRARY_GO || id > UINT32_MAX) // that client counts from 1
        return;
    ox_ranges_add(&s->dismissed, (int64_t)id, (int64_t)id);
    session_ping(s);
}

bool dismissed_take(struct session *s, uint64_t id)
{
    return id <= UINT32_MAX && ox_ranges_remove(&s->dismissed, (int64_t)id, (int64_t)id) > 0;
}

void dismissed_ponged(struct session *s)
{
    if (s->pongs == s->pings)
        ox_ranges_fini(&s->dismissed);
}
