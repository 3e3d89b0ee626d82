// scram.c - SCRAM's messages. `transcript` grows into the RFC's AuthMessage.
#include "wire/sasl/scram.h"

#include <inttypes.h>
#include <openssl/crypto.h>
#include <openssl/hmac.h>
#include <stdio.h>
#include <string.h>

#include "base/encoding/base64.h"
#include "base/mem.h"

#define ITERATIONS_MAX 100000

static const EVP_MD *scram_digest(enum ox_sasl_mechanism mechanism)
{
    return mechanism == OX_SASL_SCRAM_256 ? EVP_sha256() : EVP_sha512();
}

size_t ox_scram_key_bytes(enum ox_sasl_mechanism mechanism)
{
    return mechanism == OX_SASL_SCRAM_256 ? 32 : 64;
}

static void scram_hmac(enum ox_sasl_mechanism mechanism, const uint8_t *key, const char *text, uint8_t *ret)
{
    int size = (int)ox_scram_key_bytes(mechanism);
    OX_ASSERT(HMAC(scram_digest(mechanism), key, size, (const uint8_t *)text, strlen(text), ret, NULL));
}

static void scram_hash(enum ox_sasl_mechanism mechanism, const uint8_t *key, uint8_t *ret)
{
    OX_ASSERT(EVP_Digest(key, ox_scram_key_bytes(mechanism), ret, NULL, scram_digest(mechanism), NULL));
}

void ox_scram_salt(enum ox_sasl_mechanism mechanism, const char *password, struct ox_buf salt, int iterations, uint8_t *ret)
{
    OX_ASSERT(PKCS5_PBKDF2_HMAC(password, -1, salt.data, (int)salt.len, iterations, scram_digest(mechanism),
                                (int)ox_scram_key_bytes(mechanism), ret));
}

struct ox_scram_keys ox_scram_derive(enum ox_sasl_mechanism mechanism, const uint8_t *salted_password)
{
    struct ox_scram_keys keys = {0};
    uint8_t client_key[OX_SCRAM_KEY_BYTES_MAX];
    scram_hmac(mechanism, salted_password, "Client Key", client_key);
    scram_hash(mechanism, client_key, keys.stored);
    scram_hmac(mechanism, salted_password, "Server Key", keys.server);
    return keys;
}

// Turns the client's key into its proof, and the proof back into the key.
static void scram_mask(const struct ox_scram *s, uint8_t *key)
{
    uint8_t signature[OX_SCRAM_KEY_BYTES_MAX];
    scram_hmac(s->mechanism, s->keys.stored, s->transcript.data, signature);
    for (size_t i = 0; i < ox_scram_key_bytes(s->mechanism); i++)
        key[i] ^= signature[i];
}

static void scram_write_verifier(const struct ox_scram *s, struct ox_str *out)
{
    uint8_t signature[OX_SCRAM_KEY_BYTES_MAX];
    scram_hmac(s->mechanism, s->keys.server, s->transcript.data, signature);
    ox_str_adds(out, "v=");
    ox_base64_encode(out, signature, ox_scram_key_bytes(s->mechanism));
}

// Cuts the next attribute off *rest. NULL unless it has this name and a value.
static const char *attribute_take(char **rest, char name)
{
    const char *attribute = strsep(rest, ",");
    return attribute && attribute[0] == name && attribute[1] == '=' && attribute[2] ? attribute + 2 : NULL;
}

void ox_scram_init(struct ox_scram *s, enum ox_sasl_mechanism mechanism, uint64_t random1, uint64_t random2)
{
    *s = (struct ox_scram){.mechanism = mechanism};
    snprintf(s->own_nonce, sizeof s->own_nonce, "%016" PRIx64 "%016" PRIx64, random1, random2);
}

void ox_scram_fini(struct ox_scram *s)
{
    ox_str_fini(&s->user);
    ox_str_fini(&s->nonce);
    ox_str_fini(&s->binding);
    ox_str_fini(&s->salt);
    ox_str_fini(&s->transcript);
    *s = (struct ox_scram){0};
}

// ---- the client

void ox_scram_client_write_first(struct ox_scram *s, const char *user, bool delegated, struct ox_str *out)
{
    ox_str_adds(&s->transcript, "n=");
    for (; *user; user++)
        ox_str_addf(&s->transcript, *user == ',' || *user == '=' ? "=%02X" : "%c", *user);
    ox_str_addf(&s->transcript, ",r=%s%s", s->own_nonce, delegated ? ",tokenauth=true" : "");
    ox_str_addf(out, "n,,%s", s->transcript.data);
}

