// entry.h - an entry as bookies store it, and its digest. Integers are big-endian.
//
//     0       i64  ledger id
//     8       i64  entry id
//     16      i64  the last entry that the writer had confirmed when it sent this one, or -1
//     24      i64  payload bytes of the ledger up to and including this entry
//     32      D    digest of bytes 0..31 and the payload: CRC32C 4 bytes, CRC32 8, HMAC-SHA1 20, DUMMY none
//     32 + D       payload
#ifndef WIRE_BOOKKEEPER_ENTRY_H
#define WIRE_BOOKKEEPER_ENTRY_H

#include "base/buf.h"
#include "base/err.h"

#define OX_BK_KEY_BYTES 20

// The values are those of the ledger metadata.
enum ox_bk_digest { OX_BK_CRC32 = 1, OX_BK_HMAC, OX_BK_CRC32C, OX_BK_DUMMY };

// What a ledger's digest type and password amount to.
struct ox_bk_keys {
    enum ox_bk_digest digest;
    uint8_t master[OX_BK_KEY_BYTES]; // bookies ask for it with each add and fence
    uint8_t mac[OX_BK_KEY_BYTES];    // set for HMAC only
};
void ox_bk_keys_init(struct ox_bk_keys *keys, enum ox_bk_digest digest, struct ox_buf password);

// The header of an entry.
struct ox_bk_entry {
    int64_t ledger, id, confirmed;
    uint64_t length;
};
// A payload in parts (borrowed). The last tail_len bytes of the last part are known to have the CRC-32C tail_crc.
struct ox_bk_payload {
    const struct ox_buf *parts;
    uint32_t count, tail_len, tail_crc;
};

// The bytes of header and digest.
size_t ox_bk_entry_head_bytes(const struct ox_bk_keys *keys);
// Writes header and digest to `to`.
void ox_bk_entry_seal(uint8_t *to, const struct ox_bk_keys *keys, const struct ox_bk_entry *entry,
                      const struct ox_bk_payload *payload);
// Verifies a stored entry of a ledger; with an id of -1 it may be any entry. *ret_payload is a slice of `stored`
// without a reference of its own. Errors: CORRUPT.
enum ox_err ox_bk_entry_verify(struct ox_buf stored, const struct ox_bk_keys *keys, int64_t ledger, int64_t id,
                               struct ox_bk_entry *ret, struct ox_buf *ret_payload) OX_CHECKED;
// Reads the header of a stored entry that has failed its verification. False unless it is plausible: it names this
// ledger, and an id above its confirmed entry.
bool ox_bk_entry_claims(struct ox_buf stored, int64_t ledger, struct ox_bk_entry *ret) OX_CHECKED;

#endif
