// codec.c - envelopes and their fields.
#include "ledger/bucket/format/codec.h"

#include "base/bytes.h"
#include "base/encoding/crc32c.h"
#include "base/mem.h"

#define CODEC_VERSION 1
#define CODEC_MAGIC_BYTES 3u

struct ox_buf bp_envelope_close(struct ox_str *give_body, const char *magic)
{
    return bp_envelope_close_as(give_body, magic, CODEC_VERSION);
}

struct ox_buf bp_envelope_close_as(struct ox_str *give_body, const char *magic, uint8_t version)
{
    OX_ASSERT(give_body->len <= UINT32_MAX && strlen(magic) == CODEC_MAGIC_BYTES);
    uint8_t *data;
    struct ox_buf envelope = ox_buf_new(give_body->len + BP_TRAILER_BYTES, &data);
    uint8_t *trailer = data + give_body->len;
    memcpy(data, ox_str_get(give_body), give_body->len);
    ox_put_le32(trailer, (uint32_t)give_body->len);
    memcpy(trailer + 4, magic, CODEC_MAGIC_BYTES);
    trailer[7] = version;
    ox_put_le32(trailer + 8, ox_crc32c(0, data, envelope.len - 4));
    ox_str_fini(give_body);
    return envelope;
}

uint64_t bp_envelope_bytes(struct ox_buf suffix)
{
    if (suffix.len < BP_TRAILER_BYTES)
        return 0;
    return (uint64_t)ox_get_le32(suffix.data + suffix.len - BP_TRAILER_BYTES) + BP_TRAILER_BYTES;
}

bool bp_envelope_is_intact(struct ox_buf suffix)
{
    uint64_t bytes = bp_envelope_bytes(suffix);
    return bytes > 0 && bytes <= suffix.len &&
           ox_get_le32(suffix.data + suffix.len - 4) == ox_crc32c(0, suffix.data + suffix.len - bytes, bytes - 4);
}

enum ox_err bp_envelope_open(struct ox_buf suffix, const char *magic, struct bp_reader *ret)
{
    return bp_envelope_open_up_to(suffix, magic, CODEC_VERSION, ret);
}

enum ox_err bp_envelope_open_up_to(struct ox_buf suffix, const char *magic, uint8_t version_max, struct bp_reader *ret)
{
    if (!bp_envelope_is_intact(suffix))
        return OX_E_CORRUPT;
    const uint8_t *end = suffix.data + suffix.len, *body = end - bp_envelope_bytes(suffix), *trailer = end - BP_TRAILER_BYTES;
    if (memcmp(trailer + 4, magic, CODEC_MAGIC_BYTES) != 0)
        return OX_E_CORRUPT;
    if (trailer[7] < CODEC_VERSION || trailer[7] > version_max)
        return OX_E_UNSUPPORTED;
    *ret = (struct bp_reader){.at = body, .end = trailer, .version = trailer[7]};
    return OX_OK;
}

uint64_t bp_read_number(struct bp_reader *r, uint64_t max)
{
    uint64_t value = 0;
    size_t bytes = r->bad ? 0 : ox_varint_get(r->at, r->end, &value);
    r->at += bytes;
    r->bad = bytes == 0 || value > max;
    return r->bad ? 0 : value;
}

uint32_t bp_read_u32(struct bp_reader *r)
{
    return (uint32_t)bp_read_number(r, UINT32_MAX);
}

size_t bp_read_count(struct bp_reader *r)
{
    uint64_t count = bp_read_number(r, UINT32_MAX);
    r->bad |= count > (uint64_t)(r->end - r->at);
    return r->bad ? 0 : (size_t)count;
}

char *bp_read_string(struct bp_reader *r)
{
    size_t len = bp_read_count(r);
    char *text = ox_strndup((const char *)r->at, len);
    r->bad |= strlen(text) != len;
    r->at += len;
    return text;
}

void bp_read_custom(struct bp_reader *r, struct ox_kv *custom)
{
    for (size_t left = bp_read_count(r); left > 0 && !r->bad; left--) {
        char *key = bp_read_string(r);
        char *value = bp_read_string(r);
        ox_kv_add(custom, key, value);
        ox_free(key);
        ox_free(value);
    }
}

enum ox_err bp_read_end(const struct bp_reader *r)
{
    return !r->bad && r->at == r->end ? OX_OK : OX_E_CORRUPT;
}

void bp_add_string(struct ox_str *body, const char *text)
{
    ox_varint_add(body, strlen(text));
    ox_str_adds(body, text);
}

void bp_add_custom(struct ox_str *body, const struct ox_kv *custom)
{
    ox_varint_add(body, custom ? custom->count : 0);
    for (size_t i = 0; custom && i < custom->count; i++) {
        bp_add_string(body, custom->pairs[i].key);
        bp_add_string(body, custom->pairs[i].value);
    }
}
