// room.h - the memory for responses with records, from before they are read until the client has taken them.
//
// When it runs short, responses are small. When it is used up, requests wait in turn, and connections whose clients take
// nothing are closed.
#ifndef KAFKA_SERVER_ROOM_H
#define KAFKA_SERVER_ROOM_H

#include "kafka/server/request.h"

// Reserves between `least` and `wanted` bytes, in r->room.bytes, until the response is written. If that stays 0, the
// request is in the queue: `granted` is called once it has `least`. It must have no room yet.
void ox_kafka_room_take(struct ox_kafka_request *r, size_t least, size_t wanted,
                        void (*granted)(struct ox_kafka_request *r));
// Gives the request's room back, or takes it out of the queue.
void ox_kafka_room_give(struct ox_kafka_request *r);

#endif
