// to_pulsar.c - a record batch as a Pulsar batch. A record's offset delta is its batch index, and its offset is its
// sequence id.
#include "base/encoding/base64.h"
#include "base/encoding/varint.h"
#include "base/mem.h"
#include "wire/compress.h"
#include "wire/message_build.h"
#include "wire/records/entry.h"
#include "wire/records/headers.h"

#define PLAIN_BYTES_MAX ((size_t)1024 * 1024) // a larger payload is compressed, to fit the consumer's frame limit

// Field numbers of SingleMessageMetadata.
enum { PROPERTY = 1, KEY, PAYLOAD_SIZE, COMPACTED_OUT, EVENT_TIME, KEY_IS_BASE64, SEQUENCE_ID = 8, NULL_VALUE };

struct translation {
    struct ox_str payload;
    struct ox_str pair, text; // scratch
    int32_t messages;
    int level; // for ox_compress_tightly; 0: the usual compression
};

static void field_add_bytes(struct ox_str *out, unsigned field, struct ox_span bytes)
{
    ox_pb_add_bytes(out, field, bytes.data, bytes.len);
}

// Puts the bytes into t->text, in base64 unless they are text.
static struct ox_span translate_text(struct translation *t, struct ox_span bytes, const char *suffix)
{
    ox_str_truncate(&t->text, 0);
    if (!ox_span_is_text(bytes))
        ox_base64_encode(&t->text, bytes.data, bytes.len);
    else if (bytes.len)
        ox_str_add(&t->text, bytes.data, bytes.len);
    ox_str_adds(&t->text, suffix);
    return ox_span_of_str(&t->text);
}

static void translate_headers(struct translation *t, struct ox_span headers)
{
    for (struct ox_span key, value; ox_krecord_next_header(&headers, &key, &value);) {
        ox_str_truncate(&t->pair, 0);
        field_add_bytes(&t->pair, 1, translate_text(t, key, ox_span_is_text(value) ? "" : ".base64"));
        field_add_bytes(&t->pair, 2, translate_text(t, value, ""));
        field_add_bytes(&t->payload, PROPERTY, ox_span_of_str(&t->pair));
    }
}

static void translate_key(struct translation *t, struct ox_span key)
{
    struct ox_span text = translate_text(t, key, "");
    field_add_bytes(&t->payload, KEY, text);
    if (text.len != key.len)
        ox_pb_add_int(&t->payload, KEY_IS_BASE64, 1);
}

// Messages that clients skip stand in for the records that compaction has removed.
static void translate_gap(struct translation *t, int32_t upto)
{
    static const uint8_t removed[] = {0, 0, 0, 4, PAYLOAD_SIZE << 3, 0, COMPACTED_OUT << 3, 1};
    for (; t->messages < upto; t->messages++)
        ox_str_add(&t->payload, removed, sizeof removed);
}

static void translate_record(struct translation *t, const struct ox_krecord *r, uint64_t offset)
{
    struct ox_str *out = &t->payload;
    translate_gap(t, r->offset_delta);
    size_t start = out->len;
    ox_str_add(out, "size", 4);
    translate_headers(t, r->headers);
    if (r->key.data)
        translate_key(t, r->key);
    ox_pb_add_int(out, PAYLOAD_SIZE, r->value.len);
    if (r->timestamp > 0)
        ox_pb_add_int(out, EVENT_TIME, (uint64_t)r->timestamp);
    ox_pb_add_int(out, SEQUENCE_ID, offset);
    if (!r->value.data)
        ox_pb_add_int(out, NULL_VALUE, 1);
    ox_put_be32(out->data + start, (uint32_t)(out->len - start - 4));
    if (r->value.len)
        ox_str_add(out, r->value.data, r->value.len);
    t->messages++;
}

static bool translate_records(struct translation *t, const struct ox_kbatch *b, struct ox_inflater *z)
{
    struct ox_span plain;
    if (b->last_offset_delta >= OX_KBATCH_RECORDS_MAX || ox_kbatch_inflate(b, z, &plain))
        return false;
    for (struct ox_krecord r; ox_krecord_next(b, &plain, &r);) {
        if (r.offset_delta < t->messages || r.offset_delta > b->last_offset_delta)
            return false;
        translate_record(t, &r, (uint64_t)b->base_offset + (uint64_t)r.offset_delta);
    }
    if (t->messages > 0)
        translate_gap(t, b->last_offset_delta + 1);
    return plain.len == 0;
}

// NULL unless the batch came from another cluster. The caller frees it.
static char *entry_dup_source(const struct ox_kentry *e)
{
    struct ox_buf origin = e->view.broker_entry.origin;
    struct ox_message_meta meta;
    if (!origin.len || ox_message_meta_scan(origin.data, origin.len, &meta) || !meta.replicated_from.data)
        return NULL;
    return ox_strndup((const char *)meta.replicated_from.data, meta.replicated_from.len);
}

static struct ox_buf translation_finish(const struct translation *t, const struct ox_kentry *e)
{
    char producer[] = "kafka";
    Oxpb__MessageMetadata meta = OXPB__MESSAGE_METADATA__INIT;
    OX_CLEANUP(ox_free_ptr)
    char *source = entry_dup_source(e);
    meta.replicated_from = source;
    meta.producer_name = producer;
    meta.sequence_id = (uint64_t)e->batch.base_offset;
    meta.publish_time = e->published_ms;
    meta.has_marker_type = t->messages == 0;
    meta.has_num_messages_in_batch = t->messages > 0;
    meta.num_messages_in_batch = t->messages;
    meta.has_uncompressed_size = true;
    meta.uncompressed_size = (uint32_t)t->payload.len;
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf packed = {0};
    if (t->level && t->payload.len)
        packed = ox_compress_tightly(t->level, t->payload.data, t->payload.len);
    else if (t->payload.len <= PLAIN_BYTES_MAX || ox_compress(OX_COMPRESSION_ZSTD, t->payload.data, t->payload.len, &packed))
        return ox_entry_build(&meta, ox_str_get(&t->payload), t->payload.len);
    meta.has_compression = true;
    meta.compression = OXPB__COMPRESSION_TYPE__ZSTD;
    return ox_entry_build(&meta, packed.data, packed.len);
}

static struct ox_buf translate_entry(const struct ox_kentry *e, struct ox_inflater *z, int level)
{
    struct translation t = {.level = level};
    bool decoded = e->batch.attributes & OX_KBATCH_CONTROL || translate_records(&t, &e->batch, z);
    struct ox_buf out = decoded ? translation_finish(&t, e) : ox_buf_ref(e->view.entry);
    ox_str_fini(&t.payload);
    ox_str_fini(&t.pair);
    ox_str_fini(&t.text);
    return out;
}

struct ox_buf ox_kentry_to_pulsar(const struct ox_kentry *e, struct ox_inflater *z)
{
    return translate_entry(e, z, 0);
}

struct ox_buf ox_kentry_to_pulsar_tightly(const struct ox_kentry *e, int level)
{
    OX_CLEANUP(ox_inflater_fini)
    struct ox_inflater z = {0};
    return translate_entry(e, &z, level);
}
