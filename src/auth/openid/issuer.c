// issuer.c - fetches an issuer's keys at the start, when they are old, after a failure, and for an unknown key id.
#include "auth/openid/issuer.h"

#include <string.h>

#include "auth/openid/discovery.h"

#define DOCUMENT_BYTES_MAX (256U << 10) // it is parsed on the loop
#define ASKED_GAP_NS OX_SEC             // between a fetch and the next one that a login asks for
#define RETRY_FIRST_NS (2 * OX_SEC)
#define RETRY_MAX_NS (60 * OX_SEC)
#define ISSUER_OF(s) CONTAINER_OF(s, struct issuer, seq)

// ---- logins that wait

static void wait_unlink(struct ox_key_wait *wait)
{
    if (ox_link_linked(&wait->link))
        ox_list_remove(wait->list, &wait->link);
}

void ox_key_wait_stop(struct ox_key_wait *wait)
{
    wait_unlink(wait);
    ox_timer_stop(&wait->timer);
    ox_free(wait->key_id);
    wait->key_id = NULL;
}

static void wait_over(struct ox_timer *timer)
{
    struct ox_key_wait *wait = CONTAINER_OF(timer, struct ox_key_wait, timer);
    ox_key_wait_stop(wait);
    wait->done(wait);
}

// Without any keys, the pause does not apply: logins should work as soon as the issuer is back.
static uint64_t issuer_asked_ns(const struct issuer *i)
{
    return OX_MIN(i->due_ns, OX_MAX(i->asked_ns, i->keys.count ? i->quiet_ns : 0));
}

static bool issuer_may_be_asked(const struct issuer *i)
{
    return issuer_asked_ns(i) <= ox_now_ns(i->seq.loop) + ASKED_GAP_NS;
}

bool issuer_await(struct issuer *i, struct ox_key_wait *wait, const char *key_id)
{
    OX_ASSERT(!ox_key_wait_pending(wait));
    if (!i->fetching && !issuer_may_be_asked(i))
        return false;
    *wait = (struct ox_key_wait){.done = wait->done, .list = &i->waits, .key_id = ox_strdup(key_id), .joined = i->fetching};
    ox_list_push_back(&i->waits, &wait->link);
    ox_timer_init(&wait->timer, i->seq.loop, wait_over);
    ox_timer_start(&wait->timer, OX_KEY_WAIT_NS);
    ox_seq_wake(&i->seq, OX_OK);
    return true;
}

// A fetch that finds a wanted key was caused by the issuer and not by a stranger, so no pause follows it. A login that
// joined the fetch may have a key that is newer than the answer, and stays for the next one.
static void issuer_release_waits(struct issuer *i)
{
    bool found = false;
    OX_LIST_EACH_OF(&i->waits, struct ox_key_wait, link, wait)
        found |= ox_jwks_find(&i->keys, wait->key_id, NULL) != NULL;
    if (i->for_miss && !found && i->keys.count)
        i->quiet_ns = ox_now_ns(i->seq.loop) + i->config->miss_ns;
    bool again = !i->backoff.failures && issuer_may_be_asked(i);
    OX_LIST_EACH_OF(&i->waits, struct ox_key_wait, link, wait) {
        if (!again || !wait->joined || ox_jwks_find(&i->keys, wait->key_id, NULL)) {
            wait_unlink(wait);
            ox_timer_start(&wait->timer, 0);
        }
        wait->joined = false;
    }
}

// ---- fetching

static ox_step issuer_rest(struct ox_seq *s);

static ox_step issuer_fetched(struct issuer *i, uint64_t pause_ns)
{
    uint64_t now_ns = ox_now_ns(i->seq.loop);
    ox_str_fini(&i->fetch.body);
    i->fetching = false;
    i->due_ns = now_ns + pause_ns;
    i->asked_ns = now_ns + ASKED_GAP_NS;
    issuer_release_waits(i);
    return OX_GOTO(&i->seq, issuer_rest);
}

static ox_step issuer_failed(struct issuer *i, const char *why)
{
    struct ox_str line = {0};
    ox_log_quote(&line, why);
    if (!i->closed)
        ox_warn(i->seq.loop->log, "auth.openid.fetch_failed", "url=" OX_LOG_Q " reason=%s cached_keys=%zu",
                i->fetch_url, line.data, i->keys.count);
    ox_str_fini(&line);
    i->failures.value++;
    return issuer_fetched(i, ox_backoff_next(&i->backoff, i->seq.loop, RETRY_FIRST_NS, RETRY_MAX_NS));
}

static void issuer_get(struct issuer *i, char *give_url)
{
    ox_free(i->fetch_url);
    i->fetch.url = i->fetch_url = give_url;
    ox_str_fini(&i->fetch.body);
    ox_seq_bind(&i->seq, &i->fetch.op, "auth.openid.fetch");
    i->config->fetch(&i->fetch);
}

