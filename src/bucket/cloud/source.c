// source.c - the variables and formats are those of AWS's SDKs. Unlike them, it never tries one source after another.
#include "bucket/cloud/source.h"

#include <string.h>
#include <strings.h>

#include "base/encoding/json.h"
#include "base/encoding/properties.h"
#include "base/sets/search.h"
#include "base/text.h"
#include "bucket/azure/azure.h"
#include "bucket/cloud/document.h"
#include "bucket/google/google.h"

#define CONTAINER_HOST "169.254.170.2"
#define INSTANCE_URL "http://169.254.169.254"

static const char *text_or_null(const char *text)
{
    return text && *text ? text : NULL;
}

static const char *text_or(const char *text, const char *fallback)
{
    return text && *text ? text : fallback;
}

const char *s3_variable(const struct ox_s3_options *options, const char *name)
{
    for (const char *const *entry = options->environment; entry && *entry; entry++)
        if (ox_starts_with(*entry, name) && (*entry)[strlen(name)] == '=')
            return text_or_null(*entry + strlen(name) + 1);
    return NULL;
}

bool s3_variable_is_true(const char *const *environment, const char *name)
{
    return strcasecmp(text_or(s3_variable(&(struct ox_s3_options){.environment = environment}, name), ""), "true") == 0;
}

bool s3_is_header_value(const char *text, size_t len)
{
    for (size_t i = 0; i < len; i++)
        if (text[i] < ' ' || text[i] > '~')
            return false;
    return len > 0;
}

void s3_form_add(struct ox_str *form, const char *name, const char *value)
{
    ox_str_addf(form, "%s%s=", form->len ? "&" : "", name);
    ox_percent_encode(form, value);
}

static bool key_is_usable(const struct ox_str *key)
{
    return s3_is_header_value(key->data, key->len) && *key->data != ' ' && key->data[key->len - 1] != ' ';
}

static bool keys_are_usable(const struct s3_keys *keys)
{
    return key_is_usable(&keys->id) && key_is_usable(&keys->secret) && (!keys->token.len || key_is_usable(&keys->token));
}

// ---- selection: each function returns NULL, or what is wrong

static const char *select_environment(const struct ox_s3_options *options, struct s3_keys *keys)
{
    ox_str_adds(&keys->id, text_or(s3_variable(options, "AWS_ACCESS_KEY_ID"), ""));
    ox_str_adds(&keys->secret, text_or(s3_variable(options, "AWS_SECRET_ACCESS_KEY"), ""));
    ox_str_adds(&keys->token, text_or(s3_variable(options, "AWS_SESSION_TOKEN"), ""));
    if (keys->id.len == 0 || keys->secret.len == 0)
        return "set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
    return keys_are_usable(keys)
               ? NULL
               : "AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY or AWS_SESSION_TOKEN contains a line break, "
                 "surrounding spaces or a character outside ASCII";
}

static const char *select_file(const struct ox_s3_options *options, const struct s3_uri *uri, struct s3_source *source)
{
    const char *path = text_or(options->credentials_file, s3_variable(options, "AWS_SHARED_CREDENTIALS_FILE"));
    if (!path)
        return "a file or profile needs the setting bucketCredentialsFilePath, or AWS_SHARED_CREDENTIALS_FILE";
    ox_str_adds(&source->file, path);
    ox_str_adds(&source->profile, text_or(uri->profile, text_or(s3_variable(options, "AWS_PROFILE"), "default")));
    return NULL;
}

// A bucket that keeps another endpoint keeps its STS too. In GovCloud, the ordinary STS is the one for FIPS.
static bool sts_needs_fips(const struct ox_s3_options *options, const struct s3_uri *uri)
{
    return s3_variable_is_true(options->environment, "AWS_USE_FIPS_ENDPOINT") && !ox_starts_with(uri->region, "us-gov-") &&
           (!*uri->bucket || ox_starts_with(uri->endpoint, "https://s3-fips."));
}

