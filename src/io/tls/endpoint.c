// endpoint.c - an endpoint's life cycle, the reloading of its files, and what it reports.
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "io/tls/tls_int.h"

#define FAILURES_LOGGED_PER_SECOND 20U

static char *text_dup(const char *text)
{
    return ox_strdup(text ? text : "");
}

static struct tls_input input_of(const struct ox_tls_source *source)
{
    struct tls_input input = {.password = text_dup(source->password)};
    if (source->path && *source->path)
        input.path = ox_strdup(source->path);
    else if (source->data)
        ox_str_add(&input.bytes, source->data, source->len);
    input.present = input.path || source->data;
    return input;
}

static void bytes_erase(struct ox_str *bytes)
{
    if (bytes->data)
        OPENSSL_cleanse(bytes->data, bytes->len);
    ox_str_fini(bytes);
}

// Reads all files, or none. Sets *changed if one differs from what was read before.
static bool recipe_read(struct tls_recipe *recipe, bool *changed, struct ox_str *why)
{
    struct ox_str fresh[TLS_PARTS] = {0};
    bool good = true;
    for (size_t i = 0; good && i < TLS_PARTS; i++)
        good = !recipe->inputs[i].path || ox_tls_read_file(recipe->inputs[i].path, &fresh[i], why) == OX_OK;
    for (size_t i = 0; i < TLS_PARTS; i++) {
        struct ox_str *kept = &recipe->inputs[i].bytes;
        if (good && recipe->inputs[i].path) {
            *changed |= kept->len != fresh[i].len || memcmp(ox_str_get(kept), ox_str_get(&fresh[i]), kept->len) != 0;
            bytes_erase(kept);
            *kept = fresh[i];
        } else {
            bytes_erase(&fresh[i]);
        }
    }
    return good;
}

static void endpoint_use(struct ox_tls *tls, SSL_CTX *give_context)
{
    SSL_CTX_free(tls->context);
    tls->context = give_context;
    const X509 *own = SSL_CTX_get0_certificate(give_context);
    const char *path = tls->recipe.inputs[TLS_CERTIFICATE].path;
    struct tm end;
    if (!own || ASN1_TIME_to_tm(X509_get0_notAfter(own), &end) != 1)
        return;
    tls->expiry.value = timegm(&end);
    if (X509_cmp_current_time(X509_get0_notAfter(own)) < 0)
        ox_warn(tls->net.loop->log, "tls.certificate.expired", "file=" OX_LOG_Q, path ? path : "");
}

// ---- reloading

static void reload_run(struct ox_job *job)
{
    struct ox_tls *tls = CONTAINER_OF(job, struct ox_tls, reload);
    bool changed = tls->reload_error.len > 0; // unusable files are reported until they are repaired
    ox_str_fini(&tls->reload_error);
    if (recipe_read(&tls->recipe, &changed, &tls->reload_error) && changed)
        tls->reloaded = tls_context_new(&tls->recipe, &tls->reload_error);
}

static void reload_done(struct ox_op *op)
{
    struct ox_tls *tls = CONTAINER_OF(op, struct ox_tls, reload.op);
    if (tls->reloaded) {
        endpoint_use(tls, tls->reloaded);
        tls->reloads++;
        ox_info(op->loop->log, "tls.reloaded", "side=%s expires=%lld", tls->recipe.server ? "server" : "client",
                (long long)tls->expiry.value);
    } else if (tls->reload_error.len) {
        ox_warn(op->loop->log, "tls.reload.failed", "reason=" OX_LOG_Q " hint=" OX_LOG_Q, tls->reload_error.data,
                "the previous certificates stay in use");
    }
    tls->reloaded = NULL;
    if (tls->reload_again)
        ox_tls_reload(tls);
    tls_unref(tls);
}

void ox_tls_reload(struct ox_tls *tls)
{
    if (!tls)
        return;
    tls->reload_again = ox_op_pending(&tls->reload.op);
    if (tls->reload_again)
        return;
    tls->refs++;
    ox_job_submit(tls->net.loop, &tls->reload);
}

unsigned ox_tls_reloads(const struct ox_tls *tls)
{
    return tls->reloads;
}

static void reload_due(struct ox_timer *timer)
{
    struct ox_tls *tls = CONTAINER_OF(timer, struct ox_tls, refresh);
    ox_timer_start(timer, tls->refresh_ns);
    ox_tls_reload(tls);
}

// ---- life cycle

