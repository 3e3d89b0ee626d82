// remote.c - turns a cluster's record and the broker's client settings into a client, with Pulsar's precedence.
#include "replication/remote.h"

#include <string.h>

#include "base/mem.h"
#include "base/text.h"

#define REMOTE_BYTES (UINT64_C(32) << 20)

// ---- reading a record

static const char *record_text(const json_t *record, const char *name)
{
    const char *text = ox_json_text(record, name);
    return text && *text ? text : NULL;
}

static bool record_wants_tls(const struct ox_replication_config *config, const json_t *record)
{
    const char *url = record_text(record, "brokerServiceUrl");
    if (config->use_tls || ox_json_true(record, "brokerClientTlsEnabled"))
        return true;
    return url ? ox_client_url_is_secure(url) : record_text(record, "brokerServiceUrlTls") != NULL;
}

// The one of two members that has this scheme, or NULL.
static const char *record_url(const json_t *record, const char *tls_name, const char *name, const char *scheme)
{
    const char *urls[] = {record_text(record, tls_name), record_text(record, name)};
    for (size_t i = 0; i < OX_COUNT(urls); i++)
        if (urls[i] && ox_starts_with(urls[i], scheme))
            return urls[i];
    return NULL;
}

// Replaces those of the broker's TLS settings that the record has.
static void record_apply_tls(const json_t *record, struct ox_tls_config *tls)
{
    bool stores = ox_json_true(record, "brokerClientTlsEnabledWithKeyStore");
    const char *trust = record_text(record, stores ? "brokerClientTlsTrustStore" : "brokerClientTrustCertsFilePath");
    const char *own = record_text(record, stores ? "brokerClientTlsKeyStore" : "brokerClientCertificateFilePath");
    if (ox_json_true(record, "brokerClientTlsEnabled"))
        tls->allow_untrusted = ox_json_true(record, "tlsAllowInsecureConnection");
    if (trust)
        tls->trust =
            (struct ox_tls_source){.path = trust, .password = record_text(record, "brokerClientTlsTrustStorePassword")};
    if (own) {
        tls->certificate =
            (struct ox_tls_source){.path = own, .password = record_text(record, "brokerClientTlsKeyStorePassword")};
        tls->key = (struct ox_tls_source){.path = stores ? NULL : record_text(record, "brokerClientKeyFilePath")};
    }
}

static bool record_credentials(const struct ox_replication_config *config, const json_t *record,
                               struct ox_credentials *login, struct ox_str *why)
{
    const char *plugin = record_text(record, "authenticationPlugin");
    const char *parameters = plugin ? record_text(record, "authenticationParameters") : config->auth_parameters;
    plugin = plugin ? plugin : config->auth_plugin;
    if (plugin && *plugin && !ox_credentials_parse(login, plugin, parameters ? parameters : "", why))
        return false;
    if (!record_wants_tls(config, record))
        return true;
    struct ox_tls_config tls = config->tls;
    record_apply_tls(record, &tls);
    if (login->certificate) {
        tls.certificate = (struct ox_tls_source){.path = login->certificate, .password = login->password};
        tls.key = (struct ox_tls_source){.path = login->key};
    }
    return ox_tls_new(config->net, &tls, why, &login->tls) == OX_OK;
}

// The URL of the cluster's brokers, or NULL with a sentence in `why`. The caller frees `login` in either case.
static const char *record_read(const struct ox_replication_config *config, const json_t *record,
                               struct ox_credentials *login, struct ox_str *why)
{
    bool secure = record_wants_tls(config, record);
    const char *url = record_url(record, "brokerServiceUrlTls", "brokerServiceUrl", secure ? "pulsar+ssl://" : "pulsar://");
    if (ox_json_true(record, OX_REPLICATION_PAUSED)) {
        ox_str_adds(why,
                    "replication is paused since a restore from a snapshot; `oxbowctl clusters update` resumes it");
        return NULL;
    }
    if (record_text(record, "proxyServiceUrl")) {
        ox_str_adds(why, "routing through an SNI proxy (proxyServiceUrl) is not supported");
        return NULL;
    }
    if (!url || !ox_client_urls_valid(url)) {
        ox_str_addf(why, "%s; set it with `oxbowctl clusters update`",
                    secure ? "TLS is on, but there is no brokerServiceUrlTls of the form pulsar+ssl://HOST:PORT"
                           : "there is no brokerServiceUrl of the form pulsar://HOST:PORT");
        return NULL;
    }
    return record_credentials(config, record, login, why) ? url : NULL;
}

bool remotes_check(const struct remotes *all, const json_t *record, struct ox_str *why)
{
    OX_CLEANUP(ox_credentials_fini)
    struct ox_credentials login = {0};
    return record_read(&all->config, record, &login, why) != NULL;
}

// ---- one remote

