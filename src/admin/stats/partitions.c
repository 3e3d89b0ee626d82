// partitions.c - sums over partitions, and the parts that all answers about a partitioned topic share.
#include <string.h>

#include "admin/rest/access.h"
#include "admin/rest/node.h"
#include "admin/stats/stats_int.h"
#include "base/text.h"

static json_t *sum_of(const json_t *a, const json_t *b)
{
    if (json_is_integer(a) && json_is_integer(b))
        return json_integer(json_integer_value(a) + json_integer_value(b));
    return json_real(json_number_value(a) + json_number_value(b));
}

// Times are not added up: the earliest that is known, or the last.
static bool sum_time(json_t *sum, const char *name, const json_t *had, const json_t *value)
{
    json_int_t a = json_integer_value(had), b = json_integer_value(value);
    size_t len = strlen(name);
    if (strncmp(name, "earliestMsg", 11) == 0)
        put(sum, name, json_integer(a > 0 && b > 0 ? OX_MIN(a, b) : OX_MAX(a, b)));
    else if (strcmp(name, "lagSeconds") == 0)
        put(sum, name, json_integer(a < 0 || b < 0 ? OX_MIN(a, b) : OX_MAX(a, b)));
    else if (strcmp(name, "oldestBacklogMessageAgeSeconds") == 0 || strcmp(name, "replicationDelayInSeconds") == 0 ||
             (strncmp(name, "last", 4) == 0 && len > 9 && strcmp(name + len - 9, "Timestamp") == 0))
        put(sum, name, json_integer(OX_MAX(a, b)));
    else
        return false;
    return true;
}

static void sum_object(json_t *sum, json_t *part);

static void sum_member(json_t *sum, const char *name, json_t *value)
{
    static const char *const levels[] = {"backlogQuotaLimitSize", "backlogQuotaLimitTime", "producerId",
                                         "averageMsgSize",        "avgMessagesPerEntry",   STATS_RANGES};
    json_t *had = json_object_get(sum, name);
    bool level = false;
    for (size_t i = 0; i < OX_COUNT(levels); i++)
        level |= strcmp(levels[i], name) == 0;
    if (!had || (json_is_false(value) && strcmp(name, "connected") == 0)) // only if all partitions are
        put(sum, name, json_deep_copy(value));
    else if (json_is_true(value) && ox_starts_with(name, "blocked"))
        put(sum, name, json_true());
    else if (json_is_integer(value) && json_is_integer(had) && sum_time(sum, name, had, value))
        return;
    else if (json_is_number(value) && json_is_number(had) && !level)
        put(sum, name, sum_of(had, value));
    else if (json_is_array(value) && json_is_array(had) && !level)
        json_array_extend(had, value);
    else if (json_is_object(value) && json_is_object(had))
        sum_object(had, value);
}

static void sum_object(json_t *sum, json_t *part)
{
    OX_JSON_MEMBERS(part, name, value)
        sum_member(sum, name, value);
}

// Turns a list of clients into an object, so that a client has the same key in each partition. Clients of one name are
// told apart by their order. So are those with names that the broker generated, which differ between partitions. Only
// the Java client passes the name from its first partition on to the others.
static void clients_index(json_t *holder, const char *list, const char *name_member, const char *generated)
{
    json_t *by_key = json_object();
    json_auto_t *counts = json_object();
    OX_JSON_EACH(json_object_get(holder, list), client) {
        const char *name = ox_json_text_or(client, name_member, "");
        const char *rest = generated && ox_starts_with(name, generated) ? name + strlen(generated) : "";
        bool is_java = ox_starts_with(ox_json_text_or(client, "clientVersion", ""), "Pulsar-Java");
        if (!is_java && *rest == '-' && !rest[strspn(rest, "-0123456789")])
            name = "";
        json_int_t earlier = ox_json_int(counts, name);
        put(counts, name, json_integer(earlier + 1));
        OX_CLEANUP(ox_free_ptr)
        char *key = ox_asprintf("%lld %s", (long long)earlier, name);
        json_object_set(by_key, key, client);
    }
    put(holder, list, by_key);
}

static void clients_list(json_t *holder, const char *list)
{
    json_t *clients = json_array();
    OX_JSON_MEMBERS(json_object_get(holder, list), key, client)
        json_array_append(clients, client);
    put(holder, list, clients);
}

void stats_sum_into(json_t *sum, json_t *part, const char *cluster)
{
    clients_index(part, "publishers", "producerName", cluster);
    OX_JSON_MEMBERS(json_object_get(part, "subscriptions"), name, subscription)
        clients_index(subscription, "consumers", "consumerName", NULL);
    sum_object(sum, part);
}

void stats_sum_finish(json_t *sum)
{
    clients_list(sum, "publishers");
    OX_JSON_MEMBERS(json_object_get(sum, "subscriptions"), name, subscription) {
        clients_list(subscription, "consumers");
        OX_JSON_EACH(json_object_get(subscription, "consumers"), c) {
            put_time(c, "lastAckedTime", (uint64_t)ox_json_int(c, "lastAckedTimestamp"));
            put_time(c, "lastConsumedTime", (uint64_t)ox_json_int(c, "lastConsumedTimestamp"));
        }
    }
}

static void metadata_read(struct admin_node *n)
{
    struct admin_request *r = n->request;
    json_t *properties = json_object_get(n->value, "properties");
    if (json_object_size(properties) && admin_may_read_configs(r))
        json_object_set(r->json, "properties", properties);
    admin_add_member(r, false, "metadata", r->json);
    admin_adds(r, "}");
    admin_added(r, HTTP_OK, "application/json");
}

void stats_metadata_answer(struct admin_each *e)
{
    struct admin_request *r = e->request;
    json_decref(r->json); // a GET has no body: what it knows waits there
    r->json = json_pack("{s:i, s:b}", "partitions", (int)e->count, "deleted", 0);
    admin_node_read(r, ox_topic_name_partitions_path(&r->topic), "Topic", metadata_read);
}

void stats_partitioned_plain(struct admin_each *e)
{
    admin_fail(e->request, HTTP_NOT_FOUND, "Partitioned Topic %s not found", e->request->topic.full);
}
