// sign.c - signs with libcrypto. libcurl could sign too, but only with the system's clock and out of the tests' sight.
#include <string.h>
#include <time.h>

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "base/text.h"
#include "bucket/s3/s3.h"

#define SHA256_BYTES 32
#define EMPTY_SHA256 "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
#define DATE_BYTES 24
#define DAY_LEN 8 // of "20130524T000000Z"

static void sign_add_hex(struct ox_str *out, const uint8_t digest[SHA256_BYTES])
{
    for (size_t i = 0; i < SHA256_BYTES; i++)
        ox_str_addf(out, "%02x", digest[i]);
}

// `key` may be `ret`.
static void sign_hmac(const void *key, size_t key_len, const char *text, size_t len, uint8_t ret[SHA256_BYTES])
{
    uint8_t mac[SHA256_BYTES];
    OX_ASSERT(HMAC(EVP_sha256(), key, (int)key_len, (const uint8_t *)text, len, mac, NULL));
    memcpy(ret, mac, sizeof mac);
}

// The signing key is the secret, hashed with each part of the scope in turn.
static void sign_text(const struct cloud_keys *keys, const char *scope, const struct ox_str *text, uint8_t ret[SHA256_BYTES])
{
    OX_CLEANUP(ox_free_ptr)
    char *secret = ox_asprintf("AWS4%s", ox_str_get(&keys->secret));
    sign_hmac(secret, strlen(secret), scope, DAY_LEN, ret);
    for (struct ox_word part = {.at = scope + DAY_LEN}; ox_word_next(&part, "/");)
        sign_hmac(ret, SHA256_BYTES, part.at, part.len, ret);
    sign_hmac(ret, SHA256_BYTES, text->data, text->len, ret);
}

static void sign_format_date(uint64_t now_ms, char ret[DATE_BYTES])
{
    struct tm tm;
    time_t seconds = (time_t)(now_ms / 1000);
    OX_ASSERT(strftime(ret, DATE_BYTES, "%Y%m%dT%H%M%SZ", gmtime_r(&seconds, &tm)) > DAY_LEN);
}

static void sign_add_signature(const struct cloud_keys *keys, const char *date, const char *scope,
                               const struct ox_str *canonical, struct ox_str *out)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    uint8_t digest[SHA256_BYTES];
    OX_ASSERT(EVP_Digest(canonical->data, canonical->len, digest, NULL, EVP_sha256(), NULL));
    ox_str_addf(&text, "AWS4-HMAC-SHA256\n%s\n%s\n", date, scope);
    sign_add_hex(&text, digest);
    sign_text(keys, scope, &text, digest);
    sign_add_hex(out, digest);
}

void s3_presign(const struct s3_presigned *request, const struct cloud_keys *keys, struct ox_str *out)
{
    char date[DATE_BYTES];
    sign_format_date(request->now_ms, date);
    OX_CLEANUP(ox_free_ptr)
    char *scope = ox_asprintf("%.*s/%s/%s/aws4_request", DAY_LEN, date, request->region, request->service);
    struct ox_str query = {0}, token = {0}, text = {0};
    ox_str_addf(&query, "%s&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=", request->query);
    ox_percent_encode(&query, ox_str_get(&keys->id));
    ox_str_adds(&query, "%2F");
    ox_percent_encode(&query, scope);
    ox_str_addf(&query, "&X-Amz-Date=%s&X-Amz-Expires=%u", date, request->lifetime_s);
    ox_str_adds(&token, keys->token.len ? "&X-Amz-Security-Token=" : "");
    ox_percent_encode(&token, ox_str_get(&keys->token));

    // The canonical request has the parameters sorted, and the URL has them in the order of AWS's SDK for Python.
    ox_str_addf(&text, "GET\n/\n%s%s&X-Amz-SignedHeaders=host\nhost:%s\n\nhost\n" EMPTY_SHA256, query.data,
                ox_str_get(&token), request->host);
    ox_str_addf(out, "https://%s/?%s&X-Amz-SignedHeaders=host%s&X-Amz-Signature=", request->host, query.data,
                ox_str_get(&token));
    sign_add_signature(keys, date, scope, &text, out);
    ox_str_fini(&query);
    ox_str_fini(&token);
    ox_str_fini(&text);
}

void s3_sign(const struct cloud_signed *request, const struct cloud_keys *keys, struct ox_str *url, struct ox_str *headers)
{
    (void)url;
    const char *payload = cloud_text_or(request->payload, "UNSIGNED-PAYLOAD");
    char date[DATE_BYTES];
    sign_format_date(request->now_ms, date);

    size_t start = headers->len;
    ox_str_addf(headers, "%sx-amz-content-sha256:%s\nx-amz-date:%s\n", request->headers, payload, date);
    if (keys->token.len > 0)
        ox_str_addf(headers, "x-amz-security-token:%s\n", keys->token.data);
    if (strcmp(request->method, "PUT") == 0 && *request->uri->encryption)
        ox_str_addf(headers, "x-amz-server-side-encryption:%s\n", request->uri->encryption);
    if (strcmp(request->method, "PUT") == 0 && *request->uri->kms_key)
        ox_str_addf(headers, "x-amz-server-side-encryption-aws-kms-key-id:%s\n", request->uri->kms_key);
    struct ox_str names = {0}, text = {0};
    for (struct ox_word line = {.at = headers->data + start}; ox_word_next(&line, "\n");)
        ox_str_addf(&names, "%s%.*s", names.len ? ";" : "", (int)strcspn(line.at, ":"), line.at);

    ox_str_addf(&text, "%s\n%s\n%s\n%s\n%s\n%s", request->method, request->path, request->query, headers->data + start,
                ox_str_get(&names), payload);

    OX_CLEANUP(ox_free_ptr)
    char *scope = ox_asprintf("%.*s/%s/s3/aws4_request", DAY_LEN, date, request->uri->region);
    ox_str_addf(headers,
                "authorization:AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=", ox_str_get(&keys->id),
                scope, ox_str_get(&names));
    sign_add_signature(keys, date, scope, &text, headers);
    ox_str_adds(headers, "\n");
    ox_str_fini(&names);
    ox_str_fini(&text);
}
