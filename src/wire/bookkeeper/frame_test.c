// frame_test.c - frames and digests, against bytes captured from BookKeeper 4.17.2.
#include "wire/bookkeeper/frame.h"

#include "base/encoding/crc32c.h"
#include "wire/test_hex.h"

#define KEY "e793cbc379107648537183605cd361d3bb789a39"
#define ZERO "0000000000000000"
#define ONE "0000000000000001"
#define HELLO ZERO ZERO "ffffffffffffffff 0000000000000005 f61eb644 \"hello\""
#define WORLD ZERO ONE ZERO "000000000000000b 52614b7f \"world!\""

static struct ox_bk_keys secret(enum ox_bk_digest digest)
{
    struct ox_bk_keys keys;
    ox_bk_keys_init(&keys, digest, ox_buf_static("secret", 6));
    return keys;
}

static void expect_digest(enum ox_bk_digest digest, int64_t ledger, const char *expected)
{
    struct ox_bk_keys keys = secret(digest);
    struct ox_bk_entry entry = {ledger, 1, 0, 11};
    struct ox_buf parts[] = {ox_buf_static("wo", 2), ox_buf_empty(), ox_buf_static("rld!", 4)}, payload;
    uint8_t bytes[64];
    size_t head = ox_bk_entry_head_bytes(&keys);
    struct ox_buf stored = ox_buf_static(bytes, head + 6);
    ox_bk_entry_seal(bytes, &keys, &entry, &(struct ox_bk_payload){parts, 3, 3, ox_crc32c(0, "ld!", 3)});
    assert_same(ox_buf_static(bytes + 32, head - 32), hex(expected));
    memcpy(bytes + head, "world!", sizeof "world!");
    assert_int_equal(ox_bk_entry_verify(stored, &keys, ledger, -1, &entry, &payload), OX_OK);
    assert_same(payload, hex("\"world!\""));
    assert_int_equal(ox_bk_entry_verify(stored, &keys, ledger, 2, &entry, &payload), OX_E_CORRUPT);
    assert_int_equal(ox_bk_entry_verify(stored, &keys, ledger + 1, 1, &entry, &payload), OX_E_CORRUPT);
    for (size_t i = 0; digest != OX_BK_DUMMY && i < stored.len; i++) {
        bytes[i] ^= 1;
        assert_int_equal(ox_bk_entry_verify(stored, &keys, ledger, 1, &entry, &payload), OX_E_CORRUPT);
        bytes[i] ^= 1;
    }
}

static void test_digests_match_and_cover_every_byte(void **state)
{
    (void)state;
    expect_digest(OX_BK_CRC32C, 0, "52614b7f");
    expect_digest(OX_BK_CRC32, 3, "00000000d2e325a5");
    expect_digest(OX_BK_HMAC, 2, "530c21a2caff2d3d15330e836423b6e8127b050e");
    expect_digest(OX_BK_DUMMY, 4, "");
}

static void test_requests_match(void **state)
{
    struct ox_bk_keys keys = secret(OX_BK_CRC32C);
    struct ox_bk_subject subject = {.entry = 1, .request = 1};
    uint8_t to[OX_BK_REQUEST_BYTES_MAX];
    (void)state;
    ox_bk_put_add(to, &keys, false, 41);
    assert_same(ox_buf_static(to, OX_BK_ADD_HEAD_BYTES), hex("00000041 02010000" KEY));
    ox_bk_put_add(to, &keys, true, 41);
    assert_same(ox_buf_static(to, OX_BK_ADD_HEAD_BYTES), hex("00000041 02010006" KEY));
    assert_same(ox_buf_static(to, ox_bk_put_read(to, &subject, NULL)), hex("00000014 02020000" ZERO ONE));
    assert_same(ox_buf_static(to, ox_bk_put_read(to, &subject, &keys)), hex("00000028 02020005" ZERO ONE KEY));
    assert_same(ox_buf_static(to, ox_bk_put_batch_read(to, &subject, 10, 100000)),
                hex("00000028 02070000" ZERO ONE ONE "0000000a 00000000000186a0"));
}

static void test_batch_reply_yields_whole_entries(void **state)
{
    struct ox_buf body = hex("02070000 00000000" ZERO ZERO ONE "00000029" HELLO "0000002a" WORLD "00000002 00");
    struct ox_bk_reply reply;
    (void)state;
    assert_int_equal(ox_bk_reply_parse(ox_buf_static(body.data, 31), &reply), OX_E_MALFORMED);
    assert_int_equal(ox_bk_reply_parse(body, &reply), OX_OK);
    assert_int_equal(reply.subject.request, 1);
    assert_same(ox_buf_ref(ox_bk_reply_next(&reply)), hex(HELLO));
    assert_same(ox_buf_ref(ox_bk_reply_next(&reply)), hex(WORLD));
    assert_int_equal(ox_bk_reply_next(&reply).len, 0);
    ox_buf_unref(&body);
}

static void test_only_two_statuses_deny_an_entry(void **state)
{
    (void)state;
    for (uint8_t status = 0; status < UINT8_MAX; status++) {
        uint8_t body[24] = {2, OX_BK_READ, [7] = status};
        struct ox_bk_reply reply;
        assert_int_equal(ox_bk_reply_parse(ox_buf_static(body, sizeof body), &reply), OX_OK);
        assert_int_equal(reply.err == OX_OK, status == 0);
        assert_int_equal(reply.err == OX_E_NO_LEDGER || reply.err == OX_E_NO_ENTRY, status == 1 || status == 2);
    }
}

static void test_info_reply_has_the_disk_space(void **state)
{
    struct ox_buf body = hex("0a06 0803 1008 1801 1000 ca06 10 0800 10 80a0e7f1ef07 18 80a08fdca602");
    struct ox_bk_reply reply;
    (void)state;
    assert_int_equal(ox_bk_info_parse(body, &reply), OX_OK);
    assert_int_equal(reply.total_bytes >> 30, 251);
    assert_int_equal(reply.free_bytes >> 30, 73);
    ox_buf_unref(&body);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_digests_match_and_cover_every_byte),
        cmocka_unit_test(test_requests_match),
        cmocka_unit_test(test_batch_reply_yields_whole_entries),
        cmocka_unit_test(test_only_two_statuses_deny_an_entry),
        cmocka_unit_test(test_info_reply_has_the_disk_space),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
