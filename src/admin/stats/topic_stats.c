// topic_stats.c - the statistics of a topic, its publishers, subscriptions and consumers, under Pulsar's names.
#include <string.h>

#include "admin/stats/stats_int.h"
#include "base/encoding/decimal.h"
#include "broker/compaction/compaction.h"
#include "broker/keys/selector.h"
#include "broker/producer/producer.h"
#include "broker/stats/lag.h"
#include "mledger/cursor_size.h"

// The names of a rate's members in one direction.
struct rate_names {
    const char *messages_per_s, *bytes_per_s, *bytes, *messages;
};
static const struct rate_names names_in = {"msgRateIn", "msgThroughputIn", "bytesInCounter", "msgInCounter"};
static const struct rate_names names_out = {"msgRateOut", "msgThroughputOut", "bytesOutCounter", "msgOutCounter"};

static void put_rate(json_t *object, const struct ox_rate *rate, const struct rate_names *names)
{
    put_real(object, names->messages_per_s, rate->messages_per_s);
    put_real(object, names->bytes_per_s, rate->bytes_per_s);
    put_count(object, names->bytes, rate->bytes);
    put_count(object, names->messages, rate->messages);
}

static json_t *stats_publisher(const struct ox_producer *p)
{
    static const char *const modes[] = {"Shared", "Exclusive", "WaitForExclusive", "ExclusiveWithFencing"};
    json_t *o = json_object();
    put(o, "accessMode", json_string(modes[p->mode]));
    put_count(o, "producerId", p->id);
    put(o, "producerName", json_string(p->name));
    put_peer(o, p->peer);
    put_version(o, p->client_version);
    put_time(o, "connectedSince", p->connected_ms);
    put_real(o, "msgRateIn", p->in.messages_per_s);
    put_real(o, "msgThroughputIn", p->in.bytes_per_s);
    put_real(o, "averageMsgSize", p->in.messages ? (double)p->in.bytes / (double)p->in.messages : 0);
    put_real(o, "chunkedMessageRate", 0);
    put(o, "supportsPartialProducer", json_false());
    put(o, "metadata", admin_kv_json(&p->metadata));
    if (!p->topic->ml)
        put_real(o, "msgDropRate", 0);
    return o;
}

static void put_key_sharing(json_t *o, const struct ox_subscription *s)
{
    bool out_of_order = false;
    const struct ox_selector *selector = ox_subscription_selector(s, &out_of_order);
    put(o, "allowOutOfOrderDelivery", json_boolean(out_of_order));
    if (selector)
        put(o, "keySharedMode", json_string(ox_selector_mode(selector) == OX_KEY_STICKY ? "STICKY" : "AUTO_SPLIT"));
}

// ---- Key_Shared: each consumer's hashes, and those whose entries are still with a former consumer

// Of one consumer, or of a subscription.
struct key_stats {
    struct ox_map_node by_consumer;
    struct ox_str ranges;     // as JSON, up to the start of the last one; empty if there is none
    uint32_t ranges_end;      // the last hash of that range
    json_t *draining;         // NULL: not listed
    uint64_t hashes, entries; // that drain
    bool lists_ranges;
};

// One walk over the hashes fills in all consumers.
struct key_table {
    struct key_stats all;
    struct key_stats *consumers;
    struct ox_map by_consumer; // empty if consumers are not listed
};

static struct key_stats *key_table_find(const struct key_table *table, const struct ox_consumer *c)
{
    return CONTAINER_OR_NULL(ox_map_find_u64(&table->by_consumer, (uintptr_t)c), struct key_stats, by_consumer);
}

static void add_range(void *ctx, const struct ox_consumer *c, uint32_t from, uint32_t to)
{
    struct key_stats *keys = key_table_find(ctx, c);
    bool is_first = keys->ranges.len == 0;
    if (is_first || keys->ranges_end + 1 != from) {
        if (!is_first)
            ox_decimal_add(&keys->ranges, keys->ranges_end);
        ox_str_adds(&keys->ranges, is_first ? "[" : "],[");
        ox_decimal_add(&keys->ranges, from);
        ox_str_adds(&keys->ranges, ",");
    }
    keys->ranges_end = to;
}

