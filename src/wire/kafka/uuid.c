// uuid.c - the 128-bit ids of Kafka's topics and clusters.
#include "wire/kafka/uuid.h"

#include "base/bytes.h"

#define UUID_DIGITS 22

static const char uuid_alphabet[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

struct ox_kafka_uuid ox_kafka_uuid_make(uint64_t high, uint64_t low)
{
    struct ox_kafka_uuid id;
    ox_put_be64(id.bytes, high >> 1);
    ox_put_be64(id.bytes + 8, low | UINT64_C(1) << 63);
    return id;
}

bool ox_kafka_uuid_equal(struct ox_kafka_uuid a, struct ox_kafka_uuid b)
{
    return memcmp(a.bytes, b.bytes, sizeof a.bytes) == 0;
}

bool ox_kafka_uuid_is_zero(struct ox_kafka_uuid id)
{
    return ox_kafka_uuid_equal(id, (struct ox_kafka_uuid){0});
}

struct ox_kafka_uuid_text ox_kafka_uuid_format(struct ox_kafka_uuid id)
{
    uint8_t padded[sizeof id.bytes + 1] = {0};
    memcpy(padded, id.bytes, sizeof id.bytes);
    struct ox_kafka_uuid_text out = {0};
    for (unsigned i = 0, bit = 0; i < UUID_DIGITS; i++, bit += 6)
        out.text[i] = uuid_alphabet[ox_get_be16(padded + bit / 8) >> (10 - bit % 8) & 63];
    return out;
}

bool ox_kafka_uuid_parse(const char *text, struct ox_kafka_uuid *ret_id)
{
    if (strspn(text, uuid_alphabet) != UUID_DIGITS || text[UUID_DIGITS])
        return false;
    uint8_t padded[sizeof ret_id->bytes + 1] = {0};
    for (unsigned i = 0, bit = 0; i < UUID_DIGITS; i++, bit += 6) {
        unsigned digit = (unsigned)(strchr(uuid_alphabet, text[i]) - uuid_alphabet);
        ox_put_be16(padded + bit / 8, (uint16_t)(ox_get_be16(padded + bit / 8) | digit << (10 - bit % 8)));
    }
    memcpy(ret_id->bytes, padded, sizeof ret_id->bytes);
    return true;
}
