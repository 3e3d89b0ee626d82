// frame_fuzz.c - bookie replies: each entry lies inside the body, and one that verifies is sealed to the same bytes.
#include <string.h>

#include "fuzz.h"
#include "wire/bookkeeper/frame.h"

static void fuzz_entry(struct ox_buf stored, int64_t ledger)
{
    struct ox_bk_entry claimed;
    bool plausible = ox_bk_entry_claims(stored, ledger, &claimed);
    OX_ASSERT(!plausible || (claimed.ledger == ledger && claimed.id >= 0));
    for (enum ox_bk_digest digest = OX_BK_CRC32; digest <= OX_BK_DUMMY; digest++) {
        struct ox_bk_keys keys = {.digest = digest};
        struct ox_bk_entry entry;
        struct ox_buf payload;
        uint8_t head[64];
        if (ox_bk_entry_verify(stored, &keys, ledger, -1, &entry, &payload) != OX_OK)
            continue;
        OX_ASSERT(!plausible || (claimed.id == entry.id && claimed.confirmed == entry.confirmed));
        ox_bk_entry_seal(head, &keys, &entry, &(struct ox_bk_payload){.parts = &payload, .count = 1});
        OX_ASSERT(memcmp(head, stored.data, stored.len - payload.len) == 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ox_buf body = ox_buf_static(data, size);
    struct ox_bk_reply reply;
    if (ox_bk_info_parse(body, &reply) != OX_OK && ox_bk_reply_parse(body, &reply) != OX_OK)
        return 0;
    while (reply.entries.len > 0) {
        struct ox_buf stored = ox_bk_reply_next(&reply);
        OX_ASSERT(stored.len == 0 || (stored.data > data && stored.data + stored.len <= data + size));
        fuzz_entry(stored, reply.subject.ledger);
    }
    return 0;
}
