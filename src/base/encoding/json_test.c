// json_test.c - the JSON helpers accept missing and mistyped values.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/encoding/json.h"
#include "base/mem.h"

static json_t *parse(const char *text)
{
    return ox_json_parse(ox_buf_static(text, strlen(text)));
}

static void expect_json(const json_t *value, const char *expected)
{
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf text = ox_json_encode(value, 0);
    assert_true(ox_buf_equal(text, ox_buf_static(expected, strlen(expected))));
}

static void test_json_parses_only_objects_and_arrays(void **state)
{
    (void)state;
    assert_null(ox_json_parse(ox_buf_empty()));
    assert_null(parse("null"));
    assert_null(parse("{\"a\":"));
    struct ox_buf text = ox_buf_copy("[1, {}]", 7);
    json_auto_t *value = ox_json_parse_take(&text);
    assert_int_equal(text.len, 0);
    expect_json(value, "[1,{}]");
}

static void test_json_missing_and_mistyped_members_give_the_fallback(void **state)
{
    (void)state;
    json_auto_t *o = parse("{\"s\":\"x\",\"i\":7,\"r\":1.5,\"t\":true,\"a\":[1,\"x\"]}");
    assert_string_equal(ox_json_text(o, "s"), "x");
    assert_null(ox_json_text(o, "i"));
    assert_string_equal(ox_json_text_or(NULL, "s", "-"), "-");
    assert_true(ox_json_text_is(o, "s", "x") && !ox_json_text_is(o, "s", "") && !ox_json_text_is(o, "i", "7"));
    assert_int_equal(ox_json_int(o, "i"), 7);
    assert_int_equal(ox_json_int_or(o, "r", -1), -1);
    assert_true(ox_json_number(o, "r") > 1 && ox_json_true(o, "t") && !ox_json_true(o, "i"));
    assert_int_equal(ox_json_index(json_object_get(o, "a"), "x"), 1);
    assert_int_equal(ox_json_index(o, "x"), -1);
}

static void test_json_builds_values_from_any_text(void **state)
{
    (void)state;
    json_auto_t *o = parse("{\"in\":3}");
    json_object_set_new(ox_json_object_at(o, "in"), "bad", ox_json_string("a\xff"));
    json_object_set_new(ox_json_object_at(o, "in"), "none", ox_json_string(NULL));
    expect_json(o, "{\"in\":{\"bad\":\"a?\",\"none\":null}}");
}

static void test_json_walks_allow_break_and_deletion(void **state)
{
    (void)state;
    json_auto_t *o = parse("{\"a\":1,\"b\":2,\"c\":[5,6,7],\"d\":4}");
    OX_JSON_MEMBERS(o, key, value) {
        if (json_is_array(value))
            break;
        json_object_del(o, key);
    }
    expect_json(o, "{\"c\":[5,6,7],\"d\":4}");
    json_int_t sum = 0;
    OX_JSON_EACH(json_object_get(o, "c"), number) {
        if (number_index == 2)
            break;
        sum += json_integer_value(number);
    }
    assert_int_equal(sum, 11);
    OX_JSON_MEMBERS(json_object_get(o, "missing"), key, value)
        fail();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_json_parses_only_objects_and_arrays),
        cmocka_unit_test(test_json_missing_and_mistyped_members_give_the_fallback),
        cmocka_unit_test(test_json_builds_values_from_any_text),
        cmocka_unit_test(test_json_walks_allow_break_and_deletion),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
