// fetch.h - fetches from one partition of a source, which may keep the records in remote storage.
//
// When a read from its tiered storage times out, Kafka answers without records and without an error. Kafka 3.6 and 3.7
// take that timeout from the request, and later releases from remote.fetch.max.wait.ms.
#ifndef KAFKA_MIRROR_SOURCE_FETCH_H
#define KAFKA_MIRROR_SOURCE_FETCH_H

#include "kafka/mirror/source/source.h"

// The max_wait_ms for a remote read. With a min_bytes of 0, the source waits for nothing else.
#define FETCH_REMOTE_WAIT_MS 10000

// It repeats the Fetch while an answer is empty below the log end. Zero it before its first use, and free the response
// with ox_kafka_call_fini(&f->call.call).
// Errors, with a sentence in call.why: those of ox_source_call, TIMEOUT (no records came), MALFORMED.
struct source_fetch {
    struct ox_op op;
    const char *topic;         // in: borrowed until done
    int32_t partition, leader; // in
    int64_t offset;            // in
    int32_t bytes_max;         // in
    bool is_committed;         // in: it stops at the last stable offset, and lists the aborted transactions
    const struct oxk_fetch_response_partition *answer; // result: it may have an error code. NULL if a quota is exceeded
    int32_t throttle_ms;                               // result
    struct ox_source_call call;                        // result

    struct ox_seq seq; // private, like all that follows
    struct ox_source *source;
    uint64_t deadline_ns;
    struct oxk_fetch_request request;
    struct oxk_fetch_request_topic request_topic;
    struct oxk_fetch_request_partition request_partition;
};
// Starts the operation, which takes its own reference to the source.
void source_fetch_start(struct source_fetch *f, struct ox_source *source);

#endif
