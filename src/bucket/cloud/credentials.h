// credentials.h - keeps a bucket's credentials current. Requests drive the renewals, so an idle broker asks for none.
#ifndef BUCKET_CLOUD_CREDENTIALS_H
#define BUCKET_CLOUD_CREDENTIALS_H

#include "bucket/cloud/source.h"
#include "io/seq.h"

struct s3_renewal;

// Zero it, fill in `source` and `keys` with s3_source_select, then call s3_credentials_init.
struct s3_credentials {
    struct s3_source source;       // read-only
    struct s3_keys keys;           // read-only: the latest
    uint64_t generation;           // read-only: rises when the keys change
    enum ox_err err;               // read-only: the outcome of the last renewal
    char why[OX_BUCKET_WHY_BYTES]; // read-only: its cause
    struct ox_list waiters;        // public: to park on; finished with the outcome of the running renewal
    bool quiet;                    // public: the caller reports a failed renewal, so it is not logged
    // private
    struct ox_loop *loop;
    struct ox_http *http;
    const char *trust;
    struct s3_renewal *renewal; // or NULL
    uint64_t renewed_ns, due_ns, expires_ns, awaited_ns;
};

// Appends the configured authorities, if any, to `trust`. Errors: BUCKET_MISCONFIGURED, with the cause in `why`.
enum ox_err s3_trust_read(const struct ox_s3_options *options, const struct s3_uri *uri, struct ox_str *trust,
                          struct ox_str *why) OX_CHECKED;
// Prepares them. `http` and `trust` (PEM, or NULL for the system's authorities) are borrowed.
void s3_credentials_init(struct s3_credentials *c, struct ox_loop *loop, struct ox_http *http, const char *trust);
// Frees them, with no renewal running (asserted).
void s3_credentials_fini(struct s3_credentials *c);
// To be called before each request. It starts a renewal if one is due, and returns OK if `keys` can be used meanwhile.
// Errors: BUSY (park on `waiters`), or `err` for up to a second after a failed renewal.
enum ox_err s3_credentials_prepare(struct s3_credentials *c) OX_CHECKED;
// The last time, up to now, at which a renewal ran while there were no valid keys; or 0. After a failure, further
// renewals do not count.
uint64_t s3_credentials_awaited_ns(const struct s3_credentials *c);
// The server has refused the current keys. True if a renewal now runs, for which the caller may park.
bool s3_credentials_refused(struct s3_credentials *c);
// Asks a running renewal to end soon. True if there is one, for which the caller must park.
bool s3_credentials_cancel(struct s3_credentials *c);

#endif
