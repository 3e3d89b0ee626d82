// key_test.c - keys parse to what they were formatted from, and nothing else parses.
#include "ledger/bucket/format/key.h"

#include "ledger/bucket/rig.h"

static void test_each_kind_of_key_is_parsed(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        struct bp_key key;
    } cases[] = {
        {"n/touched/1798830000000-0000abcd", {BP_KEY_TOUCHED, 0xabcd, .entry = 1798830000000}},
        {"c/7-00000000000000ab/30-ffffffff", {BP_KEY_CHUNK, UINT32_MAX, .ledger = {7, 0xab}, .entry = 30}},
        {"c/0-ffffffffffffffff/end-12", {BP_KEY_END, .ledger = {0, UINT64_MAX}, .entry = 12}},
        {"j/000000000000001f/0000000019", {BP_KEY_JOURNAL, 19, .journal = 0x1f}},
        {"n/000000000000001f/trimmed-19", {BP_KEY_TRIMMED, 19, .journal = 0x1f}},
        {"n/000000000000001f/sealed-0", {BP_KEY_SEALED, 0, .journal = 0x1f}},
        {"n/000000000000001f/cut-19-00000000000000ab", {BP_KEY_CUT, 19, .journal = 0x1f, .ledger.nonce = 0xab}},
    };
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        struct bp_key key = bp_key_parse(cases[i].text), want = cases[i].key;
        assert_true(key.kind == want.kind && key.object == want.object && key.journal == want.journal);
        assert_true(bp_ref_compare(key.ledger, want.ledger) == 0 && key.entry == want.entry);
    }
}

static void test_other_keys_are_not_taken_for_ours(void **state)
{
    (void)state;
    static const char *const texts[] = {"",
                                        "identity",
                                        "c/",
                                        "c/7-ab/30-ffffffff",
                                        "c/07-00000000000000ab/30-ffffffff",
                                        "c/7-0000000000000000/30-ffffffff",
                                        "c/-7-00000000000000ab/30-ffffffff",
                                        "c/7-00000000000000ab/30-ffffffff/x",
                                        "c/7-00000000000000ab/99999999999999999999-ffffffff",
                                        "j/000000000000001f/4294967295",
                                        "j/0000000000000000/0000000001",
                                        "j/000000000000001f/",
                                        "n/000000000000001f/sealed-",
                                        "x/j/000000000000001f/0000000019"};
    for (size_t i = 0; i < OX_COUNT(texts); i++)
        assert_int_equal(bp_key_parse(texts[i]).kind, BP_KEY_OTHER);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_kind_of_key_is_parsed),
        cmocka_unit_test(test_other_keys_are_not_taken_for_ours),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
