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
        {RECORD("..R", ""), "must not start with a dot"},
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

#define TEXT "{'type':'string'}"
#define NUMBER(rest) "{'type':'number'," rest "}"
#define OPEN(properties, rest) "{'type':'object','properties':{" properties "}" rest "}"
#define CLOSED(properties, rest) OPEN(properties, ",'additionalProperties':false" rest)
#define SEALED(base) "{'allOf':[" OPEN(base, "") "],'unevaluatedProperties':false}"
#define PYDANTIC(type)                                                                                       \
    "{'$defs':{'Node':" OPEN(                                                                                \
        "'next':{'anyOf':[{'$ref':'#/$defs/Node'},{'type':'null'}],'default':null},'n':{'type':'" type "'}", \
        "") "},'$ref':'#/$defs/Node'}"
#define JACKSON(values) \
    CLOSED("'e':{'oneOf':[{'type':'null','title':'Not included'},{'type':'string','enum':[" values "]}]}", "")
// A trial of `A` passes `B` on the assumption that `A` passes, and then fails.
#define MUTUAL(type)                                                                                \
    "{'properties':{'x':{'anyOf':[{'$ref':'#/A'},{}]},'y':{'$ref':'#/B'}},'B':{'items':{'$ref':'#/" \
    "A'}},'A':{'properties':{'b':{'$ref':'#/B'},'n':{'type':'" type "'}}}}"

static const struct change json_changes[] = {
    {TEXT, "{'type':'string','title':'T','x-owner':1}", NULL, NULL},
    {"false", "true", NULL, "at the top: the writer allows the type object"},
    {"{'type':['string','null']}", "{'anyOf':[{'not':{}},{'type':'null'}," TEXT "]}", NULL, NULL},
    {"{'properties':{}}", OPEN("", ""), NULL, NULL},
    {"{'type':'string','connect.type':'bytes'}", NUMBER("'connect.type':'bytes'"), NULL, NULL},
    {"{'const':1.0}", "{'enum':[2,1]}", NULL, "lacks the writer's value 2"},
    {NUMBER("'minimum':1,'exclusiveMinimum':true"), NUMBER("'exclusiveMinimum':1"), NULL, NULL},
    {NUMBER("'exclusiveMaximum':0.1"), NUMBER("'maximum':0.1"), NULL, "exclusiveMaximum of 0.1"},
    {NUMBER("'multipleOf':0.3"), NUMBER("'multipleOf':0.1"), NULL, "multipleOf of 0.3"},
    {"{'pattern':'a'}", "{'pattern':'b'}", "pattern 'b'", "pattern 'a'"},
    {OPEN("", ""), OPEN("'a':" TEXT, ""), "at /a: the reader restricts a property", NULL},
    {OPEN("", ""), OPEN("'a':{}", ",'propertyNames':" TEXT), NULL, NULL},
    {CLOSED("", ""), CLOSED("'a':" TEXT, ""), NULL, "at /a: the writer allows a property"},
    {OPEN("'a':{}", ""), OPEN("'a':{}", ",'required':['a']"), "requires 'a', which has no default", NULL},
    {OPEN("'a':{}", ""), OPEN("'a':{'default':1}", ",'required':['a']"), NULL, NULL},
    {CLOSED("'s1':" TEXT, ""), CLOSED("", ",'patternProperties':{'^s':" TEXT "}"), NULL, "at /^s:"},
    {CLOSED("", ",'patternProperties':{'^a':{}}"), CLOSED("", ",'patternProperties':{'^a':{},'^b':" TEXT "}"), NULL, "/^b"},
    {CLOSED("", ",'patternProperties':{'^a':{}}"), CLOSED("", ",'patternProperties':{'^a':{},'^b?':" TEXT "}"), "/^b?", "/^b?"},
    {"{'dependencies':{'a':['b','c']}}", "{'dependentRequired':{'a':['b']}}", NULL, "'c' beside 'a'"},
    {"{'items':[" TEXT "],'additionalItems':false}", "{'prefixItems':[" TEXT ",{}],'items':false}", NULL, "at /1:"},
    {"{'contains':{},'maxContains':1}", "{'contains':{},'minContains':0}", NULL, "minContains of 1"},
    {"{'not':{'type':'number'}}", "{'not':{'type':'integer'}}", NULL, "\"not\""},
    {"{'if':" TEXT ",'then':{'maxLength':1}}", "{'if':" TEXT ",'then':{'maxLength':2}}", NULL, "at /then:"},
    {"{'if':" TEXT ",'then':false}", "{'if':{},'then':false}", "cannot be judged", "cannot be judged"},
    {"{'oneOf':[{'minimum':1},{'maximum':2}]}", "{'anyOf':[{'maximum':2},{'minimum':1}]}", NULL, "two branches"},
    {"{'allOf':[{'maxLength':2}," TEXT "]}", TEXT, NULL, "maxLength of 2"},
    {SEALED("'a':" TEXT), SEALED("'a':{}"), NULL, "at /a:"},
    {SEALED("'a':{}"), SEALED("'b':{}"), "cannot be judged", "cannot be judged"},
    {PYDANTIC("integer"), PYDANTIC("number"), NULL, "at /n: the writer allows the type number"},
    {JACKSON("'A'"), JACKSON("'A','B'"), NULL, "at /e: the reader's enum or const lacks the writer's value \"B\""},
    {MUTUAL("integer"), MUTUAL("number"), NULL, "at /y/items/n:"},
    {"t.json=" TEXT ";{'$id':'urn:a','$ref':'t.json'}", "t.json={};{'$ref':'./t.json#'}", NULL, "type object"},
    {TEXT, "t={'$id':'x://h/t','$defs':{'a/ b':" TEXT "}};{'$id':'x://h/d/r','$ref':'../t#/$defs/a~1%20b'}", NULL, NULL},
    {TEXT, "{'$ref':'#t','$defs':{'a':{'$anchor':'t','type':'string'}}}", NULL, NULL},
    {TEXT, "{'anyOf':[{'$ref':'#'},{'type':'null'}]}", "cannot be judged", "cannot be judged"},
    {CLOSED("'aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa!':{}", ""), "{'patternProperties':{'^(a+)+$':{}}}", "steps", "steps"},
};

