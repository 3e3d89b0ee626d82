// token.h - JSON Web Tokens (RFC 7519) and their keys, in the formats of `pulsar tokens`.
//
// A function that returns text returns NULL on success, and otherwise a static sentence that says what is wrong.
#ifndef AUTH_CREDENTIALS_TOKEN_H
#define AUTH_CREDENTIALS_TOKEN_H

#include "base/str.h"

#define OX_TOKEN_BYTES_MAX 16384U

struct evp_pkey_st;
struct json_t;

enum ox_token_key_kind { OX_TOKEN_SECRET, OX_TOKEN_PUBLIC, OX_TOKEN_PRIVATE };

// Zeroed memory is no key.
struct ox_token_key {
    const char *algorithm;      // read-only, static: what the key signs with by default, such as "RS256"
    struct ox_str bytes;        // read-only: the secret, or PEM text; empty for the key of an issuer
    struct evp_pkey_st *parsed; // private: NULL for a secret
};
// Reads a secret of at least 32 bytes, or an RSA or EC key in DER or PEM.
const char *ox_token_key_init(struct ox_token_key *ret, enum ox_token_key_kind kind, const void *data, size_t len) OX_CHECKED;
// Says what is probably a mistake in a usable key, such as the line end that an editor adds to a key in base64.
const char *ox_token_key_warning(const struct ox_token_key *key);
// Erases and frees the key.
void ox_token_key_fini(struct ox_token_key *key);
// True if the key can be used with the algorithm.
bool ox_token_key_fits(const struct ox_token_key *key, const char *algorithm);
// True for RS256 to RS512, PS256 to PS512 and ES256 to ES512.
bool ox_token_algorithm_is_public(const char *algorithm);
// Appends a random secret for HS256, HS384 or HS512.
const char *ox_token_secret_generate(const char *algorithm, struct ox_str *secret) OX_CHECKED;
// Appends the halves of a new key pair in DER (PKCS #8 and X.509), for a public algorithm.
const char *ox_token_pair_generate(const char *algorithm, struct ox_str *private_key, struct ox_str *public_key) OX_CHECKED;

// A token that has been decoded. None of it is proven until ox_jwt_check_signature has passed. It owns its members.
struct ox_jwt {
    char *text;
    struct json_t *header, *claims;
};
// Decodes a token into zeroed memory, which needs ox_jwt_fini also after a failure.
const char *ox_jwt_init(struct ox_jwt *jwt, const void *token, size_t len) OX_CHECKED;
// Frees the members.
void ox_jwt_fini(struct ox_jwt *jwt);
// Checks that the token has a signature, a known type and no extension.
const char *ox_jwt_check_header(const struct ox_jwt *jwt) OX_CHECKED;
// Checks the header, and that the key has signed the token.
const char *ox_jwt_check_signature(const struct ox_jwt *jwt, const struct ox_token_key *key) OX_CHECKED;
// Checks "exp" and "nbf", if the token has them.
const char *ox_jwt_check_times(const struct ox_jwt *jwt, uint64_t skew_ms, uint64_t now_ms) OX_CHECKED;
// True if the claim is this string, or a list that has it.
bool ox_jwt_claim_has(const struct ox_jwt *jwt, const char *claim, const char *value);
// The claim of this name, or else the nested one to which its dots lead, as in "realm_access.roles". Borrowed, or NULL.
const struct json_t *ox_jwt_find_claim(const struct ox_jwt *jwt, const char *name);
// True for the refusal of a token without a role. It names the claim "sub", so a caller with another must reword it.
bool ox_token_lacks_role(const char *why);
// Gives the results of ox_token_verify for a token that has passed all checks. `role_claim` may be NULL for "sub".
const char *ox_jwt_identify(const struct ox_jwt *jwt, const char *role_claim, uint64_t skew_ms, char **ret_role,
                            uint64_t *ret_expires_ms) OX_CHECKED;

// What a valid token looks like. It owns its members.
struct ox_token_rules {
    struct ox_token_key key;
    char *role_claim;                // NULL: "sub"
    char *audience_claim, *audience; // both NULL: any audience
    uint64_t skew_ms;                // the tolerance for "exp" and "nbf"
};
// Frees the members.
void ox_token_rules_fini(struct ox_token_rules *rules);
// Checks the signature, times and audience. The caller frees *ret_role. *ret_expires_ms is 0 if it never expires.
const char *ox_token_verify(const struct ox_token_rules *rules, const void *token, size_t len, uint64_t now_ms,
                            char **ret_role, uint64_t *ret_expires_ms) OX_CHECKED;
// The same for a decoded token whose signature has been checked.
const char *ox_token_verify_claims(const struct ox_token_rules *rules, const struct ox_jwt *jwt, uint64_t now_ms,
                                   char **ret_role, uint64_t *ret_expires_ms) OX_CHECKED;
// Appends a token with these claims. `algorithm` may be NULL for the key's default.
const char *ox_token_sign(const struct ox_token_key *key, const char *algorithm, const struct json_t *claims,
                          struct ox_str *token) OX_CHECKED;

enum ox_token_part { OX_TOKEN_HEADER, OX_TOKEN_CLAIMS };
// Decodes a part WITHOUT verifying it. Returns a new reference to an object, or NULL if the text is not a token.
struct json_t *ox_token_peek(const char *token, enum ox_token_part part);

#endif
