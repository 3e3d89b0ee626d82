// jwks.c - passes the numbers of JSON Web Keys to OpenSSL.
#include "auth/credentials/jwks.h"

#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>
#include <string.h>

#include "auth/credentials/signature.h"
#include "base/encoding/json.h"
#include "base/mem.h"

#define NUMBER_BYTES_MAX 1025U // RSA with 8,192 bits and a leading zero

// NULL unless the member is a number in base64url.
static BIGNUM *jwk_number_new(const json_t *jwk, const char *name)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str bytes = {0};
    if (!token_decode(ox_json_text_or(jwk, name, ""), &bytes) || !bytes.len || bytes.len > NUMBER_BYTES_MAX)
        return NULL;
    return BN_bin2bn((const unsigned char *)bytes.data, (int)bytes.len, NULL);
}

static EVP_PKEY *jwk_build(const char *type, OSSL_PARAM_BLD *builder)
{
    OSSL_PARAM *params = OSSL_PARAM_BLD_to_param(builder);
    EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_from_name(NULL, type, NULL);
    EVP_PKEY *key = NULL;
    if (params && context && EVP_PKEY_fromdata_init(context) == 1)
        EVP_PKEY_fromdata(context, &key, EVP_PKEY_PUBLIC_KEY, params);
    EVP_PKEY_CTX_free(context);
    OSSL_PARAM_free(params);
    return key;
}

// With the exponent 1, anyone could sign.
static EVP_PKEY *jwk_rsa_new(const json_t *jwk, OSSL_PARAM_BLD *builder)
{
    BIGNUM *n = jwk_number_new(jwk, "n");
    BIGNUM *e = jwk_number_new(jwk, "e");
    bool valid = n && e && BN_is_odd(e) && !BN_is_one(e) && OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_N, n) &&
                 OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_E, e);
    EVP_PKEY *key = valid ? jwk_build("RSA", builder) : NULL;
    BN_free(n);
    BN_free(e);
    return key;
}

// OpenSSL refuses a point that is not on the curve.
static EVP_PKEY *jwk_ec_new(const json_t *jwk, OSSL_PARAM_BLD *builder)
{
    const char *curve = ox_json_text_or(jwk, "crv", "");
    int size = strcmp(curve, "P-256") == 0   ? 32
               : strcmp(curve, "P-384") == 0 ? 48
               : strcmp(curve, "P-521") == 0 ? 66
                                             : 0;
    unsigned char point[1 + 2 * 66] = {4}; // uncompressed (SEC 1, 2.3.3)
    BIGNUM *x = jwk_number_new(jwk, "x");
    BIGNUM *y = jwk_number_new(jwk, "y");
    bool valid = size && x && y && BN_bn2binpad(x, point + 1, size) == size &&
                 BN_bn2binpad(y, point + 1 + size, size) == size &&
                 OSSL_PARAM_BLD_push_utf8_string(builder, OSSL_PKEY_PARAM_GROUP_NAME, curve, 0) &&
                 OSSL_PARAM_BLD_push_octet_string(builder, OSSL_PKEY_PARAM_PUB_KEY, point, 1 + 2 * (size_t)size);
    BN_free(x);
    BN_free(y);
    return valid ? jwk_build("EC", builder) : NULL;
}

static bool jwk_is_for_signatures(const json_t *jwk)
{
    const json_t *operations = json_object_get(jwk, "key_ops");
    return strcmp(ox_json_text_or(jwk, "use", "sig"), "sig") == 0 &&
           (!operations || ox_json_index(operations, "verify") >= 0);
}

static void jwks_add(struct ox_jwks *set, const json_t *jwk)
{
    const char *id = ox_json_text(jwk, "kid");
    const char *algorithm = ox_json_text(jwk, "alg");
    OSSL_PARAM_BLD *builder = id && jwk_is_for_signatures(jwk) ? OSSL_PARAM_BLD_new() : NULL;
    EVP_PKEY *parsed = NULL;
    if (builder && ox_json_text_is(jwk, "kty", "RSA"))
        parsed = jwk_rsa_new(jwk, builder);
    else if (builder && ox_json_text_is(jwk, "kty", "EC"))
        parsed = jwk_ec_new(jwk, builder);
    OSSL_PARAM_BLD_free(builder);
    ERR_clear_error();
    struct ox_token_key key = {0};
    if (parsed && key_adopt(&key, parsed, algorithm))
        *OX_APPEND(set->keys, set->count, set->cap) = (struct ox_jwk){ox_strdup(id), key, algorithm != NULL};
}

const char *ox_jwks_init(struct ox_jwks *ret, const char *text, size_t len)
{
    json_auto_t *document = json_loadb(text, len, 0, NULL);
    const json_t *keys = json_object_get(document, "keys");
    if (!json_is_array(keys))
        return "the answer is not a JSON Web Key Set";
    if (json_array_size(keys) > OX_JWKS_KEYS_MAX)
        return "the key set has more than 256 keys";
    struct ox_jwks set = {0};
    OX_JSON_EACH(keys, jwk)
        jwks_add(&set, jwk);
    if (!set.count)
        return "the key set has no key with an id for RS256 to RS512, PS256 to PS512 (2,048 to 8,192 bits) or ES256 to "
               "ES512";
    *ret = set;
    return NULL;
}

void ox_jwks_fini(struct ox_jwks *set)
{
    for (size_t i = 0; i < set->count; i++) {
        ox_free(set->keys[i].id);
        ox_token_key_fini(&set->keys[i].key);
    }
    ox_free(set->keys);
    *set = (struct ox_jwks){0};
}

static bool jwk_fits(const struct ox_jwk *jwk, const char *algorithm)
{
    return jwk->pinned ? strcmp(jwk->key.algorithm, algorithm) == 0 : ox_token_key_fits(&jwk->key, algorithm);
}

const struct ox_token_key *ox_jwks_find(const struct ox_jwks *set, const char *id, const char *algorithm)
{
    for (size_t i = 0; i < set->count; i++)
        if (strcmp(set->keys[i].id, id) == 0 && (!algorithm || jwk_fits(&set->keys[i], algorithm)))
            return &set->keys[i].key;
    return NULL;
}