static void test_json_verdicts(void **state)
{
    (void)state;
    for (size_t i = 0; i < OX_COUNT(json_changes); i++)
        assert_change((struct ox_format_source){.format = OX_FORMAT_JSON}, json_changes[i]);
}

static void test_json_no_added_restriction_passes(void **state)
{
    (void)state;
    static const char *const restrictions[] = {"'enum':[1]",
                                               "'const':1",
                                               "'not':{'const':1}",
                                               "'if':{},'then':false",
                                               "'minimum':1",
                                               "'maximum':1",
                                               "'exclusiveMinimum':1",
                                               "'exclusiveMaximum':1",
                                               "'multipleOf':2",
                                               "'minLength':1",
                                               "'maxLength':1",
                                               "'pattern':'a'",
                                               "'format':'date'",
                                               "'contentEncoding':'base64'",
                                               "'contentMediaType':'a/b'",
                                               "'contentSchema':false",
                                               "'items':false",
                                               "'prefixItems':[false]",
                                               "'additionalItems':false",
                                               "'unevaluatedItems':false",
                                               "'contains':{}",
                                               "'minItems':1",
                                               "'maxItems':1",
                                               "'uniqueItems':true",
                                               "'patternProperties':{'a':false}",
                                               "'additionalProperties':false",
                                               "'unevaluatedProperties':false",
                                               "'propertyNames':false",
                                               "'required':['a']",
                                               "'minProperties':1",
                                               "'maxProperties':1",
                                               "'dependentSchemas':{'a':false}",
                                               "'$dynamicRef':'#/a','a':false"};
    for (size_t i = 0; i < OX_COUNT(restrictions); i++) {
        OX_CLEANUP(ox_free_ptr)
        char *text = ox_asprintf("{%s}", restrictions[i]);
        assert_change((struct ox_format_source){.format = OX_FORMAT_JSON}, (struct change){"{}", text, "reader", NULL});
        assert_change((struct ox_format_source){.format = OX_FORMAT_JSON}, (struct change){text, text, NULL, NULL});
    }
}

static void test_json_text_keeps_numbers_and_order(void **state)
{
    (void)state;
    const char *text = "{ 'minimum': 0.10,\n'maximum': 18446744073709551615, 'a': '\\'1.5' }";
    assert_prints(OX_FORMAT_JSON, OX_FORMAT_CANONICAL, text, "{'minimum':0.10,'maximum':18446744073709551615,'a':'\\'1.5'}");
    assert_prints(OX_FORMAT_JSON, OX_FORMAT_NORMALIZED, text, "{'a':'\\'1.5','maximum':18446744073709551615,'minimum':0.10}");
}

