// uri.h - the parts of a bucket's URI, whose syntax is in bucket/cloud.h.
#ifndef BUCKET_CLOUD_URI_H
#define BUCKET_CLOUD_URI_H

#include "base/str.h"

#define DIGITS "0123456789"
#define LOWER "abcdefghijklmnopqrstuvwxyz"
#define UPPER "ABCDEFGHIJKLMNOPQRSTUVWXYZ"

// In the order of a canonical URI.
enum cloud_parameter {
    PARAMETER_ACCOUNT,
    PARAMETER_ENDPOINT,
    PARAMETER_REGION,
    PARAMETER_ADDRESSING,
    PARAMETER_PROFILE,
    PARAMETER_ENCRYPTION,
    PARAMETER_KMS_KEY,
    PARAMETERS
};

// Every text is checked, so that it needs no escaping in a URL, a header or XML.
struct cloud_uri {
    const struct cloud_provider *provider;
    char bucket[64];
    char prefix[258];       // "", or ending with '/'
    char endpoint[280];     // "http[s]://HOST[:PORT]" in lower case, without a default port; "" for the provider's
    char origin[350];       // likewise, of the server that requests go to
    char region[64];        // or ""
    char profile[64];       // or ""
    bool host_style;        // the bucket's name is part of the host name
    const char *addressing; // "host" or "path" if that is not the default, otherwise NULL
    char account[25];       // Azure's storage account
    char root[26];          // the endpoint's path: "/ACCOUNT" on an emulator of Azure, otherwise ""

    char encryption[16], kms_key[400]; // or ""
};

// Parses a URI, which the environment (may be NULL) completes. Errors: INVALID, with the cause appended to `why`.
enum ox_err cloud_uri_parse(const struct cloud_provider *provider, const char *text, const char *const *environment,
                            struct cloud_uri *uri, struct ox_str *why) OX_CHECKED;
// Appends the canonical form.
void cloud_uri_print(const struct cloud_uri *uri, struct ox_str *out);
// False if the endpoint is an IP address.
bool cloud_uri_has_host_name(const struct cloud_uri *uri);
// Sets the endpoint and the origin, unless `url` is NULL, and may change that text. Returns NULL, or what is wrong.
const char *cloud_uri_set_endpoint(struct cloud_uri *uri, char *url);
// True if the text has only these characters, and a length in this range.
bool cloud_text_is_made_of(const char *text, const char *characters, size_t len_min, size_t len_max);

#endif
