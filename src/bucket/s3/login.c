// login.c - the variables and formats are those of AWS's SDKs. Unlike them, it never tries one source after another.
#include <string.h>

#include "base/text.h"
#include "bucket/s3/s3.h"

#define INSTANCE_URL "http://169.254.169.254"
#define ROLES_PATH "/latest/meta-data/iam/security-credentials/"

static bool keys_are_usable(const struct cloud_keys *keys)
{
    return cloud_key_is_usable(&keys->id) && cloud_key_is_usable(&keys->secret) &&
           (!keys->token.len || cloud_key_is_usable(&keys->token));
}

static bool parse_sts(struct ox_buf document, struct cloud_keys *keys)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str expiration = {0};
    cloud_xml_find(document, "/Credentials/AccessKeyId", &keys->id);
    cloud_xml_find(document, "/Credentials/SecretAccessKey", &keys->secret);
    cloud_xml_find(document, "/Credentials/SessionToken", &keys->token);
    cloud_xml_find(document, "/Credentials/Expiration", &expiration);
    return cloud_time_parse(ox_str_get(&expiration), &keys->expires_ms);
}

static bool parse_json(struct ox_buf document, struct cloud_keys *keys)
{
    json_t *json = ox_json_parse(document);
    ox_str_adds(&keys->id, ox_json_text_or(json, "AccessKeyId", ""));
    ox_str_adds(&keys->secret, ox_json_text_or(json, "SecretAccessKey", ""));
    ox_str_adds(&keys->token, ox_json_text_or(json, "Token", ""));
    const char *expiration = ox_json_text(json, "Expiration");
    bool valid = !expiration || cloud_time_parse(expiration, &keys->expires_ms);
    json_decref(json);
    return valid;
}

bool s3_keys_parse(struct ox_buf answer, bool is_sts, struct cloud_keys *keys)
{
    return answer.len > 0 && (is_sts ? parse_sts(answer, keys) : parse_json(answer, keys)) && keys_are_usable(keys);
}

// ---- renewals

static ox_step renewal_parse_answer(struct ox_seq *s)
{
    struct cloud_renewal *r = cloud_renewal_of(s);
    if (!s3_keys_parse(r->exchange.body, r->form.len > 0, &r->keys))
        return cloud_renewal_fail(r, OX_E_BUCKET_UNAVAILABLE, "its answer has no valid keys");
    return OX_FINISH(s, OX_OK);
}

static ox_step file_obtain(struct ox_seq *s)
{
    struct cloud_renewal *r = cloud_renewal_of(s);
    cloud_section_find(r->text, r->source->profile.data, "aws_access_key_id", &r->keys.id);
    cloud_section_find(r->text, r->source->profile.data, "aws_secret_access_key", &r->keys.secret);
    cloud_section_find(r->text, r->source->profile.data, "aws_session_token", &r->keys.token);
    if (keys_are_usable(&r->keys))
        return OX_FINISH(s, OX_OK);
    return cloud_renewal_fail(r, OX_E_BUCKET_MISCONFIGURED,
                              "%s has no section [%s] with aws_access_key_id and aws_secret_access_key; role_arn and "
                              "credential_process are not supported",
                              r->path, r->source->profile.data);
}

static ox_step web_identity_obtain(struct ox_seq *s)
{
    return cloud_renewal_present(cloud_renewal_of(s), renewal_parse_answer);
}

static ox_step container_obtain(struct ox_seq *s)
{
    struct cloud_renewal *r = cloud_renewal_of(s);
    const char *token = r->path ? r->text : ox_str_get(&r->source->authorization);
    if (r->path && !cloud_is_header_value(token, strlen(token)))
        return cloud_renewal_fail(r, OX_E_BUCKET_MISCONFIGURED, "%s does not hold a token on one line", r->path);
    if (*token)
        ox_str_addf(&r->headers, "Authorization: %s\n", token);
    return cloud_renewal_ask(r, "GET", "", renewal_parse_answer);
}

