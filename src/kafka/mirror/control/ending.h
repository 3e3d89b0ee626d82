// ending.h - the one rule for every verb that ends the forwarding of a topic without promoting it.
//
// Forwarding does not end while clients depend on it, nor for only some topics of a pattern of transactional ids: a
// commit could then succeed although a failover had aborted a part of it. A topic that the source no longer has belongs
// to no pattern. `force` overrides all of this. A failover with REMOVE disregards the clients, because it is the way out
// of a disaster and must not depend on any other broker.
#ifndef KAFKA_MIRROR_CONTROL_ENDING_H
#define KAFKA_MIRROR_CONTROL_ENDING_H

#include "kafka/mirror/state/registry.h"

// Like registry_update for an operator's change. Further errors, with a sentence in change->why: CONFLICT (clients),
// NOT_ALLOWED (a pattern), those of relays_ask_members.
void ending_update(struct ox_mirrors *m, struct registry_update *u, struct ox_mirror_change *change);

#endif
