// fetch.h - a port that downloads one document from a web server that is not a broker.
#ifndef IO_NET_FETCH_H
#define IO_NET_FETCH_H

#include "base/str.h"
#include "io/op.h"

// One GET or POST, without cookies. A redirect is not followed, and any status but 200 is a failure. The inputs
// are borrowed until it finishes. It can be canceled.
// Errors: CANCELED, and IO for everything else. Then `body` is empty, and `why` names the cause.
struct ox_fetch {
    struct ox_op op;
    const char *url;           // in: http:// or https://
    const char *trust;         // in: the trusted authorities in PEM, or NULL for the system's
    const char *form;          // in: a URL-encoded body to POST, or NULL
    const char *authorization; // in: the value of that header, or NULL
    uint64_t connect_ns;       // in: the limit for the name lookup, the connection and the TLS handshake
    uint64_t answer_ns;        // in: the limit for the whole answer after that
    size_t bytes_max;          // in: of the body
    struct ox_str body;        // result: empty before the call; the caller frees it
    char why[300];             // result
    void *body_state;          // private to the implementation
};

// Starts a fetch whose `op` has been initialized.
typedef void (*ox_fetch_fn)(struct ox_fetch *fetch);

#endif