// The new set replaces the old one, so a key that the issuer has withdrawn is no longer accepted.
static ox_step issuer_read_keys(struct ox_seq *s)
{
    struct issuer *i = ISSUER_OF(s);
    struct ox_jwks keys = {0};
    const char *why = s->err ? i->fetch.why : ox_jwks_init(&keys, ox_str_get(&i->fetch.body), i->fetch.body.len);
    if (why)
        return issuer_failed(i, why);
    size_t added = 0;
    for (size_t k = 0; k < keys.count; k++)
        added += !ox_jwks_find(&i->keys, keys.keys[k].id, NULL);
    if (added || keys.count != i->keys.count || i->backoff.failures)
        ox_info(s->loop->log, "auth.openid.keys", "issuer=" OX_LOG_Q " keys=%zu new=%zu", i->url, keys.count, added);
    ox_jwks_fini(&i->keys);
    i->keys = keys;
    if (i->backoff.failures) // the pause after a failed fetch only spares an issuer that is down
        i->quiet_ns = 0;
    i->backoff = (struct ox_backoff){0};
    i->key_count.value = (int64_t)keys.count;
    i->fetched.value = (int64_t)(ox_wall_ms(s->loop) / 1000);
    i->expires.value = i->fetched.value + (int64_t)(i->config->expiry_ns / OX_SEC);
    i->successes.value++;
    ox_timer_start(&i->expiry, i->config->expiry_ns);
    return issuer_fetched(i, OX_MIN(i->config->refresh_ns, i->config->expiry_ns / 4 * 3));
}

static ox_step issuer_read_discovery(struct ox_seq *s)
{
    struct issuer *i = ISSUER_OF(s);
    if (s->err || i->closed)
        return issuer_failed(i, i->fetch.why);
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    char *url = discovery_dup_keys_url(i->url, ox_str_get(&i->fetch.body), i->fetch.body.len, &why);
    if (!url)
        return issuer_failed(i, why.data);
    issuer_get(i, url);
    return OX_WAIT(s, issuer_read_keys);
}

static ox_step issuer_rest(struct ox_seq *s)
{
    struct issuer *i = ISSUER_OF(s);
    if (i->closed)
        return OX_FINISH(s, OX_OK);
    uint64_t now_ns = ox_now_ns(s->loop);
    uint64_t next_ns = ox_list_empty(&i->waits) ? i->due_ns : issuer_asked_ns(i);
    if (now_ns < next_ns)
        return OX_SLEEP(s, next_ns - now_ns, issuer_rest);
    i->fetching = true;
    i->for_miss = now_ns < i->due_ns && i->keys.count;
    issuer_get(i, discovery_dup_url(i->url));
    return OX_WAIT(s, issuer_read_discovery);
}

static void issuer_expire(struct ox_timer *timer)
{
    struct issuer *i = CONTAINER_OF(timer, struct issuer, expiry);
    ox_warn(timer->loop->log, "auth.openid.keys_expired", "issuer=" OX_LOG_Q " hint=" OX_LOG_Q, i->url,
            "no fetch has succeeded for openIDCacheExpirationSeconds; its tokens are refused until one does");
    ox_jwks_fini(&i->keys);
    i->key_count.value = 0;
}

// ---- life cycle

static void issuer_register_metrics(struct issuer *i, struct ox_metrics *m)
{
    struct ox_str labels = {0};
    ox_str_adds(&labels, "issuer=\"");
    ox_metric_escape(&labels, i->url);
    ox_str_adds(&labels, "\"");
    ox_metric_init(&i->key_count, m, OX_METRIC_GAUGE, "oxbow_openid_keys",
                   "Cached keys of the issuer; with 0, its tokens are refused.", labels.data);
    ox_metric_init(&i->fetched, m, OX_METRIC_GAUGE, "oxbow_openid_keys_fetched_timestamp_seconds",
                   "When the issuer's keys were last fetched; 0 if never.", labels.data);
    ox_metric_init(&i->expires, m, OX_METRIC_GAUGE, "oxbow_openid_keys_expiry_timestamp_seconds",
                   "When the issuer's keys are dropped unless a fetch succeeds; 0 if never fetched.", labels.data);
    ox_metric_init(&i->successes, m, OX_METRIC_COUNTER, "oxbow_openid_fetches_total",
                   "Fetches of the issuer's keys that succeeded.", labels.data);
    ox_metric_init(&i->failures, m, OX_METRIC_COUNTER, "oxbow_openid_fetch_failures_total",
                   "Fetches of the issuer's keys that failed.", labels.data);
    ox_str_fini(&labels);
}

static void issuer_ended(struct ox_seq *s, enum ox_err err)
{
    struct issuer *i = ISSUER_OF(s);
    ox_timer_stop(&i->expiry);
    ox_jwks_fini(&i->keys);
    ox_free(i->fetch_url);
    ox_metric_fini(&i->key_count);
    ox_metric_fini(&i->fetched);
    ox_metric_fini(&i->expires);
    ox_metric_fini(&i->successes);
    ox_metric_fini(&i->failures);
    ox_op_finish(i->closed, err);
}

void issuer_open(struct issuer *i, struct ox_loop *loop, struct ox_metrics *metrics, const char *url,
                 const struct ox_openid_config *config)
{
    i->url = url;
    i->config = config;
    i->fetch = (struct ox_fetch){.trust = config->trust,
                                 .connect_ns = config->connect_ns,
                                 .answer_ns = config->answer_ns,
                                 .bytes_max = DOCUMENT_BYTES_MAX};
    ox_list_init(&i->waits);
    ox_timer_init(&i->expiry, loop, issuer_expire);
    issuer_register_metrics(i, metrics);
    ox_seq_start(&i->seq, loop, "auth.openid", issuer_rest, issuer_ended);
}

void issuer_close(struct issuer *i, struct ox_op *op)
{
    OX_ASSERT(ox_list_empty(&i->waits));
    ox_op_begin(op);
    i->closed = op;
    ox_op_cancel(&i->fetch.op);
    ox_seq_wake(&i->seq, OX_OK);
}
