// http.h - a port for many HTTP requests to servers that are not brokers, over connections that it keeps open.
#ifndef IO_NET_HTTP_H
#define IO_NET_HTTP_H

#include "base/buf.h"
#include "base/str.h"
#include "io/op.h"

// One request, without cookies or redirects. The inputs are borrowed until it finishes. Any status is a success.
// It has no time limit once it is connected, but a cancellation ends it promptly.
// Errors, with the cause in `why`: CANCELED, TLS (the server's certificate is not trusted), TOO_BIG, UNSUPPORTED (the
// implementation cannot run here, or the proxy's URL is not valid), and IO for the rest, such as a body that ends early.
struct ox_http_exchange {
    struct ox_op op;
    const char *method;         // in
    const char *url;            // in: http:// or https://, sent as it is
    const char *headers;        // in: lines "Name: value", each ending with '\n'; or NULL
    const struct ox_buf *parts; // in: the body of a PUT or POST
    size_t part_count;          // in
    const char *trust;          // in: the trusted authorities in PEM, or NULL for the system's
    bool direct;                // in: use no proxy even for https://
    bool fresh;                 // in: use a new connection
    size_t bytes_max;           // in: of the answer's body

    int status;                   // result
    struct ox_str answer_headers; // result: lines like `headers`; empty before the call, and the caller frees it
    struct ox_buf body;           // result: likewise
    char why[300];                // result
    void *state;                  // private to the implementation
};

// A pool of connections. Implementations embed it.
struct ox_http {
    // Starts an exchange whose `op` has been initialized.
    void (*send)(struct ox_http *http, struct ox_http_exchange *exchange);
    // Closes the connections and frees the pool. No exchange may be pending.
    void (*free)(struct ox_http *http);
};

#endif
