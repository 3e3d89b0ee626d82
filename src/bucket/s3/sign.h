// sign.h - AWS Signature Version 4, and the Content-MD5 header.
#ifndef BUCKET_S3_SIGN_H
#define BUCKET_S3_SIGN_H

#include "base/buf.h"
#include "base/str.h"

#define S3_MD5_BYTES 16

// A set of credentials. Zeroed, it is empty.
struct s3_keys {
    struct ox_str id, secret, token; // the token may be empty
    uint64_t expires_ms;             // since 1970; 0: never
};

// A request in canonical form.
struct s3_signed {
    const char *method;
    const char *path;
    const char *query;        // sorted and percent-encoded, without '?'
    const char *headers;      // sorted lines "name:value\n" with lower-case names, all before x-amz-content-sha256
    const char *late_headers; // likewise, all after x-amz-security-token; or NULL
    const char *payload;      // the body's SHA-256 in hexadecimal, or "UNSIGNED-PAYLOAD"
    const char *region;
    uint64_t now_ms; // since 1970
};

// A GET of https://HOST/?QUERY that carries its signature in the URL.
struct s3_presigned {
    const char *host;
    const char *query; // not empty, sorted and percent-encoded, with all names before "X-Amz-"
    const char *service, *region;
    uint64_t now_ms; // since 1970
    unsigned lifetime_s;
};

// Appends the signed URL.
void s3_presign(const struct s3_presigned *request, const struct s3_keys *keys, struct ox_str *out);
// Frees the texts, and leaves the keys empty.
void s3_keys_fini(struct s3_keys *keys);
// Appends all header lines of the request: its own, the x-amz ones, and the authorization.
void s3_sign(const struct s3_signed *request, const struct s3_keys *keys, struct ox_str *out);
// The MD5 of the concatenated parts. It may run in a job.
void s3_md5(const struct ox_buf *parts, size_t count, uint8_t ret[S3_MD5_BYTES]);

#endif
