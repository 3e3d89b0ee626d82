// null_kafka.h - the null server's responses in Kafka's protocol.
#ifndef BENCH_NULL_KAFKA_H
#define BENCH_NULL_KAFKA_H

#include "bench/bench.h"

// Writes the response to one request, which is borrowed and comes without its length. It serves producers, and groups
// of one consumer. Of all produced batches it keeps the largest in *sample, which starts empty and is the caller's to
// release. Every partition repeats that batch without end, so a Fetch never waits.
// Errors: UNSUPPORTED (another API or version), MALFORMED, TOO_BIG.
enum ox_err bench_null_kafka_answer(const struct bench_null_config *config, struct ox_buf *sample,
                                    struct ox_buf request, struct ox_stream *stream) OX_CHECKED;

#endif
