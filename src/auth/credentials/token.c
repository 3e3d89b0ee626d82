// token.c - checks a token's header, signature and claims, and signs tokens.
#include "auth/credentials/token.h"

#include <ctype.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "auth/credentials/signature.h"
#include "base/encoding/base64.h"
#include "base/encoding/json.h"
#include "base/mem.h"

#define BASE64URL "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
#define TIME_MS_MAX 1e15 // a later expiry is treated as this one, some 30,000 years away

static const char no_role[] = "the token names no role in the claim sub";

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

bool token_decode(const char *part, struct ox_str *bytes)
{
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_strndup(part, strcspn(part, "."));
    for (char *c = text; (c = strpbrk(c, "-_"));)
        *c = *c == '-' ? '+' : '/';
    return ox_base64_decode(bytes, text, strlen(text));
}

json_t *ox_token_peek(const char *token, enum ox_token_part part)
{
    if (!token_has_three_parts(token))
        return NULL;
    if (part == OX_TOKEN_CLAIMS)
        token += strcspn(token, ".") + 1;
    struct ox_str bytes = {0};
    json_auto_t *json = NULL;
    if (token_decode(token, &bytes))
        json = json_loadb(ox_str_get(&bytes), bytes.len, JSON_REJECT_DUPLICATES, NULL);
    ox_str_fini(&bytes);
    return json_is_object(json) ? json_incref(json) : NULL;
}

// at+jwt is the type of an OAuth access token (RFC 9068). The prefix of a media type is optional (RFC 7515, 4.1.9).
static bool token_type_is_supported(const char *type)
{
    static const char prefix[] = "application/";
    if (strncasecmp(type, prefix, strlen(prefix)) == 0)
        type += strlen(prefix);
    return strcasecmp(type, "JWT") == 0 || strcasecmp(type, "at+jwt") == 0;
}

const char *ox_jwt_init(struct ox_jwt *jwt, const void *token, size_t len)
{
    if (len == 0 || len > OX_TOKEN_BYTES_MAX)
        return len ? "the token is longer than 16 KiB" : "the token is empty";
    char *text = jwt->text = ox_strndup(token, len);
    while (len && isspace((unsigned char)text[len - 1])) // some clients send the line feed of a token file
        text[--len] = 0;
    jwt->header = ox_token_peek(text, OX_TOKEN_HEADER);
    jwt->claims = ox_token_peek(text, OX_TOKEN_CLAIMS);
    return jwt->header && jwt->claims && strlen(text) == len ? NULL : "the token is not a JWT";
}

void ox_jwt_fini(struct ox_jwt *jwt)
{
    ox_free(jwt->text);
    json_decref(jwt->header);
    json_decref(jwt->claims);
}

const char *ox_jwt_check_header(const struct ox_jwt *jwt)
{
    const char *algorithm = ox_json_text(jwt->header, "alg");
    if (!algorithm || strcasecmp(algorithm, "none") == 0 || jwt->text[strlen(jwt->text) - 1] == '.')
        return "the token is not signed";
    if (json_object_get(jwt->header, "crit"))
        return "the token requires an extension that is not supported";
    const char *type = ox_json_text(jwt->header, "typ");
    return type && !token_type_is_supported(type) ? "the token's type is neither JWT nor at+jwt" : NULL;
}

const char *ox_jwt_check_signature(const struct ox_jwt *jwt, const struct ox_token_key *key)
{
    const char *why = ox_jwt_check_header(jwt);
    if (why)
        return why;
    const char *algorithm = ox_json_text(jwt->header, "alg");
    if (!ox_token_key_fits(key, algorithm))
        return "the token's algorithm does not fit the key";
    const char *dot = strrchr(jwt->text, '.');
    OX_CLEANUP(ox_str_fini)
    struct ox_str signature = {0};
    bool valid = token_decode(dot + 1, &signature) &&
                 signature_verify(key, algorithm, jwt->text, (size_t)(dot - jwt->text), &signature);
    return valid ? NULL : "the token's signature is not valid";
}

static double claim_ms(const json_t *seconds)
{
    return OX_MIN(json_number_value(seconds) * 1000, TIME_MS_MAX);
}

