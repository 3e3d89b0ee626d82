// entry.c - the four digests of BookKeeper entries.
#include "wire/bookkeeper/entry.h"

#include <openssl/hmac.h>
#include <openssl/sha.h>

#include "base/bytes.h"
#include "base/encoding/crc32c.h"
#include "base/mem.h"
#include "base/str.h"

#define ENTRY_HEADER_BYTES 32u

static void entry_key(uint8_t to[OX_BK_KEY_BYTES], const char *prefix, struct ox_buf password)
{
    struct ox_buf parts[] = {ox_buf_static(prefix, strlen(prefix)), password};
    struct ox_buf text = ox_buf_join(parts, OX_COUNT(parts));
    OX_ASSERT(SHA1(text.data, text.len, to));
    ox_buf_unref(&text);
}

void ox_bk_keys_init(struct ox_bk_keys *keys, enum ox_bk_digest digest, struct ox_buf password)
{
    // SHA-1 of "ledger". With Pulsar's empty password, OpenSSL need not load its providers, which take megabytes.
    *keys =
        (struct ox_bk_keys){.digest = digest, .master = {0x85, 0x0b, 0xf1, 0x07, 0x1c, 0x5e, 0x3d, 0x8c, 0x24, 0x23,
                                                         0x56, 0x76, 0xf8, 0x81, 0x6a, 0xe0, 0xcb, 0xe2, 0xf1, 0x4f}};
    if (password.len > 0)
        entry_key(keys->master, "ledger", password);
    if (digest == OX_BK_HMAC)
        entry_key(keys->mac, "mac", password);
}

size_t ox_bk_entry_head_bytes(const struct ox_bk_keys *keys)
{
    static const uint8_t bytes[] = {[OX_BK_CRC32] = 8, [OX_BK_HMAC] = 20, [OX_BK_CRC32C] = 4, [OX_BK_DUMMY] = 0};
    return ENTRY_HEADER_BYTES + bytes[keys->digest];
}

static uint32_t entry_crc32c(const uint8_t *header, const struct ox_bk_payload *p)
{
    uint32_t crc = ox_crc32c(0, header, ENTRY_HEADER_BYTES);
    for (uint32_t i = 0; i < p->count; i++) {
        size_t len = p->parts[i].len - (i + 1 == p->count ? p->tail_len : 0);
        if (len > 0)
            crc = ox_crc32c(crc, p->parts[i].data, len);
    }
    return p->tail_len ? ox_crc32c_join(crc, p->tail_crc, p->tail_len) : crc;
}

static uint32_t entry_crc32(const uint8_t *header, const struct ox_bk_payload *p)
{
    uint32_t crc = ox_crc32(0, header, ENTRY_HEADER_BYTES);
    for (uint32_t i = 0; i < p->count; i++)
        if (p->parts[i].len > 0)
            crc = ox_crc32(crc, p->parts[i].data, p->parts[i].len);
    return crc;
}

static void entry_hmac(uint8_t *to, const uint8_t *key, const uint8_t *header, const struct ox_bk_payload *p)
{
    struct ox_str all = {0};
    ox_str_add(&all, header, ENTRY_HEADER_BYTES);
    for (uint32_t i = 0; i < p->count; i++)
        ox_str_add(&all, p->parts[i].data, p->parts[i].len);
    OX_ASSERT(HMAC(EVP_sha1(), key, OX_BK_KEY_BYTES, (const uint8_t *)all.data, all.len, to, NULL));
    ox_str_fini(&all);
}

static void entry_digest(uint8_t *to, const struct ox_bk_keys *keys, const uint8_t *header, const struct ox_bk_payload *payload)
{
    switch (keys->digest) {
    case OX_BK_CRC32C: ox_put_be32(to, entry_crc32c(header, payload)); break;
    case OX_BK_CRC32: ox_put_be64(to, entry_crc32(header, payload)); break;
    case OX_BK_HMAC: entry_hmac(to, keys->mac, header, payload); break;
    case OX_BK_DUMMY: break;
    }
}

void ox_bk_entry_seal(uint8_t *to, const struct ox_bk_keys *keys, const struct ox_bk_entry *entry,
                      const struct ox_bk_payload *payload)
{
    ox_put_be64(to, (uint64_t)entry->ledger);
    ox_put_be64(to + 8, (uint64_t)entry->id);
    ox_put_be64(to + 16, (uint64_t)entry->confirmed);
    ox_put_be64(to + 24, entry->length);
    entry_digest(to + ENTRY_HEADER_BYTES, keys, to, payload);
}

static struct ox_bk_entry entry_header(const uint8_t *p)
{
    return (struct ox_bk_entry){(int64_t)ox_get_be64(p), (int64_t)ox_get_be64(p + 8), (int64_t)ox_get_be64(p + 16),
                                ox_get_be64(p + 24)};
}

enum ox_err ox_bk_entry_verify(struct ox_buf stored, const struct ox_bk_keys *keys, int64_t ledger, int64_t id,
                               struct ox_bk_entry *ret, struct ox_buf *ret_payload)
{
    size_t head = ox_bk_entry_head_bytes(keys);
    if (stored.len < head)
        return OX_E_CORRUPT;
    const uint8_t *p = stored.data;
    struct ox_bk_entry entry = entry_header(p);
    struct ox_buf payload = {stored.slab, p + head, stored.len - head};
    uint8_t digest[OX_BK_KEY_BYTES] = {0};
    entry_digest(digest, keys, p, &(struct ox_bk_payload){.parts = &payload, .count = 1});
    if (memcmp(digest, p + ENTRY_HEADER_BYTES, head - ENTRY_HEADER_BYTES) != 0)
        return OX_E_CORRUPT;
    // `confirmed` may exceed the id: AutoRecovery writes an entry again with the ledger's last one in that field.
    if (entry.ledger != ledger || (id >= 0 && entry.id != id) || entry.confirmed == INT64_MAX || entry.length > INT64_MAX)
        return OX_E_CORRUPT;
    *ret = entry;
    *ret_payload = payload;
    return OX_OK;
}

bool ox_bk_entry_claims(struct ox_buf stored, int64_t ledger, struct ox_bk_entry *ret)
{
    if (stored.len < ENTRY_HEADER_BYTES)
        return false;
    *ret = entry_header(stored.data);
    return ret->ledger == ledger && ret->confirmed >= -1 && ret->confirmed < ret->id;
}