static void test_json_faults_refuse_only_new_schemas(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"[]", "a schema must be an object"},
        {OPEN("'a':{'type':'int'}", ""), "at /properties/a/type: the value must be null, boolean"},
        {"{'required':true}", "an array of property names"},
        {"{'$ref':'other.json'}", "register that document first"},
        {"{'$ref':'#/a','a':{'$ref':'#'}}", "leads back to itself"},
    };
    struct ox_format_source stored = {.format = OX_FORMAT_JSON, .is_stored = true};
    for (size_t i = 0; i < OX_COUNT(rows); i++) {
        assert_refused(OX_FORMAT_JSON, rows[i][0], OX_E_INVALID, rows[i][1]);
        assert_change(stored, (struct change){rows[i][0], rows[i][0], NULL, NULL});
        assert_change(stored, (struct change){TEXT, rows[i][0], "cannot be judged", "writer"});
    }
}

// `piece` is a format for its own number and the next.
static const char *repeat(struct ox_str *text, const char *start, const char *piece, int count, const char *end)
{
    ox_str_truncate(text, 0);
    ox_str_adds(text, start);
    for (int i = 0; i < count; i++)
        ox_str_addf(text, piece, i, i + 1);
    ox_str_adds(text, end);
    return text->data;
}

static void test_limits_end_large_work(void **state)
{
    (void)state;
    OX_CLEANUP(ox_str_fini)
    struct ox_str t = {0}, start = {0};
    assert_refused(OX_FORMAT_AVRO, repeat(&t, "r=", "%1024d", 4096, ";'int'"), OX_E_TOO_BIG, "4194304 bytes");
    assert_refused(OX_FORMAT_AVRO, repeat(&t, "", "[", 5000, ""), OX_E_TOO_BIG, "400 levels");
    assert_refused(OX_FORMAT_JSON, repeat(&t, "[", "1,", 200000, "1]"), OX_E_TOO_BIG, "200000 values");
    repeat(&start, "{'type':'record','name':'", "n", 1000, ".R','fields':[");
    assert_refused(OX_FORMAT_AVRO, repeat(&t, start.data, FIELD("f%d", "'R'") ",", 9000, "0]}"), OX_E_TOO_BIG, "full names");
    repeat(&t, "{'$ref':'#/0',", "'%d':{'$ref':'#/%d'},", 500, "'500':{}}");
    assert_refused(OX_FORMAT_JSON, t.data, OX_E_TOO_BIG, "400 $refs");
    struct ox_format_source json = {.format = OX_FORMAT_JSON};
    repeat(&t, "{'$ref':'#/0',", "'%d':{'items':{'$ref':'#/%d'}},", 2000, "'2000':{}}");
    assert_change(json, (struct change){t.data, t.data, "1000 levels", "1000 levels"});
    repeat(&t, "{'$ref':'#/0',", "'%1$d':{'items':[{'$ref':'#/%2$d'},{'$ref':'#/%2$d'}]},", 99, "'99':{}}");
    assert_change(json, (struct change){t.data, t.data, NULL, NULL}); // 2^99 paths
    assert_change(json, (struct change){"{}", repeat(&t, "{'required':[", "'%d',", 29, "'z']}"), "and 10 more", NULL});
}

static const struct {
    enum ox_format format;
    enum ox_err err;
    const char *schema, *data;
    size_t len;
    const char *expected;
} records[] = {
    {OX_FORMAT_JSON, OX_OK, "{}", BYTES("[ 0.1,\n18446744073709551615 ]"), "[0.1,18446744073709551615]"},
    {OX_FORMAT_JSON, OX_E_INVALID, "{}", BYTES("1\0"), "zero byte"},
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

static void test_plain_avro_bytes_begin_with_their_length(void **state)
{
    (void)state;
    struct ox_format_source source = {.format = OX_FORMAT_AVRO, .is_plain = true};
    struct ox_format_schema *schema = parse_as(source, "'bytes'", OX_OK, NULL);
    struct ox_str json = {0}, why = {0};
    assert_int_equal(ox_format_decode(schema, BYTES("\4xy"), &json, &why), OX_OK);
    assert_text(&json, "'xy'");
    assert_int_equal(ox_format_decode(schema, BYTES("\4x"), &json, &why), OX_E_INVALID);
    assert_says(&why, "ends early", "bytes");
    ox_format_schema_free(schema);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_avro_text_is_that_of_java),
        cmocka_unit_test(test_avro_refusals_name_the_cause),
        cmocka_unit_test(test_avro_verdicts),
        cmocka_unit_test(test_json_verdicts),
        cmocka_unit_test(test_json_no_added_restriction_passes),
        cmocka_unit_test(test_json_text_keeps_numbers_and_order),
        cmocka_unit_test(test_json_faults_refuse_only_new_schemas),
        cmocka_unit_test(test_limits_end_large_work),
        cmocka_unit_test(test_records_become_json),
        cmocka_unit_test(test_plain_avro_bytes_begin_with_their_length),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