// The first line of the answer, which the caller frees.
static char *renewal_line_dup(const struct cloud_renewal *r)
{
    char *line =
        r->exchange.body.len ? ox_strndup((const char *)r->exchange.body.data, r->exchange.body.len) : ox_strdup("");
    line[strcspn(line, "\r\n")] = 0;
    return line;
}

static ox_step instance_ask_keys(struct ox_seq *s)
{
    struct cloud_renewal *r = cloud_renewal_of(s);
    OX_CLEANUP(ox_free_ptr)
    char *role = renewal_line_dup(r);
    if (!*role || role[strspn(role, NAME_CHARACTERS)])
        return cloud_renewal_fail(r, OX_E_BUCKET_MISCONFIGURED, "the instance has no role");
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf(ROLES_PATH "%s", role);
    return cloud_renewal_ask(r, "GET", path, renewal_parse_answer);
}

static ox_step instance_ask_role(struct ox_seq *s)
{
    struct cloud_renewal *r = cloud_renewal_of(s);
    OX_CLEANUP(ox_free_ptr)
    char *token = renewal_line_dup(r);
    if (!cloud_is_header_value(token, strlen(token)))
        return cloud_renewal_fail(r, OX_E_BUCKET_UNAVAILABLE, "its answer has no valid session token");
    ox_str_fini(&r->headers);
    ox_str_addf(&r->headers, "X-aws-ec2-metadata-token: %s\n", token);
    return cloud_renewal_ask(r, "GET", ROLES_PATH, instance_ask_keys);
}

static ox_step instance_obtain(struct ox_seq *s)
{
    ox_str_adds(&cloud_renewal_of(s)->headers, "X-aws-ec2-metadata-token-ttl-seconds: 60\n");
    return cloud_renewal_ask(cloud_renewal_of(s), "PUT", "/latest/api/token", instance_ask_role);
}

// ---- selection: each function returns NULL, or what is wrong

static const char *select_environment(const char *const *environment, struct cloud_keys *keys)
{
    ox_str_adds(&keys->id, cloud_text_or(cloud_variable(environment, "AWS_ACCESS_KEY_ID"), ""));
    ox_str_adds(&keys->secret, cloud_text_or(cloud_variable(environment, "AWS_SECRET_ACCESS_KEY"), ""));
    ox_str_adds(&keys->token, cloud_text_or(cloud_variable(environment, "AWS_SESSION_TOKEN"), ""));
    if (keys->id.len == 0 || keys->secret.len == 0)
        return "set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
    return keys_are_usable(keys)
               ? NULL
               : "AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY or AWS_SESSION_TOKEN contains a line break, "
                 "surrounding spaces or a character outside ASCII";
}

// A bucket that keeps another endpoint keeps its STS too. In GovCloud, the ordinary STS is the one for FIPS.
static bool sts_needs_fips(const char *const *environment, const struct cloud_uri *uri)
{
    return cloud_variable_is_true(environment, "AWS_USE_FIPS_ENDPOINT") && !ox_starts_with(uri->region, "us-gov-") &&
           (!*uri->bucket || ox_starts_with(uri->endpoint, "https://s3-fips."));
}

static const char *select_web_identity(const char *const *environment, struct cloud_source *source)
{
    const char *path = cloud_variable(environment, "AWS_WEB_IDENTITY_TOKEN_FILE"),
               *role = cloud_variable(environment, "AWS_ROLE_ARN");
    const char *url = cloud_variable(environment, "AWS_ENDPOINT_URL_STS AWS_ENDPOINT_URL");
    if (!path || !role)
        return "web identity needs both AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN";
    source->kind = (struct cloud_source_kind){"the token service (STS)", web_identity_obtain};
    ox_str_adds(&source->file, path);
    if (url)
        ox_str_adds(&source->url, url);
    else
        s3_aws_origin(sts_needs_fips(environment, &source->uri) ? "sts-fips" : "sts", source->uri.region, &source->url);
    ox_str_adds(&source->form, "Action=AssumeRoleWithWebIdentity&Version=2011-06-15");
    cloud_form_add(&source->form, "RoleArn", role);
    cloud_form_add(&source->form, "RoleSessionName",
                   cloud_text_or(cloud_variable(environment, "AWS_ROLE_SESSION_NAME"), "oxbow"));
    ox_str_adds(&source->form, "&WebIdentityToken=");
    return NULL;
}

