// text_test.c - prefixes, suffixes, lists of words, characters and times.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/text.h"

static void test_prefixes_and_suffixes(void **state)
{
    (void)state;
    assert_true(ox_starts_with("ab", "a"));
    assert_false(ox_starts_with("a", "ab"));
    assert_true(ox_ends_with("ab", "b"));
    assert_false(ox_ends_with("b", "ab"));
    assert_string_equal(ox_skip_prefix("file:x", "file:"), "x");
    assert_string_equal(ox_skip_prefix("x", "file:"), "x");
}

static void test_partition_suffix(void **state)
{
    (void)state;
    const char *const plain[] = {
        "t", "t-1", "partition-1", "t-partition-", "t-partition-01", "t-partition--1", "t-partition-+1", "t-partition-1x", "t-partition-2147483648"};
    for (size_t i = 0; i < sizeof plain / sizeof *plain; i++)
        assert_int_equal(ox_partition_suffix(plain[i]), -1);
    assert_int_equal(ox_partition_suffix("-partition-0"), 0);
    assert_int_equal(ox_partition_suffix("t-partition-1-partition-20"), 20);
    assert_int_equal(ox_partition_base_len("t-partition-1-partition-20"), 13);
    assert_int_equal(ox_partition_base_len("t-partition-01"), 14);
}

static void test_words_are_never_empty(void **state)
{
    (void)state;
    struct ox_word w = {.at = ", One,, two ,"};
    assert_true(ox_word_next(&w, ", ") && ox_word_is_nocase(w, "one"));
    assert_true(ox_word_next(&w, ", ") && !ox_word_is_nocase(w, "tw"));
    assert_false(ox_word_next(&w, ", "));
    assert_true(ox_words_have("a,bc", ",", "bcd", 2));
    assert_false(ox_words_have("a,,bc", ",", "", 0));
    assert_false(ox_words_have(NULL, ",", "a", 1));
}

static void test_characters(void **state)
{
    (void)state;
    struct ox_str out = {0};
    assert_int_equal(ox_utf8_char_len("\xc3\xa9x", 3), 2);
    assert_int_equal(ox_utf8_char_len("\xc3\xa9", 1), 0);
    assert_int_equal(ox_utf8_char_len("", 0), 0);
    ox_percent_encode(&out, "a~ /\xc3\xa9");
    assert_string_equal(out.data, "a~%20%2F%C3%A9");
    ox_str_fini(&out);
}

static void test_time_has_milliseconds(void **state)
{
    (void)state;
    char text[OX_TIME_TEXT_BYTES];
    assert_int_equal(ox_time_text(1714564800050, text), 24);
    assert_string_equal(text, "2024-05-01T12:00:00.050Z");
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_prefixes_and_suffixes), cmocka_unit_test(test_partition_suffix),
                                       cmocka_unit_test(test_words_are_never_empty), cmocka_unit_test(test_characters),
                                       cmocka_unit_test(test_time_has_milliseconds)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
