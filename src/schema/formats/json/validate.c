// validate.c - checks a value against a JSON Schema. As in draft 2020-12, `format` and `content...` are annotations.
#include <float.h>
#include <string.h>

#include "base/mem.h"
#include "schema/formats/json/json_int.h"

// One value at one node.
struct visit {
    struct format_encoding *e;
    const struct node *node;
    const json_t *value;
    json_t *evaluated; // the names or indexes of the members that a keyword has applied to
    int depth;
};

static bool visit_node(struct visit v, const struct node *node);

static bool visit_schema(struct visit v, const json_t *schema)
{
    return !schema || visit_node(v, node_get(v.node->schema, schema));
}

static bool visit_try(struct visit v, const struct node *node)
{
    v.e->check.trials++;
    bool fits = visit_node(v, node);
    v.e->check.trials--;
    return fits;
}

static bool visit_member(struct visit v, const char *name, const json_t *member, const json_t *schema)
{
    if (!schema)
        return true;
    size_t mark = comparison_enter(&v.e->check, name);
    bool fits = visit_schema((struct visit){v.e, v.node, member, NULL, v.depth}, schema);
    if (fits)
        json_object_set_nocheck(v.evaluated, name, json_true());
    return comparison_leave(&v.e->check, mark, fits);
}

struct index_name {
    char text[24];
};

static struct index_name index_name(size_t index)
{
    struct index_name name;
    snprintf(name.text, sizeof name.text, "%zu", index);
    return name;
}

static bool keyword_refuse(struct visit v, const char *keyword)
{
    if (v.e->check.trials)
        return false;
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    format_documents_print(&v.node->schema->documents, node_find(v.node, keyword), false, &text);
    return format_encoding_expect(v.e, v.value, "\"%s\": %.300s", keyword, text.data);
}

// ---- single values

// `a` belongs to the documents `of_a`, and `b` to the record.
static bool values_equal(struct visit v, const struct format_documents *of_a, const json_t *a, const json_t *b)
{
    if (!b || !format_encoding_continues(v.e, a, 0))
        return false;
    if (json_is_number(a) && json_is_number(b))
        return format_documents_number(of_a, a) == format_documents_number(&v.e->documents, b);
    if (json_typeof(a) != json_typeof(b) || json_array_size(a) != json_array_size(b) ||
        json_object_size(a) != json_object_size(b))
        return false;
    OX_JSON_EACH(a, item)
        if (!values_equal(v, of_a, item, json_array_get(b, item_index)))
            return false;
    OX_JSON_MEMBERS(a, name, member)
        if (!comparison_spend_on(&v.e->check, name) || !values_equal(v, of_a, member, json_object_get(b, name)))
            return false;
    return !json_is_string(a) || json_equal(a, b);
}

static bool validate_constants(struct visit v)
{
    const struct format_documents *documents = &v.node->schema->documents;
    const json_t *constant = node_find(v.node, "const"), *choices = node_find(v.node, "enum");
    if (constant && !values_equal(v, documents, constant, v.value))
        return keyword_refuse(v, "const");
    OX_JSON_EACH(choices, choice)
        if (values_equal(v, documents, choice, v.value))
            return true;
    return !choices || keyword_refuse(v, "enum");
}

// `sign` is 1 for a lower bound, and -1 for an upper one.
static bool validate_bound(struct visit v, long double amount, const char *keyword, int sign, bool is_exclusive)
{
    const json_t *bound = node_find(v.node, keyword);
    if (!json_is_number(bound))
        return true;
    long double margin = sign * (amount - format_documents_number(&v.node->schema->documents, bound));
    return margin > 0 || (margin == 0 && !is_exclusive) || keyword_refuse(v, keyword);
}

static bool validate_count(struct visit v, size_t count, const char *min, const char *max)
{
    return validate_bound(v, count, min, 1, false) && validate_bound(v, count, max, -1, false);
}

// 0.07 is a multiple of 0.01, although neither has an exact binary form.
static bool number_is_multiple(struct visit v, long double number, const json_t *factor)
{
    if (json_is_integer(v.value) && json_is_integer(factor))
        return json_integer_value(v.value) % json_integer_value(factor) == 0;
    long double times = (number < 0 ? -number : number) / format_documents_number(&v.node->schema->documents, factor);
    long double rest = times < 0x1p63L ? times - (long double)(uint64_t)(times + 0.5L) : 0;
    return (rest < 0 ? -rest : rest) <= 2 * LDBL_EPSILON * times;
}

