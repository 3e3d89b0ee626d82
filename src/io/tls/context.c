// context.c - builds an OpenSSL context from a configuration.
#include <string.h>

#include "base/text.h"
#include "io/tls/tls_int.h"

#define SEPARATORS ", "
#define DEFAULT_SUITES_1_3 "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"
#define DEFAULT_SUITES_1_2 "ECDHE+AESGCM+AES128:ECDHE+AESGCM:ECDHE+CHACHA20"

struct versions {
    bool v1_2, v1_3;
};

const char *tls_error_take(void)
{
    const char *reason = ERR_reason_error_string(ERR_peek_error());
    ERR_clear_error();
    return reason ? reason : "unknown error";
}

// Older versions may be listed, as they are in many existing configurations, but they stay off.
static struct versions context_versions(const char *list)
{
    struct versions on = {!*list, !*list};
    for (struct ox_word w = {.at = list}; ox_word_next(&w, SEPARATORS);) {
        if (ox_word_is_nocase(w, "TLSv1.2"))
            on.v1_2 = true;
        else if (ox_word_is_nocase(w, "TLSv1.3"))
            on.v1_3 = true;
        else if (!ox_word_is_nocase(w, "TLSv1") && !ox_word_is_nocase(w, "TLSv1.1"))
            return (struct versions){0};
    }
    return on;
}

// Enables the listed suites that OpenSSL has, and returns the versions for which there is one.
static struct versions context_ciphers(SSL_CTX *context, const char *list)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str v1_2 = {0};
    OX_CLEANUP(ox_str_fini)
    struct ox_str v1_3 = {0};
    OX_CLEANUP(ox_free_ptr)
    char *copy = ox_strdup(list);
    char *rest = NULL;
    for (const char *name = strtok_r(copy, SEPARATORS, &rest); name; name = strtok_r(NULL, SEPARATORS, &rest)) {
        const char *own = strchr(name, '_') ? OPENSSL_cipher_name(name) : name;
        struct ox_str *suites = strncmp(own, "TLS_", 4) == 0 ? &v1_3 : &v1_2;
        if (strcmp(own, "(NONE)") != 0)
            ox_str_addf(suites, "%s%s", suites->len ? ":" : "", own);
    }
    if (!*list) {
        ox_str_adds(&v1_2, DEFAULT_SUITES_1_2);
        ox_str_adds(&v1_3, DEFAULT_SUITES_1_3);
    }
    ox_str_adds(&v1_2, ":!aNULL:!eNULL");
    struct versions on = {.v1_2 = SSL_CTX_set_cipher_list(context, v1_2.data) == 1};
    on.v1_3 = v1_3.len && SSL_CTX_set_ciphersuites(context, v1_3.data) == 1;
    ERR_clear_error();
    return on;
}

static bool context_algorithms(SSL_CTX *context, const struct tls_recipe *recipe, struct ox_str *why)
{
    struct versions listed = context_versions(recipe->protocols);
    struct versions usable = context_ciphers(context, recipe->ciphers);
    struct versions on = {listed.v1_2 && usable.v1_2, listed.v1_3 && usable.v1_3};
    if (!listed.v1_2 && !listed.v1_3)
        ox_str_addf(why, "the protocols \"%s\" are not a list of TLSv1.2 and TLSv1.3", recipe->protocols);
    else if (!on.v1_2 && !on.v1_3)
        ox_str_addf(why, "none of the ciphers \"%s\" is available for the enabled TLS versions", recipe->ciphers);
    SSL_CTX_set_min_proto_version(context, on.v1_2 ? TLS1_2_VERSION : TLS1_3_VERSION);
    SSL_CTX_set_max_proto_version(context, on.v1_3 ? TLS1_3_VERSION : TLS1_2_VERSION);
    return on.v1_2 || on.v1_3;
}

static const struct tls_input *context_input(const struct tls_recipe *recipe, enum tls_part part)
{
    return &recipe->inputs[part == TLS_KEY && !recipe->inputs[part].present ? TLS_CERTIFICATE : part];
}

