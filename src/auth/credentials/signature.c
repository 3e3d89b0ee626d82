// signature.c - creates and verifies the signatures of tokens with OpenSSL.
#include "auth/credentials/signature.h"

#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/rsa.h>
#include <string.h>

#include "base/mem.h"

static const unsigned char *bytes_of(const struct ox_str *s)
{
    return (const unsigned char *)ox_str_get(s);
}

static const char *digest_of(const char *algorithm)
{
    return strstr(algorithm, "256") ? "SHA256" : strstr(algorithm, "384") ? "SHA384" : "SHA512";
}

static bool hmac_create(const struct ox_str *secret, const char *algorithm, const char *text, size_t len,
                        struct ox_str *signature)
{
    unsigned char mac[EVP_MAX_MD_SIZE];
    size_t mac_len = 0;
    if (!EVP_Q_mac(NULL, "HMAC", NULL, digest_of(algorithm), NULL, secret->data, secret->len,
                   (const unsigned char *)text, len, mac, sizeof mac, &mac_len))
        return false;
    ox_str_add(signature, mac, mac_len);
    return true;
}

static bool hmac_verify(const struct ox_str *secret, const char *algorithm, const char *text, size_t len,
                        const struct ox_str *signature)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str mac = {0};
    return hmac_create(secret, algorithm, text, len, &mac) && signature->len == mac.len &&
           CRYPTO_memcmp(mac.data, signature->data, mac.len) == 0;
}

// A token holds R and S side by side, each as long as the curve's order. OpenSSL takes them in DER.
static bool ecdsa_to_der(const EVP_PKEY *key, const struct ox_str *signature, struct ox_str *der)
{
    int half = (EVP_PKEY_get_bits(key) + 7) / 8;
    if (signature->len != 2 * (size_t)half)
        return false;
    ECDSA_SIG *pair = ECDSA_SIG_new();
    unsigned char *encoded = NULL;
    bool set = pair && ECDSA_SIG_set0(pair, BN_bin2bn(bytes_of(signature), half, NULL),
                                      BN_bin2bn(bytes_of(signature) + half, half, NULL)) == 1;
    int len = set ? i2d_ECDSA_SIG(pair, &encoded) : 0;
    if (len > 0)
        ox_str_add(der, encoded, (size_t)len);
    OPENSSL_free(encoded);
    ECDSA_SIG_free(pair);
    return len > 0;
}

static bool ecdsa_from_der(const EVP_PKEY *key, const unsigned char *der, size_t len, struct ox_str *signature)
{
    int half = (EVP_PKEY_get_bits(key) + 7) / 8;
    ECDSA_SIG *pair = d2i_ECDSA_SIG(NULL, &der, (long)len);
    unsigned char *out = (unsigned char *)ox_str_reserve(signature, 2 * (size_t)half);
    bool done = pair && BN_bn2binpad(ECDSA_SIG_get0_r(pair), out, half) == half &&
                BN_bn2binpad(ECDSA_SIG_get0_s(pair), out + half, half) == half;
    ox_str_grew(signature, done ? 2 * (size_t)half : 0);
    ECDSA_SIG_free(pair);
    return done;
}

// PS256 to PS512 use a salt that is as long as the digest (RFC 7518, 3.5).
static bool padding_select(EVP_PKEY_CTX *options, const char *algorithm)
{
    return *algorithm != 'P' || (EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING) > 0 &&
                                 EVP_PKEY_CTX_set_rsa_pss_saltlen(options, RSA_PSS_SALTLEN_DIGEST) > 0);
}

static bool public_key_verify(EVP_PKEY *key, const char *algorithm, const char *text, size_t len, const struct ox_str *signature)
{
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    EVP_PKEY_CTX *options = NULL;
    struct ox_str der = {0};
    bool curve = EVP_PKEY_is_a(key, "EC");
    const struct ox_str *given = curve ? &der : signature;
    bool valid = context && (!curve || ecdsa_to_der(key, signature, &der)) &&
                 EVP_DigestVerifyInit_ex(context, &options, digest_of(algorithm), NULL, NULL, key, NULL) == 1 &&
                 padding_select(options, algorithm) &&
                 EVP_DigestVerify(context, bytes_of(given), given->len, (const unsigned char *)text, len) == 1;
    ox_str_fini(&der);
    EVP_MD_CTX_free(context);
    return valid;
}

static bool private_key_sign(EVP_PKEY *key, const char *algorithm, const char *text, size_t len, struct ox_str *signature)
{
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    EVP_PKEY_CTX *options = NULL;
    size_t size = (size_t)EVP_PKEY_get_size(key);
    unsigned char *made = OPENSSL_malloc(size);
    bool done =
        context && made && EVP_DigestSignInit_ex(context, &options, digest_of(algorithm), NULL, NULL, key, NULL) == 1 &&
        padding_select(options, algorithm) && EVP_DigestSign(context, made, &size, (const unsigned char *)text, len) == 1;
    if (done && EVP_PKEY_is_a(key, "EC"))
        done = ecdsa_from_der(key, made, size, signature);
    else if (done)
        ox_str_add(signature, made, size);
    OPENSSL_free(made);
    EVP_MD_CTX_free(context);
    return done;
}

bool signature_verify(const struct ox_token_key *key, const char *algorithm, const char *text, size_t len,
                      const struct ox_str *signature)
{
    bool valid = *algorithm == 'H' ? hmac_verify(&key->bytes, algorithm, text, len, signature)
                                   : public_key_verify(key->parsed, algorithm, text, len, signature);
    ERR_clear_error(); // TLS on this thread would take a leftover error for its own
    return valid;
}

bool signature_create(const struct ox_token_key *key, const char *algorithm, const char *text, size_t len,
                      struct ox_str *signature)
{
    bool done = *algorithm == 'H' ? hmac_create(&key->bytes, algorithm, text, len, signature)
                                  : private_key_sign(key->parsed, algorithm, text, len, signature);
    ERR_clear_error();
    return done;
}
