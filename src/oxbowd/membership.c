// membership.c - joins the cluster in ZooKeeper, registers the broker, and notices when the registration ends.
#include "oxbowd/membership.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/version.h"
#include "metastore/settle.h"
#include "oxbowd/metadata_copy.h"

#define BROKERS_PATH "/loadbalance/brokers"
#define CLUSTERS_PATH "/admin/clusters"
#define LOCK_PATH "/oxbow/broker" // ephemeral; its value is the holder's id
#define EXPIRY_POLL_NS (200 * OX_MS)
#define EXPIRY_SLACK_NS (10 * OX_SEC) // a server rounds timeouts up to its ticks

static ox_step open_connect(struct ox_seq *s);
static ox_step open_connected(struct ox_seq *s);
static ox_step open_clusters_listed(struct ox_seq *s);
static ox_step open_topics_listed(struct ox_seq *s);
static ox_step open_brokers(struct ox_seq *s);
static ox_step open_brokers_listed(struct ox_seq *s);

static struct membership *membership_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct membership, seq);
}

static void membership_forget_names(struct membership *m)
{
    ox_meta_names_free(m->children.names, m->children.count);
    m->children.names = NULL;
    m->children.count = 0;
}

static ox_step membership_list(struct membership *m, const char *path, ox_step_fn then)
{
    membership_forget_names(m);
    ox_seq_bind(&m->seq, &m->children.op, "membership.list");
    ox_meta_children(m->meta, &m->children, path);
    return ox_seq_goto(&m->seq, then, path, OX_STEP_WAIT);
}

// Returns the first listed name that differs from `name`, or NULL.
static const char *membership_find_other(const struct membership *m, const char *name)
{
    for (size_t i = 0; i < m->children.count; i++)
        if (strcmp(m->children.names[i], name) != 0)
            return m->children.names[i];
    return NULL;
}

static ox_step membership_refuse(struct membership *m, const char *other)
{
    ox_str_addf(m->trouble,
                "the broker %s is live at %s, and Oxbow cannot share a cluster with another broker; stop that one "
                "first (if it has crashed, wait for its ZooKeeper session to time out), or choose another chroot",
                other, m->config->metadataStoreUrl);
    return OX_FINISH(&m->seq, OX_E_CONFLICT);
}

static void membership_done(struct ox_seq *s, enum ox_err err)
{
    struct membership *m = membership_of(s);
    if (err != OX_OK && m->trouble->len == 0)
        ox_str_addf(m->trouble, "cannot join the cluster at %s: %s", m->config->metadataStoreUrl, ox_err_text(err));
    ox_op_finish(m->op, err);
}

static void membership_run(struct membership *m, struct ox_op *op, ox_step_fn first)
{
    ox_op_begin(op);
    m->op = op;
    ox_seq_start(&m->seq, m->net->loop, "membership", first, membership_done);
}

// ---- opening

static ox_step open_lock_directory(struct ox_seq *s)
{
    struct membership *m = membership_of(s);
    enum ox_err err = session_file_open(&m->file, m->data_dir, m->config->metadataStoreUrl);
    if (err == OX_OK)
        return OX_GOTO(s, open_connect);
    ox_str_addf(m->trouble, "%s: %s; %schoose another directory with --data DIR", m->file.path, ox_err_text(err),
                err == OX_E_LOCKED ? "stop the oxbowd that runs on this directory, or " : "");
    return OX_FINISH(s, err);
}

static ox_step open_connect(struct ox_seq *s)
{
    struct membership *m = membership_of(s);
    struct ox_meta_zk_config config = {.url = m->config->metadataStoreUrl,
                                       .session_timeout_ms = (uint32_t)m->config->metadataStoreSessionTimeoutMillis,
                                       .packet_bytes_max = (uint32_t)m->config->metadataStoreMaxPacketBytes,
                                       .create_chroot = true,
                                       .resume = m->file.record.session,
                                       .why = m->trouble};
    ox_seq_bind(s, &m->step, "membership.connect");
    ox_meta_zk_open(s->loop, &m->step, &config, &m->meta);
    return OX_WAIT(s, open_connected);
}

