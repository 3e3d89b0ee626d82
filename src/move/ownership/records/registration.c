// registration.c - the codec of broker registrations.
#include "move/ownership/records/registration.h"

#include <string.h>

#include "base/version.h"
#include "move/ownership/records/pulsar_record.h"

#define CHANNEL_VERSION 1
#define METADATA_MOVE_VERSION 1
#define BROKER_ID_BYTES_MAX 300U

const char *record_text(const json_t *object, const char *member)
{
    return ox_json_text_is(object, member, "") ? NULL : ox_json_text(object, member);
}

bool broker_id_valid(const char *id)
{
    size_t len = strlen(id);
    for (size_t i = 0; i < len; i++)
        if ((unsigned char)id[i] <= ' ' || id[i] == '/' || id[i] == '\x7f')
            return false;
    return len <= BROKER_ID_BYTES_MAX && strchr(id, ':') && ox_utf8_valid(id, len);
}

bool broker_id_equal(const char *a, const char *b)
{
    return a && b && strcmp(a, b) == 0;
}

static void registration_mark_guest(json_t *json, const struct ox_broker_info *broker, const char *digest)
{
    json_t *own = json_object_get(json, "oxbow");
    json_object_set_new(own, "guest", json_string(digest));
    json_object_set(own, "startedAt", json_object_get(json, "startTimestamp"));
    json_object_set_new(json, "startTimestamp", json_integer(0));
    json_object_set_new(json, "persistentTopicsEnabled", json_false());
    json_object_set_new(json, "nonPersistentTopicsEnabled", json_false());
    json_object_set_new(json, "advertisedListeners", pulsar_listeners_new(&broker->listeners));
}

const char *registration_guest(const json_t *json)
{
    return ox_json_text(json_object_get(json, "oxbow"), "guest");
}

struct ox_buf registration_encode(const struct ox_broker_info *broker, const char *storage, uint64_t started_ms,
                                  const char *guest)
{
    json_auto_t *json = json_pack("{s:b, s:b, s:{s:s*}, s:{}}", "persistentTopicsEnabled", 1, "nonPersistentTopicsEnabled",
                                  1, "protocols", "kafka", broker->kafka_address, "advertisedListeners");
    json_t *own = json_pack("{s:i, s:i, s:b}", "channel", CHANNEL_VERSION, "nodeId", broker->kafka_node_id, "draining", 0);
    json_object_set_new(own, "metadataMove", json_integer(METADATA_MOVE_VERSION));
    json_object_set_new(own, "links", json_object());
    json_object_set_new(own, "storage", json_string(storage));
    json_object_set_new(own, "advertisedListeners", json_string(broker->listeners.list));
    json_object_set_new(own, "internalListenerName", json_string(broker->listeners.internal));
    json_object_set_new(own, "kafkaInterBroker", json_string(broker->kafka_peer.plain));
    json_object_set_new(own, "kafkaInterBrokerTls", json_string(broker->kafka_peer.tls));
    json_object_set_new(own, "kafkaListeners", json_string(broker->kafka_listeners));
    json_object_set_new(own, "zone", json_string(broker->zone));
    json_object_set_new(own, "anyAddress", broker->any_address ? json_true() : NULL);
    json_object_set_new(own, "knowsOrigins", json_true());
    json_object_set_new(json, "webServiceUrl", json_string(broker->web_url));
    json_object_set_new(json, "pulsarServiceUrl", json_string(broker->service_url));
    json_object_set_new(json, "webServiceUrlTls", json_string(broker->tls.web_url));
    json_object_set_new(json, "pulsarServiceUrlTls", json_string(broker->tls.service_url));
    json_object_set_new(json_object_get(json, "protocols"), "kafkaTls", json_string(broker->tls.kafka_address));
    json_object_set_new(json, "brokerVersionString", json_string("Oxbow " OX_VERSION));
    json_object_set_new(json, "startTimestamp", json_integer((json_int_t)started_ms));
    json_object_set_new(json, "loadManagerClassName", json_string("oxbow"));
    json_object_set_new(json, "loadReportType", json_string("LocalBrokerData"));
    json_object_set_new(json, "oxbow", own);
    if (guest)
        registration_mark_guest(json, broker, guest);
    return ox_json_encode(json, RECORD_JSON_FLAGS);
}

static bool marks_say_drained(const json_t *own)
{
    return ox_json_true(own, ox_json_true(own, "yielding") ? "drained" : "draining");
}

static void marks_set(json_t *own, bool drained, bool yielding)
{
    json_object_set_new(own, "draining", json_boolean(drained || yielding));
    json_object_set_new(own, "drained", json_boolean(drained));
    json_object_set_new(own, "yielding", json_boolean(yielding));
}

bool registration_decode(const char *id, const json_t *json, struct ox_broker_view *ret)
{
    const json_t *own = json_object_get(json, "oxbow");
    json_int_t node_id = ox_json_int(own, "nodeId");
    struct ox_broker_view view = {
        .info = {.id = id,
                 .service_url = record_text(json, "pulsarServiceUrl"),
                 .web_url = record_text(json, "webServiceUrl"),
                 .listeners = {record_text(own, "advertisedListeners"), record_text(own, "internalListenerName")},
                 .kafka_address = record_text(json_object_get(json, "protocols"), "kafka"),
                 .kafka_node_id = (int32_t)node_id,
                 .tls = {.service_url = record_text(json, "pulsarServiceUrlTls"),
                         .web_url = record_text(json, "webServiceUrlTls"),
                         .kafka_address = record_text(json_object_get(json, "protocols"), "kafkaTls")},
                 .kafka_peer = {record_text(own, "kafkaInterBroker"), record_text(own, "kafkaInterBrokerTls")},
                 .kafka_listeners = record_text(own, "kafkaListeners"),
                 .zone = record_text(own, "zone"),
                 .any_address = ox_json_true(own, "anyAddress")},
        .version = record_text(json, "brokerVersionString"),
        .storage = ox_json_text(own, "storage"),
        .started_ms = (uint64_t)ox_json_int_or(own, "startedAt", ox_json_int(json, "startTimestamp")),
        .draining = ox_json_true(own, "draining") || ox_json_true(own, "yielding"),
        .drained = marks_say_drained(own),
        .yielding = ox_json_true(own, "yielding"),
    };
    if (ox_json_int(own, "channel") != CHANNEL_VERSION || !broker_id_valid(id) || !view.info.service_url ||
        !view.info.web_url || !view.version || !view.storage || node_id < 0 || node_id > INT32_MAX)
        return false;
    *ret = view;
    return true;
}

struct ox_buf registration_with_draining(const json_t *json, bool draining)
{
    json_auto_t *copy = json_deep_copy(json);
    json_t *own = json_object_get(copy, "oxbow");
    marks_set(own, draining, ox_json_true(own, "yielding"));
    return ox_json_encode(copy, RECORD_JSON_FLAGS);
}

struct ox_buf registration_with_links(const json_t *json, json_t *report, bool yielding)
{
    json_auto_t *copy = json_deep_copy(json);
    json_t *own = json_object_get(copy, "oxbow");
    marks_set(own, marks_say_drained(own), yielding);
    json_object_set(own, "links", report);
    return ox_json_encode(copy, RECORD_JSON_FLAGS);
}