const char *ox_jwt_check_times(const struct ox_jwt *jwt, uint64_t skew_ms, uint64_t now_ms)
{
    const json_t *start = json_object_get(jwt->claims, "nbf");
    const json_t *end = json_object_get(jwt->claims, "exp");
    if ((start && !json_is_number(start)) || (end && !json_is_number(end)))
        return "the token's exp or nbf is not a number";
    if (end && claim_ms(end) + (double)skew_ms <= (double)now_ms)
        return "the token has expired";
    return start && claim_ms(start) > (double)(now_ms + skew_ms) ? "the token is not valid yet" : NULL;
}

// A claim is one string or a list of them.
static const char *claim_text(const json_t *claim, size_t index)
{
    if (json_is_array(claim))
        return json_string_value(json_array_get(claim, index));
    return index == 0 ? json_string_value(claim) : NULL;
}

bool ox_jwt_claim_has(const struct ox_jwt *jwt, const char *claim, const char *value)
{
    const char *text = NULL;
    for (size_t i = 0; (text = claim_text(json_object_get(jwt->claims, claim), i)); i++)
        if (strcmp(text, value) == 0)
            return true;
    return false;
}

// A name at any level may have dots of its own, as a URL does, so the longest one that exists is taken.
const json_t *ox_jwt_find_claim(const struct ox_jwt *jwt, const char *name)
{
    const json_t *parent = jwt->claims;
    for (const char *end = name + strlen(name); end;) {
        const json_t *member = json_object_getn(parent, name, (size_t)(end - name));
        if (member && !*end)
            return member;
        if (json_is_object(member)) {
            parent = member;
            name = end + 1;
            end = name + strlen(name);
        } else {
            end = memrchr(name, '.', (size_t)(end - name));
        }
    }
    return NULL;
}

bool ox_token_lacks_role(const char *why)
{
    return why == no_role;
}

const char *ox_jwt_identify(const struct ox_jwt *jwt, const char *role_claim, uint64_t skew_ms, char **ret_role,
                            uint64_t *ret_expires_ms)
{
    const char *role = claim_text(ox_jwt_find_claim(jwt, role_claim ? role_claim : "sub"), 0);
    if (!role || !*role)
        return no_role;
    const json_t *end = json_object_get(jwt->claims, "exp");
    *ret_role = ox_strdup(role);
    *ret_expires_ms = end ? (uint64_t)(claim_ms(end) + (double)skew_ms) : 0;
    return NULL;
}

const char *ox_token_verify_claims(const struct ox_token_rules *rules, const struct ox_jwt *jwt, uint64_t now_ms,
                                   char **ret_role, uint64_t *ret_expires_ms)
{
    const char *why = ox_jwt_check_times(jwt, rules->skew_ms, now_ms);
    if (why)
        return why;
    if (rules->audience_claim && !ox_jwt_claim_has(jwt, rules->audience_claim, rules->audience))
        return "the token's audience does not include this broker";
    return ox_jwt_identify(jwt, rules->role_claim, rules->skew_ms, ret_role, ret_expires_ms);
}

const char *ox_token_verify(const struct ox_token_rules *rules, const void *token, size_t len, uint64_t now_ms,
                            char **ret_role, uint64_t *ret_expires_ms)
{
    OX_CLEANUP(ox_jwt_fini)
    struct ox_jwt jwt = {0};
    const char *why = ox_jwt_init(&jwt, token, len);
    if (!why)
        why = ox_jwt_check_signature(&jwt, &rules->key);
    return why ? why : ox_token_verify_claims(rules, &jwt, now_ms, ret_role, ret_expires_ms);
}

static bool token_add_part(struct ox_str *token, const json_t *part)
{
    char *json = json_dumps(part, JSON_COMPACT | JSON_SORT_KEYS);
    if (!json)
        return false;
    ox_base64_encode_url(token, json, strlen(json));
    ox_str_adds(token, ".");
    free(json);
    return true;
}

const char *ox_token_sign(const struct ox_token_key *key, const char *algorithm, const json_t *claims, struct ox_str *token)
{
    algorithm = algorithm ? algorithm : key->algorithm;
    if (!ox_token_key_fits(key, algorithm))
        return "the algorithm does not fit the key";
    json_auto_t *header = json_pack("{s:s, s:s}", "alg", algorithm, "typ", "JWT");
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    OX_CLEANUP(ox_str_fini)
    struct ox_str signature = {0};
    if (!token_add_part(&text, header) || !token_add_part(&text, claims) ||
        !signature_create(key, algorithm, text.data, text.len - 1, &signature))
        return "the token could not be signed with this key";
    ox_base64_encode_url(&text, signature.data, signature.len);
    ox_str_adds(token, text.data);
    return NULL;
}
