// client.h - a connection to one Kafka broker: pipelined calls of any API, in a version that the caller chooses.
#ifndef CLIENT_KAFKA_CLIENT_H
#define CLIENT_KAFKA_CLIENT_H

#include "client/kafka/security.h"
#include "io/net/stream.h"
#include "wire/kafka/codec.h"

struct ox_kafka_client;

// One request and its response. Zero it before its first use; it must not move afterwards.
// Errors: UNSUPPORTED or TOO_BIG (the request cannot be encoded). These fail every call on the connection, whether or
// not it took effect: those of ox_net_connect, DISCONNECTED, TIMEOUT, MALFORMED, TOO_BIG, SHUTDOWN, and ACCESS (a
// certificate, the credentials or the security protocol is wrong).
struct ox_kafka_call {
    struct ox_op op;
    enum ox_kafka_api_key key; // in
    int16_t version;           // in
    uint64_t timeout_ns;       // in: from when all earlier calls are answered; 0: 30 s
    const char *client_id;     // in: NULL, or one that replaces the client's for this call
    const bool *abandoned;     // in: NULL, or a flag that keeps the request from being written (CANCELED)
    const void *response;      // result: the struct oxk_..._response, until the next call or ox_kafka_call_fini
    uint64_t connected_ns;     // result: when the connection that carried the response was opened
    struct ox_buf rewritten;   // public: bytes that the caller has put into the response; they are released with it

    struct ox_kafka_frame frame; // private
    struct ox_buf bytes;         // private
    struct ox_arena arena;       // private
    int32_t correlation_id;      // private
};

// A client that connects with its first call, and again with the first call after a failure. Strings are copied.
struct ox_kafka_client *ox_kafka_client_new(struct ox_net *net, const char *host, uint16_t port, const char *client_id);
// Makes every connection use TLS and SASL as `security` says, and takes a reference to it. Call it before the first
// call. The client logs in again before its SASL session expires.
void ox_kafka_client_secure(struct ox_kafka_client *c, struct ox_kafka_security *security);
// Why the connection last failed, for the user: it names the broker, and says whether the address, a certificate or
// the password is wrong. It is empty before any failure. Borrowed until control returns to the loop.
const char *ox_kafka_client_error(const struct ox_kafka_client *c);
// True if the client has tried to connect, and has never succeeded.
bool ox_kafka_client_never_connected(const struct ox_kafka_client *c);
// Fails the pending calls with SHUTDOWN, closes the connection and frees the client; then op finishes.
void ox_kafka_client_close(struct ox_kafka_client *c, struct ox_op *op);
// Starts a call. The request is encoded before this returns. The caller bounds the number of calls in flight.
void ox_kafka_call(struct ox_kafka_client *c, struct ox_kafka_call *call, const void *request);
// Frees the response of a call that is not pending.
void ox_kafka_call_fini(struct ox_kafka_call *call);

#endif
