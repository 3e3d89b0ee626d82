// formats_test.c - Avro and JSON Schema: validity, text, verdicts, decoding and limits.
//
// In a schema, a single quote stands for a double quote. References come first, as in "NAME=TEXT;ROOT".
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "schema/formats/formats.h"

#define RECORD(name, fields) "{'type':'record','name':'" name "','fields':[" fields "]}"
#define FIELD(name, type) "{'name':'" name "','type':" type "}"
#define ITEM(type) RECORD("R", FIELD("item", type))
#define ENUM(rest) "{'type':'enum','name':'E','symbols':" rest "}"
#define FIXED(name, rest) "{'type':'fixed','name':'" name "','size':" rest "}"
#define BYTES(text) text, sizeof(text) - 1

// `backward` and `forward` are parts of the reasons, or NULL where the schemas are compatible.
struct change {
    const char *before, *after, *backward, *forward;
};

static char *quotes_dup(const char *text)
{
    char *copy = ox_strdup(text);
    for (char *c = copy; *c; c++)
        if (*c == '\'')
            *c = '"';
    return copy;
}

static void assert_says(struct ox_str *why, const char *expected, const char *input)
{
    if (expected ? !strstr(ox_str_get(why), expected) : why->len > 0)
        fail_msg("%.300s: expected \"%s\", got \"%s\"", input, expected ? expected : "", ox_str_get(why));
    ox_str_fini(why);
}

static struct ox_format_schema *parse_as(struct ox_format_source source, const char *text, enum ox_err expected,
                                         const char *cause)
{
    char *copy = quotes_dup(text), *rest = copy;
    struct ox_format_text references[4];
    while (strchr(rest, ';')) {
        const char *name = strsep(&rest, "="), *body = strsep(&rest, ";");
        references[source.count++] = (struct ox_format_text){name, body, strlen(body)};
    }
    source.references = references;
    source.root = (struct ox_format_text){NULL, rest, strlen(rest)};
    struct ox_format_schema *schema = NULL;
    struct ox_str why = {0};
    enum ox_err err = ox_format_schema_new(&source, &why, &schema);
    ox_free(copy);
    assert_says(&why, cause, text);
    assert_int_equal(err, expected);
    return schema;
}

static struct ox_format_schema *parse(enum ox_format format, const char *text)
{
    return parse_as((struct ox_format_source){.format = format}, text, OX_OK, NULL);
}

static void assert_refused(enum ox_format format, const char *text, enum ox_err expected, const char *cause)
{
    assert_null(parse_as((struct ox_format_source){.format = format}, text, expected, cause));
}

static void assert_text(struct ox_str *text, const char *expected)
{
    OX_CLEANUP(ox_free_ptr)
    char *json = quotes_dup(expected);
    assert_string_equal(ox_str_get(text), json);
    ox_str_fini(text);
}

static void assert_prints(enum ox_format format, enum ox_format_style style, const char *text, const char *expected)
{
    struct ox_format_schema *schema = parse(format, text);
    struct ox_str out = {0};
    ox_format_print(schema, style, &out);
    assert_text(&out, expected);
    ox_format_schema_free(schema);
}

static void assert_change(struct ox_format_source source, struct change change)
{
    struct ox_format_schema *before = parse_as(source, change.before, OX_OK, NULL);
    struct ox_format_schema *after = parse_as(source, change.after, OX_OK, NULL);
    struct ox_str why = {0};
    bool backward = ox_format_can_read(after, before, &why);
    assert_says(&why, change.backward, change.after);
    bool forward = ox_format_can_read(before, after, &why);
    assert_says(&why, change.forward, change.before);
    assert_true(backward == !change.backward && forward == !change.forward);
    ox_format_schema_free(before);
    ox_format_schema_free(after);
}

