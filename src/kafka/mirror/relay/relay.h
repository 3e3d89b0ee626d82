// relay.h - passes the requests of groups and transactional ids to the source, while that coordinates them.
#ifndef KAFKA_MIRROR_RELAY_RELAY_H
#define KAFKA_MIRROR_RELAY_RELAY_H

#include "broker/core/peer.h"
#include "kafka/mirror/state/registry.h"

struct group;

// While a promotion waits for the transactions that have offsets, it holds a TxnOffsetCommit only for this time. The
// request may be a retry or a second one of such a transaction, which cannot end without it.
#define RELAY_OFFSETS_HOLD_NS OX_SEC

// Set up and free m->relays, and set ox_kafka.relay.
void relays_init(struct ox_mirrors *m);
void relays_fini(struct ox_mirrors *m);
// True if the source is working on no request of this broker that the mirror's promotion would hold now.
bool relays_are_drained(const struct mirror *mirror);
// True if all members of a group, which may be NULL, have given up their partitions for a demotion.
bool relays_have_released(const struct ox_mirrors *m, const struct group *g);

// Brings every broker's view of the plans up to date. The result is [[group, member id]]: the members that come through
// this cluster, and with an empty group the transactional ids that have done so in the last minute. It also has the
// objects of ox_kafka_list_forwarders.
// Errors: those of ox_peer_call_everywhere; MALFORMED if a broker has no Kafka port.
void relays_ask_members(struct ox_mirrors *m, struct ox_peer_call *call);
// Serves that request, and the wait for a commit's markers. Its context is the struct ox_kafka.
extern const struct ox_peer_service ox_mirror_relay_service;

#endif
