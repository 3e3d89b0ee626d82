// credentials.c - reads the parameters of Pulsar's authentication plugins.
#include "client/credentials.h"

#include <string.h>

#include "base/encoding/base64.h"
#include "base/encoding/json.h"
#include "base/mem.h"
#include "base/text.h"
#include "io/disk/whole_file.h"
#include "io/tls/tls.h"

#define TOKEN_FILE_BYTES_MAX (4u << 20)
#define PADDING " \t\r\n\"'"

static char *text_dup_trimmed(const char *text, size_t len, const char *padding)
{
    for (; len > 0 && strchr(padding, *text); len--)
        text++;
    while (len > 0 && strchr(padding, text[len - 1]))
        len--;
    return ox_strndup(text, len);
}

// Parameters are a JSON object, or NAME:VALUE,NAME:VALUE. Returns NULL if the name is absent.
static char *parameter_dup(const char *parameters, const char *name)
{
    if (*parameters == '{') {
        json_auto_t *object = json_loads(parameters, 0, NULL);
        const char *value = ox_json_text(object, name);
        return value ? ox_strdup(value) : NULL;
    }
    for (const char *item = parameters; *(item += strspn(item, ", ")); item += strcspn(item, ",")) {
        const char *rest = ox_skip_prefix(item, name);
        if (rest != item && *rest == ':')
            return text_dup_trimmed(rest + 1, strcspn(rest + 1, ","), " ");
    }
    return NULL;
}

// The token goes into an HTTP header, so it must be one word.
static bool token_set(struct ox_credentials *c, const char *text, struct ox_str *why)
{
    text += ox_byte_order_mark_len(text); // also after --token "$(cat FILE)"
    text = ox_skip_prefix(text + strspn(text, PADDING), "Bearer ");
    char *token = text_dup_trimmed(text, strlen(text), PADDING);
    bool valid = *token != 0;
    for (const unsigned char *at = (const unsigned char *)token; *at; at++)
        valid &= *at > ' ' && *at <= '~';
    if (!valid) {
        ox_str_addf(why, "%s %s", c->token_path ? c->token_path : "the token",
                    *token ? "must be a single token of printable ASCII characters" : "is empty");
        ox_free(token);
        return false;
    }
    ox_free(c->data);
    c->data = token;
    return true;
}

void ox_credentials_set_token(struct ox_credentials *c, const char *token)
{
    ox_free(c->data);
    c->data = ox_strdup(token);
}

static bool token_read(struct ox_credentials *c, struct ox_str *why)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0}, fault = {0};
    if (ox_text_file_read(c->token_path, TOKEN_FILE_BYTES_MAX, OX_UTF8, &text, &fault))
        return token_set(c, ox_str_get(&text), why);
    ox_str_addf(why, "cannot read %s: %s", c->token_path, fault.data);
    return false;
}

static bool plugin_token(struct ox_credentials *c, const char *parameters, struct ox_str *why)
{
    OX_CLEANUP(ox_free_ptr)
    char *member = *parameters == '{' ? parameter_dup(parameters, "token") : ox_strdup(parameters);
    const char *value = member ? member : "";
    const char *path = ox_skip_prefix(value, "file:");
    if (path == value)
        return token_set(c, ox_skip_prefix(value, "token:"), why);
    c->token_path = ox_strdup(ox_skip_prefix(path, "//"));
    return token_read(c, why);
}

static bool plugin_basic(struct ox_credentials *c, const char *parameters, struct ox_str *why)
{
    OX_CLEANUP(ox_free_ptr)
    char *user = parameter_dup(parameters, "userId");
    OX_CLEANUP(ox_free_ptr)
    char *password = parameter_dup(parameters, "password");
    if (user && password)
        c->data = ox_asprintf("%s:%s", user, password);
    else
        ox_str_adds(why, "the parameters of AuthenticationBasic are {\"userId\":\"NAME\",\"password\":\"PASSWORD\"}");
    return c->data != NULL;
}

// Without parameters, the certificate is the one in the TLS settings.
static bool plugin_tls(struct ox_credentials *c, const char *parameters, struct ox_str *why)
{
    c->certificate = parameter_dup(parameters, "tlsCertFile");
    c->key = parameter_dup(parameters, "tlsKeyFile");
    bool valid = (c->certificate && c->key) || !*parameters || strcmp(parameters, "{}") == 0;
    if (!valid)
        ox_str_adds(why, "the parameters of AuthenticationTls are tlsCertFile:PATH,tlsKeyFile:PATH");
    return valid;
}

static bool plugin_key_store(struct ox_credentials *c, const char *parameters, struct ox_str *why)
{
    c->certificate = parameter_dup(parameters, "keyStorePath");
    c->password = parameter_dup(parameters, "keyStorePassword");
    if (!c->certificate)
        ox_str_adds(why, "the parameters of AuthenticationKeyStoreTls are keyStorePath:PATH,keyStorePassword:PASSWORD");
    return c->certificate != NULL;
}

bool ox_credentials_parse(struct ox_credentials *c, const char *plugin, const char *parameters, struct ox_str *why)
{
    static const struct {
        const char *name, *method;
        bool (*parse)(struct ox_credentials *c, const char *parameters, struct ox_str *why);
    } plugins[] = {
        {"AuthenticationToken", "token", plugin_token},
        {"AuthenticationBasic", "basic", plugin_basic},
        {"AuthenticationTls", "tls", plugin_tls},
        {"AuthenticationKeyStoreTls", "tls", plugin_key_store},
    };
    const char *name = ox_skip_prefix(plugin, "org.apache.pulsar.client.impl.auth.");
    if ((!*name && !*parameters) || strcmp(name, "AuthenticationDisabled") == 0)
        return true;
    for (size_t i = 0; i < OX_COUNT(plugins); i++) {
        if (strcmp(name, plugins[i].name) == 0 || strcmp(name, plugins[i].method) == 0) {
            c->method = plugins[i].method;
            return plugins[i].parse(c, parameters + strspn(parameters, " "), why);
        }
    }
    ox_str_addf(why,
                "the authentication plugin \"%s\" is not supported; use AuthenticationToken, AuthenticationBasic, "
                "AuthenticationTls or AuthenticationKeyStoreTls",
                plugin);
    return false;
}

// A file that is being replaced may be missing or empty for a moment. The last token then stays.
const char *ox_credentials_data(struct ox_credentials *c)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str ignored = {0};
    if (c && c->token_path)
        (void)token_read(c, &ignored);
    return c && c->data ? c->data : "";
}

char *ox_credentials_dup_header(struct ox_credentials *c)
{
    if (!c || !c->data)
        return NULL;
    if (strcmp(c->method, "token") == 0)
        return ox_asprintf("Authorization: Bearer %s", ox_credentials_data(c));
    struct ox_str header = {0};
    ox_str_adds(&header, "Authorization: Basic ");
    ox_base64_encode(&header, c->data, strlen(c->data));
    return ox_str_take(&header);
}

struct ox_net *ox_credentials_net(const struct ox_credentials *c, struct ox_net *plain)
{
    return ox_credentials_secure(c) ? ox_tls_net(c->tls) : plain;
}

void ox_credentials_fini(struct ox_credentials *c)
{
    ox_tls_free(c->tls);
    ox_free(c->certificate);
    ox_free(c->key);
    ox_free(c->password);
    ox_free(c->data);
    ox_free(c->token_path);
    *c = (struct ox_credentials){0};
}