static json_t *ranges_text(const struct key_stats *keys)
{
    return keys->ranges.len ? json_sprintf("[%s%u]]", keys->ranges.data, keys->ranges_end) : json_string("[]");
}

static void add_draining(void *ctx, const struct ox_consumer *holder, uint32_t hash, uint32_t entries, uint32_t refused)
{
    struct key_table *table = ctx;
    struct key_stats *keys = key_table_find(table, holder);
    table->all.hashes++;
    table->all.entries += entries;
    if (!keys)
        return;
    keys->hashes++;
    keys->entries += entries;
    json_array_append_new(keys->draining, json_pack("{s:I, s:I, s:I}", "hash", (json_int_t)hash, "unackMsgs",
                                                    (json_int_t)entries, "blockedAttempts", (json_int_t)refused));
}

static void key_table_init(struct key_table *table, const struct ox_subscription *s, bool lists_consumers)
{
    bool out_of_order, keyed = s->cursor && s->dispatcher && s->type == OX_SUB_KEY_SHARED;
    const struct ox_selector *selector = ox_subscription_selector(s, &out_of_order);
    *table = (struct key_table){.consumers = ox_calloc(s->consumers.count + 1, sizeof *table->consumers)};
    struct key_stats *keys = table->consumers;
    OX_LIST_EACH_OF(&s->consumers, const struct ox_consumer, link, c) {
        if (!lists_consumers)
            break;
        *keys = (struct key_stats){.lists_ranges = selector, .draining = keyed ? json_array() : NULL};
        ox_map_put_u64(&table->by_consumer, &keys++->by_consumer, (uintptr_t)c);
    }
    if (selector && lists_consumers)
        ox_selector_ranges(selector, add_range, table);
    if (keyed)
        ox_subscription_draining(s, add_draining, table);
}

static void key_table_fini(struct key_table *table)
{
    OX_MAP_EACH_OF(&table->by_consumer, struct key_stats, by_consumer, keys) {
        ox_map_remove(&table->by_consumer, &keys->by_consumer);
        ox_str_fini(&keys->ranges);
        json_decref(keys->draining);
    }
    ox_free(table->consumers);
}

static void put_keys(json_t *o, const struct key_stats *keys, uint64_t hashes_cleared)
{
    if (keys->lists_ranges)
        put(o, STATS_RANGES, ranges_text(keys));
    put_count(o, "drainingHashesCount", keys->hashes);
    put_count(o, "drainingHashesClearedTotal", hashes_cleared);
    put_count(o, "drainingHashesUnackedMessages", keys->entries);
    if (keys->draining)
        put(o, "drainingHashes", json_incref(keys->draining));
}

static json_t *stats_consumer(const struct ox_consumer *c, const struct key_stats *keys)
{
    json_t *o = json_object();
    put(o, "consumerName", json_string(c->name));
    put_peer(o, c->peer);
    put_version(o, c->client_version);
    put_time(o, "connectedSince", c->connected_ms);
    put(o, "availablePermits", json_integer((json_int_t)c->permits));
    put_count(o, "unackedMessages", c->unacked);
    put_count(o, "avgMessagesPerEntry", c->out.entries ? c->out.messages / c->out.entries : 0);
    put(o, "blockedConsumerOnUnackedMsgs", json_boolean(c->held_back));
    put_count(o, "lastAckedTimestamp", c->last_acked_ms);
    put_count(o, "lastConsumedTimestamp", c->last_consumed_ms);
    put_count(o, "lastConsumedFlowTimestamp", c->last_flow_ms);
    put_time(o, "lastAckedTime", c->last_acked_ms);
    put_time(o, "lastConsumedTime", c->last_consumed_ms);
    put(o, "metadata", admin_kv_json(&c->metadata));
    put_real(o, "msgRateRedeliver", c->again.messages_per_s);
    put_real(o, "messageAckRate", c->acks.messages_per_s);
    put_real(o, "chunkedMessageRate", 0);
    put_keys(o, keys, c->hashes_cleared);
    put_rate(o, &c->out, &names_out);
    return o;
}