static const char *select_container(const char *const *environment, struct cloud_source *source)
{
    const char *relative = cloud_variable(environment, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
    const char *full = cloud_variable(environment, "AWS_CONTAINER_CREDENTIALS_FULL_URI");
    if (relative ? *relative != '/' : !full)
        return "set AWS_CONTAINER_CREDENTIALS_RELATIVE_URI to a path, or AWS_CONTAINER_CREDENTIALS_FULL_URI to a URL";
    source->kind = (struct cloud_source_kind){"the container endpoint", container_obtain};
    ox_str_addf(&source->url, "%s%s", relative ? "http://" CONTAINER_HOST : "", relative ? relative : full);
    ox_str_adds(&source->file, cloud_text_or(cloud_variable(environment, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"), ""));
    ox_str_adds(&source->authorization, cloud_text_or(cloud_variable(environment, "AWS_CONTAINER_AUTHORIZATION_TOKEN"), ""));
    if (source->authorization.len > 0 && !cloud_is_header_value(source->authorization.data, source->authorization.len))
        return "AWS_CONTAINER_AUTHORIZATION_TOKEN contains a line break or a character outside ASCII";
    if (cloud_url_is_private(source->url.data))
        return NULL;
    return "AWS_CONTAINER_CREDENTIALS_FULL_URI must use https://, a loopback address or a container agent's address";
}

static const char *select_instance(const char *const *environment, struct cloud_source *source)
{
    source->kind = (struct cloud_source_kind){"the instance metadata service", instance_obtain};
    ox_str_adds(&source->url, cloud_text_or(cloud_variable(environment, "AWS_EC2_METADATA_SERVICE_ENDPOINT"), INSTANCE_URL));
    if (ox_ends_with(source->url.data, "/"))
        ox_str_truncate(&source->url, source->url.len - 1);
    return NULL;
}

// The name of the source that is configured, or the fallback.
static const char *select_automatically(const struct ox_s3_options *options, const char *fallback)
{
    if (cloud_text_or(options->credentials_file, NULL))
        return "file";
    if (cloud_variable(options->environment, "AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY"))
        return "environment";
    if (cloud_variable(options->environment, "AWS_WEB_IDENTITY_TOKEN_FILE"))
        return "web-identity";
    if (cloud_variable(options->environment, "AWS_SHARED_CREDENTIALS_FILE"))
        return "file";
    if (cloud_variable(options->environment,
                       "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI AWS_CONTAINER_CREDENTIALS_FULL_URI"))
        return "container";
    return fallback;
}

// If the instance service is disabled, the setting "instance" is meant for a bucket on Google Cloud.
const char *s3_select(const struct ox_s3_options *options, struct cloud_source *source, struct cloud_keys *keys)
{
    const char *name = *source->uri.profile ? "file" : cloud_text_or(options->credentials, "auto");
    bool disabled = cloud_variable_is_true(options->environment, "AWS_EC2_METADATA_DISABLED");
    if (strcmp(name, "auto") == 0 || (strcmp(name, "instance") == 0 && disabled))
        name = select_automatically(options, name);
    if (strcmp(name, "environment") == 0)
        return select_environment(options->environment, keys);
    if (strcmp(name, "file") == 0)
        return cloud_source_select_file(options, source, file_obtain);
    if (strcmp(name, "web-identity") == 0)
        return select_web_identity(options->environment, source);
    if (strcmp(name, "container") == 0)
        return select_container(options->environment, source);
    if (strcmp(name, "instance") == 0)
        return disabled ? "bucketCredentialsSource=instance conflicts with AWS_EC2_METADATA_DISABLED=true"
                        : select_instance(options->environment, source);
    if (strcmp(name, "auto") != 0)
        return "bucketCredentialsSource must be auto, environment, file, web-identity, container or instance";
    return "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the broker's environment, or use the setting "
           "bucketCredentialsFilePath or bucketCredentialsSource";
}
