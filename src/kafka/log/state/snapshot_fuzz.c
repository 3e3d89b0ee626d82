// snapshot_fuzz.c - a snapshot that can be read can be written and read again.
#include "base/encoding/crc32c.h"
#include "fuzz.h"
#include "kafka/log/state/state.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    OX_CLEANUP(log_state_fini)
    struct log_state first, second;
    OX_CLEANUP(ox_str_fini)
    struct ox_str written = {0}, order = {0};
    log_state_init(&first);
    log_state_init(&second);
    if (snapshot_decode(&first, (struct ox_span){data, size}))
        return 0;
    ox_zigzag_add(&order, ox_crc32c(0, data, size));
    ox_str_add(&order, data, size);
    snapshot_decode_order(&first.spans, ox_span_of_str(&order));
    snapshot_encode(&first, &written);
    OX_ASSERT(snapshot_decode(&second, ox_span_of_str(&written)) == OX_OK);
    OX_ASSERT(second.end == first.end && second.producers.open.count == first.producers.open.count);
    return 0;
}
