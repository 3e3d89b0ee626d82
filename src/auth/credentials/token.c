// token.c - checks and signs tokens. libjwt does the signatures, but it uses whichever algorithm a token names and
// looks at no claim, so those checks are here.
#include "auth/credentials/token.h"

#include <ctype.h>
#include <jansson.h>
#include <jwt.h>
#include <openssl/err.h>
#include <stdlib.h>
#include <string.h>

#include "base/encoding/base64.h"
#include "base/mem.h"

#define BASE64URL "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
#define TIME_MS_MAX 1e15 // a later expiry is treated as this one, some 30,000 years away

void ox_token_rules_fini(struct ox_token_rules *rules)
{
    ox_token_key_fini(&rules->key);
    ox_free(rules->role_claim);
    ox_free(rules->audience_claim);
    ox_free(rules->audience);
}

static bool token_has_three_parts(const char *token)
{
    for (int dots = 0; dots < 2; dots++) {
        token += strspn(token, BASE64URL);
        if (*token++ != '.')
            return false;
    }
    return !token[strspn(token, BASE64URL)];
}

json_t *ox_token_peek(const char *token, enum ox_token_part part)
{
    if (!token_has_three_parts(token))
        return NULL;
    if (part == OX_TOKEN_CLAIMS)
        token += strcspn(token, ".") + 1;
    char *text = ox_strndup(token, strcspn(token, "."));
    for (char *c = text; (c = strpbrk(c, "-_"));)
        *c = *c == '-' ? '+' : '/';
    struct ox_str bytes = {0};
    json_auto_t *json = NULL;
    if (ox_base64_decode(&bytes, text, strlen(text)))
        json = json_loadb(ox_str_get(&bytes), bytes.len, JSON_REJECT_DUPLICATES, NULL);
    ox_str_fini(&bytes);
    ox_free(text);
    return json_is_object(json) ? json_incref(json) : NULL;
}

static const char *token_check_signature(const struct ox_token_key *key, const char *token, const json_t *header)
{
    const char *algorithm = json_string_value(json_object_get(header, "alg"));
    if (!algorithm || strcasecmp(algorithm, "none") == 0 || token[strlen(token) - 1] == '.')
        return "the token is not signed";
    if (!ox_token_key_fits(key, algorithm))
        return "the token's algorithm does not fit the key";
    if (json_object_get(header, "crit"))
        return "the token requires an extension that is not supported";
    const char *type = json_string_value(json_object_get(header, "typ"));
    if (type && strcasecmp(type, "JWT") != 0)
        return "the token's type is not JWT";
    jwt_t *jwt = NULL;
    bool valid = jwt_decode(&jwt, token, (const unsigned char *)key->bytes.data, (int)key->bytes.len) == 0 &&
                 jwt_get_alg(jwt) == jwt_str_alg(algorithm);
    jwt_free(jwt);
    ERR_clear_error(); // TLS on this thread would take a leftover error for its own
    return valid ? NULL : "the token's signature is not valid";
}

static double claim_ms(const json_t *seconds)
{
    return OX_MIN(json_number_value(seconds) * 1000, TIME_MS_MAX);
}

static const char *token_check_times(const struct ox_token_rules *rules, const json_t *claims, uint64_t now_ms)
{
    const json_t *start = json_object_get(claims, "nbf");
    const json_t *end = json_object_get(claims, "exp");
    if ((start && !json_is_number(start)) || (end && !json_is_number(end)))
        return "the token's exp or nbf is not a number";
    if (end && claim_ms(end) + (double)rules->skew_ms <= (double)now_ms)
        return "the token has expired";
    return start && claim_ms(start) > (double)(now_ms + rules->skew_ms) ? "the token is not valid yet" : NULL;
}

// A claim is one string or a list of them.
static const char *claim_text(const json_t *claim, size_t index)
{
    if (json_is_array(claim))
        return json_string_value(json_array_get(claim, index));
    return index == 0 ? json_string_value(claim) : NULL;
}

static const char *token_check_audience(const struct ox_token_rules *rules, const json_t *claims)
{
    if (!rules->audience_claim)
        return NULL;
    const char *audience = NULL;
    for (size_t i = 0; (audience = claim_text(json_object_get(claims, rules->audience_claim), i)); i++)
        if (strcmp(audience, rules->audience) == 0)
            return NULL;
    return "the token's audience does not include this broker";
}

const char *ox_token_verify(const struct ox_token_rules *rules, const void *token, size_t len, uint64_t now_ms,
                            char **ret_role, uint64_t *ret_expires_ms)
{
    if (len == 0 || len > OX_TOKEN_BYTES_MAX)
        return len ? "the token is longer than 16 KiB" : "the token is empty";
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_strndup(token, len);
    while (len && isspace((unsigned char)text[len - 1])) // some clients send the line feed of a token file
        text[--len] = 0;
    json_auto_t *header = ox_token_peek(text, OX_TOKEN_HEADER);
    json_auto_t *claims = ox_token_peek(text, OX_TOKEN_CLAIMS);
    if (!header || !claims || strlen(text) != len)
        return "the token is not a JWT";
    const char *why = token_check_signature(&rules->key, text, header);
    if (!why)
        why = token_check_times(rules, claims, now_ms);
    if (!why)
        why = token_check_audience(rules, claims);
    if (why)
        return why;
    const char *role = claim_text(json_object_get(claims, rules->role_claim ? rules->role_claim : "sub"), 0);
    if (!role || !*role)
        return "the token names no role";
    const json_t *end = json_object_get(claims, "exp");
    *ret_role = ox_strdup(role);
    *ret_expires_ms = end ? (uint64_t)(claim_ms(end) + (double)rules->skew_ms) : 0;
    return NULL;
}

const char *ox_token_sign(const struct ox_token_key *key, const char *algorithm, const json_t *claims, struct ox_str *token)
{
    algorithm = algorithm ? algorithm : key->algorithm;
    if (!ox_token_key_fits(key, algorithm))
        return "the algorithm does not fit the key";
    jwt_t *jwt = NULL;
    char *json = json_dumps(claims, JSON_COMPACT);
    bool ready = json && jwt_new(&jwt) == 0 && jwt_add_grants_json(jwt, json) == 0 &&
                 jwt_set_alg(jwt, jwt_str_alg(algorithm), (const unsigned char *)key->bytes.data, (int)key->bytes.len) == 0;
    char *text = ready ? jwt_encode_str(jwt) : NULL;
    free(json);
    jwt_free(jwt);
    if (!text)
        return "the token could not be signed with this key";
    ox_str_adds(token, text);
    free(text);
    return NULL;
}