static bool validate_number(struct visit v)
{
    long double number = format_documents_number(&v.e->documents, v.value);
    const json_t *factor = node_find(v.node, "multipleOf");
    if (json_number_value(factor) > 0 && !number_is_multiple(v, number, factor))
        return keyword_refuse(v, "multipleOf");
    return validate_bound(v, number, "minimum", 1, ox_json_true(v.node->json, "exclusiveMinimum")) &&
           validate_bound(v, number, "maximum", -1, ox_json_true(v.node->json, "exclusiveMaximum")) &&
           validate_bound(v, number, "exclusiveMinimum", 1, true) &&
           validate_bound(v, number, "exclusiveMaximum", -1, true);
}

static bool validate_string(struct visit v)
{
    const char *text = json_string_value(v.value), *pattern = ox_json_text(v.node->json, "pattern");
    size_t characters = 0, len = json_string_length(v.value);
    for (size_t i = 0; i < len; i++)
        characters += (text[i] & 0xc0) != 0x80;
    int matches = pattern ? node_pattern_match(&v.e->check, pattern, text, len) : 1;
    if (matches < 0)
        return comparison_refuse(&v.e->check, "the schema's pattern %.300s cannot be run", pattern);
    return matches ? validate_count(v, characters, "minLength", "maxLength") : keyword_refuse(v, "pattern");
}

// ---- arrays and objects

static bool validate_contains(struct visit v)
{
    const json_t *schema = node_find(v.node, "contains");
    if (!schema)
        return true;
    size_t count = 0;
    v.e->check.trials++;
    OX_JSON_EACH(v.value, item)
        count += visit_member(v, index_name(item_index).text, item, schema);
    v.e->check.trials--;
    if (count == 0 && !node_find(v.node, "minContains"))
        return keyword_refuse(v, "contains");
    return validate_count(v, count, "minContains", "maxContains");
}

static bool validate_array(struct visit v)
{
    const json_t *items = node_find(v.node, "items");
    const json_t *first = json_is_array(items) ? items : node_find(v.node, "prefixItems");
    const json_t *rest = json_is_array(items) ? node_find(v.node, "additionalItems") : items;
    bool is_set = ox_json_true(v.node->json, "uniqueItems");
    OX_JSON_EACH(v.value, item) {
        const json_t *own = json_array_get(first, item_index);
        if (!comparison_spend(&v.e->check, 1) || !visit_member(v, index_name(item_index).text, item, own ? own : rest))
            return false;
        for (size_t i = 0; is_set && i < item_index; i++)
            if (values_equal(v, &v.e->documents, json_array_get(v.value, i), item))
                return keyword_refuse(v, "uniqueItems");
    }
    return validate_count(v, json_array_size(v.value), "minItems", "maxItems") && validate_contains(v);
}

static bool validate_property(struct visit v, const char *name, const json_t *member)
{
    const json_t *listed = json_object_get(node_find(v.node, "properties"), name);
    bool is_known = listed != NULL;
    OX_JSON_MEMBERS(node_find(v.node, "patternProperties"), pattern, schema) {
        int matches = node_pattern_match(&v.e->check, pattern, name, strlen(name));
        if (matches < 0)
            return comparison_refuse(&v.e->check, "the schema's pattern %.300s cannot be run", pattern);
        if (matches && !visit_member(v, name, member, schema))
            return false;
        is_known |= matches > 0;
    }
    json_auto_t *as_value = json_string_nocheck(name);
    return visit_schema((struct visit){v.e, v.node, as_value, NULL, v.depth}, node_find(v.node, "propertyNames")) &&
           visit_member(v, name, member, is_known ? listed : node_find(v.node, "additionalProperties"));
}

static bool validate_required(struct visit v, const json_t *names)
{
    OX_JSON_EACH(names, name)
        if (json_is_string(name) && !json_object_get(v.value, json_string_value(name)))
            return comparison_refuse(&v.e->check, "the property '%.200s' is missing", json_string_value(name));
    return true;
}

