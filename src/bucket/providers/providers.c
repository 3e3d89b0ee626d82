// providers.c - finds the provider of a URI, and implements cloud.h with it.
#include "bucket/azure/azure.h"
#include "bucket/google/google.h"
#include "bucket/s3/s3.h"
#include "bucket/scheme.h"

// A text without a known scheme is refused with the syntax of S3.
static const struct cloud_provider *const providers[OX_BUCKET_SCHEMES + 1] = {
    [OX_BUCKET_S3] = &s3_provider,
    [OX_BUCKET_GS] = &google_provider,
    [OX_BUCKET_AZBLOB] = &azure_provider,
    [OX_BUCKET_SCHEMES] = &s3_provider,
};

enum ox_err ox_cloud_uri_resolve(const char *uri, const char *const *environment, struct ox_str *out, struct ox_str *why)
{
    struct cloud_uri parts;
    enum ox_err err = cloud_uri_parse(providers[ox_bucket_scheme_of(uri)], uri, environment, &parts, why);
    if (err == OX_OK)
        cloud_uri_print(&parts, out);
    return err;
}

enum ox_err ox_cloud_open(struct ox_loop *loop, const char *uri, const struct ox_s3_options *options,
                          struct ox_str *why, struct ox_bucket **ret_bucket)
{
    struct cloud_uri parts;
    enum ox_err err = cloud_uri_parse(providers[ox_bucket_scheme_of(uri)], uri, NULL, &parts, why);
    return err == OX_OK ? cloud_open(loop, &parts, options, why, ret_bucket) : err;
}
