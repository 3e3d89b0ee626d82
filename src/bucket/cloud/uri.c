// uri.c - a strict parser. Its errors quote no value, because a misplaced secret could be in any of them.
#include "bucket/cloud/uri.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/sets/search.h"
#include "base/text.h"
#include "bucket/cloud/provider.h"

static const char *const names[PARAMETERS] = {"account", "endpoint",   "region", "addressing",
                                              "profile", "encryption", "kmsKey"};

bool cloud_text_is_made_of(const char *text, const char *characters, size_t len_min, size_t len_max)
{
    size_t len = strspn(text, characters);
    return !text[len] && len >= len_min && len <= len_max;
}

static const char *uri_set_path(struct cloud_uri *uri, const char *name, const char *prefix)
{
    if (!cloud_text_is_made_of(name, LOWER DIGITS "._-", 3, sizeof uri->bucket - 1) || strchr("._-", *name) ||
        strchr("._-", name[strlen(name) - 1]) || strstr(name, ".."))
        return "a bucket's name has 3 to 63 lower-case letters, digits, dots, hyphens and underscores, "
               "and begins and ends with a letter or digit; the server's address belongs in ?endpoint=";
    snprintf(uri->bucket, sizeof uri->bucket, "%s", name);
    if (!*prefix)
        return NULL;
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf("/%s%s", prefix, ox_ends_with(prefix, "/") ? "" : "/");
    if (!cloud_text_is_made_of(path + 1, LOWER UPPER DIGITS "._-/", 1, sizeof uri->prefix - 1) || strstr(path, "//") ||
        strstr(path, "/./") || strstr(path, "/../"))
        return "the prefix may have up to 256 letters, digits and the characters ._-/, and no segment "
               "that is empty, . or ..";
    snprintf(uri->prefix, sizeof uri->prefix, "%s", path + 1);
    return NULL;
}

// The length of the host name or bracketed IPv6 address at the start of the text, or 0.
static size_t host_len(const char *text)
{
    if (*text != '[')
        return strspn(text, LOWER DIGITS "._-");
    size_t len = strspn(text + 1, DIGITS "abcdef:.");
    return len > 0 && text[len + 1] == ']' ? len + 2 : 0;
}

const char *cloud_uri_set_endpoint(struct cloud_uri *uri, char *url)
{
    if (!url)
        return NULL;
    for (char *c = url; *c; c++)
        *c = (char)tolower((unsigned char)*c);
    bool tls = ox_starts_with(url, "https://");
    if (!tls && !ox_starts_with(url, "http://"))
        return "the endpoint must begin with https:// or http://";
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
        return *uri->account ? "the endpoint must be http[s]://HOST[:PORT][/ACCOUNT], without a container or a token"
                             : "the endpoint must be http[s]://HOST[:PORT], without a user or a path";
    host[len] = 0;
    snprintf(uri->endpoint, sizeof uri->endpoint, port == default_port ? "%s" : "%s:%d", url, (int)port);
    snprintf(uri->origin, sizeof uri->origin, "%s", uri->endpoint);
    return NULL;
}

bool cloud_uri_has_host_name(const struct cloud_uri *uri)
{
    const char *host = *uri->endpoint ? strchr(uri->endpoint, '/') + 2 : "provider";
    return *host != '[' && host[strspn(host, DIGITS ".:")];
}

// Decodes one NAME=VALUE into its place among the values.
static bool uri_read_parameter(const struct cloud_provider *provider, char *name, struct ox_str values[PARAMETERS],
                               struct ox_str *why)
{
    char *value = name;
    strsep(&value, "=");
    int index = ox_strings_index((const void *)names, PARAMETERS, name);
    if (index < 0 || !ox_words_have(provider->syntax.parameters, ", ", name, strlen(name))) {
        bool quotable = value && cloud_text_is_made_of(name, LOWER UPPER "_-", 1, 24);
        ox_str_addf(why, "the URI has an unknown parameter%s%s; it takes %s, and credentials come from %s",
                    quotable ? " " : "", quotable ? name : "", provider->syntax.parameters, provider->syntax.credentials);
        return false;
    }
    if (values[index].data || !value || !*value || ox_percent_decode(&values[index], value, strlen(value)) != OX_OK) {
        ox_str_addf(why, "the parameter %s must appear once, with a value in valid percent-encoding", name);
        return false;
    }
    return true;
}

static bool uri_read(char *text, const char *const *environment, struct cloud_uri *uri,
                     struct ox_str values[PARAMETERS], struct ox_str *why)
{
    const struct cloud_provider *provider = uri->provider;
    if (!ox_starts_with(text, provider->syntax.start)) {
        ox_str_addf(why, "a bucket's URI is %s%s", provider->syntax.start, provider->syntax.example);
        return false;
    }
    if (strchr(text, '@')) {
        ox_str_addf(why, "the URI must not contain a user or a password; credentials come from %s",
                    provider->syntax.credentials);
        return false;
    }
    char *query = text + strlen(provider->syntax.start), *prefix = strsep(&query, "?"), *bucket = strsep(&prefix, "/");
    const char *wrong = uri_set_path(uri, bucket, prefix ? prefix : "");
    while (!wrong && query && *query)
        if (!uri_read_parameter(provider, strsep(&query, "&"), values, why))
            return false;
    const char *completed = !wrong && provider->uri_complete ? provider->uri_complete(uri, environment, values) : NULL;
    wrong = wrong ? wrong : provider->uri_set(uri, values);
    const char *profile = ox_str_get(&values[PARAMETER_PROFILE]);
    if (!wrong && !cloud_text_is_made_of(profile, LOWER UPPER DIGITS "._-", 0, sizeof uri->profile - 1))
        wrong = "the profile may have up to 63 letters, digits and the characters ._-";
    snprintf(uri->profile, sizeof uri->profile, "%s", profile);
    if (wrong)
        ox_str_addf(why, completed ? "%s (%s)" : "%s", wrong, completed);
    return !wrong;
}

enum ox_err cloud_uri_parse(const struct cloud_provider *provider, const char *text, const char *const *environment,
                            struct cloud_uri *uri, struct ox_str *why)
{
    OX_CLEANUP(ox_free_ptr)
    char *copy = ox_strdup(text);
    struct ox_str values[PARAMETERS] = {0};
    *uri = (struct cloud_uri){.provider = provider};
    bool valid = uri_read(copy, environment, uri, values, why);
    for (size_t i = 0; i < PARAMETERS; i++)
        ox_str_fini(&values[i]);
    return valid ? OX_OK : OX_E_INVALID;
}

void cloud_uri_print(const struct cloud_uri *uri, struct ox_str *out)
{
    const char *values[PARAMETERS] = {uri->account, uri->endpoint,   uri->region, uri->addressing,
                                      uri->profile, uri->encryption, uri->kms_key};
    ox_str_addf(out, "%s%s/%s", uri->provider->syntax.start, uri->bucket, uri->prefix);
    ox_str_truncate(out, out->len - 1);
    for (size_t i = 0, printed = 0; i < PARAMETERS; i++)
        if (values[i] && *values[i])
            ox_str_addf(out, "%c%s=%s%s", printed++ ? '&' : '?', names[i], values[i],
                        i == PARAMETER_ENDPOINT ? uri->root : "");
}
