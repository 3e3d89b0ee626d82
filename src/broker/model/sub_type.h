// sub_type.h - subscription types, and the options of a Key_Shared consumer.
#ifndef BROKER_MODEL_SUB_TYPE_H
#define BROKER_MODEL_SUB_TYPE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// The numbers are those of the Pulsar protocol.
enum ox_sub_type { OX_SUB_EXCLUSIVE, OX_SUB_SHARED, OX_SUB_FAILOVER, OX_SUB_KEY_SHARED };

enum ox_key_shared_mode { OX_KEY_AUTO_SPLIT, OX_KEY_STICKY };

// What a consumer asks for when it subscribes (CommandSubscribe.keySharedMeta). Ranges: both ends inclusive; an end of 65536 is taken as 65535.
struct ox_key_shared {
    enum ox_key_shared_mode mode;
    bool out_of_order;     // allow_out_of_order_delivery: keys need not wait for a former consumer
    const int32_t *ranges; // start, end, start, end ...; borrowed
    size_t range_count;
};

// "Exclusive", "Shared", "Failover", "Key_Shared".
const char *ox_sub_type_name(enum ox_sub_type type);

#endif