static const struct ox_consumer *active_consumer(const struct ox_subscription *s)
{
    OX_LIST_EACH_OF(&s->consumers, const struct ox_consumer, link, c)
        if (c->is_active || s->type == OX_SUB_EXCLUSIVE)
            return c;
    return NULL;
}

static void put_subscription_state(json_t *o, const struct ox_subscription *s)
{
    static const char *const zeros[] = {"filterProcessedMsgCount", "filterAcceptedMsgCount", "filterRejectedMsgCount",
                                        "filterRescheduledMsgCount", NULL};
    struct ox_cursor_figures cursor = {0};
    const struct ox_consumer *active = active_consumer(s);
    bool single = s->type == OX_SUB_EXCLUSIVE || s->type == OX_SUB_FAILOVER;
    bool replicated = ox_subscription_is_replicated(s) && s->topic->shard->config.replication.subscriptions;
    put(o, "type", json_string(s->dispatcher ? ox_sub_type_name(s->type) : "None"));
    put(o, "isDurable", json_boolean(s->durable));
    put(o, "durable", json_boolean(s->durable));
    put(o, "isReplicated", json_boolean(replicated));
    put(o, "replicated", json_boolean(replicated));
    put_key_sharing(o, s);
    if (single && active)
        put(o, "activeConsumerName", json_string(active->name));
    put(o, "blockedSubscriptionOnUnackedMsgs", json_boolean(s->held_back));
    put_real(o, "msgRateExpired", s->expired_per_s);
    put_count(o, "totalMsgExpired", s->expired);
    put_count(o, "lastExpireTimestamp", s->last_expired_ms);
    put_count(o, "msgDelayed", s->delayed);
    if (s->cursor)
        ox_cursor_figures(s->cursor, &cursor);
    put_count(o, "nonContiguousDeletedMessagesRanges", cursor.acked_ranges);
    put_count(o, "nonContiguousDeletedMessagesRangesSerializedSize", s->cursor ? ox_cursor_ranges_bytes(s->cursor) : 0);
    put_count(o, "lastMarkDeleteAdvancedTimestamp", s->cursor ? s->cursor->advanced_ms : 0);
    put(o, "subscriptionProperties", s->cursor ? admin_kv_json(&s->cursor->properties) : json_object());
    put(o, "consumersAfterMarkDeletePosition", json_object());
    put_zeros(o, zeros);
}

// How often deliveries waited for a rate. The broker as a whole has none.
static void put_throttled(json_t *o, const struct ox_subscription *s)
{
    put_count(o, "dispatchThrottledMsgEventsBySubscriptionLimit", s->throttled.messages);
    put_count(o, "dispatchThrottledBytesEventsBySubscriptionLimit", s->throttled.bytes);
    put_count(o, "dispatchThrottledMsgEventsByTopicLimit", s->throttled_topic.messages);
    put_count(o, "dispatchThrottledBytesEventsByTopicLimit", s->throttled_topic.bytes);
    put_count(o, "dispatchThrottledMsgEventsByBrokerLimit", 0);
    put_count(o, "dispatchThrottledBytesEventsByBrokerLimit", 0);
}

static uint64_t stats_oldest(const struct stats_options *options, const struct ox_subscription *s)
{
    return (uint64_t)ox_json_int(options->times, s->name);
}