// Closing the predecessor's session removes all its ephemeral nodes, and none of its writes can arrive afterwards.
static ox_step open_end_old_session(struct ox_seq *s)
{
    struct membership *m = membership_of(s);
    ox_info(s->loop->log, "oxbowd.session.ending", "hint=" OX_LOG_Q, "the previous process left its session open");
    m->file.record.session.id = 0;
    ox_seq_bind(s, &m->step, "membership.end_old_session");
    ox_meta_close(m->meta, &m->step);
    m->meta = NULL;
    return OX_WAIT(s, open_connect);
}

static ox_step open_copy_checked(struct ox_seq *s)
{
    struct membership *m = membership_of(s);
    if (s->err == OX_E_NOT_FOUND)
        return membership_list(m, CLUSTERS_PATH, open_clusters_listed);
    if (s->err == OX_OK)
        ox_str_addf(m->trouble, "%s holds an unfinished copy; run --copy-metadata-to again", m->config->metadataStoreUrl);
    return OX_FINISH(s, s->err == OX_OK ? OX_E_CONFLICT : s->err);
}

static ox_step open_connected(struct ox_seq *s)
{
    struct membership *m = membership_of(s);
    if (s->err != OX_OK) {
        ox_str_adds(m->trouble, "; check metadataStoreUrl");
        return OX_FINISH(s, s->err);
    }
    if (m->meta->session_id == m->file.record.session.id)
        return OX_GOTO(s, open_end_old_session);
    m->file.record.session = ox_meta_zk_session(m->meta);
    session_file_save(&m->file, s->loop->log);
    return membership_list(m, METADATA_COPY_UNFINISHED, open_copy_checked);
}

// Rates and replication are stored per cluster name, so under another name those policies would not apply.
static ox_step open_clusters_listed(struct ox_seq *s)
{
    struct membership *m = membership_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    for (size_t i = 0; i < m->children.count; i++)
        if (strcmp(m->children.names[i], m->config->clusterName) == 0)
            return OX_GOTO(s, open_brokers);
    const char *cluster = membership_find_other(m, "global");
    if (!cluster)
        return membership_list(m, "/managed-ledgers", open_topics_listed);
    ox_str_addf(m->trouble, "%s has no cluster \"%s\", but it has \"%s\"; set clusterName, or choose another chroot",
                m->config->metadataStoreUrl, m->config->clusterName, cluster);
    return OX_FINISH(s, OX_E_CONFLICT);
}

// Initialising beside existing topics would put them under default policies, which retain nothing.
static ox_step open_topics_listed(struct ox_seq *s)
{
    struct membership *m = membership_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    m->empty = m->children.count == 0 && !m->file.record.rejoining;
    if (m->empty)
        return OX_GOTO(s, open_brokers);
    if (m->children.count > 0)
        ox_str_addf(m->trouble,
                    "%s holds topics but no cluster; if Pulsar used a separate configuration store, copy its /admin "
                    "tree here, because Oxbow uses only one store",
                    m->config->metadataStoreUrl);
    else
        ox_str_addf(m->trouble,
                    "%s lost its content while the broker ran; restore ZooKeeper's data, or delete %s to start a "
                    "new, empty cluster",
                    m->config->metadataStoreUrl, m->file.path);
    return OX_FINISH(s, OX_E_CONFLICT);
}

static ox_step open_brokers(struct ox_seq *s)
{
    struct membership *m = membership_of(s);
    return m->canceled ? OX_FINISH(s, OX_E_CANCELED) : membership_list(m, BROKERS_PATH, open_brokers_listed);
}

static bool open_port_is_free(const struct membership *m)
{
    struct ox_listener *listener;
    if (ox_net_listen(m->net, m->config->bindAddress, (uint16_t)m->config->webServicePort, &listener) != OX_OK)
        return false;
    ox_net_unlisten(listener);
    return true;
}

