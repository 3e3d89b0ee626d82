// text_test.c - prefixes, suffixes, lists of words, characters and times.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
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

static void test_times_are_parsed(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        int64_t ms;
    } rows[] = {
        {"2024-05-01T12:00:00Z", 1714564800000},         {"2024-05-01T12:00:00z", 1714564800000},
        {"2024-05-01T12:00:00.0509999Z", 1714564800050}, {"2024-05-01T14:00:00.5+02:00", 1714564800500},
        {"2024-05-01T06:30:00-0530", 1714564800000},     {"2024-05-02T00:00:00+12", 1714564800000},
        {"2024-02-29T00:00:00Z", 1709164800000},         {"1970-01-01T00:00:00Z", 0},
    };
    for (size_t i = 0; i < OX_COUNT(rows); i++) {
        assert_int_equal(ox_time_parse(rows[i].text, true), rows[i].ms);
        assert_int_equal(ox_time_parse(rows[i].text, false), rows[i].ms);
    }
    assert_int_equal(ox_time_parse("2024-05-01T12:00:00.25", false), 1714564800250);
    assert_true(ox_time_parse("2024-05-01T12:00:00.25", true) < 0);
}

static void test_impossible_times_are_refused(void **state)
{
    (void)state;
    static const char *const texts[] = {
        "2024-02-31T00:00:00Z",
        "2023-02-29T00:00:00Z",
        "2024-05-01T24:00:00Z",
        "2024-05-01T12:00:00+19:00",
        "2024-05-01T12:00:00Zx",
        "1969-12-31T23:59:59.9Z",
        "2024-05-01",
        "",
        NULL,
    };
    for (size_t i = 0; i < OX_COUNT(texts); i++)
        assert_true(ox_time_parse(texts[i], false) < 0);
}

static void test_a_file_is_read_in_the_given_encoding_only(void **state)
{
    (void)state;
    static const struct {
        const char *bytes;
        size_t len;
        enum ox_encoding encoding;
        const char *text, *remedy;
    } rows[] = {
        {"", 0, OX_UTF8, "", NULL},
        {"", 0, OX_LATIN1, "", NULL},
        {"\xEF\xBB\xBF\xC3\xA9\r\n", 7, OX_UTF8, "é\r\n", NULL},
        {"\xEF\xBB\xBFk=\xE9", 6, OX_LATIN1, "k=é", NULL},
        {"\xC3\xA9", 2, OX_LATIN1, "Ã©", NULL},
        {"k=\xE9", 3, OX_UTF8, NULL, "`iconv -f WINDOWS-1252 -t UTF-8`"},
        {"\xFF\xFEk\0", 4, OX_UTF8, NULL, "`iconv -f UTF-16 -t UTF-8`"},
        {"\xFF\xFE\n\0", 4, OX_UTF8, NULL, "`iconv -f UTF-16 -t UTF-8`"},
        {"a=1\nk\0", 6, OX_UTF8, NULL, "write its last lines again"},
        {"\xFE\xFF\0k", 4, OX_LATIN1, NULL, "`iconv -f UTF-16 -t ISO-8859-1`"},
    };
    for (size_t i = 0; i < OX_COUNT(rows); i++) {
        struct ox_str contents = {0}, why = {0};
        ox_str_add(&contents, rows[i].bytes, rows[i].len);
        assert_int_equal(ox_text_decode(&contents, rows[i].encoding, &why), rows[i].text != NULL);
        if (rows[i].text)
            assert_string_equal(ox_str_get(&contents), rows[i].text);
        else
            assert_non_null(strstr(ox_str_get(&why), rows[i].remedy));
        ox_str_fini(&contents);
        ox_str_fini(&why);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_prefixes_and_suffixes),
        cmocka_unit_test(test_partition_suffix),
        cmocka_unit_test(test_words_are_never_empty),
        cmocka_unit_test(test_characters),
        cmocka_unit_test(test_time_has_milliseconds),
        cmocka_unit_test(test_times_are_parsed),
        cmocka_unit_test(test_impossible_times_are_refused),
        cmocka_unit_test(test_a_file_is_read_in_the_given_encoding_only),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
