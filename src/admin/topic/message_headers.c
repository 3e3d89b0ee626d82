// message_headers.c - turns a message's metadata into response headers.
#include "admin/topic/message_headers.h"

#include <stdio.h>

#include "admin/rest/request.h"
#include "base/encoding/base64.h"
#include "base/log/printable.h"
#include "wire/compress.h"

static void header_number(struct ox_kv *headers, const char *name, uint64_t value)
{
    char text[24];
    snprintf(text, sizeof text, "%lld", (long long)value); // Java parses a signed number
    ox_kv_set(headers, name, text);
}

static void header_time(struct ox_kv *headers, const char *name, uint64_t ms)
{
    char text[40];
    admin_time(ms, text);
    ox_kv_set(headers, name, text);
}

static void header_flag(struct ox_kv *headers, const char *name, bool set)
{
    if (set)
        ox_kv_set(headers, name, "true");
}

static void header_payload(struct ox_kv *headers, const struct ox_message_meta *meta, const struct ox_message_view *view)
{
    static const char *const compressions[] = {"NONE", "LZ4", "ZLIB", "ZSTD", "SNAPPY"};
    if (meta->has_marker) {
        header_number(headers, "X-Pulsar-marker-type", (uint64_t)meta->marker_type);
    } else if (meta->has_num_messages) {
        header_number(headers, "X-Pulsar-num-batch-message", (uint64_t)meta->num_messages);
        header_number(headers, "X-Pulsar-batch-size", view->metadata.len + view->payload.len);
    }
    if (meta->is_chunk) {
        header_number(headers, "X-Pulsar-chunk-id", (uint64_t)meta->chunk_id);
        header_number(headers, "X-Pulsar-num-chunks-from-msg", (uint64_t)meta->num_chunks);
        header_number(headers, "X-Pulsar-total-chunk-msg-size", (uint64_t)meta->total_chunk_bytes);
    }
    if (meta->compression == OX_COMPRESSION_NONE || meta->compression >= OX_COUNT(compressions))
        return;
    ox_kv_set(headers, "X-Pulsar-compression", compressions[meta->compression]);
    header_number(headers, "X-Pulsar-uncompressed-size", meta->uncompressed_size);
}

void admin_message_headers(struct ox_kv *headers, struct ox_pos pos, const struct ox_message_meta *meta,
                           const struct ox_message_view *view)
{
    char id[64];
    snprintf(id, sizeof id, OX_POS_FMT, OX_POS_ARG(pos));
    ox_kv_set(headers, "X-Pulsar-Message-ID", id);
    header_time(headers, "X-Pulsar-publish-time", meta->publish_time_ms);
    if ((int64_t)meta->event_time_ms > 0)
        header_time(headers, "X-Pulsar-event-time", meta->event_time_ms);
    if (meta->has_deliver_at && meta->deliver_at_ms >= 0)
        header_time(headers, "X-Pulsar-deliver-at-time", (uint64_t)meta->deliver_at_ms);
    header_payload(headers, meta, view);
    header_number(headers, "X-Pulsar-sequence-id", meta->sequence_id);
    header_flag(headers, "X-Pulsar-null-value", meta->is_null_value);
    header_flag(headers, "X-Pulsar-null-partition-key", meta->is_null_key);
    header_flag(headers, "X-Pulsar-partition-key-b64-encoded", meta->is_key_base64);
    ox_kv_set(headers, "X-Pulsar-Is-Encrypted", meta->is_encrypted ? "true" : "false");
    ox_kv_set(headers, "X-Pulsar-txn-uncommitted", "false");
}

// ---- text that the producer chose

// Returns false if the text had to be escaped.
static bool header_text(struct ox_kv *headers, const char *name, struct ox_span span)
{
    struct ox_str text = {0};
    ox_printable_add(&text, (const char *)span.data, span.len);
    if (span.data)
        ox_kv_set(headers, name, ox_str_get(&text));
    bool unchanged = text.len == span.len;
    ox_str_fini(&text);
    return unchanged;
}

// RFC 4648, section 4.
static void header_base64(struct ox_kv *headers, const char *name, struct ox_span span)
{
    if (!span.data)
        return;
    struct ox_str text = {0};
    ox_base64_encode(&text, span.data, span.len);
    ox_kv_set(headers, name, ox_str_get(&text));
    ox_str_fini(&text);
}

// All properties as one JSON object in printable ASCII. Jansson escapes every control character except DEL.
static void header_properties(struct ox_kv *headers, struct ox_buf metadata)
{
    struct ox_property_iter it = ox_property_iter(metadata.data, metadata.len, OX_PROPERTIES_OF_MESSAGE);
    json_auto_t *object = json_object();
    for (struct ox_span key, value; ox_property_next(&it, &key, &value);)
        admin_put(object, (const char *)key.data, key.len, admin_string((const char *)value.data, value.len));
    struct ox_str json = {0};
    ox_json_append(&json, object, JSON_ENSURE_ASCII);
    struct ox_str text = {0};
    for (const char *c = json.data; *c; c++)
        ox_str_add(&text, *c == 0x7f ? "\\u007F" : c, *c == 0x7f ? 6 : 1);
    ox_kv_set(headers, "X-Pulsar-PROPERTY", ox_str_get(&text));
    ox_str_fini(&text);
    ox_str_fini(&json);
}

void admin_message_text_headers(struct ox_kv *headers, const struct ox_message_meta *meta, struct ox_buf metadata)
{
    header_properties(headers, metadata);
    header_text(headers, "X-Pulsar-producer-name", meta->producer_name);
    header_text(headers, "X-Pulsar-replicated-from", meta->replicated_from);
    header_text(headers, "X-Pulsar-uuid", meta->uuid);
    header_base64(headers, "X-Pulsar-Base64-ordering-key", meta->ordering_key);
    if (!header_text(headers, "X-Pulsar-partition-key", meta->partition_key) && !meta->is_key_base64) {
        header_base64(headers, "X-Pulsar-partition-key", meta->partition_key);
        header_flag(headers, "X-Pulsar-partition-key-b64-encoded", true);
    }
}