static json_t *stats_subscription(struct ox_subscription *s, const struct stats_options *options)
{
    struct ox_subscription_stats figures;
    json_t *o = json_object(), *consumers = json_array();
    OX_CLEANUP(key_table_fini)
    struct key_table keys;
    key_table_init(&keys, s, !options->no_consumers);
    ox_subscription_stats(s, &figures);
    OX_LIST_EACH_OF(&s->consumers, struct ox_consumer, link, consumer)
        if (!options->no_consumers)
            json_array_append_new(consumers, stats_consumer(consumer, key_table_find(&keys, consumer)));
    put_subscription_state(o, s);
    put_throttled(o, s);
    put_keys(o, &keys.all, s->hashes_cleared);
    put_real(o, "chunkedMessageRate", 0);
    put_count(o, "delayedMessageIndexSizeInBytes", 0);
    json_int_t earliest_ms = figures.backlog_entries || !s->cursor ? (json_int_t)stats_oldest(options, s) : -1;
    put(o, "earliestMsgPublishTimeInBacklog", json_integer(options->earliest ? earliest_ms : 0));
    put_count(o, "msgBacklog", figures.backlog_entries);
    put_count(o, "msgBacklogNoDelayed", figures.backlog_entries - OX_MIN(figures.backlog_entries, s->delayed));
    if (options->scan_ns)
        put(o, "lagSeconds", json_integer(ox_subscription_lag_seconds(s, options->scan_ns)));
    put_count(o, "backlogSize", figures.backlog_bytes);
    put_count(o, "unackedMessages", figures.unacked);
    put_count(o, "msgInReplay", figures.waiting);
    put_real(o, "msgRateRedeliver", figures.again_per_s);
    put_real(o, "messageAckRate", figures.acks_per_s);
    put(o, "markDeletePosition", stats_position(figures.mark_delete));
    put(o, "readPosition", stats_position(figures.read));
    put_count(o, "lastConsumedTimestamp", s->last_consumed_ms);
    put_count(o, "lastAckedTimestamp", s->last_acked_ms);
    put_count(o, "lastConsumedFlowTimestamp", s->last_flow_ms);
    put(o, "consumers", consumers);
    put_rate(o, &s->out, &names_out);
    if (ox_subscription_dropped(s))
        put_real(o, "msgDropRate", ox_subscription_dropped(s)->messages_per_s);
    return o;
}

static json_t *stats_subscriptions(struct ox_topic *t, const struct stats_options *options)
{
    json_t *object = json_object();
    OX_MAP_EACH_OF(&t->subscriptions, struct ox_subscription, by_name, s)
        admin_put(object, s->name, strlen(s->name), stats_subscription(s, options));
    // Pulsar compacts through a subscription, and lists it. Here it is only a cursor.
    struct ox_subscription compaction = {.topic = t, .name = (char[]){"__compaction"}, .durable = true};
    ox_list_init(&compaction.consumers);
    compaction.cursor = t->ml ? ox_cursor_find(t->ml, compaction.name) : NULL;
    if (compaction.cursor)
        put(object, compaction.name, stats_subscription(&compaction, options));
    return object;
}

// Messages a second of a non-persistent topic that its subscriptions could not deliver.
static double stats_drops(const struct ox_topic *t)
{
    double drops = 0;
    OX_MAP_EACH_OF(&t->subscriptions, struct ox_subscription, by_name, subscription) {
        const struct ox_rate *dropped = ox_subscription_dropped(subscription);
        drops += dropped ? dropped->messages_per_s : 0;
    }
    return drops;
}

static json_t *stats_compaction(const struct ox_topic *t)
{
    struct ox_compaction_info info;
    json_t *o = json_object();
    ox_compaction_info(t, &info);
    put_count(o, "lastCompactionRemovedEventCount", info.removed);
    put_count(o, "lastCompactionSucceedTimestamp", info.succeeded_ms);
    put_count(o, "lastCompactionFailedTimestamp", info.failed_ms);
    put_count(o, "lastCompactionDurationTimeInMills", info.duration_ms);
    return o;
}

