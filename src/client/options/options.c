// options.c - merges the command line, the environment and client.conf.
#include "client/options/options.h"

#include <stdlib.h>
#include <string.h>

#include "base/encoding/properties.h"
#include "base/mem.h"
#include "client/client.h"
#include "io/disk/whole_file.h"

#define FILE_BYTES_MAX (4u << 20)

const struct ox_client_option ox_client_option_table[] = {
    {"--client-conf", "FILE", "read URLs and the options below from Pulsar's client.conf", "clientConf", ""},
    {"--token", "TOKEN", "log in with this token (default: OXBOWCTL_TOKEN)", "authParams", ""},
    {"--token-file", "FILE", "log in with the token in this file", "authParams", "file:"},
    {"--auth-plugin", "CLASS", "log in with a Pulsar plugin: its class, or token, basic or tls", "authPlugin", ""},
    {"--auth-params", "TEXT", "the parameters of that plugin", "authParams", ""},
    {"--tls-trust-cert-path", "FILE", "trust these authorities instead of the system's", "tlsTrustCertsFilePath", ""},
    {"--tls-cert-file", "FILE", "present this client certificate", "tlsCertificateFilePath", ""},
    {"--tls-key-file", "FILE", "the key of that certificate", "tlsKeyFilePath", ""},
    {"--tls-allow-insecure", NULL, "accept any broker certificate", "tlsAllowInsecureConnection", "true"},
    {"--tls-enable-hostname-verification", NULL, "check the host name in the broker's certificate (default)",
     "tlsEnableHostnameVerification", "true"},
    {"--tls-skip-hostname-verification", NULL, "accept a trusted certificate for any host name",
     "tlsEnableHostnameVerification", "false"},
    {0},
};

const struct ox_client_option *ox_client_option_find(const char *name, size_t len)
{
    for (const struct ox_client_option *option = ox_client_option_table; option->name; option++)
        if (strlen(option->name) == len && strncmp(option->name, name, len) == 0)
            return option;
    return NULL;
}

void ox_client_options_print(FILE *to)
{
    for (const struct ox_client_option *option = ox_client_option_table; option->name; option++) {
        OX_CLEANUP(ox_free_ptr)
        char *usage = ox_asprintf("%s %s", option->name, option->value ? option->value : "");
        (void)fprintf(to, "  %-35s %s\n", usage, option->help);
    }
}

void ox_client_options_set(struct ox_client_options *o, const struct ox_client_option *option, const char *value)
{
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_asprintf("%s%s", option->prefix, value);
    ox_kv_set(&o->values, option->key, text);
    if (strncmp(option->name, "--token", strlen("--token")) == 0)
        ox_kv_set(&o->values, "authPlugin", "token");
}

// An empty value counts as absent, because Pulsar's stock file lists every key.
static const char *options_get(const struct ox_client_options *o, const char *key, const char *otherwise)
{
    const char *value = ox_kv_find(&o->values, key);
    return value && *value ? value : otherwise;
}

static bool options_is(const struct ox_client_options *o, const char *key, const char *word)
{
    return strcasecmp(options_get(o, key, ""), word) == 0;
}

// Takes a group of keys from the file, unless the first of them is set already. Returns how many the file has.
static size_t options_inherit(struct ox_client_options *o, const struct ox_kv *file, const char *const *keys)
{
    bool overridden = options_get(o, keys[0], NULL) != NULL;
    size_t found = 0;
    for (; *keys; keys++) {
        const char *value = ox_kv_find(file, *keys);
        found += value != NULL;
        if (value && !overridden && !options_get(o, *keys, NULL))
            ox_kv_set(&o->values, *keys, value);
    }
    return found;
}

