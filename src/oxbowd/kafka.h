// kafka.h - the Kafka listener: its settings, and what happens when its port is taken.
#ifndef OXBOWD_KAFKA_H
#define OXBOWD_KAFKA_H

#include "kafka/kafka.h"
#include "oxbowd/config/config.h"

// Checks the Kafka settings that have a syntax of their own. Errors: INVALID; `error` then says what to write.
enum ox_err oxbowd_kafka_check(const struct ox_config *c, struct ox_str *error) OX_CHECKED;
// Copies the settings that the configuration determines.
void oxbowd_kafka_settings(const struct ox_config *c, struct ox_kafka_settings *settings);
// Opens the listener of a server that has its shard and network. k->port stays 0 if the listener is turned off, or if
// the default port is taken. `instance` is borrowed. Errors: those of ox_kafka_listen, for a configured port.
enum ox_err oxbowd_kafka_listen(struct ox_kafka *k, const struct ox_config *c, const char *instance) OX_CHECKED;

#endif
