// key.c - reads and generates the keys of tokens.
#include <ctype.h>
#include <openssl/decoder.h>
#include <openssl/encoder.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <string.h>

#include "auth/credentials/signature.h"
#include "base/encoding/properties.h"
#include "base/mem.h"

// Each family is in ascending order.
static const struct algorithm {
    const char *name;
    size_t bits; // of a generated key. A secret may be longer, and any RSA key from 2,048 bits will do
    const char *curve;
} algorithms[] = {
    {"HS256", 256, NULL},  {"HS384", 384, NULL},    {"HS512", 512, NULL},    {"RS256", 2048, NULL},
    {"RS384", 3072, NULL}, {"RS512", 4096, NULL},   {"PS256", 2048, NULL},   {"PS384", 3072, NULL},
    {"PS512", 4096, NULL}, {"ES256", 256, "P-256"}, {"ES384", 384, "P-384"}, {"ES512", 521, "P-521"},
};

static const struct algorithm *algorithm_find(const char *name)
{
    for (size_t i = 0; name && i < OX_COUNT(algorithms); i++)
        if (strcmp(algorithms[i].name, name) == 0)
            return &algorithms[i];
    return NULL;
}

static const char *algorithm_strongest(char family, size_t bits)
{
    const char *name = NULL;
    for (size_t i = 0; i < OX_COUNT(algorithms); i++)
        if (algorithms[i].name[0] == family && algorithms[i].bits <= bits)
            name = algorithms[i].name;
    return name;
}

static bool algorithm_uses_rsa(const struct algorithm *a)
{
    return a->name[0] == 'R' || a->name[0] == 'P';
}

bool ox_token_key_fits(const struct ox_token_key *key, const char *algorithm)
{
    const struct algorithm *asked = algorithm_find(algorithm);
    const struct algorithm *own = algorithm_find(key->algorithm);
    if (!asked || !own)
        return false;
    if (algorithm_uses_rsa(own))
        return algorithm_uses_rsa(asked);
    return own->curve ? asked == own : asked->name[0] == 'H' && asked->bits <= own->bits;
}

bool ox_token_algorithm_is_public(const char *algorithm)
{
    return algorithm_find(algorithm) && *algorithm != 'H';
}

bool key_adopt(struct ox_token_key *ret, EVP_PKEY *give_key, const char *algorithm)
{
    struct ox_token_key key = {.parsed = give_key};
    bool rsa = EVP_PKEY_is_a(give_key, "RSA");
    if (rsa || EVP_PKEY_is_a(give_key, "EC"))
        key.algorithm = algorithm_strongest(rsa ? 'R' : 'E', (size_t)EVP_PKEY_get_bits(give_key));
    if (!ox_token_key_fits(&key, algorithm ? algorithm : key.algorithm)) {
        EVP_PKEY_free(give_key);
        return false;
    }
    if (algorithm)
        key.algorithm = algorithm_find(algorithm)->name;
    *ret = key;
    return true;
}

static bool key_encode(const EVP_PKEY *key, int part, const char *format, struct ox_str *out)
{
    const char *structure = part == EVP_PKEY_KEYPAIR ? "PrivateKeyInfo" : "SubjectPublicKeyInfo";
    OSSL_ENCODER_CTX *encoder = OSSL_ENCODER_CTX_new_for_pkey(key, part, format, structure, NULL);
    unsigned char *data = NULL;
    size_t len = 0;
    bool done = encoder && OSSL_ENCODER_to_data(encoder, &data, &len) == 1;
    if (done)
        ox_str_add(out, data, len);
    OPENSSL_clear_free(data, len);
    OSSL_ENCODER_CTX_free(encoder);
    return done;
}

static EVP_PKEY *key_decode(int part, const unsigned char *data, size_t len)
{
    EVP_PKEY *key = NULL;
    OSSL_DECODER_CTX *decoder = OSSL_DECODER_CTX_new_for_pkey(&key, NULL, NULL, NULL, part, NULL, NULL);
    if (decoder)
        OSSL_DECODER_from_data(decoder, &data, &len);
    OSSL_DECODER_CTX_free(decoder);
    ERR_clear_error();
    return key;
}

