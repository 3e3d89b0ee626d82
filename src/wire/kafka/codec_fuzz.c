// codec_fuzz.c - every decoder: the first two bytes choose the message and its version. What decodes must encode, and
// the encoding must be a fixed point.
#include "fuzz.h"
#include "wire/kafka/codec.h"

static bool transcode(const struct ox_kafka_type *type, int version, struct ox_buf *input, struct ox_buf *ret_output)
{
    struct ox_arena arena;
    const void *message;
    ox_arena_init(&arena, 64u << 20);
    ox_arena_reserve(&arena, 1); // small messages then take one pass, and larger ones two
    bool valid = ox_kafka_decode(type, version, &arena, input, &message) == OX_OK;
    if (valid) {
        OX_ASSERT(!ox_kafka_lost_field(type, version, message));
        OX_ASSERT(ox_kafka_encode(type, version, message, ret_output) == OX_OK);
    }
    OX_ASSERT(valid || arena.used == 0);
    ox_arena_fini(&arena);
    return valid;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2)
        return 0;
    const struct ox_kafka_type *type = ox_kafka_messages[data[0] % OX_KAFKA_MESSAGES];
    int version = type->versions.min + data[1] % (type->versions.max - type->versions.min + 1);
    struct ox_buf input = ox_buf_static(data + 2, size - 2), first, second;
    if (!transcode(type, version, &input, &first))
        return 0;
    input = first;
    OX_ASSERT(transcode(type, version, &input, &second) && input.len == 0 && ox_buf_equal(first, second));
    ox_buf_unref(&first);
    ox_buf_unref(&second);
    return 0;
}
