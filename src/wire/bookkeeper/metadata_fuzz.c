// metadata_fuzz.c - ledger metadata and registrations: what can be read is consistent, and reads the same rewritten.
#include "base/encoding/varint.h"
#include "base/mem.h"
#include "fuzz.h"
#include "wire/bookkeeper/metadata.h"

static void fuzz_ledger(struct ox_buf node)
{
    struct ox_bk_metadata m, again;
    struct ox_kv custom = {0};
    if (ox_bk_metadata_decode(node, &m) != OX_OK)
        return;
    OX_ASSERT(m.ack >= 1 && m.ack <= m.write && ox_bk_metadata_segment(&m, 0)->first == 0);
    OX_ASSERT((uint32_t)__builtin_popcountll(ox_bk_write_set(&m, m.last_entry + 1)) == m.write);
    ox_bk_metadata_custom(&m, &custom);
    struct ox_bk_metadata copy = ox_bk_metadata_dup(&m);
    struct ox_buf first = ox_bk_metadata_encode(&copy);
    OX_ASSERT(ox_bk_metadata_decode(first, &again) == OX_OK);
    struct ox_buf second = ox_bk_metadata_encode(&again);
    OX_ASSERT(ox_buf_equal(first, second) && again.ack == m.ack && again.last_entry == m.last_entry);
    ox_buf_unref(&first);
    ox_buf_unref(&second);
    ox_kv_fini(&custom);
    ox_bk_metadata_fini(&m);
    ox_bk_metadata_fini(&copy);
    ox_bk_metadata_fini(&again);
}

// The input is also tried behind a correct head, since most mutations would otherwise fail the length check.
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char head[] = "BookieMetadataFormatVersion\t3\n";
    uint8_t length[OX_VARINT_BYTES_MAX];
    struct ox_buf input = ox_buf_static(data, size);
    struct ox_buf parts[] = {ox_buf_static(head, sizeof head - 1), ox_buf_static(length, ox_varint_put(length, size)), input};
    struct ox_buf node = ox_buf_join(parts, OX_COUNT(parts));
    char *host;
    uint16_t port;
    fuzz_ledger(input);
    fuzz_ledger(node);
    if (ox_bk_registration_decode("id", input, &host, &port) == OX_OK)
        ox_free(host);
    ox_buf_unref(&node);
    return 0;
}