static bool remote_open(struct remote *remote, const struct ox_replication_config *config, struct ox_str *why)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str reason = {0};
    struct ox_client_config client = {.net = config->net,
                                      .service_url = record_read(config, remote->record, &remote->credentials, &reason),
                                      .credentials = &remote->credentials,
                                      .listener = record_text(remote->record, "listenerName"),
                                      .replicates = true};
    if (!client.service_url || ox_client_new(&client, &remote->client) != OX_OK) {
        ox_str_addf(why, "the record of the cluster %s cannot be used: %s", remote->name, ox_str_get(&reason));
        ox_credentials_fini(&remote->credentials);
        return false;
    }
    OX_CLEANUP(ox_free_ptr)
    char *endpoint = ox_asprintf("cluster:%s", remote->name);
    if (remote->credentials.tls)
        ox_tls_register_metrics(remote->credentials.tls, remote->shard->metrics, endpoint);
    remote->net = config->net;
    remote->bytes_max = config->remote_bytes ? config->remote_bytes : REMOTE_BYTES;
    remote->url = client.service_url;
    remote->web_url =
        record_url(remote->record, "serviceUrlTls", "serviceUrl", remote->credentials.tls ? "https://" : "http://");
    return true;
}

void remote_explain(const struct remote *remote, const struct ox_client_call *call, struct ox_str *why)
{
    enum ox_err err = call->op.err;
    const char *text = *call->text ? call->text : ox_client_refusal(remote->client, err);
    const char *broker = ox_client_failed_broker(remote->client);
    if (err == OX_E_ACCESS)
        ox_str_addf(why, "authentication or authorization failed in %s", remote->name);
    else if (*call->text && err != OX_E_TIMEOUT)
        ox_str_addf(why, "%s answered", remote->name);
    else
        ox_str_addf(why, "cannot connect to %s at %s", remote->name, *broker ? broker : remote->url);
    ox_str_addf(why, ": %s", *text ? text : ox_err_text(err));
}

static void remote_closed(struct ox_op *op)
{
    struct remote *remote = CONTAINER_OF(op, struct remote, close);
    shard_work_end(remote->shard);
    ox_credentials_fini(&remote->credentials);
    json_decref(remote->record);
    ox_free(remote->name);
    ox_free(remote);
}

void remote_release(struct remote *remote)
{
    if (--remote->refs)
        return;
    OX_ASSERT(!remote->uplinks && !remote->bytes && !remote->is_calling);
    ox_op_init(&remote->close, remote->shard->loop, remote_closed, "replication.remote.close");
    if (remote->client)
        ox_client_close(remote->client, &remote->close);
    else
        ox_op_complete(&remote->close, OX_OK);
}

// ---- all remotes

static struct remote *remotes_find(const struct remotes *all, const char *cluster)
{
    return CONTAINER_OR_NULL(ox_map_find_str(&all->by_name, cluster), struct remote, by_name);
}

struct remote *remotes_acquire(struct remotes *all, const char *cluster, struct ox_str *why)
{
    struct remote *remote = remotes_find(all, cluster);
    if (!remote)
        ox_str_addf(why, "unknown cluster %s: register it with `oxbowctl clusters create`", cluster);
    if (!remote || (!remote->client && !remote_open(remote, &all->config, why)))
        return NULL;
    remote->refs++;
    return remote;
}

static void remotes_add(struct remotes *all, const char *cluster, json_t *record)
{
    struct remote *remote = ox_malloc(sizeof *remote);
    *remote = (struct remote){.shard = all->shard,
                              .describe = all->config.describe,
                              .name = ox_strdup(cluster),
                              .record = json_incref(record),
                              .refs = 1};
    ox_list_init(&remote->starved);
    ox_list_init(&remote->call_waiters);
    ox_map_put_str(&all->by_name, &remote->by_name, remote->name);
    shard_work_begin(all->shard);
}

static void remotes_drop(struct remotes *all, struct remote *remote)
{
    ox_map_remove(&all->by_name, &remote->by_name);
    remote->is_stale = true;
    ox_tls_unregister_metrics(remote->credentials.tls);
    remote_release(remote);
}

static void remotes_record_changed(struct subtree *tree, const char *cluster, const struct ox_meta_get *node)
{
    struct remotes *all = CONTAINER_OF(tree, struct remotes, records);
    struct remote *old = remotes_find(all, cluster);
    json_auto_t *record = node ? ox_json_parse(node->value) : NULL;
    bool is_other = strcmp(cluster, all->shard->config.cluster) != 0 && strcmp(cluster, "global") != 0;
    if (!is_other || (old && json_equal(old->record, record)))
        return;
    if (old)
        remotes_drop(all, old);
    if (node)
        remotes_add(all, cluster, record);
    all->changed(all, cluster);
}

void remotes_start(struct remotes *all)
{
    all->records = (struct subtree){.meta = all->shard->meta,
                                    .path = "/admin/clusters",
                                    .depth = 1,
                                    .changed = remotes_record_changed,
                                    .retry_ns = OX_SEC,
                                    .rotate_ns = OX_FOREVER};
    subtree_sync(&all->records, NULL, "");
}

void remotes_stop(struct remotes *all)
{
    subtree_close(&all->records, NULL);
    OX_MAP_EACH_OF(&all->by_name, struct remote, by_name, remote)
        remotes_drop(all, remote);
}

struct ox_str remote_topic_url(const struct remote *remote, const struct ox_topic_name *name)
{
    OX_CLEANUP(ox_free_ptr)
    char *host = ox_client_url_dup(remote->web_url, remote->failed_calls);
    OX_CLEANUP(ox_free_ptr)
    char *base = ox_topic_name_base(name);
    struct ox_str url = {0};
    ox_str_addf(&url, "%s%sadmin/v2/persistent/%s/", host, ox_ends_with(host, "/") ? "" : "/", name->ns);
    ox_percent_encode(&url, base + strlen(name->full) - strlen(name->local));
    return url;
}
