// login.c - turns credentials into a principal.
#include <stdio.h>
#include <string.h>

#include "auth/auth_int.h"
#include "base/sets/search.h"

void ox_certificate_fini(struct ox_certificate *certificate)
{
    ox_free(certificate->subject);
    ox_free(certificate->user);
}

void ox_principal_fini(struct ox_principal *who)
{
    ox_free(who->role);
    ox_free(who->proxy);
    ox_certificate_fini(&who->certificate);
    ox_certificate_fini(&who->proxy_certificate);
    *who = (struct ox_principal){0};
}

struct ox_names ox_names_of(const struct ox_auth *auth, const char *role, const struct ox_certificate *certificate)
{
    OX_ASSERT(role);
    const char *all[OX_NAMES_MAX] = {certificate->user, certificate->subject, role};
    struct ox_names names = {0};
    for (size_t i = 0; i < OX_NAMES_MAX; i++)
        if (all[i] && !ox_strings_have(names.items, names.count, all[i]))
            names.items[names.count++] = all[i];
    const struct ox_mapping *rules = auth && certificate->subject ? auth->config.certificates : NULL;
    names.own = rules && !ox_mapping_is_default(rules) ? certificate->user != NULL : names.count;
    return names;
}

const char *ox_auth_method_name(enum ox_auth_method method)
{
    static const char *const names[] = {
        [OX_AUTH_ANONYMOUS] = "none",
        [OX_AUTH_TOKEN] = "token",
        [OX_AUTH_BASIC] = "basic",
        [OX_AUTH_CERTIFICATE] = "tls",
    };
    return names[method];
}

enum ox_auth_method ox_auth_method_find(const char *name)
{
    for (enum ox_auth_method method = OX_AUTH_TOKEN; name && method <= OX_AUTH_CERTIFICATE; method++)
        if (strcasecmp(name, ox_auth_method_name(method)) == 0)
            return method;
    return OX_AUTH_ANONYMOUS;
}

bool ox_auth_offers(const struct ox_auth *auth, enum ox_auth_method method)
{
    switch (method) {
    case OX_AUTH_ANONYMOUS: return auth->config.anonymous_role;
    case OX_AUTH_TOKEN: return auth->config.tokens.key.algorithm || auth->config.openid.issuers;
    case OX_AUTH_BASIC: return auth->config.passwords;
    case OX_AUTH_CERTIFICATE: return auth->config.certificates;
    }
    return false;
}

// As in Pulsar, it is enough that one provider accepts a token. The refusal is that of the provider it was meant for.
static const char *login_verify_token(const struct ox_auth *auth, const struct ox_jwt *jwt, struct ox_principal *who)
{
    const struct ox_token_rules *rules = &auth->config.tokens;
    const char *why = NULL;
    if (ox_openid_has_issuer(auth->openid, jwt)) {
        why = ox_openid_verify(auth->openid, jwt, &who->role, &who->expires_ms);
        if (!why)
            return NULL;
    } else if (auth->openid && (!rules->key.algorithm || json_object_get(jwt->claims, "iss"))) {
        why = "the token's issuer is not among openIDAllowedTokenIssuers";
    }
    const char *not_static = ox_jwt_check_signature(jwt, &rules->key);
    if (not_static)
        return why ? why : not_static;
    return ox_token_verify_claims(rules, jwt, ox_wall_ms(auth->loop), &who->role, &who->expires_ms);
}

bool ox_auth_await_key(struct ox_auth *auth, struct ox_key_wait *wait, const void *token, size_t len)
{
    OX_CLEANUP(ox_jwt_fini)
    struct ox_jwt jwt = {0};
    return auth->openid && !ox_jwt_init(&jwt, token, len) && ox_openid_await(auth->openid, wait, &jwt);
}

bool ox_auth_may_retry(const char *why)
{
    return ox_openid_is_outage(why);
}

// A token is left in *jwt.
static const char *login_verify(const struct ox_auth *auth, enum ox_auth_method method, const char *data, size_t len,
                                struct ox_jwt *jwt, struct ox_principal *who)
{
    const struct ox_auth_config *config = &auth->config;
    if (!ox_auth_offers(auth, method))
        return method == OX_AUTH_ANONYMOUS ? "the client sent no credentials"
                                           : "this method is not among the broker's authenticationProviders";
    if (method == OX_AUTH_TOKEN) {
        const char *why = ox_jwt_init(jwt, data, len);
        return why ? why : login_verify_token(auth, jwt, who);
    }
    if (method == OX_AUTH_CERTIFICATE)
        return "the client has no trusted certificate with a common name";
    const char *role = method == OX_AUTH_BASIC ? ox_passwords_check(config->passwords, data, len) : config->anonymous_role;
    who->role = role ? ox_strdup(role) : NULL;
    return role ? NULL : "unknown user or wrong password";
}

const char *ox_auth_login(struct ox_auth *auth, enum ox_auth_method method, const void *data, size_t len,
                          const char *peer, struct ox_principal *ret)
{
    struct ox_principal who = {0};
    OX_CLEANUP(ox_jwt_fini)
    struct ox_jwt jwt = {0};
    const char *why = login_verify(auth, method, data, len, &jwt, &who);
    if (why)
        return audit_login_failed(auth, ox_auth_method_name(method), peer, why, auth->openid ? &jwt : NULL);
    snprintf(who.peer, sizeof who.peer, "%s", peer);
    *ret = who;
    return NULL;
}

struct ox_certificate ox_auth_name_certificate(const struct ox_auth *auth, const char *subject)
{
    if (!subject || !auth || !auth->config.certificates)
        return (struct ox_certificate){0};
    return (struct ox_certificate){ox_strdup(subject), ox_mapping_dup_user(auth->config.certificates, subject)};
}

const char *ox_auth_login_certificate(struct ox_auth *auth, const char *name, const char *subject, const char *peer,
                                      struct ox_principal *ret)
{
    if (!name || !ox_auth_offers(auth, OX_AUTH_CERTIFICATE))
        return ox_auth_login(auth, OX_AUTH_CERTIFICATE, "", 0, peer, ret); // refuses, with the reason
    *ret = (struct ox_principal){.role = ox_strdup(name), .certificate = ox_auth_name_certificate(auth, subject)};
    snprintf(ret->peer, sizeof ret->peer, "%s", peer);
    return NULL;
}

bool ox_auth_has_proxies(const struct ox_auth *auth)
{
    return json_object_size(auth->proxies) > 0;
}

const char *ox_auth_act_for(struct ox_auth *auth, struct ox_principal *who, const char *original)
{
    bool is_proxy = json_object_get(auth->proxies, who->role);
    bool for_another = original && *original && strcmp(original, who->role) != 0;
    if (!auth->config.authorize || (!is_proxy && !for_another))
        return NULL;
    if (!is_proxy)
        return ox_auth_login_failed(auth, "proxy", who->peer, "only proxyRoles may name an original principal");
    if (!for_another || json_object_get(auth->proxies, original))
        return ox_auth_login_failed(auth, "proxy", who->peer, "a proxy must name an original principal that is not a proxy");
    who->proxy = who->role;
    who->proxy_certificate = who->certificate;
    who->role = ox_strdup(original);
    who->certificate = (struct ox_certificate){0};
    return NULL;
}
