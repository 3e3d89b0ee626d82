// hosted.c - looks up the hosts of record logs, and remembers them.
#include "mledger/hosted.h"

#include <string.h>

#include "mledger/format/chain.h"
#include "mledger/pulsar.h"

#define COORDINATOR_HOST_PREFIX "pulsar/system/persistent/transaction_coordinator_assign-partition-"
#define CLOSED_HOSTS_MAX 10000u

struct hosted {
    struct ox_map_node by_log;
    char *log, *host;
};

struct search {
    struct ox_seq seq;
    struct ox_ml_factory *factory;
    char *log;
    char *name;        // "tenant/namespace/TOPIC-SUBSCRIPTION", decoded
    const char *local; // in it: TOPIC
    const char *dash;  // in it: where the topic that is being tried ends
    struct ox_str host;
    struct ox_meta_get get;
};

// ---- what is known

static struct hosted *hosted_find(const struct ox_ml_factory *f, const char *log)
{
    return CONTAINER_OR_NULL(ox_map_find_str(&f->hosts, log), struct hosted, by_log);
}

static void hosted_free(struct ox_ml_factory *f, struct hosted *h)
{
    ox_map_remove(&f->hosts, &h->by_log);
    ox_free(h->log);
    ox_free(h->host);
    ox_free(h);
}

static void hosted_evict(struct ox_ml_factory *f)
{
    OX_MAP_EACH_OF(&f->hosts, struct hosted, by_log, h) {
        if (ox_map_count(&f->hosts) < ox_map_count(&f->open) + CLOSED_HOSTS_MAX)
            return;
        if (!ox_map_find_str(&f->open, h->log))
            hosted_free(f, h);
    }
}

void ml_host_note(struct ox_ml_factory *f, const char *log, const char *host)
{
    struct hosted *h = hosted_find(f, log);
    if (h)
        hosted_free(f, h);
    if (!host)
        return;
    hosted_evict(f);
    h = ox_malloc(sizeof *h);
    *h = (struct hosted){.log = ox_strdup(log), .host = ox_strdup(host)};
    ox_map_put_str(&f->hosts, &h->by_log, h->log);
}

void ml_hosts_fini(struct ox_ml_factory *f)
{
    OX_MAP_EACH_OF(&f->hosts, struct hosted, by_log, h)
        hosted_free(f, h);
}

char *ox_ml_host_dup(const struct ox_ml_factory *f, const char *log)
{
    if (ox_starts_with(log, OX_COORDINATOR_LOG_PREFIX))
        return ox_asprintf(COORDINATOR_HOST_PREFIX "%s", log + strlen(OX_COORDINATOR_LOG_PREFIX));
    const struct hosted *h = hosted_find(f, log);
    return ox_strdup(h ? h->host : log);
}

bool ox_ml_record_is_topic(const struct ox_record *record)
{
    return !ox_record_is_new(record) && !ox_record_find_property(record, OX_PROPERTY_HOST);
}

bool ox_ml_host_needs_finding(const char *log)
{
    return ox_ends_with(log, OX_PENDING_ACK_SUFFIX);
}

// ---- the search

static ox_step search_next(struct ox_seq *s);

// A log that was opened meanwhile knows better.
static ox_step search_end(struct search *q, const char *host, enum ox_err err)
{
    if (!ox_map_find_str(&q->factory->open, q->log) || !hosted_find(q->factory, q->log))
        ml_host_note(q->factory, q->log, host);
    return OX_FINISH(&q->seq, err);
}

static ox_step search_cursor_read(struct ox_seq *s)
{
    struct search *q = CONTAINER_OF(s, struct search, seq);
    if (s->err)
        return s->err == OX_E_NOT_FOUND || s->err == OX_E_INVALID ? OX_GOTO(s, search_next) : OX_FINISH(s, s->err);
    ox_buf_unref(&q->get.value);
    return search_end(q, ox_str_get(&q->host), OX_OK);
}

// A slash before the dash ends a v1 namespace. One after it is part of the subscription's name.
static ox_step search_next(struct ox_seq *s)
{
    struct search *q = CONTAINER_OF(s, struct search, seq);
    q->dash = strchr(q->dash + 1, '-');
    if (!q->dash)
        return search_end(q, NULL, OX_OK);
    const char *slash = memchr(q->local, '/', (size_t)(q->dash - q->local)), *local = slash ? slash + 1 : q->local;
    OX_CLEANUP(ox_free_ptr)
    char *topic = ox_strndup(local, (size_t)(q->dash - local));
    OX_CLEANUP(ox_str_fini)
    struct ox_str cursor = {0};
    ox_name_encode(&cursor, q->dash + 1);
    ox_str_truncate(&q->host, 0);
    ox_str_addf(&q->host, "%.*spersistent/", (int)(local - q->name), q->name);
    ox_name_encode(&q->host, topic);
    ox_seq_bind(s, &q->get.op, "mledger.host.cursor");
    ox_meta_getf(q->factory->meta, &q->get, "/managed-ledgers/%s/%s", ox_str_get(&q->host), ox_str_get(&cursor));
    return OX_WAIT(s, search_cursor_read);
}

static ox_step search_subscriptions(struct search *q)
{
    OX_CLEANUP(ox_free_ptr)
    char *full = ox_ml_topic_dup(q->log);
    const char *name = full ? ox_skip_prefix(full, "persistent://") : NULL;
    if (name == full || strchr(name, '/') == strrchr(name, '/'))
        return search_end(q, NULL, OX_OK);
    q->name = ox_strndup(name, strlen(name) - strlen(OX_PENDING_ACK_SUFFIX));
    q->dash = strchr(strchr(q->name, '/') + 1, '/');
    q->local = q->dash + 1;
    return OX_GOTO(&q->seq, search_next);
}

static ox_step search_record_read(struct ox_seq *s)
{
    struct search *q = CONTAINER_OF(s, struct search, seq);
    if (s->err)
        return s->err == OX_E_NOT_FOUND ? search_end(q, NULL, s->err) : OX_FINISH(s, s->err);
    struct ox_record *record = ox_record_new();
    const char *host = ox_record_decode(record, q->get.value) ? NULL : ox_record_find_property(record, OX_PROPERTY_HOST);
    ox_buf_unref(&q->get.value);
    ox_step step = host ? search_end(q, host, OX_OK) : search_subscriptions(q);
    ox_record_free(record);
    return step;
}

static ox_step search_start(struct ox_seq *s)
{
    struct search *q = CONTAINER_OF(s, struct search, seq);
    ox_seq_bind(s, &q->get.op, "mledger.host.record");
    ox_meta_getf(q->factory->meta, &q->get, "/managed-ledgers/%s", q->log);
    return OX_WAIT(s, search_record_read);
}

static void search_done(struct ox_seq *s)
{
    struct search *q = CONTAINER_OF(s, struct search, seq);
    ox_str_fini(&q->host);
    ox_free(q->name);
    ox_free(q->log);
    ox_free(q);
}

void ox_ml_host_find(struct ox_ml_factory *f, struct ox_op *op, const char *log)
{
    OX_ASSERT(ox_ml_host_needs_finding(log));
    struct search *q = ox_malloc(sizeof *q);
    *q = (struct search){.factory = f, .log = ox_strdup(log)};
    ox_seq_start_op(&q->seq, f->loop, op, "mledger.host", search_start, search_done);
}
