// compare_test.c - what `mirrors verify` takes for equal, for compacted and for different.
#include "kafka/mirror/audit/compare.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

// Each letter is a record with that value, '.' is a removed record, '_' an offset outside any batch. ' ' ends a batch.
static struct ox_str log_of(const char *text)
{
    struct ox_str log = {0};
    for (int64_t offset = 0; *text; text += *text == ' ') {
        for (; *text == '_'; text++)
            offset++;
        struct ox_kbatch batch = ox_kbatch_blank(offset);
        struct ox_str plain = {0};
        batch.attributes = OX_KCODEC_LZ4;
        for (int32_t delta = 0; *text && *text != ' '; text++, offset++, delta++) {
            struct ox_krecord record = {.timestamp = offset, .offset_delta = delta, .value = {(const uint8_t *)text, 1}};
            if (*text != '.')
                ox_krecord_add(&batch, &plain, &record);
            batch.last_offset_delta = delta;
        }
        struct ox_buf bytes = ox_kbatch_build(&batch, ox_span_of_str(&plain));
        ox_str_add(&log, bytes.data, bytes.len);
        ox_buf_unref(&bytes);
        ox_str_fini(&plain);
    }
    return log;
}

static void test_each_pair_of_logs_is_judged_alike_from_both_sides(void **state)
{
    static const struct {
        const char *logs[2];
        bool compacted, differs;
        int64_t next, identical, cleaned;
    } cases[] = {
        {{"ab cd e", "ab cd e"}, false, false, 5, 3, 0},
        {{"ab cd e", "ab cd"}, false, false, 4, 2, 0},
        {{"ab cd e x", "ab cd e y"}, false, false, 5, 3, 0}, // beyond the limit
        {{"ab cd e", "ab cX e"}, false, true, 2, 1, 0},
        {{"ab cd e", "ab c de"}, false, true, 2, 1, 0},
        {{"ab cd e", "ab __e"}, false, true, 2, 1, 0},
        {{"ab cd e", "ab .. e"}, false, true, 2, 1, 0},
        {{"ab .. e", "ab __e"}, false, false, 5, 2, 0},
        {{"ab cd e", ".b __e"}, true, false, 5, 1, 2},
        {{"a.cd e", ".bcd e"}, true, false, 5, 1, 1},
        {{"a.cd e", ".bcX e"}, true, true, 0, 0, 0},
        // Compaction narrows a wrapper of an old format to the records that it keeps.
        {{"abcd e", "_bc _e"}, true, false, 5, 1, 2},
        {{"abcd e", "_bX _e"}, true, true, 1, 0, 0},
        {{"abcd e", "_bc _e"}, false, true, 1, 0, 0},
    };
    (void)state;
    for (size_t n = 0; n < 2 * OX_COUNT(cases); n++) {
        size_t i = n / 2;
        struct ox_str local = log_of(cases[i].logs[n % 2]), source = log_of(cases[i].logs[1 - n % 2]);
        struct ox_mirror_comparison c = {.limit = 5, .compacted = cases[i].compacted};
        ox_mirror_compare(&c, (struct ox_mirror_stretch){.batches = ox_span_of_str(&local)},
                          (struct ox_mirror_stretch){.batches = ox_span_of_str(&source)});
        assert_int_equal(c.difference != NULL, cases[i].differs);
        assert_int_equal(c.next, cases[i].next);
        assert_int_equal(c.identical, cases[i].identical);
        assert_int_equal(c.cleaned, cases[i].cleaned);
        ox_str_fini(&local);
        ox_str_fini(&source);
    }
}

// Two LZ4 frames hold the same records as one does.
static void test_converted_batches_may_be_compressed_differently(void **state)
{
    struct ox_str local = log_of("ab"), packed = {0};
    struct ox_inflater z = {0};
    struct ox_kbatch b;
    struct ox_span plain = {0};
    (void)state;
    OX_ASSERT(!ox_kbatch_parse(ox_span_of_str(&local), &b) && !ox_kbatch_inflate(&b, &z, &plain));
    ox_deflate(OX_KCODEC_LZ4, (struct ox_span){plain.data, 1}, &packed);
    ox_deflate(OX_KCODEC_LZ4, (struct ox_span){plain.data + 1, plain.len - 1}, &packed);
    b.records = ox_span_of_str(&packed);
    for (b.leader_epoch = -1; b.leader_epoch <= 0; b.leader_epoch++) {
        struct ox_buf source = ox_kbatch_seal(&b);
        struct ox_mirror_comparison c = {.limit = 2};
        ox_mirror_compare(&c, (struct ox_mirror_stretch){.batches = ox_span_of_str(&local)},
                          (struct ox_mirror_stretch){.batches = ox_span_of_buf(source)});
        assert_int_equal(c.identical, b.leader_epoch < 0);
        ox_buf_unref(&source);
    }
    ox_inflater_fini(&z);
    ox_str_fini(&local);
    ox_str_fini(&packed);
}

// The table holds 8 of the 200 keys at a time. The copy has missed the tombstone of one key, or of none.
static void test_more_keys_than_fit_take_several_passes(void **state)
{
    (void)state;
    for (int missed = 0; missed <= 200; missed += 20) {
        struct audit_keys keys;
        unsigned passes = 0, logs = 0;
        audit_keys_init(&keys, 8);
        do {
            for (int key = 0; key < 200; key++) {
                struct ox_krecord r = {.key = {(const uint8_t *)&key, sizeof key}, .value = {(const uint8_t *)"v", 1}};
                audit_keys_note(&keys, &r, key, AUDIT_COPY);
                if (key != missed)
                    audit_keys_supersede(&keys, &r);
            }
            passes++;
        } while (audit_keys_next_pass(&keys));
        assert_int_equal(keys.differing, missed < 200);
        assert_true(keys.differing ? audit_keys_first(&keys, &logs) == missed && logs == AUDIT_COPY : passes >= 25);
        audit_keys_fini(&keys);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_each_pair_of_logs_is_judged_alike_from_both_sides),
                                       cmocka_unit_test(test_converted_batches_may_be_compressed_differently),
                                       cmocka_unit_test(test_more_keys_than_fit_take_several_passes)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
