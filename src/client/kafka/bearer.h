// bearer.h - the token of OAUTHBEARER, from a token endpoint that takes client credentials (RFC 6749, section 4.4),
// or from the signer for IAM. Private to this folder.
#ifndef CLIENT_KAFKA_BEARER_H
#define CLIENT_KAFKA_BEARER_H

#include "base/list.h"
#include "io/net/fetch.h"

// All connections to a cluster share it. One of them fetches at a time, so the endpoint gets one request for each token.
struct kafka_bearer {
    char *url, *trust;                             // `url` is NULL with IAM; `trust` is in PEM, or NULL
    struct ox_str authorization, form, extensions; // the last has a KEY=VALUE and the byte 1 for each SASL extension
    char *token;                                   // or NULL
    uint64_t due_ns, expiry_ns;                    // when to fetch again, and when the token stops being usable
    uint64_t fetched_ns;                           // when the last fetch ended
    bool fetching;
    struct ox_list waiters; // for OX_PARK: woken when a fetch has ended
    char why[400];          // that there is no token; it contains no secret
};

// A bearer without a token. `scope` and `trust` may be NULL. The strings are copied.
struct kafka_bearer *kafka_bearer_new(const char *url, const char *id, const char *secret, const char *scope,
                                      const char *trust);
// Likewise, for tokens that come from no endpoint.
struct kafka_bearer *kafka_bearer_new_iam(void);
// Adds a SASL extension. False if RFC 7628 does not allow its name or value.
bool kafka_bearer_extend(struct kafka_bearer *b, const char *name, const char *value) OX_CHECKED;
// Frees a bearer that nobody waits for; NULL is allowed.
void kafka_bearer_free(struct kafka_bearer *b);

// Sets the inputs of a fetch, which the caller then starts.
void kafka_bearer_begin(struct kafka_bearer *b, struct ox_fetch *fetch);
// Takes the outcome of that fetch, frees its body, and wakes the waiters. After a failure the old token stays.
void kafka_bearer_end(struct kafka_bearer *b, struct ox_fetch *fetch, uint64_t now_ns);
// Appends the client's SASL message. False if there is no token that has yet to expire.
bool kafka_bearer_write(const struct kafka_bearer *b, uint64_t now_ns, struct ox_str *message) OX_CHECKED;
// A broker has refused the token, so the next one is due a second after the last fetch.
void kafka_bearer_refused(struct kafka_bearer *b);

#endif
