// openid.c - checks and converts the openID settings.
#include "oxbowd/config/openid.h"

#include <string.h>

#include "base/encoding/json.h"
#include "base/encoding/properties.h"
#include "base/text.h"
#include "io/posix/posix.h"
#include "io/tls/tls.h"

// The different members of a comma-separated list.
static json_t *list_new(const char *name, const char *text, struct ox_str *errors)
{
    json_t *list = json_array();
    for (struct ox_word w = {.at = text}; ox_word_next(&w, ",");) {
        OX_CLEANUP(ox_free_ptr)
        char *copy = ox_strndup(w.at, w.len);
        const char *member = ox_properties_trim(copy);
        if (*member && ox_json_index(list, member) < 0)
            json_array_append_new(list, ox_json_string(member));
    }
    if (!json_array_size(list))
        ox_config_complain(errors, "the provider openid needs %s", name);
    return list;
}

static char *trust_dup(const char *path, struct ox_str *errors)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str pem = {0};
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    if (*path && !ox_tls_read_as_pem(&(struct ox_tls_source){.path = path}, false, &pem, &why))
        ox_config_complain(errors, "openIDTokenIssuerTrustCertsFilePath: %s", why.data);
    return *path ? ox_str_take(&pem) : NULL;
}

void settings_openid(const struct ox_config *c, struct ox_openid_config *config, struct ox_str *errors)
{
    *config = (struct ox_openid_config){
        .issuers = list_new("openIDAllowedTokenIssuers", c->openIDAllowedTokenIssuers, errors),
        .audiences = list_new("openIDAllowedAudiences", c->openIDAllowedAudiences, errors),
        .role_claim = *c->openIDRoleClaim ? ox_strdup(c->openIDRoleClaim) : NULL,
        .trust = trust_dup(c->openIDTokenIssuerTrustCertsFilePath, errors),
        .skew_ms = (uint64_t)c->openIDAcceptedTimeLeewaySeconds * 1000,
        .refresh_ns = (uint64_t)c->openIDCacheRefreshAfterWriteSeconds * OX_SEC,
        .expiry_ns = (uint64_t)c->openIDCacheExpirationSeconds * OX_SEC,
        .miss_ns = (uint64_t)c->openIDKeyIdCacheMissRefreshSeconds * OX_SEC,
        .connect_ns = (uint64_t)c->openIDHttpConnectionTimeoutMillis * OX_MS,
        .answer_ns = (uint64_t)c->openIDHttpReadTimeoutMillis * OX_MS,
        .fetch = ox_posix_fetch,
    };
    OX_JSON_EACH(config->issuers, issuer) {
        const char *why = ox_openid_check_issuer(json_string_value(issuer), c->openIDRequireIssuersUseHttps);
        if (why)
            ox_config_complain(errors, "openIDAllowedTokenIssuers: %.200s %s", json_string_value(issuer), why);
    }
    if (json_array_size(config->issuers) > OX_OPENID_ISSUERS_MAX)
        ox_config_complain(errors, "openIDAllowedTokenIssuers: the limit is %u issuers", OX_OPENID_ISSUERS_MAX);
    if (strcmp(c->openIDFallbackDiscoveryMode, "DISABLED") != 0)
        ox_config_complain(errors,
                           "openIDFallbackDiscoveryMode: %s is not supported; set DISABLED, and name every issuer in "
                           "openIDAllowedTokenIssuers",
                           c->openIDFallbackDiscoveryMode);
}

void settings_openid_warn(const struct ox_config *c, const struct ox_auth_config *auth, struct ox_str *warnings)
{
    if (c->openIDCacheSize < (int64_t)json_array_size(auth->openid.issuers))
        ox_config_complain(warnings, "openIDCacheSize has no effect: the keys of all issuers are cached");
    OX_JSON_EACH(auth->openid.issuers, issuer)
        if (!ox_starts_with(json_string_value(issuer), "https://"))
            ox_config_complain(
                warnings, "openIDAllowedTokenIssuers: %s does not use https, so whoever can change its answers can log in as any role",
                json_string_value(issuer));
}