bool ox_scram_client_read_first(struct ox_scram *s, struct ox_buf message)
{
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_sasl_text_dup(message);
    ox_str_addf(&s->transcript, ",%s,", text);
    char *rest = text;
    const char *nonce = attribute_take(&rest, 'r'), *salt = attribute_take(&rest, 's');
    const char *count = attribute_take(&rest, 'i');
    int64_t iterations;
    if (!nonce || !salt || !count || strncmp(nonce, s->own_nonce, strlen(s->own_nonce)) != 0 ||
        ox_parse_i64(count, OX_SCRAM_ITERATIONS_MIN, ITERATIONS_MAX, &iterations) != OX_OK)
        return false;
    s->iterations = (int)iterations;
    ox_str_adds(&s->nonce, nonce);
    return ox_base64_decode(&s->salt, salt, strlen(salt)) && s->salt.len > 0;
}

void ox_scram_client_write_final(struct ox_scram *s, const char *password, struct ox_str *out)
{
    uint8_t salted[OX_SCRAM_KEY_BYTES_MAX], proof[OX_SCRAM_KEY_BYTES_MAX];
    size_t size = ox_scram_key_bytes(s->mechanism), start = s->transcript.len;
    ox_scram_salt(s->mechanism, password, ox_buf_static(s->salt.data, s->salt.len), s->iterations, salted);
    s->keys = ox_scram_derive(s->mechanism, salted);
    ox_str_addf(&s->transcript, "c=biws,r=%s", s->nonce.data); // "n,," in base64
    scram_hmac(s->mechanism, salted, "Client Key", proof);
    scram_mask(s, proof);
    ox_str_addf(out, "%s,p=", s->transcript.data + start);
    ox_base64_encode(out, proof, size);
}

bool ox_scram_client_read_final(const struct ox_scram *s, struct ox_buf message)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str expected = {0};
    scram_write_verifier(s, &expected);
    return message.len >= expected.len && CRYPTO_memcmp(message.data, expected.data, expected.len) == 0;
}

// ---- the server

bool ox_scram_server_read_first(struct ox_scram *s, struct ox_buf message)
{
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_sasl_text_dup(message);
    OX_CLEANUP(ox_str_fini)
    struct ox_str acts_as = {0};
    const char *bare = ox_sasl_header_parse(text, &acts_as);
    const char *nonce = bare && strncmp(bare, "n=", 2) == 0 ? ox_sasl_name_parse(bare + 2, &s->user) : NULL;
    if (!nonce || !s->user.len || strncmp(nonce, "r=", 2) != 0)
        return false;
    ox_base64_encode(&s->binding, text, (size_t)(bare - text));
    ox_str_adds(&s->transcript, bare);
    ox_str_add(&s->nonce, nonce + 2, strcspn(nonce + 2, ","));
    return s->nonce.len > 0 && (!acts_as.len || strcmp(acts_as.data, s->user.data) == 0);
}

void ox_scram_server_write_first(struct ox_scram *s, struct ox_buf salt, int iterations, struct ox_str *out)
{
    size_t start = out->len;
    ox_str_adds(&s->nonce, s->own_nonce);
    ox_str_addf(out, "r=%s,s=", s->nonce.data);
    ox_base64_encode(out, salt.data, salt.len);
    ox_str_addf(out, ",i=%d", iterations);
    ox_str_addf(&s->transcript, ",%s,", out->data + start);
}

// Older versions of librdkafka repeat their own nonce before the combined one, so only the end is compared.
static bool scram_is_same_exchange(const struct ox_scram *s, char *attributes)
{
    const char *binding = attribute_take(&attributes, 'c'), *nonce = attribute_take(&attributes, 'r');
    return binding && nonce && strcmp(binding, s->binding.data) == 0 && strlen(nonce) >= s->nonce.len &&
           strcmp(nonce + strlen(nonce) - s->nonce.len, s->nonce.data) == 0;
}

bool ox_scram_server_finish(struct ox_scram *s, const struct ox_scram_keys *keys, struct ox_buf message, struct ox_str *out)
{
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_sasl_text_dup(message);
    OX_CLEANUP(ox_str_fini)
    struct ox_str proof = {0};
    const char *last = strrchr(text, ',');
    if (!last || strncmp(last, ",p=", 3) != 0 || !ox_base64_decode(&proof, last + 3, strlen(last + 3)) ||
        proof.len != ox_scram_key_bytes(s->mechanism))
        return false;
    uint8_t stored[OX_SCRAM_KEY_BYTES_MAX];
    s->keys = *keys;
    ox_str_add(&s->transcript, text, (size_t)(last - text));
    scram_mask(s, (uint8_t *)proof.data);
    scram_hash(s->mechanism, (const uint8_t *)proof.data, stored);
    if (CRYPTO_memcmp(stored, keys->stored, proof.len) != 0 || !scram_is_same_exchange(s, text))
        return false;
    scram_write_verifier(s, out);
    return true;
}
