// source.c - the source's address, login and certificates, from the properties that Confluent's clients use.
#include <string.h>

#include "base/mem.h"
#include "base/text.h"
#include "client/kafka/properties.h"
#include "io/disk/whole_file.h"
#include "oxbowctl/registry/import.h"

#define SOURCE_FILE_BYTES_MAX (1U << 20)
#define PREFIX "schema.registry."

// In a file that also configures a Kafka client, ssl.* without the prefix is meant for Kafka's brokers.
static const char *source_find(const struct import_source *s, const char *key, const char *otherwise)
{
    const char *value = ox_kv_find(&s->properties, key);
    if (!value && !(ox_starts_with(key, PREFIX "ssl.") && ox_kv_find(&s->properties, "bootstrap.servers")))
        value = ox_kv_find(&s->properties, ox_skip_prefix(key, PREFIX));
    return value && *value ? value : otherwise;
}

static int source_read_properties(struct import_source *s, const struct ctl *ctl)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0}, why = {0};
    const char *path = ctl_text(ctl, "--config-file");
    int failure = path ? ox_whole_file_read(path, SOURCE_FILE_BYTES_MAX, &text) : 0;
    if (failure || (path && ox_kafka_secrets_parse(ox_str_get(&text), text.len, OX_LATIN1, &s->properties, &why) != OX_OK))
        return ctl_fail("cannot read the file that --config-file names: %s", failure ? strerror(failure) : why.data);
    OX_JSON_EACH(ctl_value(ctl, "--config"), item) {
        const char *pair = ox_skip_prefix(json_string_value(item), PREFIX), *equals = strchr(pair, '=');
        if (!equals)
            return ctl_misuse(ctl, "--config needs KEY=VALUE");
        OX_CLEANUP(ox_free_ptr)
        char *key = ox_asprintf(PREFIX "%.*s", (int)(equals - pair), pair);
        ox_kv_set(&s->properties, key, equals + 1);
    }
    return CTL_DONE;
}

// A login in the URL becomes a property, so that no message can show it.
static int source_read_url(struct import_source *s, const struct ctl *ctl)
{
    const char *url = ctl_text(ctl, "URL"), *at = strrchr(url, '@');
    const char *rest = ox_skip_prefix(url, ox_starts_with(url, "https") ? "https://" : "http://"), *host = at ? at + 1 : rest;
    OX_CLEANUP(ox_str_fini)
    struct ox_str login = {0}, bare = {0};
    if (rest == url || strpbrk(host, ",?# ") || (at && ox_percent_decode(&login, rest, (size_t)(at - rest)) != OX_OK))
        return ctl_misuse(ctl, "URL must be one address, such as https://HOST:8081");
    if (login.len)
        ox_kv_set(&s->properties, PREFIX "basic.auth.user.info", login.data);
    ox_str_addf(&bare, "%.*s%s", (int)(rest - url), url, host);
    ox_kv_set(&s->properties, PREFIX "url", bare.data);
    return CTL_DONE;
}

static int source_set_login(struct import_source *s)
{
    const char *basic = source_find(s, PREFIX "basic.auth.user.info", NULL),
               *token = source_find(s, PREFIX "bearer.auth.token", NULL);
    const char *colon = basic ? strchr(basic, ':') : NULL;
    if (!basic && !token)
        return CTL_DONE;
    if (basic && (token || !colon))
        return ctl_fail("the source's login must be either basic.auth.user.info, with a colon after the user, or "
                        "bearer.auth.token");
    json_auto_t *login = basic ? json_pack("{s:s%, s:s}", "userId", basic, (size_t)(colon - basic), "password", colon + 1)
                               : json_pack("{s:s}", "token", token);
    if (!login)
        return ctl_fail("the source's login is not UTF-8 text");
    OX_CLEANUP(ox_str_fini)
    struct ox_str parameters = {0}, why = {0};
    ox_json_append(&parameters, login, 0);
    if (!ox_credentials_parse(&s->connection.credentials, basic ? "basic" : "token", parameters.data, &why))
        return ctl_fail("the source's login: %s", why.data);
    return CTL_DONE;
}

// Each file has one name in Java's client and another in Python's.
static struct ox_tls_config source_tls(const struct import_source *s, const char *authorities)
{
    const char *trust = source_find(s, PREFIX "ssl.truststore.location", source_find(s, PREFIX "ssl.ca.location", NULL));
    const char *key_password = source_find(s, PREFIX "ssl.key.password", NULL);
    return (struct ox_tls_config){.trust.path = authorities ? authorities : trust,
                                  .trust.password = source_find(s, PREFIX "ssl.truststore.password", NULL),
                                  .certificate.path = source_find(s, PREFIX "ssl.keystore.location",
                                                                  source_find(s, PREFIX "ssl.certificate.location", NULL)),
                                  .certificate.password = source_find(s, PREFIX "ssl.keystore.password", key_password),
                                  .key.path = source_find(s, PREFIX "ssl.key.location", NULL),
                                  .key.password = key_password};
}

int import_source_init(struct import_source *s, const struct ctl *ctl)
{
    int status = source_read_properties(s, ctl);
    if (status == CTL_DONE)
        status = source_read_url(s, ctl);
    s->connection.tls = source_tls(s, ctl_text(ctl, "--source-ca"));
    s->ctl =
        (struct ctl){.url = source_find(s, PREFIX "url", NULL), .timeout_ms = ctl->timeout_ms, .connection = &s->connection};
    return status == CTL_DONE ? source_set_login(s) : status;
}

void import_source_fini(struct import_source *s)
{
    ox_client_options_fini(&s->connection);
    ox_kv_fini(&s->properties);
}