static const char *select_web_identity(const struct ox_s3_options *options, const struct s3_uri *uri, struct s3_source *source)
{
    const char *path = s3_variable(options, "AWS_WEB_IDENTITY_TOKEN_FILE"),
               *role = s3_variable(options, "AWS_ROLE_ARN");
    const char *url = text_or(s3_variable(options, "AWS_ENDPOINT_URL_STS"), s3_variable(options, "AWS_ENDPOINT_URL"));
    if (!path || !role)
        return "web identity needs both AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN";
    ox_str_adds(&source->file, path);
    if (url)
        ox_str_adds(&source->url, url);
    else
        s3_aws_origin(sts_needs_fips(options, uri) ? "sts-fips" : "sts", uri->region, &source->url);
    ox_str_adds(&source->form, "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=");
    ox_percent_encode(&source->form, role);
    ox_str_adds(&source->form, "&RoleSessionName=");
    ox_percent_encode(&source->form, text_or(s3_variable(options, "AWS_ROLE_SESSION_NAME"), "oxbow"));
    ox_str_adds(&source->form, "&WebIdentityToken=");
    return NULL;
}

// Without TLS, credentials may come only from this machine, or from the agents of ECS and EKS.
static bool host_is_local(const char *host)
{
    static const char hosts[] = "localhost [::1] " CONTAINER_HOST " 169.254.170.23 [fd00:ec2::23]";
    size_t len = *host == '[' ? strcspn(host, "]") : strcspn(host, ":/");
    len += host[len] == ']';
    if (memchr(host, '@', strcspn(host, "/")))
        return false;
    return ox_words_have(hosts, " ", host, len) || (ox_starts_with(host, "127.") && strspn(host, "0123456789.") == len);
}

bool s3_url_is_private(const char *url)
{
    return ox_starts_with(url, "http://") ? host_is_local(url + strlen("http://")) : ox_starts_with(url, "https://");
}

