// uri.c - a strict parser. Its errors quote no value, because a misplaced secret could be in any of them.
#include "bucket/s3/uri.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/sets/search.h"
#include "base/text.h"
#include "bucket/s3/s3.h"

#define DIGITS "0123456789"
#define LOWER "abcdefghijklmnopqrstuvwxyz"
#define UPPER "ABCDEFGHIJKLMNOPQRSTUVWXYZ"

enum parameter {
    PARAMETER_ENDPOINT,
    PARAMETER_REGION,
    PARAMETER_ADDRESSING,
    PARAMETER_PROFILE,
    PARAMETER_ACCOUNT,
    PARAMETERS
};

static const struct syntax {
    const char *start, *example, *parameters, *credentials;
} syntaxes[OX_BUCKET_SCHEMES] = {
    [OX_BUCKET_S3] = {"s3://", "BUCKET/PREFIX?endpoint=URL&region=REGION", "endpoint, region, addressing and profile",
                      "the AWS_* variables or the setting bucketCredentialsFilePath"},
    [OX_BUCKET_GS] = {"gs://", "BUCKET/PREFIX", "endpoint",
                      "GOOGLE_APPLICATION_CREDENTIALS or the setting bucketCredentialsSource"},
    [OX_BUCKET_AZBLOB] = {"azblob://", "CONTAINER/PREFIX?account=NAME", "account, endpoint and profile",
                          "the AZURE_* variables or the setting bucketCredentialsFilePath"},
};

static bool text_is_made_of(const char *text, const char *characters, size_t len_min, size_t len_max)
{
    size_t len = strspn(text, characters);
    return !text[len] && len >= len_min && len <= len_max;
}

static bool uri_refuse(struct ox_str *why, const char *cause)
{
    ox_str_adds(why, cause);
    return false;
}

static bool uri_set_bucket(struct s3_uri *uri, const char *name, struct ox_str *why)
{
    if (uri->scheme == OX_BUCKET_AZBLOB && (!text_is_made_of(name, LOWER DIGITS "-", 3, 63) || strstr(name, "--")))
        return uri_refuse(why, "a container's name has 3 to 63 lower-case letters, digits and single hyphens; the "
                               "storage account belongs in ?account=");
    const char *characters = uri->scheme == OX_BUCKET_GS ? LOWER DIGITS "._-" : LOWER DIGITS ".-";
    if (!text_is_made_of(name, characters, 3, sizeof uri->bucket - 1) || strchr("._-", *name) ||
        strchr("._-", name[strlen(name) - 1]) || strstr(name, ".."))
        return uri_refuse(why,
                          "a bucket's name has 3 to 63 lower-case letters, digits, dots and hyphens, and begins and "
                          "ends with a letter or digit; the server's address belongs in ?endpoint=");
    snprintf(uri->bucket, sizeof uri->bucket, "%s", name);
    return true;
}

static bool uri_set_prefix(struct s3_uri *uri, const char *prefix, struct ox_str *why)
{
    if (!*prefix)
        return true;
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf("/%s%s", prefix, ox_ends_with(prefix, "/") ? "" : "/");
    if (!text_is_made_of(path + 1, LOWER UPPER DIGITS "._-/", 1, sizeof uri->prefix - 1) || strstr(path, "//") ||
        strstr(path, "/./") || strstr(path, "/../"))
        return uri_refuse(why, "the prefix may have up to 256 letters, digits and the characters ._-/, and no segment "
                               "that is empty, . or ..");
    snprintf(uri->prefix, sizeof uri->prefix, "%s", path + 1);
    return true;
}

// The length of the host name or bracketed IPv6 address at the start of the text, or 0.
static size_t host_len(const char *text)
{
    if (*text != '[')
        return strspn(text, LOWER DIGITS "._-");
    size_t len = strspn(text + 1, DIGITS "abcdef:.");
    return len > 0 && text[len + 1] == ']' ? len + 2 : 0;
}

