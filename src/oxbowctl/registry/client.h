// client.h - a series of requests to a schema registry, on one connection.
//
// The first failure is kept in `why`, and later calls then return NULL at once. The caller owns every result. In a
// path, "{}" stands for `subject`, which is percent-encoded. After 429, a 5xx or a lost connection, a request is
// repeated for as long as the command's timeout.
#ifndef OXBOWCTL_REGISTRY_CLIENT_H
#define OXBOWCTL_REGISTRY_CLIENT_H

#include "oxbowctl/requests/requests.h"

// Set the public members and zero the rest.
struct ctl_registry {
    const struct ctl *ctl;            // public: the address and the login
    bool is_source;                   // public: the address is another registry's, not a broker's HTTP port
    struct ox_str why;                // public: truncate it to go on after a failure
    long status;                      // read-only: of the last answer, or 0
    bool has_answered, is_absent;     // private
    struct ctl_connection connection; // private
};

// Closes the connection and frees the members.
void ctl_registry_fini(struct ctl_registry *r);
// Records a failure, unless there is one already.
void ctl_registry_fail(struct ctl_registry *r, const char *format, ...) __attribute__((format(printf, 2, 3)));
// Sends a request that is safe to repeat. `body` is borrowed, and may be NULL.
void ctl_registry_write(struct ctl_registry *r, const char *method, const char *subject, const char *path,
                        const json_t *body);
// Gets a path.
json_t *ctl_registry_get(struct ctl_registry *r, const char *subject, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
// Gets all pages of a list, as an object whose keys are the items as text. `path` already has a query. After a failure,
// the result has the pages that were read.
json_t *ctl_registry_list(struct ctl_registry *r, const char *subject, const char *path);
// Forgets the failure if the call just before this one got a 404.
void ctl_registry_allow_absent(struct ctl_registry *r);

#endif
