// http_names.h - keeps a slow name server from delaying the connections of an HTTP pool.
//
// libcurl forgets a look-up when its request is canceled, so a look-up that outlasts a request's time limit would never
// succeed. The pool therefore also looks its hosts up in the background. While that is slow, requests use the last result.
#ifndef IO_POSIX_HTTP_NAMES_H
#define IO_POSIX_HTTP_NAMES_H

#include "io/net/http.h"

struct posix_name;

// How a request should find its host.
struct posix_name_advice {
    char *addresses; // for CURLOPT_RESOLVE, or NULL; the caller frees it
    bool is_quick;   // another look-up would cost little
};

// Advises on an exchange, and starts a look-up if one is due. `*names` is NULL at first. It ignores IP addresses, names
// that libcurl resolves by itself, and requests that may go through a proxy.
struct posix_name_advice posix_names_advise(struct posix_name **names, const struct ox_http_exchange *exchange);
// Frees the list, which may be NULL. A running look-up frees its name when it ends.
void posix_names_free(struct posix_name *names);

#endif
