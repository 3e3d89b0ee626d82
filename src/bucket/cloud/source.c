// source.c - what the providers' sources of credentials have in common.
#include "bucket/cloud/source.h"

#include <string.h>
#include <strings.h>

#include "base/encoding/json.h"
#include "base/encoding/properties.h"
#include "base/text.h"
#include "bucket/cloud/document.h"
#include "bucket/cloud/provider.h"

const char *cloud_text_or(const char *text, const char *fallback)
{
    return text && *text ? text : fallback;
}

const char *cloud_variable(const char *const *environment, const char *names)
{
    for (struct ox_word name = {.at = names}; ox_word_next(&name, " ");)
        for (const char *const *entry = environment; entry && *entry; entry++)
            if (strncmp(*entry, name.at, name.len) == 0 && (*entry)[name.len] == '=' && (*entry)[name.len + 1])
                return *entry + name.len + 1;
    return NULL;
}

bool cloud_variable_is_true(const char *const *environment, const char *name)
{
    return strcasecmp(cloud_text_or(cloud_variable(environment, name), ""), "true") == 0;
}

bool cloud_is_header_value(const char *text, size_t len)
{
    for (size_t i = 0; i < len; i++)
        if (text[i] < ' ' || text[i] > '~')
            return false;
    return len > 0;
}

void cloud_form_add(struct ox_str *form, const char *name, const char *value)
{
    ox_str_addf(form, "%s%s=", form->len ? "&" : "", name);
    ox_percent_encode(form, value);
}

bool cloud_key_is_usable(const struct ox_str *key)
{
    return cloud_is_header_value(key->data, key->len) && *key->data != ' ' && key->data[key->len - 1] != ' ';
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

bool cloud_url_is_private(const char *url)
{
    return ox_starts_with(url, "http://") ? host_is_local(url + strlen("http://")) : ox_starts_with(url, "https://");
}

// Unlike a signature, a bearer token lets the server act as the broker. A URI from the admin API must not give it away.
const char *cloud_check_bearer(const struct cloud_uri *uri, const char *const *domains)
{
    while (*domains && !ox_ends_with(uri->origin, *domains))
        domains++;
    if (*domains ? ox_starts_with(uri->origin, "https://") : host_is_local(strchr(uri->origin, '/') + 2))
        return NULL;
    return "a bearer token needs an endpoint with https:// in the provider's own domain, or one on this machine";
}

const char *cloud_source_select_file(const struct ox_s3_options *options, struct cloud_source *source, ox_step_fn obtain)
{
    const char *path =
        cloud_text_or(options->credentials_file, cloud_variable(options->environment, "AWS_SHARED_CREDENTIALS_FILE"));
    const char *profile = cloud_text_or(source->uri.profile, cloud_variable(options->environment, "AWS_PROFILE"));
    if (!path)
        return "a file or profile needs the setting bucketCredentialsFilePath, or AWS_SHARED_CREDENTIALS_FILE";
    source->kind = (struct cloud_source_kind){"the credentials file", obtain};
    ox_str_adds(&source->file, path);
    ox_str_adds(&source->profile, cloud_text_or(profile, "default"));
    return NULL;
}

enum ox_err cloud_source_select(const struct ox_s3_options *options, const struct cloud_uri *uri,
                                struct cloud_source *source, struct cloud_keys *keys, struct ox_str *why)
{
    source->uri = *uri;
    const char *wrong = uri->provider->select(options, source, keys);
    if (wrong)
        ox_str_addf(why, "the broker has no credentials for %s%s: %s", *uri->bucket ? "the bucket " : "AWS",
                    uri->bucket, wrong);
    return wrong ? OX_E_BUCKET_MISCONFIGURED : OX_OK;
}

void cloud_source_fini(struct cloud_source *source)
{
    ox_str_fini(&source->file);
    ox_str_fini(&source->profile);
    ox_str_fini(&source->url);
    ox_str_fini(&source->form);
    ox_str_fini(&source->authorization);
}

void cloud_keys_fini(struct cloud_keys *keys)
{
    ox_str_fini(&keys->id);
    ox_str_fini(&keys->secret);
    ox_str_fini(&keys->token);
    keys->expires_ms = 0;
}

// ---- formats

void cloud_section_find(const char *file, const char *profile, const char *wanted, struct ox_str *out)
{
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_strdup(file);
    bool inside = false;
    for (char *rest = text; rest;) {
        char *value = ox_properties_trim(strsep(&rest, "\n"));
        if (*value == '[') {
            value++;
            inside = strcmp(ox_properties_trim(strsep(&value, "]")), profile) == 0;
            continue;
        }
        const char *name = ox_properties_trim(strsep(&value, "="));
        if (inside && value && strcasecmp(name, wanted) == 0) {
            ox_str_fini(out);
            ox_str_adds(out, ox_properties_unquote(value));
        }
    }
}

// The members are those of RFC 6749, or of Google's generateAccessToken.
bool cloud_source_parse_token(struct ox_buf document, uint64_t now_ms, struct cloud_keys *keys)
{
    json_t *json = ox_json_parse(document);
    ox_str_adds(&keys->token, ox_json_text_or(json, "access_token", ox_json_text_or(json, "accessToken", "")));
    json_int_t seconds = ox_json_int_or(json, "expires_in", -1);
    if (seconds >= 0 && seconds <= INT32_MAX)
        keys->expires_ms = now_ms + (uint64_t)seconds * 1000;
    const char *end = ox_json_text(json, "expireTime");
    bool valid = !end || cloud_time_parse(end, &keys->expires_ms);
    json_decref(json);
    return valid && cloud_key_is_usable(&keys->token);
}

void cloud_source_parse_refusal(struct ox_buf document, struct ox_str *code)
{
    cloud_xml_find(document, "/Error/Code", code);
    json_t *json = ox_json_parse(document);
    json_int_t number = json_integer_value(json_array_get(json_object_get(json, "error_codes"), 0));
    if (number > 0)
        ox_str_addf(code, "AADSTS%lld", number);
    else
        ox_str_adds(code, ox_json_text_or(json, "error", ox_json_text_or(json_object_get(json, "error"), "status", "")));
    json_decref(json);
}
