// openid.c - checks a token with the keys of its issuer.
#include "auth/openid/openid.h"

#include <string.h>

#include "auth/openid/issuer.h"
#include "base/encoding/json.h"

static const char unknown_key[] = "the token's key id is not among the issuer's keys";
static const char outage[] = "the broker cannot fetch the token's key from its issuer";

struct ox_openid {
    struct ox_loop *loop;
    const struct ox_openid_config *config;
    struct issuer *issuers; // in the order of config->issuers
    struct ox_op *closes;   // one for each
    struct ox_seq seq;      // the close
};

void ox_openid_config_fini(struct ox_openid_config *config)
{
    json_decref(config->issuers);
    json_decref(config->audiences);
    ox_free(config->role_claim);
    ox_free(config->trust);
}

// ---- tokens

// The token only chooses among the configured issuers. Nothing else in it leads to a request or supplies a key.
static struct issuer *openid_find_issuer(const struct ox_openid *openid, const struct ox_jwt *jwt)
{
    const char *url = ox_json_text(jwt->claims, "iss");
    ptrdiff_t index = openid && url ? ox_json_index(openid->config->issuers, url) : -1;
    return index < 0 ? NULL : &openid->issuers[index];
}

bool ox_openid_has_issuer(const struct ox_openid *openid, const struct ox_jwt *jwt)
{
    return openid_find_issuer(openid, jwt) != NULL;
}

// All that needs no key. A token that fails here causes no fetch.
static const char *openid_check_form(const struct ox_openid *openid, const struct ox_jwt *jwt)
{
    const struct ox_openid_config *config = openid->config;
    const char *why = ox_jwt_check_header(jwt);
    if (why)
        return why;
    if (!ox_token_algorithm_is_public(ox_json_text(jwt->header, "alg")))
        return "the token's algorithm is not one of RS256 to RS512, PS256 to PS512 and ES256 to ES512";
    if (!ox_json_text(jwt->header, "kid"))
        return "the token has no key id";
    if (!json_object_get(jwt->claims, "exp") || !json_object_get(jwt->claims, "iat") || !json_object_get(jwt->claims, "sub"))
        return "the token lacks one of the claims exp, iat and sub";
    why = ox_jwt_check_times(jwt, config->skew_ms, ox_wall_ms(openid->loop));
    if (why)
        return why;
    OX_JSON_EACH(config->audiences, audience)
        if (ox_jwt_claim_has(jwt, "aud", json_string_value(audience)))
            return NULL;
    return "the token's audience is not among openIDAllowedAudiences";
}

static const char *openid_check_signature(const struct issuer *issuer, const struct ox_jwt *jwt)
{
    const char *id = ox_json_text(jwt->header, "kid");
    if (!ox_jwks_find(&issuer->keys, id, NULL))
        return issuer->fetching || issuer->backoff.failures || !issuer->keys.count ? outage : unknown_key;
    const struct ox_token_key *key = ox_jwks_find(&issuer->keys, id, ox_json_text(jwt->header, "alg"));
    return key ? ox_jwt_check_signature(jwt, key) : "the token's algorithm does not fit the issuer's key";
}

const char *ox_openid_verify(const struct ox_openid *openid, const struct ox_jwt *jwt, char **ret_role, uint64_t *ret_expires_ms)
{
    const char *why = openid_check_form(openid, jwt);
    if (!why)
        why = openid_check_signature(openid_find_issuer(openid, jwt), jwt);
    return why ? why : ox_jwt_identify(jwt, openid->config->role_claim, openid->config->skew_ms, ret_role, ret_expires_ms);
}

bool ox_openid_is_outage(const char *why)
{
    return why == outage;
}

bool ox_openid_await(struct ox_openid *openid, struct ox_key_wait *wait, const struct ox_jwt *jwt)
{
    struct issuer *issuer = openid_find_issuer(openid, jwt);
    const char *id = ox_json_text(jwt->header, "kid");
    return issuer && !openid_check_form(openid, jwt) && !ox_jwks_find(&issuer->keys, id, NULL) &&
           issuer_await(issuer, wait, id);
}

// ---- life cycle

struct ox_openid *ox_openid_new(struct ox_loop *loop, struct ox_metrics *metrics, const struct ox_openid_config *config)
{
    size_t count = json_array_size(config->issuers);
    struct ox_openid *openid = ox_malloc(sizeof *openid);
    *openid = (struct ox_openid){.loop = loop,
                                 .config = config,
                                 .issuers = ox_calloc(count, sizeof *openid->issuers),
                                 .closes = ox_calloc(count, sizeof *openid->closes)};
    OX_JSON_EACH(config->issuers, url)
        issuer_open(&openid->issuers[url_index], loop, metrics, json_string_value(url), config);
    return openid;
}

static ox_step close_issuers(struct ox_seq *s)
{
    struct ox_openid *openid = CONTAINER_OF(s, struct ox_openid, seq);
    for (size_t i = 0; i < json_array_size(openid->config->issuers); i++) {
        ox_seq_fork(s, &openid->closes[i], "auth.openid.issuer.close");
        issuer_close(&openid->issuers[i], &openid->closes[i]);
    }
    return OX_JOIN(s, ox_seq_end);
}

static void close_done(struct ox_seq *s)
{
    struct ox_openid *openid = CONTAINER_OF(s, struct ox_openid, seq);
    ox_free(openid->issuers);
    ox_free(openid->closes);
    ox_free(openid);
}

void ox_openid_close(struct ox_openid *openid, struct ox_op *op)
{
    ox_seq_start_op(&openid->seq, openid->loop, op, "auth.openid.close", close_issuers, close_done);
}