static const char *key_init_secret(struct ox_token_key *ret, const void *data, size_t len)
{
    const char *algorithm = algorithm_strongest('H', len * 8);
    if (!algorithm)
        return "a secret key needs at least 32 bytes";
    EVP_PKEY *public_key = key_decode(EVP_PKEY_PUBLIC_KEY, data, len);
    if (public_key) {
        EVP_PKEY_free(public_key);
        return "this is a public key; used as a secret, it would let anyone sign tokens";
    }
    *ret = (struct ox_token_key){.algorithm = algorithm};
    ox_str_add(&ret->bytes, data, len);
    return NULL;
}

const char *ox_token_key_init(struct ox_token_key *ret, enum ox_token_key_kind kind, const void *data, size_t len)
{
    if (kind == OX_TOKEN_SECRET)
        return key_init_secret(ret, data, len);
    int part = kind == OX_TOKEN_PUBLIC ? EVP_PKEY_PUBLIC_KEY : EVP_PKEY_KEYPAIR;
    EVP_PKEY *key = key_decode(part, data, len);
    if (!key)
        return kind == OX_TOKEN_PUBLIC ? "this is not a public key in DER or PEM"
                                       : "this is not an unencrypted private key in DER or PEM";
    struct ox_token_key made = {0};
    if (!key_adopt(&made, key, NULL) || !key_encode(made.parsed, part, "PEM", &made.bytes)) {
        ox_token_key_fini(&made);
        return "the key must be RSA with at least 2,048 bits, or EC on P-256, P-384 or P-521";
    }
    *ret = made;
    return NULL;
}

// Pulsar also uses every byte of the file, and tokens may have been signed that way, so the blanks cannot be dropped.
const char *ox_token_key_warning(const struct ox_token_key *key)
{
    if (!key->algorithm || key->algorithm[0] != 'H' || memchr(key->bytes.data, 0, key->bytes.len))
        return NULL;
    char *copy = ox_strdup(key->bytes.data);
    const char *text = ox_properties_trim(copy);
    bool padded = strlen(text) < key->bytes.len;
    for (; *text; text++)
        padded = padded && (isprint((unsigned char)*text) || isspace((unsigned char)*text));
    OPENSSL_cleanse(copy, key->bytes.len);
    ox_free(copy);
    return padded ? "the key is text that begins or ends with a blank, a line end or a byte order mark; these count as "
                    "part of the key, so tokens that were signed without them are refused"
                  : NULL;
}

void ox_token_key_fini(struct ox_token_key *key)
{
    if (key->bytes.len)
        OPENSSL_cleanse(key->bytes.data, key->bytes.len);
    ox_str_fini(&key->bytes);
    EVP_PKEY_free(key->parsed);
    *key = (struct ox_token_key){0};
}

const char *ox_token_secret_generate(const char *algorithm, struct ox_str *secret)
{
    const struct algorithm *a = algorithm_find(algorithm);
    if (!a || a->name[0] != 'H')
        return "the algorithm does not use a secret key";
    if (RAND_priv_bytes((unsigned char *)ox_str_reserve(secret, a->bits / 8), (int)a->bits / 8) != 1)
        return "OpenSSL could not generate random numbers";
    ox_str_grew(secret, a->bits / 8);
    return NULL;
}

const char *ox_token_pair_generate(const char *algorithm, struct ox_str *private_key, struct ox_str *public_key)
{
    const struct algorithm *a = algorithm_find(algorithm);
    if (!a || a->name[0] == 'H')
        return "the algorithm does not use a key pair";
    EVP_PKEY *key = a->curve ? EVP_PKEY_Q_keygen(NULL, NULL, "EC", a->curve) : EVP_PKEY_Q_keygen(NULL, NULL, "RSA", a->bits);
    bool done = key && key_encode(key, EVP_PKEY_KEYPAIR, "DER", private_key) &&
                key_encode(key, EVP_PKEY_PUBLIC_KEY, "DER", public_key);
    EVP_PKEY_free(key);
    return done ? NULL : "OpenSSL could not generate the key";
}
