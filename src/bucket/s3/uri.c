// uri.c - the parameters of an s3:// URI, and the variables of AWS's SDKs that complete it.
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "bucket/s3/s3.h"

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

// A certificate for *.s3.amazonaws.com does not cover a bucket's name with dots, and a host name has no underscore.
static bool uri_default_host_style(const struct cloud_uri *uri)
{
    return !*uri->endpoint && !strpbrk(uri->bucket, "._");
}

static const char *uri_set_addressing(struct cloud_uri *uri, const char *value)
{
    if (value && strcmp(value, "host") != 0 && strcmp(value, "path") != 0)
        return "addressing must be path or host";
    uri->host_style = value ? strcmp(value, "host") == 0 : uri_default_host_style(uri);
    if (uri->host_style && !cloud_uri_has_host_name(uri))
        return "addressing=host needs an endpoint with a host name, not an IP address";
    if (uri->host_style != uri_default_host_style(uri))
        uri->addressing = uri->host_style ? "host" : "path";
    OX_CLEANUP(ox_str_fini)
    struct ox_str own = {0};
    s3_aws_origin("s3", uri->region, &own);
    const char *url = cloud_text_or(uri->endpoint, own.data), *host = strchr(url, '/') + 2;
    snprintf(uri->origin, sizeof uri->origin, "%.*s%s%s%s", (int)(host - url), url, uri->host_style ? uri->bucket : "",
             uri->host_style ? "." : "", host);
    return NULL;
}

static const char *uri_set_encryption(struct cloud_uri *uri, const char *kind, const char *key)
{
    if (kind && !ox_words_have("AES256 aws:kms aws:kms:dsse", " ", kind, strlen(kind)))
        return "encryption must be AES256, aws:kms or aws:kms:dsse";
    if (key && !cloud_text_is_made_of(key, LOWER UPPER DIGITS ":/._-", 1, sizeof uri->kms_key - 1))
        return "kmsKey must be the id, alias or ARN of a key";
    if (key && kind && !ox_starts_with(kind, "aws:kms"))
        return "kmsKey needs encryption=aws:kms or aws:kms:dsse";
    snprintf(uri->encryption, sizeof uri->encryption, "%s", kind ? kind : key ? "aws:kms" : "");
    snprintf(uri->kms_key, sizeof uri->kms_key, "%s", key ? key : "");
    return NULL;
}

// Only AWS reserves these endings.
static bool uri_is_express(const struct cloud_uri *uri)
{
    return (ox_ends_with(uri->bucket, "--x-s3") || ox_ends_with(uri->bucket, "--xa-s3")) &&
           (!*uri->endpoint || strstr(uri->endpoint, ".amazonaws."));
}

const char *s3_uri_set(struct cloud_uri *uri, struct ox_str values[PARAMETERS])
{
    const char *region = values[PARAMETER_REGION].data;
    const char *wrong = cloud_uri_set_endpoint(uri, values[PARAMETER_ENDPOINT].data);
    if (wrong)
        return wrong;
    if (uri_is_express(uri))
        return "S3 Express and other directory buckets are not supported; use a general purpose bucket";
    if (!region && !*uri->endpoint)
        return "the URI needs ?region= for a bucket on AWS, or ?endpoint= for another server";
    if (region && !cloud_text_is_made_of(region, LOWER UPPER DIGITS "_-", 1, sizeof uri->region - 1))
        return "the region may have up to 63 letters, digits, hyphens and underscores";
    snprintf(uri->region, sizeof uri->region, "%s", region ? region : "us-east-1");
    wrong = uri_set_encryption(uri, values[PARAMETER_ENCRYPTION].data, values[PARAMETER_KMS_KEY].data);
    return wrong ? wrong : uri_set_addressing(uri, values[PARAMETER_ADDRESSING].data);
}

// Appends the endpoint that the variables ask for, if any. Returns true if it is a variant of AWS's own.
static bool variables_endpoint(const char *const *environment, const char *region, struct ox_str *out)
{
    static const char *const services[2][2] = {{NULL, "s3.dualstack"}, {"s3-fips", "s3-fips.dualstack"}};
    const char *url = cloud_variable(environment, "AWS_ENDPOINT_URL_S3 AWS_ENDPOINT_URL");
    if (url && !cloud_variable_is_true(environment, "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS")) {
        ox_str_adds(out, url);
        return false;
    }
    bool fips = cloud_variable_is_true(environment, "AWS_USE_FIPS_ENDPOINT");
    const char *service = services[fips][cloud_variable_is_true(environment, "AWS_USE_DUALSTACK_ENDPOINT")];
    if (service && region)
        s3_aws_origin(service, region, out);
    return service && region;
}

const char *s3_uri_complete(const struct cloud_uri *uri, const char *const *environment, struct ox_str values[PARAMETERS])
{
    struct ox_str *region = &values[PARAMETER_REGION], *endpoint = &values[PARAMETER_ENDPOINT];
    size_t given = region->len + endpoint->len;
    const char *variable = cloud_variable(environment, "AWS_REGION AWS_DEFAULT_REGION");
    if (!region->data && variable)
        ox_str_adds(region, variable);
    bool is_aws = !endpoint->data && variables_endpoint(environment, region->data, endpoint);
    if (is_aws && !values[PARAMETER_ADDRESSING].data && uri_default_host_style(uri))
        ox_str_adds(&values[PARAMETER_ADDRESSING], "host");
    return region->len + endpoint->len > given ? "AWS_* variables supply the endpoint or region that the URI lacks" : NULL;
}

void s3_uri_compare(const struct cloud_uri *uri, const char *const *environment, struct ox_str *out)
{
    struct ox_str url = {0}, own = {0};
    struct cloud_uri asked = {0};
    const char *region = cloud_variable(environment, "AWS_REGION AWS_DEFAULT_REGION");
    bool is_aws = variables_endpoint(environment, uri->region, &url);
    s3_aws_origin("s3", uri->region, &own);
    const char *endpoint = *uri->endpoint ? uri->endpoint : own.data;
    if (url.data && (cloud_uri_set_endpoint(&asked, url.data) || strcmp(asked.endpoint, endpoint) != 0))
        ox_str_addf(out, "it keeps its endpoint %s, although %s asks for another", endpoint,
                    is_aws ? "AWS_USE_FIPS_ENDPOINT or AWS_USE_DUALSTACK_ENDPOINT"
                           : "AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL");
    else if (region && strcmp(region, uri->region) != 0)
        ox_str_addf(out, "it keeps its region %s, although AWS_REGION or AWS_DEFAULT_REGION names another", uri->region);
    ox_str_fini(&url);
    ox_str_fini(&own);
}
