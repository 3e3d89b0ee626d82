// kafka.h - the Kafka front end: a server (server/server.h) with all services.
#ifndef KAFKA_KAFKA_H
#define KAFKA_KAFKA_H

#include "kafka/server/server.h"

// For ox_kafka.services.
extern const struct ox_kafka_service *const ox_kafka_services[];

#endif