static const char *select_container(const struct ox_s3_options *options, struct s3_source *source)
{
    const char *relative = s3_variable(options, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
    const char *full = s3_variable(options, "AWS_CONTAINER_CREDENTIALS_FULL_URI");
    if (relative ? *relative != '/' : !full)
        return "set AWS_CONTAINER_CREDENTIALS_RELATIVE_URI to a path, or AWS_CONTAINER_CREDENTIALS_FULL_URI to a URL";
    ox_str_addf(&source->url, "%s%s", relative ? "http://" CONTAINER_HOST : "", relative ? relative : full);
    ox_str_adds(&source->file, text_or(s3_variable(options, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"), ""));
    ox_str_adds(&source->authorization, text_or(s3_variable(options, "AWS_CONTAINER_AUTHORIZATION_TOKEN"), ""));
    if (source->authorization.len > 0 && !s3_is_header_value(source->authorization.data, source->authorization.len))
        return "AWS_CONTAINER_AUTHORIZATION_TOKEN contains a line break or a character outside ASCII";
    return s3_url_is_private(source->url.data) ? NULL : "AWS_CONTAINER_CREDENTIALS_FULL_URI must use https://, a loopback address or a container agent's address";
}

static bool instance_is_disabled(const struct ox_s3_options *options)
{
    return s3_variable_is_true(options->environment, "AWS_EC2_METADATA_DISABLED");
}

static const char *select_instance(const struct ox_s3_options *options, struct s3_source *source)
{
    if (instance_is_disabled(options))
        return "bucketCredentialsSource=instance conflicts with AWS_EC2_METADATA_DISABLED=true";
    ox_str_adds(&source->url, text_or(s3_variable(options, "AWS_EC2_METADATA_SERVICE_ENDPOINT"), INSTANCE_URL));
    if (ox_ends_with(source->url.data, "/"))
        ox_str_truncate(&source->url, source->url.len - 1);
    return NULL;
}

// The kind that is configured, or -1.
static int select_automatically(const struct ox_s3_options *options)
{
    if (text_or_null(options->credentials_file))
        return S3_SOURCE_FILE;
    if (s3_variable(options, "AWS_ACCESS_KEY_ID") || s3_variable(options, "AWS_SECRET_ACCESS_KEY"))
        return S3_SOURCE_ENVIRONMENT;
    if (s3_variable(options, "AWS_WEB_IDENTITY_TOKEN_FILE"))
        return S3_SOURCE_WEB_IDENTITY;
    if (s3_variable(options, "AWS_SHARED_CREDENTIALS_FILE"))
        return S3_SOURCE_FILE;
    if (s3_variable(options, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") ||
        s3_variable(options, "AWS_CONTAINER_CREDENTIALS_FULL_URI"))
        return S3_SOURCE_CONTAINER;
    return -1;
}

static const char *select_any(const struct ox_s3_options *options, const struct s3_uri *uri, struct s3_source *source,
                              struct s3_keys *keys)
{
    static const char *const names[] = {"environment", "file", "web-identity", "container", "instance"};
    const char *name = *uri->profile ? "file" : text_or(options->credentials, "auto");
    bool automatic = strcmp(name, "auto") == 0;
    int kind = automatic ? select_automatically(options) : ox_strings_index((const void *)names, OX_COUNT(names), name);
    if (kind == S3_SOURCE_INSTANCE && instance_is_disabled(options) && select_automatically(options) >= 0)
        kind = select_automatically(options); // the setting is meant for a bucket on Google Cloud
    if (kind < 0)
        return automatic
                   ? "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the broker's environment, or use the "
                     "setting bucketCredentialsFilePath or bucketCredentialsSource"
                   : "bucketCredentialsSource must be auto, environment, file, web-identity, container or instance";
    source->kind = (enum s3_source_kind)kind;
    switch (source->kind) {
    case S3_SOURCE_FILE: return select_file(options, uri, source);
    case S3_SOURCE_WEB_IDENTITY: return select_web_identity(options, uri, source);
    case S3_SOURCE_CONTAINER: return select_container(options, source);
    case S3_SOURCE_INSTANCE: return select_instance(options, source);
    case S3_SOURCE_GOOGLE_FILE: // these three have no name in the setting
    case S3_SOURCE_GOOGLE_METADATA:
    case S3_SOURCE_AZURE_IDENTITY:
    case S3_SOURCE_ENVIRONMENT: break;
    }
    return select_environment(options, keys);
}

// Unlike a signature, a bearer token lets the server act as the broker. A URI from the admin API must not give it away.
static bool endpoint_may_get_token(const struct s3_uri *uri)
{
    static const char *const azure[] = {".core.windows.net", ".storage.azure.net", ".core.usgovcloudapi.net",
                                        ".core.chinacloudapi.cn"};
    bool is_provider = uri->scheme == OX_BUCKET_GS && ox_ends_with(uri->endpoint, ".googleapis.com");
    for (size_t i = 0; uri->scheme == OX_BUCKET_AZBLOB && i < OX_COUNT(azure); i++)
        is_provider |= ox_ends_with(uri->endpoint, azure[i]);
    return is_provider ? ox_starts_with(uri->endpoint, "https://") : host_is_local(strchr(uri->endpoint, '/') + 2);
}

static const char *select_for_provider(const struct ox_s3_options *options, struct s3_source *source, struct s3_keys *keys)
{
    const struct s3_uri *uri = &source->uri;
    if (uri->scheme == OX_BUCKET_S3 || *uri->profile)
        return select_any(options, uri, source, keys);
    const char *wrong = uri->scheme == OX_BUCKET_GS ? google_select(options, source) : azure_select(options, source, keys);
    if (!wrong && source->kind >= S3_SOURCE_GOOGLE_FILE && *uri->endpoint && !endpoint_may_get_token(uri))
        return "a bearer token needs an endpoint with https:// in the provider's own domain, or one on this machine";
    return wrong;
}

enum ox_err s3_source_select(const struct ox_s3_options *options, const struct s3_uri *uri, struct s3_source *source,
                             struct s3_keys *keys, struct ox_str *why)
{
    source->uri = *uri;
    const char *wrong = select_for_provider(options, source, keys);
    if (wrong)
        ox_str_addf(why, "the broker has no credentials for %s%s: %s", *uri->bucket ? "the bucket " : "AWS",
                    uri->bucket, wrong);
    return wrong ? OX_E_BUCKET_MISCONFIGURED : OX_OK;
}

void s3_source_fini(struct s3_source *source)
{
    ox_str_fini(&source->file);
    ox_str_fini(&source->profile);
    ox_str_fini(&source->url);
    ox_str_fini(&source->form);
    ox_str_fini(&source->authorization);
}

const char *s3_source_name(const struct s3_source *source)
{
    static const char *const names[] = {"the environment",
                                        "the credentials file",
                                        "the token service (STS)",
                                        "the container endpoint",
                                        "the instance metadata service",
                                        "Google's token service",
                                        "Google's metadata server",
                                        "Microsoft Entra ID"};
    return names[source->kind];
}

// ---- formats

// `names` ends with NULL, and each has its place in `values`.
static void parse_section(struct ox_buf document, const char *profile, const char *const *names, struct ox_str *const *values)
{
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_strndup((const char *)document.data, document.len);
    bool inside = false;
    for (char *rest = text; rest;) {
        char *value = ox_properties_trim(strsep(&rest, "\n"));
        if (*value == '[') {
            value++;
            inside = strcmp(ox_properties_trim(strsep(&value, "]")), profile) == 0;
            continue;
        }
        const char *name = ox_properties_trim(strsep(&value, "="));
        for (size_t i = 0; inside && value && names[i]; i++) {
            if (strcasecmp(name, names[i]) != 0)
                continue;
            ox_str_fini(values[i]);
            ox_str_adds(values[i], ox_properties_unquote(value));
        }
    }
}

static void parse_profile(struct ox_buf document, const char *profile, struct s3_keys *keys)
{
    static const char *const names[] = {"aws_access_key_id", "aws_secret_access_key", "aws_session_token", NULL};
    parse_section(document, profile, names, (struct ox_str *[]){&keys->id, &keys->secret, &keys->token});
}

static bool parse_sts(struct ox_buf document, struct s3_keys *keys)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str expiration = {0};
    s3_xml_find(document, "/Credentials/AccessKeyId", &keys->id);
    s3_xml_find(document, "/Credentials/SecretAccessKey", &keys->secret);
    s3_xml_find(document, "/Credentials/SessionToken", &keys->token);
    s3_xml_find(document, "/Credentials/Expiration", &expiration);
    return s3_time_parse(ox_str_get(&expiration), &keys->expires_ms);
}

static bool parse_json(struct ox_buf document, struct s3_keys *keys)
{
    json_t *json = ox_json_parse(document);
    ox_str_adds(&keys->id, ox_json_text_or(json, "AccessKeyId", ""));
    ox_str_adds(&keys->secret, ox_json_text_or(json, "SecretAccessKey", ""));
    ox_str_adds(&keys->token, ox_json_text_or(json, "Token", ""));
    const char *expiration = ox_json_text(json, "Expiration");
    bool valid = !expiration || s3_time_parse(expiration, &keys->expires_ms);
    json_decref(json);
    return valid;
}

bool s3_source_parse(const struct s3_source *source, struct ox_buf document, struct s3_keys *keys)
{
    if (document.len == 0)
        return false;
    if (source->kind == S3_SOURCE_FILE)
        parse_profile(document, ox_str_get(&source->profile), keys);
    else if (!(source->kind == S3_SOURCE_WEB_IDENTITY ? parse_sts(document, keys) : parse_json(document, keys)))
        return false;
    return keys_are_usable(keys);
}

const char *s3_source_parse_azure(const struct s3_source *source, const char *text, struct s3_keys *keys)
{
    static const char *const names[] = {"connection_string", "key", "sas_token", NULL}; // as in ~/.azure/config
    struct ox_str secrets[AZURE_SECRETS] = {0};
    if (*text)
        parse_section(ox_buf_static(text, strlen(text)), source->profile.data, names,
                      (struct ox_str *[]){&secrets[AZURE_CONNECTION_STRING], &secrets[AZURE_KEY], &secrets[AZURE_SAS_TOKEN]});
    const char *wrong = azure_keys_parse(&source->uri, secrets, keys);
    for (size_t i = 0; i < AZURE_SECRETS; i++)
        ox_str_fini(&secrets[i]);
    return wrong;
}

// The members are those of RFC 6749, or of Google's generateAccessToken.
bool s3_source_parse_token(struct ox_buf document, uint64_t now_ms, struct s3_keys *keys)
{
    json_t *json = ox_json_parse(document);
    ox_str_adds(&keys->token, ox_json_text_or(json, "access_token", ox_json_text_or(json, "accessToken", "")));
    json_int_t seconds = ox_json_int_or(json, "expires_in", -1);
    if (seconds >= 0 && seconds <= INT32_MAX)
        keys->expires_ms = now_ms + (uint64_t)seconds * 1000;
    const char *end = ox_json_text(json, "expireTime");
    bool valid = !end || s3_time_parse(end, &keys->expires_ms);
    json_decref(json);
    return valid && key_is_usable(&keys->token);
}

void s3_source_parse_refusal(struct ox_buf document, struct ox_str *code)
{
    s3_xml_find(document, "/Error/Code", code);
    json_t *json = ox_json_parse(document);
    json_int_t number = json_integer_value(json_array_get(json_object_get(json, "error_codes"), 0));
    if (number > 0)
        ox_str_addf(code, "AADSTS%lld", number);
    else
        ox_str_adds(code, ox_json_text_or(json, "error", ox_json_text_or(json_object_get(json, "error"), "status", "")));
    json_decref(json);
}