static void test_avro_text_is_that_of_java(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"\xef\xbb\xbf/* licence */\r\n{ 'type': 'string' }", "'string'"},
        {"['null', {'logicalType':'date','type':'int','doc':'x'}]", "['null',{'type':'int','logicalType':'date'}]"},
        {"{'aliases':['a.Q','b.Q'],'x':1,'fields':[" FIELD("f", "['a.R']") "],'doc':'d','name':'a.R','type':'record'}",
         "{'type':'record','name':'R','namespace':'a','doc':'d','fields':[" FIELD(
             "f", "['R']") "],'x':1,'aliases':['Q','b.Q']}"},
        {ITEM("'double','x':[0.10,1e10,5e0,18446744073709551615],'order':'IGNORE','default':'1.5'"),
         ITEM("'double','default':1.5,'order':'ignore','x':[0.1,1.0E10,5.0,18446744073709551615]")},
        {"f=" FIXED("a.F", "1") ";g=" FIXED("a.F", "1") ";[ 'null', 'a.F' ]", "['null','a.F']"},
    };
    for (size_t i = 0; i < OX_COUNT(rows); i++)
        assert_prints(OX_FORMAT_AVRO, OX_FORMAT_CANONICAL, rows[i][0], rows[i][1]);
    assert_prints(OX_FORMAT_AVRO, OX_FORMAT_NORMALIZED,
                  FIXED("F", "4,'z':1,'a':2,'precision':3,'logicalType':'decimal','aliases':['Y','X']"),
                  FIXED("F", "4,'logicalType':'decimal','precision':3,'a':2,'z':1,'aliases':['X','Y']"));
}

static void test_avro_refusals_name_the_cause(void **state)
{
    (void)state;
    assert_refused(OX_FORMAT_AVRO, "", OX_E_INVALID, "invalid JSON at line 1");
    assert_refused(OX_FORMAT_AVRO, "a='Gone';'int'", OX_E_INVALID, "'Gone' is not defined (in the reference 'a')");
    static const char *const only_if_new[][2] = {
        {ITEM("'string','default':null"), "field 'item' of R: the default does not fit"},
        {ITEM("{'type':'array','items':'int'},'default':[3000000000]"), "does not fit"},
        {ITEM("'R','default':{}"), "expands too far"},
        {RECORD("a-b", ""), "not a valid name"},
        {"r=" ITEM("['int']") ";" ITEM("['long']"), "R has another definition"},
    };
    for (size_t i = 0; i < OX_COUNT(only_if_new); i++) {
        assert_refused(OX_FORMAT_AVRO, only_if_new[i][0], OX_E_INVALID, only_if_new[i][1]);
        struct ox_format_source stored = {.format = OX_FORMAT_AVRO, .is_stored = true};
        ox_format_schema_free(parse_as(stored, only_if_new[i][0], OX_OK, NULL));
    }
}

static const struct change avro_changes[] = {
    {ITEM("'int'"), ITEM("'long'"), NULL, "at /item: the writer's long cannot be read as int"},
    {"'string'", "'bytes'", NULL, NULL},
    {RECORD("R", ""), ITEM("'int'"), "field 'item' has no default", NULL},
    {RECORD("R", ""), ITEM("['int','null'],'default':null"), NULL, NULL},
    {RECORD("a.R", ""), RECORD("b.R", ""), NULL, NULL},
    {RECORD("R", ""), RECORD("S", ""), "needs an alias", "needs an alias"},
    {FIXED("a.F", "1"), FIXED("a.G", "1,'aliases':['F']"), NULL, "needs an alias"},
    {FIXED("a.F", "1"), FIXED("b.G", "1,'aliases':['F']"), "needs an alias", "needs an alias"},
    {FIXED("F", "1"), FIXED("F", "2"), "2 in the reader", "1 in the reader"},
    {ITEM("'int'"), RECORD("R", FIELD("part", "'int','aliases':['item']")), NULL, "no default"},
    {RECORD("R", FIELD("a", "'int'") "," FIELD("b", "'int'")), ITEM("'int','aliases':['a','b']"), "several", "lacks it\nat /b:"},
    {ENUM("['A']"), ENUM("['A','B']"), NULL, "lacks the symbol B"},
    {ENUM("['A'],'default':'A'"), ENUM("['A','B']"), NULL, NULL},
    {"['int']", "['null','double']", NULL, "no branch of the reader's union reads the writer's null"},
    {ITEM("['R','int']"), ITEM("['R','long']"), NULL, "at /item: no branch"},
    {"{'type':'map','values':'int'}", "{'type':'map','values':'float'}", NULL, "at /values:"},
    {"r=" ITEM("'int'") ";['R']", "r=" ITEM("'long'") ";['R']", NULL, "at /R/item:"},
};

