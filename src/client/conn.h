// conn.h - a client's connections, for callers that send their own commands.
#ifndef CLIENT_CONN_H
#define CLIENT_CONN_H

#include "base/map.h"
#include "client/client.h"

// A request on a connection; embedded in its owner, which keeps it until done.
struct client_request {
    struct ox_map_node node;
    struct ox_link link;
    struct conn *conn; // NULL: idle
    uint64_t deadline_ns;
    // err OK: message is the unpacked answer of that type, borrowed. Else text says more, or is "".
    void (*done)(struct client_request *r, enum ox_err err, uint32_t type, void *message, const char *text);
};

// A producer or consumer on a connection.
struct conn_peer {
    struct ox_map_node node;
    struct conn *conn; // NULL: none
    bool consumer;
    // A command for it; sub and body are borrowed.
    void (*command)(struct conn_peer *peer, uint32_t type, struct ox_buf sub, struct ox_buf body);
    // The connection is gone; the peer is off it already.
    void (*lost)(struct conn_peer *peer, enum ox_err err);
};

enum conn_state { CONN_CONNECTING, CONN_HANDSHAKE, CONN_READY, CONN_CLOSED };

struct conn {
    struct ox_client *client;
    struct ox_link link;
    char *host;
    uint16_t port;
    enum conn_state state;
    struct ox_op connect;
    struct ox_stream *stream;
    struct ox_frame_reader reader;
    struct ox_encoder encoder;
    struct ox_arena arena;
    struct ox_list waiters; // ops of ox_client_conn_get
    struct ox_map requests; // by id
    struct ox_list by_age;  // requests, oldest first
    struct ox_map producers, consumers;
    struct ox_timer timer; // keep-alive and deadlines
    uint64_t last_in_ns;
    uint64_t started_ns;
    bool broken;          // aborted: nothing is read any more
    bool retired;         // it gets no new users, and ends after the last one
    bool proxied;         // it leads to the service URL, which passes it on to `host`
    bool is_oxbow;        // the server is
    bool knows_positions; // the server deduplicates and answers replicators by their source positions
    enum ox_err why;
    size_t message_bytes_max;
    char text[OX_CLIENT_TEXT_BYTES]; // the server's last words about the connection
};

// Finishes op when a connection to host:port is ready; then conn_find gives it. Errors: CONNECTION_REFUSED, DISCONNECTED, TIMEOUT, ...
void ox_client_conn_get(struct ox_client *client, struct ox_op *op, const char *host, uint16_t port);
// The ready connection, or NULL.
struct conn *ox_client_conn_find(struct ox_client *client, const char *host, uint16_t port);
// Sends a request; frame is taken over.
void ox_client_conn_request(struct conn *conn, struct client_request *r, uint64_t id, struct ox_buf give_frame);
// Forgets a request; its done is not called. No effect when idle.
void ox_client_conn_request_drop(struct client_request *r);
// Sends a frame, which is taken over.
void ox_client_conn_write(struct conn *conn, struct ox_buf give_frame);
// Puts a peer on a connection, takes it off (no effect when it is on none).
void ox_client_conn_add_peer(struct conn *conn, struct conn_peer *peer, uint64_t id);
void ox_client_conn_remove_peer(struct conn_peer *peer);
// Breaks the connection; everything on it learns of it later, from the loop.
void ox_client_conn_break(struct conn *conn, enum ox_err err);
// Likewise for the connection to host:port, if there is one, ready or not.
void ox_client_conn_break_to(struct ox_client *client, const char *host, uint16_t port, enum ox_err err);

// The next id of requests, producers and consumers.
uint64_t ox_client_next_id(struct ox_client *client);

#endif
