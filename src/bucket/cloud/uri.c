// uri.c - a strict parser. Its errors quote no value, because a misplaced secret could be in any of them.
#include "bucket/cloud/uri.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/sets/search.h"
#include "base/text.h"
#include "bucket/cloud/source.h"

#define DIGITS "0123456789"
#define LOWER "abcdefghijklmnopqrstuvwxyz"
#define UPPER "ABCDEFGHIJKLMNOPQRSTUVWXYZ"

enum parameter {
    PARAMETER_ENDPOINT,
    PARAMETER_REGION,
    PARAMETER_ADDRESSING,
    PARAMETER_PROFILE,
    PARAMETER_ACCOUNT,
    PARAMETER_ENCRYPTION,
    PARAMETER_KMS_KEY,
    PARAMETERS
};

static const struct syntax {
    const char *start, *example, *parameters, *credentials;
} syntaxes[OX_BUCKET_SCHEMES] = {
    [OX_BUCKET_S3] = {"s3://", "BUCKET/PREFIX?endpoint=URL&region=REGION",
                      "endpoint, region, addressing, profile, encryption and kmsKey",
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
    if (!text_is_made_of(name, LOWER DIGITS "._-", 3, sizeof uri->bucket - 1) || strchr("._-", *name) ||
        strchr("._-", name[strlen(name) - 1]) || strstr(name, ".."))
        return uri_refuse(why,
                          "a bucket's name has 3 to 63 lower-case letters, digits, dots, hyphens and underscores, "
                          "and begins and ends with a letter or digit; the server's address belongs in ?endpoint=");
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

// A certificate for *.s3.amazonaws.com does not cover a bucket's name with dots, and a host name has no underscore.
static bool uri_default_host_style(const struct s3_uri *uri)
{
    return uri->scheme == OX_BUCKET_S3 && !*uri->endpoint && !strpbrk(uri->bucket, "._");
}

bool s3_uri_has_host_name(const struct s3_uri *uri)
{
    const char *host = *uri->endpoint ? strchr(uri->endpoint, '/') + 2 : "aws";
    return *host != '[' && host[strspn(host, DIGITS ".:")];
}

static bool uri_set_addressing(struct s3_uri *uri, const char *value, struct ox_str *why)
{
    if (value && strcmp(value, "host") != 0 && strcmp(value, "path") != 0)
        return uri_refuse(why, "addressing must be path or host");
    uri->host_style = value ? strcmp(value, "host") == 0 : uri_default_host_style(uri);
    if (uri->host_style && !s3_uri_has_host_name(uri))
        return uri_refuse(why, "addressing=host needs an endpoint with a host name, not an IP address");
    return true;
}

static bool uri_set_encryption(struct s3_uri *uri, const char *kind, const char *key, struct ox_str *why)
{
    if (kind && !ox_words_have("AES256 aws:kms aws:kms:dsse", " ", kind, strlen(kind)))
        return uri_refuse(why, "encryption must be AES256, aws:kms or aws:kms:dsse");
    if (key && !text_is_made_of(key, LOWER UPPER DIGITS ":/._-", 1, sizeof uri->kms_key - 1))
        return uri_refuse(why, "kmsKey must be the id, alias or ARN of a key");
    if (key && kind && !ox_starts_with(kind, "aws:kms"))
        return uri_refuse(why, "kmsKey needs encryption=aws:kms or aws:kms:dsse");
    snprintf(uri->encryption, sizeof uri->encryption, "%s", kind ? kind : key ? "aws:kms" : "");
    snprintf(uri->kms_key, sizeof uri->kms_key, "%s", key ? key : "");
    return true;
}

// Only AWS reserves these endings.
static bool uri_is_express(const struct s3_uri *uri)
{
    return (ox_ends_with(uri->bucket, "--x-s3") || ox_ends_with(uri->bucket, "--xa-s3")) &&
           (!*uri->endpoint || strstr(uri->endpoint, ".amazonaws."));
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
    if (uri->scheme == OX_BUCKET_S3 && uri_is_express(uri))
        return uri_refuse(why,
                          "S3 Express and other directory buckets are not supported; use a general purpose bucket");
    if (!uri_set_encryption(uri, values[PARAMETER_ENCRYPTION].data, values[PARAMETER_KMS_KEY].data, why))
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
    static const char *const names[PARAMETERS] = {"endpoint", "region",     "addressing", "profile",
                                                  "account",  "encryption", "kmsKey"};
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

static const char *variable_find(const char *const *environment, const char *name, const char *fallback_name)
{
    const struct ox_s3_options options = {.environment = environment};
    const char *value = s3_variable(&options, name);
    return value || !fallback_name ? value : s3_variable(&options, fallback_name);
}

// Appends the endpoint that the variables ask for, if any. Returns true if it is a variant of AWS's own.
static bool variables_endpoint(const char *const *environment, const char *region, struct ox_str *out)
{
    static const char *const services[2][2] = {{NULL, "s3.dualstack"}, {"s3-fips", "s3-fips.dualstack"}};
    const char *url = variable_find(environment, "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL");
    if (url && !s3_variable_is_true(environment, "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS")) {
        ox_str_adds(out, url);
        return false;
    }
    bool fips = s3_variable_is_true(environment, "AWS_USE_FIPS_ENDPOINT");
    const char *service = services[fips][s3_variable_is_true(environment, "AWS_USE_DUALSTACK_ENDPOINT")];
    if (service && region)
        s3_aws_origin(service, region, out);
    return service && region;
}

// Fills in the values that the URI lacks. Returns true if there were any.
static bool uri_complete(const struct s3_uri *uri, const char *const *environment, struct ox_str values[PARAMETERS])
{
    struct ox_str *region = &values[PARAMETER_REGION], *endpoint = &values[PARAMETER_ENDPOINT];
    size_t given = region->len + endpoint->len;
    const char *variable = variable_find(environment, "AWS_REGION", "AWS_DEFAULT_REGION");
    if (!region->data && variable)
        ox_str_adds(region, variable);
    bool is_aws = !endpoint->data && variables_endpoint(environment, region->data, endpoint);
    if (is_aws && !values[PARAMETER_ADDRESSING].data && uri_default_host_style(uri))
        ox_str_adds(&values[PARAMETER_ADDRESSING], "host");
    return region->len + endpoint->len > given;
}

void s3_uri_compare(const struct s3_uri *uri, const char *const *environment, struct ox_str *out)
{
    struct ox_str url = {0}, own = {0}, ignored = {0};
    struct s3_uri asked = {0};
    const char *region = variable_find(environment, "AWS_REGION", "AWS_DEFAULT_REGION");
    bool is_aws = variables_endpoint(environment, uri->region, &url);
    s3_aws_origin("s3", uri->region, &own);
    const char *endpoint = *uri->endpoint ? uri->endpoint : own.data;
    if (url.data && (!uri_set_endpoint(&asked, url.data, &ignored) || strcmp(asked.endpoint, endpoint) != 0))
        ox_str_addf(out, "it keeps its endpoint %s, although %s asks for another", endpoint,
                    is_aws ? "AWS_USE_FIPS_ENDPOINT or AWS_USE_DUALSTACK_ENDPOINT"
                           : "AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL");
    else if (region && strcmp(region, uri->region) != 0)
        ox_str_addf(out, "it keeps its region %s, although AWS_REGION or AWS_DEFAULT_REGION names another", uri->region);
    ox_str_fini(&url);
    ox_str_fini(&own);
    ox_str_fini(&ignored);
}

static bool uri_read(char *text, const char *const *environment, struct s3_uri *uri, struct ox_str values[PARAMETERS],
                     struct ox_str *why)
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
    bool completed = uri->scheme == OX_BUCKET_S3 && uri_complete(uri, environment, values);
    bool valid = uri_set_parameters(uri, values, why);
    if (completed && !valid)
        ox_str_adds(why, " (AWS_* variables supply the endpoint or region that the URI lacks)");
    return valid;
}

static enum ox_err uri_parse(const char *text, const char *const *environment, struct s3_uri *uri, struct ox_str *why)
{
    OX_CLEANUP(ox_free_ptr)
    char *copy = ox_strdup(text);
    struct ox_str values[PARAMETERS] = {0};
    *uri = (struct s3_uri){0};
    bool valid = uri_read(copy, environment, uri, values, why);
    for (size_t i = 0; i < PARAMETERS; i++)
        ox_str_fini(&values[i]);
    return valid ? OX_OK : OX_E_INVALID;
}

enum ox_err s3_uri_parse(const char *text, struct s3_uri *uri, struct ox_str *why)
{
    return uri_parse(text, NULL, uri, why);
}

enum ox_err ox_s3_uri_check(const char *uri, struct ox_str *out, struct ox_str *why)
{
    return ox_s3_uri_resolve(uri, NULL, out, why);
}

enum ox_err ox_s3_uri_resolve(const char *uri, const char *const *environment, struct ox_str *out, struct ox_str *why)
{
    struct s3_uri parts;
    if (uri_parse(uri, environment, &parts, why) != OX_OK)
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
    if (*parts.encryption)
        ox_str_addf(out, "&encryption=%s", parts.encryption);
    if (*parts.kms_key)
        ox_str_addf(out, "&kmsKey=%s", parts.kms_key);
    return OX_OK;
}

void s3_aws_origin(const char *service, const char *region, struct ox_str *out)
{
    static const struct {
        const char *regions, *domain;
    } partitions[] = {{"cn-", "amazonaws.com.cn"},   {"eusc-", "amazonaws.eu"},      {"us-iso-", "c2s.ic.gov"},
                      {"us-isob-", "sc2s.sgov.gov"}, {"eu-isoe-", "cloud.adc-e.uk"}, {"us-isof-", "csp.hci.ic.gov"}};
    const char *domain = "amazonaws.com";
    for (size_t i = 0; i < OX_COUNT(partitions); i++)
        if (ox_starts_with(region, partitions[i].regions))
            domain = partitions[i].domain;
    ox_str_addf(out, "https://%s.%s.%s", service, region, domain);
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
