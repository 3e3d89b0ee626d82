// exchange.h - the steps of ShareFetch and ShareAcknowledge, apart from their messages:
// enter the session, open the partitions, store the acknowledgements, then acquire records or wait for some.
#ifndef KAFKA_SHARE_EXCHANGE_H
#define KAFKA_SHARE_EXCHANGE_H

#include "kafka/share/session.h"

// What a request acknowledges in one partition. It lives in the request's arena.
struct share_acks {
    struct share_ack *items; // on the heap
    size_t count, cap;
    bool renews;
    int16_t error;
    struct ox_cursor_ack stored;  // private
    struct ox_share_call *merged; // private
};

// It lives in the request's arena. The handler sets the members up to `respond`.
struct share_exchange {
    struct ox_kafka_request *r;
    const char *group, *member;
    int32_t epoch;
    bool is_renewal;
    size_t ack_count;         // in all parts
    int16_t error;            // of the whole request; with one, the session is not entered
    struct share_claim claim; // `room`, `range_size` and `is_exact`; without room nothing is fetched
    int32_t wait_ms, bytes_min;
    size_t bytes_left;
    bool (*parse)(struct share_exchange *x);   // adds the request's partitions to the session; false if one did not fit
    void (*respond)(struct share_exchange *x); // fills in the response and replies

    struct share_session *session; // read-only; may be NULL after an error
    struct ox_share_config config; // read-only

    // private
    struct ox_seq seq;
    struct ox_timer deadline;
    size_t opening;
    bool is_due; // it waits only for reads that are running
};

// Runs a request to its end.
void share_exchange_start(struct share_exchange *x);
// True if the request is about this part.
bool share_exchange_covers(const struct share_exchange *x, const struct share_part *part);

#endif
