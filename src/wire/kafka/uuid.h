// uuid.h - the 128-bit ids of Kafka's topics and clusters.
#ifndef WIRE_KAFKA_UUID_H
#define WIRE_KAFKA_UUID_H

#include <stdbool.h>
#include <stdint.h>

struct ox_kafka_uuid {
    uint8_t bytes[16]; // all zero: no id
};

struct ox_kafka_uuid_text {
    char text[23]; // URL-safe base64 without padding, zero-terminated
};

// An id from 128 random or hashed bits. Like Kafka's, it is never zero and its text never starts with '-'.
struct ox_kafka_uuid ox_kafka_uuid_make(uint64_t high, uint64_t low);
// True if both ids are the same.
bool ox_kafka_uuid_equal(struct ox_kafka_uuid a, struct ox_kafka_uuid b);
// True for the value that stands for no id.
bool ox_kafka_uuid_is_zero(struct ox_kafka_uuid id);
// The id as Kafka's tools print it.
struct ox_kafka_uuid_text ox_kafka_uuid_format(struct ox_kafka_uuid id);
// The reverse; false if the text is not an id.
bool ox_kafka_uuid_parse(const char *text, struct ox_kafka_uuid *ret_id);

#endif