static bool uri_set_endpoint(struct s3_uri *uri, char *url, struct ox_str *why)
{
    for (char *c = url; *c; c++)
        *c = (char)tolower((unsigned char)*c);
    bool tls = ox_starts_with(url, "https://");
    if (!tls && !ox_starts_with(url, "http://"))
        return uri_refuse(why, "the endpoint must begin with https:// or http://");
    char *host = strchr(url, '/') + 2;
    if (ox_ends_with(host, "/"))
        host[strlen(host) - 1] = 0;
    char *path = strchr(host, '/');
    if (path && *uri->account && strcmp(path + 1, uri->account) == 0) {
        snprintf(uri->root, sizeof uri->root, "/%s", uri->account);
        *path = 0;
    }
    size_t len = host_len(host);
    int64_t default_port = tls ? 443 : 80, port = default_port;
    if (len == 0 || len > 253 || (host[len] && (host[len] != ':' || ox_parse_i64(host + len + 1, 1, 65535, &port))))
        return uri_refuse(
            why, *uri->account ? "the endpoint must be http[s]://HOST[:PORT][/ACCOUNT], without a container or a token"
                               : "the endpoint must be http[s]://HOST[:PORT], without a user or a path");
    host[len] = 0;
    snprintf(uri->endpoint, sizeof uri->endpoint, port == default_port ? "%s" : "%s:%d", url, (int)port);
    return true;
}

// A certificate for *.s3.amazonaws.com does not cover a bucket's name with dots.
static bool uri_default_host_style(const struct s3_uri *uri)
{
    return uri->scheme == OX_BUCKET_S3 && !*uri->endpoint && !strchr(uri->bucket, '.');
}

static bool uri_set_addressing(struct s3_uri *uri, const char *value, struct ox_str *why)
{
    if (value && strcmp(value, "host") != 0 && strcmp(value, "path") != 0)
        return uri_refuse(why, "addressing must be path or host");
    uri->host_style = value ? strcmp(value, "host") == 0 : uri_default_host_style(uri);
    const char *host = *uri->endpoint ? strchr(uri->endpoint, '/') + 2 : "aws";
    if (uri->host_style && (*host == '[' || !host[strspn(host, DIGITS ".:")]))
        return uri_refuse(why, "addressing=host needs an endpoint with a host name, not an IP address");
    return true;
}

static bool uri_set_parameters(struct s3_uri *uri, struct ox_str values[PARAMETERS], struct ox_str *why)
{
    const char *region = values[PARAMETER_REGION].data, *profile = values[PARAMETER_PROFILE].data;
    const char *account = ox_str_get(&values[PARAMETER_ACCOUNT]);
    if (uri->scheme == OX_BUCKET_AZBLOB && !text_is_made_of(account, LOWER DIGITS, 3, sizeof uri->account - 1))
        return uri_refuse(
            why, "the URI needs ?account= with the storage account's name of 3 to 24 lower-case letters and digits");
    snprintf(uri->account, sizeof uri->account, "%s", account);
    if (values[PARAMETER_ENDPOINT].data && !uri_set_endpoint(uri, values[PARAMETER_ENDPOINT].data, why))
        return false;
    if (uri->scheme == OX_BUCKET_S3 && !region && !*uri->endpoint)
        return uri_refuse(why, "the URI needs ?region= for a bucket on AWS, or ?endpoint= for another server");
    if (region && !text_is_made_of(region, LOWER UPPER DIGITS "_-", 1, sizeof uri->region - 1))
        return uri_refuse(why, "the region may have up to 63 letters, digits, hyphens and underscores");
    if (profile && !text_is_made_of(profile, LOWER UPPER DIGITS "._-", 1, sizeof uri->profile - 1))
        return uri_refuse(why, "the profile may have up to 63 letters, digits and the characters ._-");
    snprintf(uri->region, sizeof uri->region, "%s", region ? region : "us-east-1");
    snprintf(uri->profile, sizeof uri->profile, "%s", profile ? profile : "");
    return uri_set_addressing(uri, values[PARAMETER_ADDRESSING].data, why);
}

// Decodes one NAME=VALUE into its place among the values.
static bool uri_read_parameter(const struct syntax *syntax, char *name, struct ox_str values[PARAMETERS], struct ox_str *why)
{
    static const char *const names[PARAMETERS] = {"endpoint", "region", "addressing", "profile", "account"};
    char *value = name;
    strsep(&value, "=");
    int index = ox_strings_index((const void *)names, PARAMETERS, name);
    if (index < 0 || !ox_words_have(syntax->parameters, ", ", name, strlen(name))) {
        bool quotable = value && text_is_made_of(name, LOWER UPPER "_-", 1, 24);
        ox_str_addf(why, "the URI has an unknown parameter%s%s; it takes %s, and credentials come from %s",
                    quotable ? " " : "", quotable ? name : "", syntax->parameters, syntax->credentials);
        return false;
    }
    if (values[index].data || !value || !*value || ox_percent_decode(&values[index], value, strlen(value)) != OX_OK) {
        ox_str_addf(why, "the parameter %s must appear once, with a value in valid percent-encoding", name);
        return false;
    }
    return true;
}

