// calls.h - the call between brokers that only this folder uses. share.h has the others.
#ifndef KAFKA_SHARE_CALLS_H
#define KAFKA_SHARE_CALLS_H

#include "kafka/share/share.h"

// Adds the progress of a window that has closed here to the owner's. `state` is copied, and has its share_queue_generation.
// Further error: BAD_VERSION if the state has been replaced or deleted since, or the log truncated.
void share_call_merge(struct ox_kafka *k, struct ox_share_call *call, struct ox_share_key key,
                      const struct ox_share_state *state);

#endif
