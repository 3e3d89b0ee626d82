// mute.h - how a client quota makes a connection wait. session.c implements it.
//
// A muted connection starts no request, and is read only until its first bytes arrive. Its running requests are
// answered as usual. It does not count as idle, and it is not muted in the last two seconds before its login expires.
#ifndef KAFKA_SERVER_MUTE_H
#define KAFKA_SERVER_MUTE_H

#include "kafka/server/request.h"

// The muted connections. The owner initialises both members.
struct ox_kafka_mutes {
    struct ox_list sessions;
    struct ox_metric count;
};

// Mutes the connection of a request. If it is muted already, the later end applies.
void ox_kafka_mute(struct ox_kafka_mutes *mutes, struct ox_kafka_request *r, uint64_t duration_ns);
// Lets all muted connections go on.
void ox_kafka_unmute_all(struct ox_kafka_mutes *mutes);
// For a Fetch that has muted its connection because of its bytes: the next one is served in any case.
void ox_kafka_grant_turn(struct ox_kafka_request *r);
// For a Fetch: true if its connection was muted because of the Fetch before it.
bool ox_kafka_take_turn(struct ox_kafka_request *r);
// The size of a request on the wire.
size_t ox_kafka_request_bytes(const struct ox_kafka_request *r);
// The size of its response, right after the last ox_kafka_reply; 0 if none is sent.
size_t ox_kafka_response_bytes(const struct ox_kafka_request *r);

#endif
