// errors.c - the names of Kafka's error codes.
#include "wire/kafka/errors.h"

const char *ox_kafka_error_name(int code)
{
    switch (code) {
#define OX_KAFKA_ERROR(name, number) \
    case (number): return #name;
#include "wire/kafka/errors.def"
#undef OX_KAFKA_ERROR
    default: return "UNKNOWN_SERVER_ERROR";
    }
}
