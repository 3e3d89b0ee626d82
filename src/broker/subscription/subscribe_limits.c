// subscribe_limits.c - how often a consumer may subscribe: counted by address, name and id, for one period at a time.
#include <string.h>

#include "base/limits.h"
#include "base/mem.h"
#include "broker/format/key_hash.h"
#include "broker/model/internal_topic.h"
#include "broker/subscription/limits.h"
#include "mledger/format/observed.h"

struct subscribe_count {
    uint64_t key;
    int64_t taken;
};

struct subscribe_limits {
    uint64_t since_ms; // the period's start
    size_t count, cap;
    struct subscribe_count *of;
};

static uint64_t subscriber_key(const struct ox_subscribe *o)
{
    const char *peer = o->peer ? o->peer : "", *port = strrchr(peer, ':');
    size_t host = port ? (size_t)(port - peer) : strlen(peer);
    uint64_t high = ox_murmur3(o->name, strlen(o->name), (uint32_t)o->id), low = ox_murmur3(peer, host, (uint32_t)o->id);
    return high << 32 | low;
}

// The count of a key; NULL if too many are counted already.
static struct subscribe_count *limits_count(struct subscribe_limits *l, uint64_t key)
{
    for (size_t i = 0; i < l->count; i++)
        if (l->of[i].key == key)
            return &l->of[i];
    if (l->count == OX_SUBSCRIBERS_COUNTED_MAX)
        return NULL;
    OX_RESERVE(l->of, l->cap, l->count + 1);
    l->of[l->count] = (struct subscribe_count){.key = key};
    return &l->of[l->count++];
}

bool subscribe_rate_allows(const struct ox_subscribe *o)
{
    struct ox_topic *t = o->topic;
    const struct ox_rate_limit *rate = &t->policies.subscribe;
    if (rate->messages <= 0)
        return true;
    if (!t->subscription.subscribe_limits)
        t->subscription.subscribe_limits = ox_malloc(sizeof *t->subscription.subscribe_limits);
    struct subscribe_limits *l = t->subscription.subscribe_limits;
    uint64_t now = ox_now_ns(t->shard->loop) / OX_MS;
    if (now - l->since_ms >= OX_MAX(rate->period_s, 1u) * UINT64_C(1000)) {
        l->since_ms = now;
        l->count = 0;
    }
    struct subscribe_count *c = limits_count(l, subscriber_key(o));
    if (!c)
        ox_log_limit(t->shard->log, "subscribersCounted", OX_SUBSCRIBERS_COUNTED_MAX, "topic=%s", t->name.full);
    return c && !topic_exceeds(t, "subscribeThrottlingRatePerConsumer", (uint64_t)++c->taken, (uint64_t)rate->messages);
}

bool client_name_is_too_long(const struct ox_topic *t, const char *name)
{
    return name && topic_exceeds(t, "clientNameBytes", strlen(name), OX_CLIENT_NAME_BYTES_MAX);
}

const char *subscription_name_refused(const struct ox_topic *t, const char *name, bool durable)
{
    if (!durable || !t->ml)
        return client_name_is_too_long(t, name) ? "the subscription's name is longer than 16384 bytes" : NULL;
    struct ox_str encoded = {0};
    ox_name_encode(&encoded, name);
    bool refused = topic_exceeds(t, "durableNameBytes", encoded.len, OX_NODE_NAME_BYTES_MAX);
    ox_str_fini(&encoded);
    return refused ? "the subscription's name is longer than 4096 bytes when URL-encoded" : NULL;
}

// A subscription would keep the log from being trimmed. A topic that only has the name of a state log can be read.
const char *subscription_topic_refused(const struct ox_topic *t)
{
    if (!ox_topic_name_is_state_log(&t->name) || t->name.partition < 0)
        return NULL;
    bool foreign = t->ml->total_entries && !ox_kv_find(&t->ml->properties, OX_PROPERTY_STATE_LOG);
    return foreign ? NULL : OX_INTERNAL_TEXT("read");
}

const char *ox_subscription_properties_refusal(struct ox_shard *sh, const struct ox_kv *properties)
{
    size_t bytes = 0;
    for (size_t i = 0; i < properties->count; i++) {
        if (ox_cursor_key_is_reserved(properties->pairs[i].key))
            return "subscription properties that start with '_pulsar.' or '#pulsar.internal.' are reserved for the "
                   "broker; use another name";
        bytes += strlen(properties->pairs[i].key) + strlen(properties->pairs[i].value);
    }
    if (bytes <= OX_PROPERTIES_BYTES_MAX)
        return NULL;
    ox_log_limit(sh->log, "subscriptionPropertyBytes", OX_PROPERTIES_BYTES_MAX, "wanted=%zu", bytes);
    return "the properties of a subscription may have at most 256 KiB in all";
}

void topic_limits_free(struct ox_topic *t)
{
    if (t->subscription.subscribe_limits)
        ox_free(t->subscription.subscribe_limits->of);
    ox_free(t->subscription.subscribe_limits);
    ox_free(t->subscription.dispatch_limits);
    t->subscription.subscribe_limits = NULL;
    t->subscription.dispatch_limits = NULL;
}
