// s3.h - Amazon S3 and the servers that imitate it.
#ifndef BUCKET_S3_S3_H
#define BUCKET_S3_S3_H

#include "bucket/cloud/provider.h"

extern const struct cloud_provider s3_provider;
extern const struct cloud_error s3_errors[];

// The operations of s3_provider, as provider.h describes them.
const char *s3_uri_complete(const struct cloud_uri *uri, const char *const *environment, struct ox_str values[PARAMETERS]);
const char *s3_uri_set(struct cloud_uri *uri, struct ox_str values[PARAMETERS]);
void s3_uri_compare(const struct cloud_uri *uri, const char *const *environment, struct ox_str *out);
const char *s3_select(const struct ox_s3_options *options, struct cloud_source *source, struct cloud_keys *keys);
void s3_describe(const struct cloud_uri *uri, const struct ox_bucket_call *call, struct cloud_target *t);
void s3_sign(const struct cloud_signed *request, const struct cloud_keys *keys, struct ox_str *url, struct ox_str *headers);
enum ox_err s3_read(const struct cloud_answer *a, struct ox_bucket_call *call);
void s3_read_signs(const struct cloud_answer *a, struct ox_bucket_signs *signs);

// A GET of https://HOST/?QUERY that carries its signature in the URL.
struct s3_presigned {
    const char *host;
    const char *query; // not empty, sorted and percent-encoded, with all names before "X-Amz-"
    const char *service, *region;
    uint64_t now_ms; // since 1970
    unsigned lifetime_s;
};

// Appends the signed URL.
void s3_presign(const struct s3_presigned *request, const struct cloud_keys *keys, struct ox_str *out);
// Appends the URL of one of AWS's services, such as "s3", in a region.
void s3_aws_origin(const char *service, const char *region, struct ox_str *out);
// Reads the answer of STS or another service into empty keys, which the caller frees. False unless they are usable.
bool s3_keys_parse(struct ox_buf answer, bool is_sts, struct cloud_keys *keys) OX_CHECKED;
// Judges the answer to GetBucketLifecycleConfiguration. `beginnings` is as for ox_bucket_get_rules. All signs are false
// unless the document is a complete configuration.
struct ox_bucket_signs s3_lifecycle_read(struct ox_buf document, const char *prefix, const char *beginnings);

#endif