// A registration under this broker's own address, with nobody listening there, is probably left from a crash. Only its
// expiry proves that, since brokers on two machines can be given the same advertised address.
static ox_step open_brokers_listed(struct ox_seq *s)
{
    struct membership *m = membership_of(s);
    if (m->children.count == 0)
        return OX_FINISH(s, s->err == OX_E_NOT_FOUND ? OX_OK : s->err);
    const char *other = membership_find_other(m, m->broker_id);
    uint64_t now_ns = ox_now_ns(s->loop);
    if (!other && !m->wait_until_ns && open_port_is_free(m)) {
        m->wait_until_ns = now_ns + (uint64_t)m->config->metadataStoreSessionTimeoutMillis * OX_MS + EXPIRY_SLACK_NS;
        ox_warn(s->loop->log, "oxbowd.registration.waiting", "broker=%s hint=" OX_LOG_Q, m->broker_id,
                "this address is still registered; waiting for that ZooKeeper session to time out");
    }
    if (other || now_ns >= m->wait_until_ns)
        return membership_refuse(m, other ? other : m->broker_id);
    ox_timer_start(&m->pause, EXPIRY_POLL_NS);
    return OX_WAIT(s, open_brokers);
}

static void open_pause_over(struct ox_timer *timer)
{
    ox_seq_resume(&CONTAINER_OF(timer, struct membership, pause)->seq, OX_OK);
}

void membership_open(struct membership *m, struct ox_op *op)
{
    ox_timer_init(&m->pause, m->net->loop, open_pause_over);
    membership_run(m, op, open_lock_directory);
}

// ---- watching

static void watch_lose(struct membership *m, const char *reason, const char *broker)
{
    ox_error(m->net->loop->log, "oxbowd.registration.lost", "reason=\"%s%s\" hint=" OX_LOG_Q, reason, broker,
             "the broker stops serving until it has registered again");
    m->file.record.rejoining |= m->watch.meta != NULL; // it had registered
    session_file_save(&m->file, m->net->loop->log);
    m->lost(m);
}

static void watch_session(struct ox_meta_listener *listener, enum ox_meta_session state)
{
    if (state == OX_META_EXPIRED)
        watch_lose(CONTAINER_OF(listener, struct membership, listener), "the ZooKeeper session has expired", "");
}

static void watch_fired(struct ox_meta_watch *watch, enum ox_meta_event event);

// A read that fails is repeated when the watch fires after the reconnection.
static void watch_listed(struct ox_op *op)
{
    struct membership *m = CONTAINER_OF(op, struct membership, children.op);
    const char *other = membership_find_other(m, m->broker_id);
    if (!m->watch.meta) // the store has been closed
        return;
    if (other)
        watch_lose(m, "another broker has registered: ", other);
    else if (m->children.count == 0 && (op->err == OX_OK || op->err == OX_E_NOT_FOUND))
        watch_lose(m, "the registration was deleted", "");
    else if (m->check_again)
        watch_fired(&m->watch, OX_META_CHILDREN_CHANGED);
}

static void watch_fired(struct ox_meta_watch *watch, enum ox_meta_event event)
{
    (void)event;
    struct membership *m = CONTAINER_OF(watch, struct membership, watch);
    m->check_again = ox_op_pending(&m->children.op);
    if (m->check_again)
        return;
    membership_forget_names(m);
    ox_op_init(&m->children.op, m->net->loop, watch_listed, "membership.check");
    ox_meta_children(m->meta, &m->children, BROKERS_PATH);
}

// ---- claiming

static ox_step claim_write(struct ox_seq *s);

static ox_step claim_holder_read(struct ox_seq *s)
{
    struct membership *m = membership_of(s);
    if (s->err != OX_OK)
        return s->err == OX_E_NOT_FOUND ? OX_GOTO(s, claim_write) : OX_FINISH(s, s->err);
    OX_CLEANUP(ox_free_ptr)
    char *holder = ox_strndup(m->get.value.len ? (const char *)m->get.value.data : "", m->get.value.len);
    ox_buf_unref(&m->get.value);
    return membership_refuse(m, holder);
}

static ox_step claim_written(struct ox_seq *s)
{
    struct membership *m = membership_of(s);
    if (s->err == OX_OK)
        ox_free(m->put.path);
    if (s->err != OX_E_BAD_VERSION)
        return OX_FINISH(s, s->err);
    ox_seq_bind(s, &m->get.op, "membership.holder");
    ox_meta_get(m->meta, &m->get, LOCK_PATH);
    return OX_WAIT(s, claim_holder_read);
}

