// openid.h - checks the tokens of OpenID providers, and keeps their keys.
#ifndef AUTH_OPENID_OPENID_H
#define AUTH_OPENID_OPENID_H

#include "auth/credentials/token.h"
#include "auth/openid/wait.h"
#include "base/stats/metrics.h"
#include "io/net/fetch.h"

#define OX_OPENID_ISSUERS_MAX 64U

struct ox_openid;

// It owns its members. Zeroed memory turns the provider off.
struct ox_openid_config {
    struct json_t *issuers;   // an array of URLs that ox_openid_check_issuer has accepted, without duplicates
    struct json_t *audiences; // an array of strings
    char *role_claim;
    char *trust;                    // the authorities of the issuers in PEM, or NULL for the system's
    uint64_t skew_ms;               // the tolerance for "exp" and "nbf"
    uint64_t refresh_ns;            // the age at which keys are fetched again
    uint64_t expiry_ns;             // the age at which they are dropped
    uint64_t miss_ns;               // the pause after a fetch for an unknown key id that did not find it
    uint64_t connect_ns, answer_ns; // as in struct ox_fetch
    ox_fetch_fn fetch;
};
// Frees the members.
void ox_openid_config_fini(struct ox_openid_config *config);
// NULL if the URL can be an issuer, else a static phrase that says what is wrong with it.
const char *ox_openid_check_issuer(const char *url, bool require_https) OX_CHECKED;

// Starts fetching the keys of every issuer. `config` is borrowed until the close.
struct ox_openid *ox_openid_new(struct ox_loop *loop, struct ox_metrics *metrics, const struct ox_openid_config *config);
// Cancels the fetches in progress and frees `openid`. No login may be waiting.
void ox_openid_close(struct ox_openid *openid, struct ox_op *op);

// True if the token's "iss" is exactly one of the issuers. `openid` may be NULL.
bool ox_openid_has_issuer(const struct ox_openid *openid, const struct ox_jwt *jwt);
// Checks a token of one of the issuers with the keys that are at hand, and otherwise acts like ox_token_verify.
const char *ox_openid_verify(const struct ox_openid *openid, const struct ox_jwt *jwt, char **ret_role,
                             uint64_t *ret_expires_ms) OX_CHECKED;
// True for the refusal of ox_openid_verify that means that the issuer's keys could not be fetched. `why` may be NULL.
bool ox_openid_is_outage(const char *why);
// Begins a wait if only its key is missing for a token of one of the issuers, and a fetch is under way or allowed.
bool ox_openid_await(struct ox_openid *openid, struct ox_key_wait *wait, const struct ox_jwt *jwt) OX_CHECKED;

#endif