static void test_avro_verdicts(void **state)
{
    (void)state;
    for (size_t i = 0; i < OX_COUNT(avro_changes); i++)
        assert_change((struct ox_format_source){.format = OX_FORMAT_AVRO}, avro_changes[i]);
}

static const struct {
    enum ox_format format;
    enum ox_err err;
    const char *schema, *data;
    size_t len;
    const char *expected;
} records[] = {
    {OX_FORMAT_AVRO, OX_OK, ITEM("['null','R']"), BYTES("\2\0"), "{'item':{'R':{'item':null}}}"},
    {OX_FORMAT_AVRO, OX_OK, "'long'", BYTES("\xff\xff\xff\xff\xff\xff\xff\xff\xff\1"), "-9223372036854775808"},
    {OX_FORMAT_AVRO, OX_OK, "'float'", BYTES("\xcd\xcc\xcc\x3d"), "0.1"},
    {OX_FORMAT_AVRO, OX_OK, "'double'", BYTES("\0\0\0\0\0\0\xf0\xff"), "'-Infinity'"},
    {OX_FORMAT_AVRO, OX_OK, "'bytes'", BYTES("x\xff"), "'x\\u00FF'"},
    {OX_FORMAT_AVRO, OX_OK, ITEM("'bytes'"), BYTES("\2x"), "{'item':'x'}"},
    {OX_FORMAT_AVRO, OX_OK, "{'type':'map','values':'boolean'}", BYTES("\1\6\2x\1\2\2y\0\0"), "{'x':true,'y':false}"},
    {OX_FORMAT_AVRO, OX_OK, ENUM("['A','B']"), BYTES("\2"), "'B'"},
    {OX_FORMAT_AVRO, OX_E_INVALID, ENUM("['A','B']"), BYTES("\4"), "out of range"},
    {OX_FORMAT_AVRO, OX_E_INVALID, ITEM("'string'"), BYTES("\4x"), "ends early in the field 'item'"},
    {OX_FORMAT_AVRO, OX_E_INVALID, "'string'", BYTES("\2\xff"), "not UTF-8"},
    {OX_FORMAT_AVRO, OX_E_INVALID, "'int'", BYTES("\2\2"), "bytes follow"},
    {OX_FORMAT_AVRO, OX_E_TOO_BIG, ITEM("'R'"), BYTES(""), "400 levels"},
    {OX_FORMAT_AVRO, OX_E_TOO_BIG, "{'type':'array','items':'null'}", BYTES("\xfe\xff\xff\xff\x7f"), "1048576 bytes"},
};

static void test_records_become_json(void **state)
{
    (void)state;
    for (size_t i = 0; i < OX_COUNT(records); i++) {
        struct ox_format_schema *schema = parse(records[i].format, records[i].schema);
        struct ox_str json = {0}, why = {0};
        enum ox_err err = ox_format_decode(schema, records[i].data, records[i].len, &json, &why);
        assert_says(&why, records[i].err == OX_OK ? NULL : records[i].expected, records[i].schema);
        assert_text(&json, err == OX_OK ? records[i].expected : "");
        assert_int_equal(err, records[i].err);
        ox_format_schema_free(schema);
    }
    int32_t id = 0;
    assert_true(ox_format_find_id(BYTES("\0\0\0\1\2"), &id) && id == 258);
    assert_false(ox_format_find_id(BYTES("\0\0\0\1"), &id) || ox_format_find_id(BYTES("\1\0\0\1\2"), &id));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_avro_text_is_that_of_java),
        cmocka_unit_test(test_avro_refusals_name_the_cause),
        cmocka_unit_test(test_avro_verdicts),
        cmocka_unit_test(test_records_become_json),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