static ox_step claim_write(struct ox_seq *s)
{
    struct membership *m = membership_of(s);
    if (m->meta->session == OX_META_EXPIRED || m->meta->session_id != m->file.record.session.id)
        return OX_FINISH(s, OX_E_SESSION_EXPIRED); // what start-up has read so far may be out of date
    ox_seq_bind(s, &m->put.op, "membership.claim");
    ox_meta_put_settled(m->meta, &m->put, LOCK_PATH, ox_buf_static(m->broker_id, strlen(m->broker_id)), OX_META_ABSENT,
                        OX_META_EPHEMERAL);
    return OX_WAIT(s, claim_written);
}

void membership_claim(struct membership *m, struct ox_op *op)
{
    m->listener.session = watch_session;
    ox_meta_listen(m->meta, &m->listener);
    membership_run(m, op, claim_write);
}

// ---- registering

// Pulsar does not know the lock node, so one of its brokers may have registered since the first check.
static ox_step register_listed(struct ox_seq *s)
{
    struct membership *m = membership_of(s);
    const char *other = membership_find_other(m, m->broker_id);
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err);
    if (other)
        return membership_refuse(m, other);
    ox_info(s->loop->log, "oxbowd.registered", "broker=%s cluster=%s url=%s hint=" OX_LOG_Q, m->broker_id,
            m->config->clusterName, m->config->metadataStoreUrl,
            m->empty ? "initialising the empty metadata store, with the namespace public/default"
                     : "joined the existing cluster");
    m->file.record.rejoining = false;
    session_file_save(&m->file, s->loop->log);
    m->watch.fired = watch_fired;
    ox_meta_watch(m->meta, &m->watch, BROKERS_PATH);
    watch_fired(&m->watch, OX_META_CHILDREN_CHANGED);
    return OX_FINISH(s, OX_OK);
}

static ox_step register_written(struct ox_seq *s)
{
    struct membership *m = membership_of(s);
    if (s->err != OX_OK)
        return s->err == OX_E_BAD_VERSION ? membership_refuse(m, m->broker_id) : OX_FINISH(s, s->err);
    ox_free(m->put.path);
    return membership_list(m, BROKERS_PATH, register_listed);
}

static ox_step register_write(struct ox_seq *s)
{
    struct membership *m = membership_of(s);
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf(BROKERS_PATH "/%s", m->broker_id);
    ox_seq_bind(s, &m->put.op, "membership.register");
    ox_meta_put_settled(m->meta, &m->put, path, m->registration, OX_META_ABSENT, OX_META_EPHEMERAL);
    return OX_WAIT(s, register_written);
}

// The value is Pulsar's LocalBrokerData. Pulsar assigns no bundles to a broker with a foreign load manager.
void membership_register(struct membership *m, struct ox_op *op, const char *service_url, const char *web_url)
{
    json_t *data = json_pack("{s:b, s:b, s:{}, s:{}}", "persistentTopicsEnabled", 1, "nonPersistentTopicsEnabled", 1,
                             "protocols", "advertisedListeners");
    json_object_set_new(data, "webServiceUrl", json_string(web_url));
    json_object_set_new(data, "pulsarServiceUrl", json_string(service_url));
    json_object_set_new(data, "brokerVersionString", json_string("Oxbow " OX_VERSION));
    json_object_set_new(data, "startTimestamp", json_integer((json_int_t)ox_wall_ms(m->net->loop)));
    json_object_set_new(data, "loadManagerClassName", json_string("oxbow"));
    json_object_set_new(data, "loadReportType", json_string("LocalBrokerData"));
    char *text = json_dumps(data, JSON_COMPACT);
    OX_ASSERT(text);
    m->registration = ox_buf_copy(text, strlen(text));
    free(text);
    json_decref(data);
    membership_run(m, op, register_write);
}

void membership_fini(struct membership *m)
{
    membership_forget_names(m);
    ox_buf_unref(&m->registration);
    session_file_close(&m->file);
}
