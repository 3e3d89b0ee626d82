// kafka.h - a Kafka producer or consumer for partition 0 of one topic, on a connection of its own.
//
// The log must start at offset 0. It does not follow a change of leader, and it lives until the process ends.
#ifndef BENCH_KAFKA_H
#define BENCH_KAFKA_H

#include "bench/bench.h"
#include "client/client.h"

struct bench_kafka;

// True if the service URL is kafka://HOST:PORT.
bool bench_is_kafka(const struct bench_options *o);
// Finds the leader, creating the topic if the broker allows that. Only the last segment of `topic` counts.
// The call fails with INVALID (address or options), NOT_FOUND or a connection's error, and has the cause in its text.
struct bench_kafka *bench_kafka_open(const struct bench_options *o, struct ox_client_call *call, const char *topic);
// Adds the payload to the current batch, with acks=all. Errors: IO (the broker refused the batch), those of a connection.
void bench_kafka_send(struct bench_kafka *k, struct ox_client_send *send);
// Calls `received` with the value of every record from the start or the end of the log on. An error ends the process.
void bench_kafka_consume(struct bench_kafka *k, bool earliest, void (*received)(void *ctx, struct ox_buf value), void *ctx);

#endif
