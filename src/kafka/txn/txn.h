// txn.h - producer ids and the transaction coordinator.
#ifndef KAFKA_TXN_TXN_H
#define KAFKA_TXN_TXN_H

#include "kafka/server/server.h"

extern const struct ox_kafka_service ox_kafka_txn_service;

#endif