static bool options_read(struct ox_client_options *o, const char *path, struct ox_str *why)
{
    static const char *const groups[][5] = {
        {"webServiceUrl", "serviceUrl", "brokerServiceUrl", "useKeyStoreTls"},
        {"authPlugin", "authParams"},
        {"tlsTrustCertsFilePath", "tlsTrustStorePath", "tlsTrustStorePassword"},
        {"tlsCertificateFilePath", "tlsKeyFilePath", "tlsKeyStorePath", "tlsKeyStorePassword"},
        {"tlsAllowInsecureConnection"},
        {"tlsEnableHostnameVerification"},
    };
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0}, fault = {0};
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv file = {0};
    if (!ox_text_file_read(path, FILE_BYTES_MAX, OX_UTF8, &text, &fault)) {
        ox_str_addf(why, "cannot read %s: %s", path, fault.data);
        return false;
    }
    int bad_line = 0;
    for (struct ox_properties line = {.text = ox_str_get(&text)}; ox_properties_next(&line);) {
        if (line.value)
            ox_kv_set(&file, line.key, *line.literal == '{' ? line.literal : line.value); // JSON has its own escapes
        else if (!bad_line)
            bad_line = line.number;
    }
    size_t found = 0;
    for (size_t i = 0; i < OX_COUNT(groups); i++)
        found += options_inherit(o, &file, groups[i]);
    if (bad_line)
        ox_str_addf(why, "%s: line %d is not KEY=VALUE", path, bad_line);
    else if (!found)
        ox_str_addf(why, "%s has no client.conf setting, such as webServiceUrl", path);
    else
        return true;
    return false;
}

static struct ox_tls_config options_tls(const struct ox_client_options *o)
{
    struct ox_tls_config tls = {.trust.path = options_get(o, "tlsTrustCertsFilePath", NULL),
                                .certificate.path = options_get(o, "tlsCertificateFilePath", NULL),
                                .key.path = options_get(o, "tlsKeyFilePath", NULL),
                                .allow_untrusted = options_is(o, "tlsAllowInsecureConnection", "true"),
                                .skip_hostname = options_is(o, "tlsEnableHostnameVerification", "false")};
    if (options_is(o, "useKeyStoreTls", "true")) {
        tls.trust.path = options_get(o, "tlsTrustStorePath", tls.trust.path);
        tls.trust.password = options_get(o, "tlsTrustStorePassword", NULL);
        tls.certificate.path = options_get(o, "tlsKeyStorePath", tls.certificate.path);
        tls.certificate.password = options_get(o, "tlsKeyStorePassword", NULL);
    }
    if (o->credentials.certificate) {
        tls.certificate = (struct ox_tls_source){.path = o->credentials.certificate, .password = o->credentials.password};
        tls.key.path = o->credentials.key;
    }
    return tls;
}

bool ox_client_options_load(struct ox_client_options *o, struct ox_str *why)
{
    const char *token = getenv("OXBOWCTL_TOKEN");
    if (token && *token && !options_get(o, "authPlugin", options_get(o, "authParams", NULL)))
        ox_client_options_set(o, ox_client_option_find("--token", strlen("--token")), token);
    const char *path = options_get(o, "clientConf", getenv("OXBOWCTL_CLIENT_CONF"));
    if (path && *path && !options_read(o, path, why))
        return false;
    const char *plugin = options_get(o, "authPlugin", options_get(o, "tlsCertificateFilePath", NULL) ? "tls" : "");
    if (!ox_credentials_parse(&o->credentials, plugin, options_get(o, "authParams", ""), why))
        return false;
    o->tls = options_tls(o);
    o->web_url = options_get(o, "webServiceUrl", options_get(o, "serviceUrl", NULL));
    o->service_url = options_get(o, "brokerServiceUrl", NULL);
    return true;
}

bool ox_client_options_attach(struct ox_client_options *o, struct ox_net *net, const char *service_url, struct ox_str *why)
{
    return !ox_client_url_is_secure(service_url) || ox_tls_new(net, &o->tls, why, &o->credentials.tls) == OX_OK;
}

void ox_client_options_fini(struct ox_client_options *o)
{
    ox_credentials_fini(&o->credentials);
    ox_kv_fini(&o->values);
}
