// credentials_fuzz.c - feeds the input to each parser of credentials. None of it may log in.
#include <jansson.h>
#include <string.h>

#include "auth/credentials/header.h"
#include "auth/credentials/mapping.h"
#include "auth/credentials/passwords.h"
#include "auth/credentials/token.h"
#include "base/assert.h"
#include "base/mem.h"
#include "fuzz.h"

#define NOW_MS UINT64_C(1700000000000)

// The input is also signed as a set of claims, to reach the checks that follow the signature's.
static void fuzz_token(const char *text, size_t len)
{
    char claim[] = "aud";
    struct ox_token_rules rules = {.key.algorithm = "HS256", .audience_claim = claim, .audience = claim, .skew_ms = 1000};
    ox_str_adds(&rules.key.bytes, "a secret that signed no seed file");
    char *role = NULL;
    uint64_t expires_ms = 0;
    OX_ASSERT(ox_token_verify(&rules, text, len, NOW_MS, &role, &expires_ms));
    json_auto_t *claims = json_loadb(text, len, 0, NULL);
    struct ox_str token = {0};
    if (json_is_object(claims) && !ox_token_sign(&rules.key, NULL, claims, &token) &&
        !ox_token_verify(&rules, token.data, token.len, NOW_MS, &role, &expires_ms))
        OX_ASSERT(*role && (!expires_ms || expires_ms >= NOW_MS));
    ox_free(role);
    ox_str_fini(&token);
    ox_token_key_fini(&rules.key);
}

// The first line is the name of a claim, and the rest a set of claims.
static void fuzz_claim(const char *text)
{
    char *name = ox_strndup(text, strcspn(text, "\n"));
    json_auto_t *claims = json_loads(text + strlen(name), 0, NULL);
    const json_t *claim = ox_jwt_find_claim(&(struct ox_jwt){.claims = claims}, name);
    OX_ASSERT(!json_object_get(claims, name) || claim == json_object_get(claims, name));
    ox_free(name);
}

static void fuzz_passwords(const char *text, size_t len)
{
    struct ox_str error = {0};
    struct ox_passwords *passwords = ox_passwords_new(text, len, &error);
    OX_ASSERT(passwords ? !ox_passwords_check(passwords, text, len) : error.len > 0);
    ox_passwords_free(passwords);
    ox_str_fini(&error);
}

// The first line is a list of rules, and the rest a subject.
static void fuzz_mapping(char *text)
{
    struct ox_str error = {0};
    struct ox_mapping *m = ox_mapping_new(strsep(&text, "\n"), &error);
    OX_ASSERT(!m == (error.len > 0));
    char *user = m && text && *text ? ox_mapping_dup_user(m, text) : NULL;
    OX_ASSERT(!user || *user);
    ox_free(user);
    ox_mapping_free(m);
    ox_str_fini(&error);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = ox_strndup((const char *)data, size);
    struct ox_str credentials = {0};
    if (ox_auth_header_parse(text, &credentials) == OX_AUTH_SCHEME_INVALID)
        ox_str_add(&credentials, data, size);
    fuzz_token(ox_str_get(&credentials), credentials.len);
    fuzz_passwords(ox_str_get(&credentials), credentials.len);
    fuzz_claim(text);
    fuzz_mapping(text);
    ox_str_fini(&credentials);
    ox_free(text);
    return 0;
}