enum ox_err ox_tls_new(struct ox_net *net, const struct ox_tls_config *config, struct ox_str *why, struct ox_tls **ret)
{
    struct ox_tls *tls = ox_malloc(sizeof *tls);
    *tls = (struct ox_tls){.net = {&tls_net_body, net->loop}, .inner = net, .refs = 1, .refresh_ns = config->refresh_ns};
    tls->recipe = (struct tls_recipe){
        .inputs = {input_of(&config->trust), input_of(&config->certificate), input_of(&config->key)},
        .server = config->server,
        .allow_untrusted = config->allow_untrusted,
        .skip_hostname = config->skip_hostname,
        .require_certificate = config->require_certificate,
        .protocols = text_dup(config->protocols),
        .ciphers = text_dup(config->ciphers),
    };
    bool changed = false;
    SSL_CTX *context = recipe_read(&tls->recipe, &changed, why) ? tls_context_new(&tls->recipe, why) : NULL;
    if (!context) {
        tls_unref(tls);
        return OX_E_INVALID;
    }
    endpoint_use(tls, context);
    tls->transport = tls_transport_new();
    tls->reload = (struct ox_job){.run = reload_run, .lane = OX_LANE_TLS};
    ox_op_init(&tls->reload.op, net->loop, reload_done, "tls.reload");
    ox_timer_init(&tls->refresh, net->loop, reload_due);
    if (tls->refresh_ns)
        ox_timer_start(&tls->refresh, tls->refresh_ns);
    *ret = tls;
    return OX_OK;
}

void tls_unref(struct ox_tls *tls)
{
    if (--tls->refs > 0)
        return;
    for (size_t i = 0; i < TLS_PARTS; i++) {
        ox_free(tls->recipe.inputs[i].path);
        ox_free(tls->recipe.inputs[i].password);
        bytes_erase(&tls->recipe.inputs[i].bytes);
    }
    ox_str_fini(&tls->reload_error);
    ox_free(tls->recipe.protocols);
    ox_free(tls->recipe.ciphers);
    SSL_CTX_free(tls->context);
    ox_free(tls->spare_input);
    BIO_meth_free(tls->transport);
    ox_free(tls);
}

void ox_tls_free(struct ox_tls *tls)
{
    if (!tls)
        return;
    ox_tls_unregister_metrics(tls);
    ox_timer_stop(&tls->refresh);
    tls->reload_again = false;
    tls_unref(tls);
}

struct ox_net *ox_tls_net(struct ox_tls *tls)
{
    return &tls->net;
}

// ---- reports

void ox_tls_register_metrics(struct ox_tls *tls, struct ox_metrics *registry, const char *endpoint)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str escaped = {0};
    ox_metric_escape(&escaped, endpoint);
    OX_CLEANUP(ox_free_ptr)
    char *labels = ox_asprintf("endpoint=\"%s\"", ox_str_get(&escaped));
    int64_t expiry_s = tls->expiry.value;
    ox_metric_init(&tls->handshakes, registry, OX_METRIC_COUNTER, "oxbow_tls_handshakes_total",
                   "TLS handshakes that succeeded.", labels);
    ox_metric_init(&tls->failures, registry, OX_METRIC_COUNTER, "oxbow_tls_failures_total",
                   "Connections that ended with a TLS error.", labels);
    ox_metric_init(&tls->expiry, registry, OX_METRIC_GAUGE, "oxbow_tls_certificate_expiry_timestamp_seconds",
                   "When the certificate in use expires; 0 without a certificate.", labels);
    tls->expiry.value = expiry_s;
    tls->has_metrics = true;
}

void ox_tls_unregister_metrics(struct ox_tls *tls)
{
    if (!tls || !tls->has_metrics)
        return;
    ox_metric_fini(&tls->handshakes);
    ox_metric_fini(&tls->failures);
    ox_metric_fini(&tls->expiry);
    tls->has_metrics = false;
}

int64_t ox_tls_expiry_s(const struct ox_tls *tls)
{
    return tls ? tls->expiry.value : 0;
}

void tls_report(struct ox_tls *tls, const char *peer, const char *reason)
{
    uint64_t second = ox_now_ns(tls->net.loop) / OX_SEC;
    (void)snprintf(tls->failure, sizeof tls->failure, "%s", reason);
    tls->failures.value++;
    tls->logged = second == tls->logged_second ? tls->logged + 1 : 1;
    tls->logged_second = second;
    if (tls->logged > FAILURES_LOGGED_PER_SECOND)
        return;
    OX_CLEANUP(ox_str_fini)
    struct ox_str quoted = {0};
    ox_log_quote(&quoted, reason);
    ox_warn(tls->net.loop->log, "tls.failed", "%s=%s reason=%s", tls->recipe.server ? "client" : "server", peer, quoted.data);
}

const char *ox_tls_failure(const struct ox_tls *tls)
{
    return tls->failure;
}
