// credentials.h - keeps a bucket's credentials current. Requests drive the renewals, so an idle broker asks for none.
#ifndef BUCKET_CLOUD_CREDENTIALS_H
#define BUCKET_CLOUD_CREDENTIALS_H

#include "base/encoding/json.h"
#include "bucket/cloud/source.h"

#define NAME_CHARACTERS LOWER UPPER DIGITS "+=,.@_-" // of a role, or of an error

// Zero it, then call cloud_credentials_init.
struct cloud_credentials {
    struct cloud_source source;    // read-only
    struct cloud_keys keys;        // read-only: the latest
    uint64_t generation;           // read-only: rises when the keys change
    enum ox_err err;               // read-only: the outcome of the last renewal
    char why[OX_BUCKET_WHY_BYTES]; // read-only: its cause
    struct ox_list waiters;        // public: to park on; finished with the outcome of the running renewal
    bool quiet;                    // public: the caller reports a failed renewal, so it is not logged
    struct ox_http *http;          // read-only: also for the bucket's requests; NULL unless they are initialized
    struct ox_str trust;           // read-only: PEM, or empty for the system's authorities
    // private
    struct ox_loop *loop;
    struct cloud_renewal *renewal; // or NULL
    uint64_t renewed_ns, due_ns, expires_ns, awaited_ns;
};

// Selects the source. Errors: BUCKET_MISCONFIGURED, with the cause appended to `why`; they must still be freed.
enum ox_err cloud_credentials_init(struct cloud_credentials *c, struct ox_loop *loop, const struct cloud_uri *uri,
                                   const struct ox_s3_options *options, struct ox_str *why) OX_CHECKED;
// Frees them, with no renewal running (asserted).
void cloud_credentials_fini(struct cloud_credentials *c);
// To be called before each request. It starts a renewal if one is due, and returns OK if `keys` can be used meanwhile.
// Errors: BUSY (park on `waiters`), or `err` for up to a second after a failed renewal.
enum ox_err cloud_credentials_prepare(struct cloud_credentials *c) OX_CHECKED;
// The last time, up to now, at which a renewal ran while there were no valid keys; or 0. After a failure, further
// renewals do not count.
uint64_t cloud_credentials_awaited_ns(const struct cloud_credentials *c);
// The server has refused the current keys. True if a renewal now runs, for which the caller may park.
bool cloud_credentials_refused(struct cloud_credentials *c);
// Asks a running renewal to end soon. True if there is one, for which the caller must park.
bool cloud_credentials_cancel(struct cloud_credentials *c);

// One renewal. The steps of the source's kind fill in `keys`, and then finish the sequence.
struct cloud_renewal {
    struct ox_seq seq;
    const struct cloud_source *source; // read-only
    const char *path, *text;           // read-only: the last file that was loaded, trimmed and in UTF-8; or NULL
    struct ox_str headers, form;       // public: of the next request
    struct ox_http_exchange exchange;  // read-only: the last answer
    json_t *json;                      // public: freed with the renewal
    ox_step_fn with_token;             // public: NULL, or the step after cloud_renewal_take_token
    struct cloud_keys keys;            // public
    // private
    struct cloud_credentials *credentials;
    struct ox_job read;
    struct ox_str file, file_fault, url;
    bool is_read;
    struct ox_buf body;
    ox_step_fn loaded, answered;
    bool canceled;
};

// The renewal that runs this sequence.
struct cloud_renewal *cloud_renewal_of(struct ox_seq *s);
// Ends the renewal with a cause, which must quote no secret.
ox_step cloud_renewal_fail(struct cloud_renewal *r, enum ox_err err, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
// Reads a file into `text`. The path is borrowed until the renewal ends.
ox_step cloud_renewal_load(struct cloud_renewal *r, const char *path, ox_step_fn loaded);
// Sends `headers` and `form` to a path of the source's URL, or to a whole URL if it has none. `answered` follows a 200.
ox_step cloud_renewal_ask(struct cloud_renewal *r, const char *method, const char *path, ox_step_fn answered);
// Like cloud_renewal_ask for a POST of a URL-encoded form.
ox_step cloud_renewal_post_form(struct cloud_renewal *r, const char *path, ox_step_fn answered);
// Posts the source's form, which ends with the token in `text`.
ox_step cloud_renewal_present(struct cloud_renewal *r, ox_step_fn answered);
// A step that takes the bearer token from the last answer.
ox_step cloud_renewal_take_token(struct ox_seq *s);

#endif