// How old the oldest message is that a durable subscription waits for, and whose it is.
static void put_oldest(json_t *o, struct ox_topic *t, const struct stats_options *options)
{
    const struct ox_subscription *slowest = NULL;
    uint64_t oldest = 0, now = ox_wall_ms(t->shard->loop);
    OX_MAP_EACH_OF(&t->subscriptions, const struct ox_subscription, by_name, s) {
        uint64_t ms = s->durable ? stats_oldest(options, s) : 0;
        if (ms && (!oldest || ms < oldest)) {
            oldest = ms;
            slowest = s;
        }
    }
    put_count(o, "earliestMsgPublishTimeInBacklogs", options->earliest ? oldest : 0);
    put(o, "oldestBacklogMessageAgeSeconds", json_integer(oldest ? (json_int_t)((now - OX_MIN(oldest, now)) / 1000) : -1));
    if (slowest)
        put(o, "oldestBacklogMessageSubscriptionName", admin_string(slowest->name, strlen(slowest->name)));
}

static uint64_t topic_cold_bytes(const struct ox_mledger *ml)
{
    uint64_t bytes = 0;
    size_t count = ml && ox_ml_cold_place(ml->factory, ml->name) ? ml->ledger_count : 0;
    for (size_t i = ml ? ml->hidden : 0; i < count; i++)
        bytes += ox_ml_is_cold(ml, ml->ledgers[i]) ? ml->ledgers[i]->bytes : 0;
    return bytes;
}

static void put_topic_rest(json_t *o, struct ox_topic *t)
{
    static const char *const zeros[] = {"systemTopicBytesInCounter",
                                        "bytesOutInternalCounter",
                                        "publishRateLimitedTimes",
                                        "lastOffloadLedgerId",
                                        "lastOffloadSuccessTimeStamp",
                                        "lastOffloadFailureTimeStamp",
                                        "ongoingTxnCount",
                                        "abortedTxnCount",
                                        "committedTxnCount",
                                        "delayedMessageIndexSizeInBytes",
                                        NULL};
    put_count(o, "offloadedStorageSize", topic_cold_bytes(t->ml));
    put(o, "backlogQuotaLimitSize", json_integer((json_int_t)t->policies.quota_bytes));
    put(o, "backlogQuotaLimitTime", json_integer((json_int_t)t->policies.quota_s));
    put(o, "msgChunkPublished", json_false());
    put(o, "replication", stats_replication(t));
    put_count(o, "waitingPublishers", t->producer.queued.count);
    put(o, "deduplicationStatus", json_string(t->policies.dedup ? "Enabled" : "Disabled"));
    put(o, "ownerBroker", json_string(ox_owners_self(&t->shard->owners).id));
    put(o, "compaction", stats_compaction(t));
    if (!t->ml)
        put_real(o, "msgDropRate", stats_drops(t));
    put_zeros(o, zeros);
}

static void put_subscriptions_sum(json_t *o, const char *member)
{
    uint64_t sum = 0;
    json_t *subscriptions = json_object_get(o, "subscriptions");
    OX_JSON_MEMBERS(subscriptions, name, subscription)
        sum += (uint64_t)ox_json_int(subscription, member);
    put_count(o, member, sum);
}

json_t *stats_topic(struct ox_topic *t, struct stats_options options)
{
    struct ox_topic_stats figures;
    json_t *o = json_object(), *publishers = json_array();
    ox_topic_stats(t, &figures);
    OX_LIST_EACH_OF(&t->producers, struct ox_producer, link, producer)
        if (!options.no_publishers)
            json_array_append_new(publishers, stats_publisher(producer));
    put_rate(o, &t->in, &names_in);
    put_rate(o, &t->out, &names_out);
    put_real(o, "averageMsgSize", figures.mean_message_bytes);
    put_count(o, "storageSize", figures.storage_bytes);
    put_count(o, "backlogSize", figures.backlog_bytes);
    put(o, "publishers", publishers);
    put(o, "subscriptions", stats_subscriptions(t, &options));
    put_subscriptions_sum(o, "nonContiguousDeletedMessagesRanges");
    put_subscriptions_sum(o, "nonContiguousDeletedMessagesRangesSerializedSize");
    put_oldest(o, t, &options);
    put_topic_rest(o, t);
    return o;
}