static bool uri_read(char *text, struct s3_uri *uri, struct ox_str values[PARAMETERS], struct ox_str *why)
{
    uri->scheme = ox_bucket_scheme_find(text) ? ox_bucket_scheme_of(text) : OX_BUCKET_S3;
    const struct syntax *syntax = &syntaxes[uri->scheme];
    if (!ox_starts_with(text, syntax->start)) {
        ox_str_addf(why, "a bucket's URI is %s%s", syntax->start, syntax->example);
        return false;
    }
    if (strchr(text, '@')) {
        ox_str_addf(why, "the URI must not contain a user or a password; credentials come from %s", syntax->credentials);
        return false;
    }
    char *query = text + strlen(syntax->start), *prefix = strsep(&query, "?"), *bucket = strsep(&prefix, "/");
    if (!uri_set_bucket(uri, bucket, why) || !uri_set_prefix(uri, prefix ? prefix : "", why))
        return false;
    while (query && *query)
        if (!uri_read_parameter(syntax, strsep(&query, "&"), values, why))
            return false;
    return uri_set_parameters(uri, values, why);
}

enum ox_err s3_uri_parse(const char *text, struct s3_uri *uri, struct ox_str *why)
{
    OX_CLEANUP(ox_free_ptr)
    char *copy = ox_strdup(text);
    struct ox_str values[PARAMETERS] = {0};
    *uri = (struct s3_uri){0};
    bool valid = uri_read(copy, uri, values, why);
    for (size_t i = 0; i < PARAMETERS; i++)
        ox_str_fini(&values[i]);
    return valid ? OX_OK : OX_E_INVALID;
}

enum ox_err ox_s3_uri_check(const char *uri, struct ox_str *out, struct ox_str *why)
{
    struct s3_uri parts;
    if (s3_uri_parse(uri, &parts, why) != OX_OK)
        return OX_E_INVALID;
    ox_str_addf(out, "%s%s/%s", syntaxes[parts.scheme].start, parts.bucket, parts.prefix);
    ox_str_truncate(out, out->len - 1);
    ox_str_adds(out, "?");
    if (*parts.account)
        ox_str_addf(out, "account=%s&", parts.account);
    if (*parts.endpoint)
        ox_str_addf(out, "endpoint=%s%s&", parts.endpoint, parts.root);
    if (parts.scheme == OX_BUCKET_S3)
        ox_str_addf(out, "region=%s&", parts.region);
    ox_str_truncate(out, out->len - 1);
    if (parts.host_style != uri_default_host_style(&parts))
        ox_str_addf(out, "&addressing=%s", parts.host_style ? "host" : "path");
    if (*parts.profile)
        ox_str_addf(out, "&profile=%s", parts.profile);
    return OX_OK;
}

void s3_aws_origin(const char *service, const char *region, struct ox_str *out)
{
    ox_str_addf(out, "https://%s.%s.amazonaws.com%s", service, region, ox_starts_with(region, "cn-") ? ".cn" : "");
}

void s3_uri_origin(const struct s3_uri *uri, struct ox_str *out)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str endpoint = {0};
    if (*uri->endpoint)
        ox_str_adds(&endpoint, uri->endpoint);
    else if (uri->scheme == OX_BUCKET_GS)
        ox_str_adds(&endpoint, "https://storage.googleapis.com");
    else if (uri->scheme == OX_BUCKET_AZBLOB)
        ox_str_addf(&endpoint, "https://%s.blob.core.windows.net", uri->account);
    else
        s3_aws_origin("s3", uri->region, &endpoint);
    const char *host = strchr(endpoint.data, '/') + 2;
    ox_str_add(out, endpoint.data, (size_t)(host - endpoint.data));
    if (uri->host_style)
        ox_str_addf(out, "%s.", uri->bucket);
    ox_str_adds(out, host);
}