static const char *context_input_name(const struct tls_recipe *recipe, enum tls_part part)
{
    static const char *const names[TLS_PARTS] = {"the trust store", "the certificate", "the key"};
    const char *path = context_input(recipe, part)->path;
    return path ? path : names[part];
}

static bool context_parse(const struct tls_recipe *recipe, enum tls_part part, struct tls_material *m, struct ox_str *why)
{
    const struct tls_input *input = context_input(recipe, part);
    const char *fault = tls_material_parse(m, &input->bytes, input->password, part == TLS_KEY);
    if (fault)
        ox_str_addf(why, "%s %s", context_input_name(recipe, part), fault);
    return !fault;
}

static bool context_identity(SSL_CTX *context, const struct tls_recipe *recipe, struct ox_str *why)
{
    OX_CLEANUP(tls_material_fini)
    struct tls_material chain = {0};
    OX_CLEANUP(tls_material_fini)
    struct tls_material secret = {0};
    if (!recipe->inputs[TLS_CERTIFICATE].present) {
        bool needed = recipe->server || recipe->inputs[TLS_KEY].present;
        if (needed)
            ox_str_adds(why, "no certificate is configured");
        return !needed;
    }
    if (!context_parse(recipe, TLS_CERTIFICATE, &chain, why) || !context_parse(recipe, TLS_KEY, &secret, why))
        return false;
    X509 *own = sk_X509_shift(chain.certificates);
    bool used = SSL_CTX_use_cert_and_key(context, own, secret.key, chain.certificates, 1) == 1;
    X509_free(own);
    if (!used)
        ox_str_addf(why, "%s cannot be used with %s: %s", context_input_name(recipe, TLS_CERTIFICATE),
                    context_input_name(recipe, TLS_KEY), tls_error_take());
    return used;
}

// The verdict is still recorded, so that an untrusted certificate never yields a peer name.
static int context_tolerate(X509_STORE_CTX *store, void *unused)
{
    (void)unused;
    if (X509_verify_cert(store) != 1)
        X509_STORE_CTX_set_error(store, X509_V_ERR_CERT_UNTRUSTED);
    ERR_clear_error();
    return 1;
}

static bool context_trust(SSL_CTX *context, const struct tls_recipe *recipe, struct ox_str *why)
{
    OX_CLEANUP(tls_material_fini)
    struct tls_material trusted = {0};
    bool present = recipe->inputs[TLS_TRUST].present;
    if (present && !context_parse(recipe, TLS_TRUST, &trusted, why))
        return false;
    X509_STORE *store = SSL_CTX_get_cert_store(context);
    X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN); // as in Java, a trusted certificate need not be a root
    for (int i = 0; i < sk_X509_num(trusted.certificates); i++)
        X509_STORE_add_cert(store, sk_X509_value(trusted.certificates, i));
    if (!present && !recipe->server && !recipe->allow_untrusted)
        SSL_CTX_set_default_verify_paths(context);
    if (recipe->require_certificate)
        SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    else if (present || !recipe->server)
        SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    if (recipe->allow_untrusted)
        SSL_CTX_set_cert_verify_callback(context, context_tolerate, NULL);
    return true;
}

SSL_CTX *tls_context_new(const struct tls_recipe *recipe, struct ox_str *why)
{
    ERR_clear_error();
    SSL_CTX *context = SSL_CTX_new(recipe->server ? TLS_server_method() : TLS_client_method());
    if (!context) {
        ox_str_addf(why, "OpenSSL cannot be initialised: %s", tls_error_take());
        return NULL;
    }
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET | SSL_OP_CIPHER_SERVER_PREFERENCE);
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_num_tickets(context, 0);
    SSL_CTX_set_dh_auto(context, 1);
    if (context_algorithms(context, recipe, why) && context_identity(context, recipe, why) &&
        context_trust(context, recipe, why))
        return context;
    SSL_CTX_free(context);
    return NULL;
}
