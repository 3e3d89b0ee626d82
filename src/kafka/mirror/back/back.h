// back.h - keeps the source of promoted topics current, with the same offsets.
#ifndef KAFKA_MIRROR_BACK_BACK_H
#define KAFKA_MIRROR_BACK_BACK_H

#include "broker/core/peer.h"

struct mirror;
struct ox_mirrors;

// Attach the write-back to the copies and to the retention of all partitions, and detach it.
void back_init(struct ox_mirrors *m);
void back_fini(struct ox_mirrors *m);
// The name of a topic that was created here and is to be written back, but that the plan lacks so far. Or NULL.
// It is borrowed until the caller returns to the loop.
const char *back_find_awaited_topic(const struct mirror *mirror);
// Tells a mirror's coordinator this broker's positions, or its groups' offsets. Its context is the struct ox_kafka.
extern const struct ox_peer_service ox_mirror_back_service;

#endif
