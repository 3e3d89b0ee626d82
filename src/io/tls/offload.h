// offload.h - runs the connections of a TLS server on I/O threads.
#ifndef IO_TLS_OFFLOAD_H
#define IO_TLS_OFFLOAD_H

#include "io/net/offload.h"
#include "io/tls/tls.h"

// From now on, accepted connections move to these threads after their handshake. The threads must belong to the network
// that the endpoint wraps. NULL: connections stay on the loop.
void ox_tls_offload(struct ox_tls *tls, struct ox_offload *threads);

#endif
