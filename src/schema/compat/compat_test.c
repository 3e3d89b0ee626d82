// compat_test.c - the texts of refusals, fingerprints and limits. tests/cluster compares the verdicts with Pulsar's.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "schema/compat/compat.h"

#define ORDER(fields) "{'type':'record','name':'shop.Order','fields':[" fields "]}"
#define ITEM(type) ORDER("{'name':'item','type':" type "}")

static void assert_says(struct ox_str *why, const char *expected)
{
    if (!strstr(ox_str_get(why), expected))
        fail_msg("expected \"%s\" in \"%s\"", expected, ox_str_get(why));
    ox_str_fini(why);
}

// Single quotes in `text` stand for double quotes.
static struct ox_schema_def *parse(enum ox_schema_type type, const char *text, enum ox_err expected, const char *cause)
{
    OX_CLEANUP(ox_free_ptr)
    char *json = ox_strdup(text);
    for (char *c = json; *c; c++)
        if (*c == '\'')
            *c = '"';
    struct ox_schema_def *def = NULL;
    struct ox_str why = {0};
    assert_int_equal(ox_schema_def_new(type, json, strlen(json), NULL, &why, &def), expected);
    assert_says(&why, cause);
    return def;
}

// Checks the verdict under BACKWARD (an empty refusal means compatible). Returns whether both are the same version.
static bool compare(const char *existing, const char *proposed, const char *refusal)
{
    struct ox_schema_def *a = parse(OX_SCHEMA_AVRO, existing, OX_OK, ""), *b = parse(OX_SCHEMA_AVRO, proposed, OX_OK, "");
    struct ox_str why = {0};
    assert_int_equal(ox_schema_compatible(a, b, OX_SCHEMA_BACKWARD, 0, &why), !*refusal);
    assert_says(&why, refusal);
    bool same = memcmp(ox_schema_def_fingerprint(a), ox_schema_def_fingerprint(b), OX_SCHEMA_FINGERPRINT_BYTES) == 0;
    ox_schema_def_free(a);
    ox_schema_def_free(b);
    return same;
}

static void test_refusal_names_field_and_rule(void **state)
{
    (void)state;
    compare(ITEM("'string'"), ITEM("'int'"), "field 'item' of shop.Order: string cannot be read as int (the new");
    compare(ORDER(""), ITEM("'int'"), "field 'item' of shop.Order: the writer lacks it, and it has no default");
    compare(ORDER(""), ITEM("['null','int'],'default':1"), "its default does not fit");
    compare(ITEM("'long','default':2.5"), ITEM("'long','aliases':['old']"), "the writer's default does not fit");
    compare(ITEM("['null','long']"), ITEM("['null','int']"), "no branch of the reader's union reads long");
    compare(ITEM("{'type':'record','name':'Line','fields':[{'name':'n','type':'long'}]}"),
            ITEM("{'type':'record','name':'Line','fields':[{'name':'n','type':'int'}]}"), "field 'n' of shop.Line");
}

static void test_layout_and_documentation_make_no_new_version(void **state)
{
    (void)state;
    assert_true(compare(ITEM("'int'"), "/* \" */ // x\r\n" ITEM("{'type':'int'},'doc':'http://a/*'"), ""));
    assert_false(compare(ITEM("'int'"), ITEM("'int','default':0"), ""));
    assert_false(compare(ITEM("'int'"), ITEM("{'type':'int','logicalType':'date'}"), ""));
    assert_false(compare(ITEM("['null','Order']"), ITEM("['Order','null']"), ""));
}

static void test_stored_definition_with_a_flaw_can_be_followed(void **state)
{
    (void)state;
    struct ox_schema_def *def = parse(OX_SCHEMA_AVRO, ITEM("'double','default':'n/a'"), OX_OK, "");
    assert_non_null(strstr(ox_schema_def_flaw(def), "field 'item' of shop.Order: the default of a double must be"));
    ox_schema_def_free(def);
    compare(ITEM("'double','default':'n/a'"), ITEM("'double','default':'NaN'"), "");
}

static void test_invalid_definition_names_the_cause(void **state)
{
    (void)state;
    parse(OX_SCHEMA_AVRO, "{\n'type':}", OX_E_INVALID, "invalid JSON at line 2");
    parse(OX_SCHEMA_JSON, ITEM("'strng'"), OX_E_INVALID, "field 'item' of shop.Order: the type 'strng' is not defined");
    parse(OX_SCHEMA_AVRO, ITEM("['int','int']"), OX_E_INVALID, "'int' appears twice");
    parse(OX_SCHEMA_AVRO, ITEM(ORDER("")), OX_E_INVALID, "shop.Order is defined twice");
    parse(OX_SCHEMA_INT32, "x", OX_E_INVALID, "must be empty");
    parse(OX_SCHEMA_KEY_VALUE, "\xff\xff\xff\xffxyzw", OX_E_INVALID, "in the value: the definition is truncated");
    parse(OX_SCHEMA_PROTOBUF_NATIVE, "{}", OX_E_INVALID, "fileDescriptorSet");
}

static void test_size_and_depth_are_limited(void **state)
{
    (void)state;
    static const int depths[] = {OX_SCHEMA_DEPTH_MAX, 5000, 50000};
    for (size_t i = 0; i < OX_COUNT(depths); i++) {
        struct ox_str text = {0};
        for (int n = 0; n < depths[i]; n++)
            ox_str_adds(&text, "{'type':'array','items':");
        ox_str_adds(&text, "'int'");
        for (int n = 0; n < depths[i]; n++)
            ox_str_adds(&text, "}");
        parse(OX_SCHEMA_AVRO, text.data, OX_E_TOO_BIG, i < 2 ? "more than 128 deep" : "the limit is 1048576");
        ox_str_fini(&text);
    }
    compare(ORDER(""), ITEM("'Order','default':{}"), "the comparison needs more than");
}

static void test_aliases_are_limited(void **state)
{
    (void)state;
    for (int extra = 0; extra < 2; extra++) {
        struct ox_str text = {0};
        ox_str_adds(&text,
                    "{'type':'record','name':'R','fields':[{'name':'f','type':'int','aliases':['g']}],'aliases':['a'");
        for (int n = 2; n < OX_SCHEMA_ALIASES_MAX + extra; n++)
            ox_str_addf(&text, ",'a%d'", n);
        ox_str_adds(&text, "]}");
        ox_schema_def_free(parse(OX_SCHEMA_AVRO, text.data, extra ? OX_E_TOO_BIG : OX_OK, extra ? "10000 aliases" : ""));
        ox_str_fini(&text);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_refusal_names_field_and_rule),
        cmocka_unit_test(test_layout_and_documentation_make_no_new_version),
        cmocka_unit_test(test_stored_definition_with_a_flaw_can_be_followed),
        cmocka_unit_test(test_invalid_definition_names_the_cause),
        cmocka_unit_test(test_size_and_depth_are_limited),
        cmocka_unit_test(test_aliases_are_limited),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
