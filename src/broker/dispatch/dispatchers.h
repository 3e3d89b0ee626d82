// dispatchers.h - the dispatchers of the subscription types.
#ifndef BROKER_DISPATCH_DISPATCHERS_H
#define BROKER_DISPATCH_DISPATCHERS_H

#include "broker/subscription/dispatcher.h"

// One active consumer, all entries in order: Exclusive, and Failover, where others wait.
struct ox_dispatcher *ox_dispatcher_single_new(struct ox_subscription *s, enum ox_sub_type type);
// Many consumers: Shared, and Key_Shared, where a selector says which.
struct ox_dispatcher *ox_dispatcher_shared_new(struct ox_subscription *s, enum ox_sub_type type);
// The dispatcher of a type.
struct ox_dispatcher *ox_dispatcher_new(struct ox_subscription *s, enum ox_sub_type type);

#endif
