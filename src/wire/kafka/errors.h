// errors.h - Kafka's error codes.
#ifndef WIRE_KAFKA_ERRORS_H
#define WIRE_KAFKA_ERRORS_H

#include <stdint.h>

// It has the type of the error_code members of messages.
enum ox_kafka_error : int16_t {
#define OX_KAFKA_ERROR(name, code) OX_KAFKA_##name = (code),
#include "wire/kafka/errors.def"
#undef OX_KAFKA_ERROR
};

// Kafka's name of an error code ("NOT_COORDINATOR"). An unknown code is "UNKNOWN_SERVER_ERROR", as in Kafka's clients.
const char *ox_kafka_error_name(int code);

#endif
