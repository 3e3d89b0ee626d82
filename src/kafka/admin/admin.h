// admin.h - Metadata and the administration of topics, configs and the cluster.
#ifndef KAFKA_ADMIN_ADMIN_H
#define KAFKA_ADMIN_ADMIN_H

#include "kafka/server/server.h"

extern const struct ox_kafka_service ox_kafka_admin_service;

#endif