static bool validate_object(struct visit v)
{
    static const char *const keywords[] = {"dependencies", "dependentRequired", "dependentSchemas"};
    OX_JSON_MEMBERS(v.value, name, member) {
        if (!comparison_spend_on(&v.e->check, name) || !validate_property(v, name, member))
            return false;
        for (size_t i = 0; i < OX_COUNT(keywords); i++) {
            const json_t *needed = json_object_get(node_find(v.node, keywords[i]), name);
            if (!(json_is_array(needed) ? validate_required(v, needed) : visit_schema(v, needed)))
                return false;
        }
    }
    return validate_required(v, node_find(v.node, "required")) &&
           validate_count(v, json_object_size(v.value), "minProperties", "maxProperties");
}

static bool validate_unevaluated(struct visit v)
{
    const json_t *items = node_find(v.node, "unevaluatedItems"),
                 *properties = node_find(v.node, "unevaluatedProperties");
    OX_JSON_EACH(items ? v.value : NULL, item) {
        struct index_name name = index_name(item_index);
        if (!json_object_get(v.evaluated, name.text) && !visit_member(v, name.text, item, items))
            return false;
    }
    OX_JSON_MEMBERS(properties ? v.value : NULL, name, member)
        if (!json_object_get(v.evaluated, name) && !visit_member(v, name, member, properties))
            return false;
    return true;
}

// ---- nodes

static bool validate_conditions(struct visit v)
{
    const json_t *negated = node_find(v.node, "not"), *condition = node_find(v.node, "if");
    if (negated && visit_try(v, node_get(v.node->schema, negated)))
        return keyword_refuse(v, "not");
    return !condition ||
           visit_schema(v, node_find(v.node, visit_try(v, node_get(v.node->schema, condition)) ? "then" : "else"));
}

static bool validate_plain(struct visit v)
{
    if (!v.node->types)
        return comparison_refuse(&v.e->check, "the schema allows no value here");
    if (!comparison_spend(&v.e->check, v.node->steps) || !validate_constants(v))
        return false;
    if (!(v.node->types & node_value_type(v.value)) && node_find(v.node, "type"))
        return keyword_refuse(v, "type");
    return (!json_is_number(v.value) || validate_number(v)) && (!json_is_string(v.value) || validate_string(v)) &&
           (!json_is_array(v.value) || validate_array(v)) && (!json_is_object(v.value) || validate_object(v)) &&
           validate_conditions(v);
}

// If only one branch has the value's type, as in an optional field, the reason comes from inside it.
static bool validate_choice(struct visit v)
{
    const struct node *candidate = NULL;
    size_t candidates = 0, fitting = 0;
    for (size_t i = 0; i < v.node->count; i++) {
        fitting += visit_try(v, v.node->parts[i]);
        if (v.node->parts[i]->types & node_value_type(v.value) && candidates++ == 0)
            candidate = v.node->parts[i];
    }
    if (fitting == 1 || (fitting > 1 && v.node->kind == NODE_ANY))
        return true;
    if (fitting == 0 && candidates == 1 && !v.e->check.trials)
        return visit_node(v, candidate);
    return format_encoding_expect(v.e, v.value, "a value that fits %s",
                                  v.node->kind == NODE_ANY ? "a branch of \"anyOf\"" : "exactly one branch of \"oneOf\"");
}

static bool validate_all(struct visit v)
{
    json_t *outer = v.evaluated;
    bool is_tracked = outer || node_find(v.node, "unevaluatedItems") || node_find(v.node, "unevaluatedProperties");
    json_auto_t *evaluated = is_tracked ? json_object() : NULL;
    v.evaluated = evaluated;
    for (size_t i = 0; i < v.node->count; i++)
        if (!visit_node(v, v.node->parts[i]))
            return false;
    if (!validate_unevaluated(v))
        return false;
    OX_JSON_MEMBERS(outer ? evaluated : NULL, name, mark)
        if (comparison_spend_on(&v.e->check, name))
            json_object_set_nocheck(outer, name, mark);
    return true;
}

static bool visit_node(struct visit v, const struct node *node)
{
    v.node = node;
    if (!format_encoding_continues(v.e, v.value, ++v.depth))
        return false;
    return node->kind == NODE_PLAIN ? validate_plain(v) : node->kind == NODE_ALL ? validate_all(v) : validate_choice(v);
}

bool node_validate(const struct node *node, struct format_encoding *e)
{
    return visit_node((struct visit){.e = e, .value = e->value}, node);
}
