// uri.h - the parts of a bucket's URI, whose syntax is in s3.h.
#ifndef BUCKET_CLOUD_URI_H
#define BUCKET_CLOUD_URI_H

#include "base/str.h"
#include "bucket/scheme.h"

// Every text is checked, so that it needs no escaping in a URL, a header or XML.
struct s3_uri {
    enum ox_bucket_scheme scheme;
    char bucket[64];
    char prefix[258];   // "", or ending with '/'
    char endpoint[280]; // "http[s]://HOST[:PORT]" in lower case, without a default port; "" for the provider's
    char region[64];
    char profile[64]; // or ""
    bool host_style;  // the bucket's name is part of the host name
    char account[25]; // Azure's storage account
    char root[26];    // the endpoint's path: "/ACCOUNT" on an emulator of Azure, otherwise ""

    char encryption[16], kms_key[400]; // or ""
};

// Parses a URI. Errors: INVALID, with the cause appended to `why`.
enum ox_err s3_uri_parse(const char *text, struct s3_uri *uri, struct ox_str *why) OX_CHECKED;
// False if the endpoint is an IP address.
bool s3_uri_has_host_name(const struct s3_uri *uri);
// Appends a sentence if the environment (may be NULL) asks for another endpoint or region.
void s3_uri_compare(const struct s3_uri *uri, const char *const *environment, struct ox_str *out);
// Appends "http[s]://HOST[:PORT]" of the server that requests go to.
void s3_uri_origin(const struct s3_uri *uri, struct ox_str *out);
// Appends the URL of one of AWS's services, such as "s3", in a region.
void s3_aws_origin(const char *service, const char *region, struct ox_str *out);

#endif
