// members.c - compares what two JSON Schemas say about the properties of an object and the items of an array.
#include <string.h>

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#include "schema/formats/json/json_int.h"

enum { PATTERN_HEAP_KIB_MAX = 1024, OUTLINE_STEPS = 8 }; // the latter keeps an outline to some megabytes

static const char *const dependency_keywords[] = {"dependencies", "dependentRequired", "dependentSchemas"};

// Two plain nodes, and their schemas for the members that they do not list. A NULL schema allows anything.
struct members {
    struct node_comparison *c;
    const char *noun; // "a property" or "an item"
    const struct node *r, *w;
    const json_t *rest_of_r, *rest_of_w;
    const json_t *unlisted_of_w; // for a member that only the reader lists
};

static bool member_accepts(struct members *m, const char *name, const json_t *of_r, const json_t *of_w)
{
    const struct node *r = node_get(m->r->schema, of_r), *w = node_get(m->w->schema, of_w);
    struct comparison *base = &m->c->base;
    size_t mark = comparison_enter(base, name);
    bool accepts;
    if (!r->types && w->types)
        accepts = comparison_refuse(base, "the writer allows %s here, but the reader is closed to it", m->noun);
    else if (w->count)
        accepts = node_accepts(m->c, r, w, TYPE_ALL);
    else
        accepts = node_try(m->c, r, w, TYPE_ALL) ||
                  comparison_refuse(base,
                                    "the reader restricts %s for which the writer is open to any value; "
                                    "only a closed schema can gain one",
                                    m->noun);
    return comparison_leave(base, mark, accepts);
}

// ---- unevaluatedProperties and unevaluatedItems, which also depend on the subschemas for the same value

// Appends which members these subschemas list, except for those that `own` lists itself.
static void outline_add(struct comparison *c, const struct node *node, const struct node *own, int depth, struct ox_str *out)
{
    static const char *const listing[] = {
        "properties",           "patternProperties", "prefixItems",           "items",
        "additionalProperties", "additionalItems",   "unevaluatedProperties", "unevaluatedItems"};
    static const char *const applying[] = {"if", "then", "else", "contains"};
    if (!comparison_spend(c, depth < FORMAT_DEPTH_MAX ? OUTLINE_STEPS * (node->steps + 1) : COMPARISON_STEPS_MAX))
        return;
    for (size_t i = 0; i < node->count; i++)
        outline_add(c, node->parts[i], own, depth + 1, out);
    if (node->kind != NODE_PLAIN)
        return;
    for (size_t i = 0; node != own && i < OX_COUNT(listing); i++) {
        const json_t *value = node_find(node, listing[i]);
        OX_CLEANUP(ox_free_ptr)
        const char **names = format_keys_dup(i < 2 ? value : NULL, true); // the first two have names
        if (value)
            ox_str_addf(out, "%s %zu", listing[i], json_array_size(value));
        for (size_t k = 0; names[k]; k++)
            format_add_string(out, names[k], strlen(names[k]));
    }
    for (size_t i = 0; i < OX_COUNT(applying); i++) {
        ox_str_adds(out, node_find(node, applying[i]) ? applying[i] : "");
        if (strcmp(applying[i], "contains") != 0) // its subschema is about another value
            outline_add(c, node_get(node->schema, node_find(node, applying[i])), own, depth + 1, out);
    }
    OX_JSON_MEMBERS(node_find(node, "dependentSchemas"), name, schema) {
        ox_str_adds(out, name);
        if (!json_is_array(schema))
            outline_add(c, node_get(node->schema, schema), own, depth + 1, out);
    }
    ox_str_adds(out, json_string_value(node->json) ? json_string_value(node->json) : "");
}

// Uses `keyword` for the rest where a node has nothing else. That can only make the reader seem stricter than it is.
// The writer's subschemas may allow further members, so the reader's must list the same ones.
static bool members_use_unevaluated(struct members *m, const char *keyword)
{
    bool r_uses_it = !m->rest_of_r;
    m->unlisted_of_w = m->rest_of_w;
    m->rest_of_r = r_uses_it ? node_find(m->r, keyword) : m->rest_of_r;
    if (m->rest_of_w || !node_find(m->w, keyword))
        return true;
    OX_CLEANUP(ox_str_fini)
    struct ox_str of_r = {0}, of_w = {0};
    outline_add(&m->c->base, node_get(m->w->schema, m->w->json), m->w, 0, &of_w);
    m->rest_of_w = node_find(m->w, keyword);
    m->unlisted_of_w = of_w.len ? NULL : m->rest_of_w;
    if (!of_w.len || !node_get(m->r->schema, m->rest_of_r)->count)
        return true;
    outline_add(&m->c->base, node_get(m->r->schema, m->r->json), m->r, 0, &of_r);
    return (r_uses_it && strcmp(ox_str_get(&of_r), ox_str_get(&of_w)) == 0) ||
           comparison_refuse(&m->c->base, "the subschemas beside %s differ, so its effect cannot be judged", keyword);
}

// ---- patterns

static int pattern_spend(pcre2_callout_block *block, void *comparison)
{
    return comparison_spend(comparison, 1 + block->subject_length / COMPARISON_BYTES_PER_STEP) ? 0 : PCRE2_ERROR_CALLOUT;
}

int node_pattern_match(struct comparison *c, const char *pattern, const char *name, size_t len)
{
    if (!comparison_spend_on(c, name) || !comparison_spend(c, strlen(pattern)))
        return -1;
    int error;
    size_t offset, bytes = 0;
    uint32_t options = PCRE2_UTF | PCRE2_ALT_BSUX | PCRE2_NEVER_BACKSLASH_C | PCRE2_AUTO_CALLOUT;
    pcre2_code *code = pcre2_compile((PCRE2_SPTR)pattern, PCRE2_ZERO_TERMINATED, options, &error, &offset, NULL);
    if (!code)
        return -1;
    pcre2_pattern_info(code, PCRE2_INFO_SIZE, &bytes);
    comparison_spend(c, bytes / COMPARISON_BYTES_PER_STEP);
    pcre2_match_data *match = pcre2_match_data_create(1, NULL);
    pcre2_match_context *context = pcre2_match_context_create(NULL);
    pcre2_set_callout(context, pattern_spend, c);
    pcre2_set_heap_limit(context, PATTERN_HEAP_KIB_MAX);
    int result = pcre2_match(code, (PCRE2_SPTR)name, len, 0, 0, match, context);
    pcre2_match_context_free(context);
    pcre2_match_data_free(match);
    pcre2_code_free(code);
    return result >= 0 ? 1 : result == PCRE2_ERROR_NOMATCH ? 0 : -1;
}

// The length of the literal text after "^" with which each match starts: 2 for "^s_.*", and 1 for "^s_?".
static size_t pattern_prefix_len(const char *pattern)
{
    size_t len = 0;
    while (*pattern == '^' && (unsigned char)pattern[len + 1] < 0x80 && !strchr("\\^$.[]()?*+{}", pattern[len + 1]))
        len++;
    return strchr(pattern, '|') ? 0 : len - (len && pattern[len + 1] && strchr("?*{", pattern[len + 1]));
}

// A pattern that only the reader has may match any name that the writer does not list.
static bool pattern_accepts(struct members *m, const char *pattern, const json_t *of_r)
{
    const json_t *patterns = node_find(m->w, "patternProperties"), *same = json_object_get(patterns, pattern);
    bool accepts = member_accepts(m, pattern, of_r, same ? same : m->unlisted_of_w);
    size_t len = pattern_prefix_len(pattern);
    OX_JSON_MEMBERS(same ? NULL : patterns, other, of_w) {
        if (!accepts || !comparison_spend_on(&m->c->base, other))
            return false;
        if (memcmp(pattern + 1, other + 1, OX_MIN(len, pattern_prefix_len(other))) == 0)
            accepts = member_accepts(m, pattern, of_r, of_w);
    }
    return accepts;
}

// ---- objects

// Each of the reader's schemas for this name must accept the writer's. pattern_accepts compares a pattern of both.
static bool property_accepts(struct members *m, const char *name)
{
    const json_t *of_r = json_object_get(node_find(m->r, "properties"), name);
    const json_t *of_w = json_object_get(node_find(m->w, "properties"), name);
    const json_t *patterns_of_w = node_find(m->w, "patternProperties");
    if (!comparison_spend(&m->c->base, json_object_size(patterns_of_w)))
        return false;
    OX_JSON_MEMBERS(patterns_of_w, pattern, schema) {
        int match = of_w ? 0 : node_pattern_match(&m->c->base, pattern, name, strlen(name));
        of_w = match == 0 ? of_w : match > 0 ? schema : json_true();
    }
    of_w = of_w ? of_w : m->unlisted_of_w;
    bool accepts = true, has_pattern = false;
    OX_JSON_MEMBERS(node_find(m->r, "patternProperties"), pattern, schema) {
        int match = node_pattern_match(&m->c->base, pattern, name, strlen(name));
        has_pattern |= match > 0;
        if (match && !json_object_get(patterns_of_w, pattern))
            accepts &= member_accepts(m, name, schema, of_w);
    }
    return member_accepts(m, name, of_r || has_pattern ? of_r : m->rest_of_r, of_w) && accepts;
}

// `trigger` is the property on whose presence the requirement depends, or NULL.
static bool required_accepts(struct members *m, const json_t *of_r, const json_t *of_w, const char *trigger)
{
    json_auto_t *present = json_object();
    OX_JSON_EACH(of_w, name)
        json_object_set(present, json_string_value(name), json_true());
    bool accepts = true;
    OX_JSON_EACH(of_r, element) {
        const char *name = json_string_value(element);
        if (json_object_get(present, name))
            continue;
        const struct node *property = node_get(m->r->schema, json_object_get(node_find(m->r, "properties"), name));
        if (trigger)
            accepts = comparison_refuse(&m->c->base, "only the reader requires '%.200s' beside '%.200s'", name, trigger);
        else if (m->c->is_exact || !property->has_default)
            accepts = comparison_refuse(&m->c->base, "only the reader requires '%.200s', which has no default", name);
    }
    return accepts;
}

// The two schemas may use the keywords of different drafts.
static bool dependency_accepts(struct members *m, const char *keyword, const char *name, const json_t *of_r)
{
    const json_t *of_w = NULL;
    for (size_t i = 0; i < OX_COUNT(dependency_keywords); i++) {
        const json_t *found = json_object_get(node_find(m->w, dependency_keywords[i]), name);
        if (found && json_is_array(found) == json_is_array(of_r) && (!of_w || keyword == dependency_keywords[i]))
            of_w = found;
    }
    if (json_is_array(of_r))
        return required_accepts(m, of_r, of_w, name);
    size_t mark = comparison_enter(&m->c->base, keyword);
    comparison_enter(&m->c->base, name);
    bool accepts = node_accepts(m->c, node_get(m->r->schema, of_r), node_get(m->w->schema, of_w), TYPE_OBJECT);
    return comparison_leave(&m->c->base, mark, accepts);
}

bool node_accepts_properties(struct node_comparison *c, const struct node *r, const struct node *w)
{
    const char *rest = "additionalProperties";
    struct members m = {c, "a property", r, w, node_find(r, rest), node_find(w, rest), NULL};
    bool accepts = members_use_unevaluated(&m, "unevaluatedProperties");
    accepts &= required_accepts(&m, node_find(r, "required"), node_find(w, "required"), NULL);
    OX_JSON_MEMBERS(node_find(r, "properties"), name, schema) {
        if (!accepts && c->base.trials)
            return false;
        accepts &= property_accepts(&m, name);
    }
    OX_JSON_MEMBERS(node_find(w, "properties"), name, schema)
        accepts &= json_object_get(node_find(r, "properties"), name) || property_accepts(&m, name);
    OX_JSON_MEMBERS(node_find(r, "patternProperties"), pattern, schema)
        accepts &= pattern_accepts(&m, pattern, schema);
    OX_JSON_MEMBERS(node_find(w, "patternProperties"), pattern, schema)
        if (!json_object_get(node_find(r, "patternProperties"), pattern))
            accepts &= member_accepts(&m, pattern, m.rest_of_r, schema);
    accepts &= member_accepts(&m, rest, m.rest_of_r, m.rest_of_w);
    for (size_t i = 0; i < OX_COUNT(dependency_keywords); i++)
        OX_JSON_MEMBERS(node_find(r, dependency_keywords[i]), name, dependency)
            accepts &= dependency_accepts(&m, dependency_keywords[i], name, dependency);
    return node_keyword_accepts(c, r, w, "propertyNames", TYPE_STRING) && accepts;
}

// ---- arrays

// Draft 2020-12 has `prefixItems` and `items` where the earlier ones have an array `items` and `additionalItems`.
static const json_t *items_find(const struct node *node, const char *if_array, const char *otherwise)
{
    return node_find(node, json_is_array(node_find(node, "items")) ? if_array : otherwise);
}

static bool contains_accepts(struct node_comparison *c, const struct node *r, const struct node *w)
{
    if (!node_find(r, "contains"))
        return true;
    if (!node_find(w, "contains") || (node_find(r, "maxContains") && !node_keyword_is_same(c, r, w, "contains")))
        return comparison_refuse(&c->base, "the reader's \"contains\" may exclude arrays that the writer allows");
    return node_keyword_accepts(c, r, w, "contains", TYPE_ALL);
}

bool node_accepts_items(struct node_comparison *c, const struct node *r, const struct node *w)
{
    const char *rest = "additionalItems";
    struct members m = {c, "an item", r, w, items_find(r, rest, "items"), items_find(w, rest, "items"), NULL};
    const json_t *tuple_of_r = items_find(r, "items", "prefixItems"), *tuple_of_w = items_find(w, "items", "prefixItems");
    bool accepts = members_use_unevaluated(&m, "unevaluatedItems");
    size_t count = OX_MAX(json_array_size(tuple_of_r), json_array_size(tuple_of_w));
    size_t written_max = (size_t)ox_json_int_or(w->json, "maxItems", INT32_MAX);
    for (size_t i = 0; i < OX_MIN(count, written_max); i++) {
        const json_t *of_r = json_array_get(tuple_of_r, i), *of_w = json_array_get(tuple_of_w, i);
        OX_CLEANUP(ox_free_ptr)
        char *name = ox_asprintf("%zu", i);
        accepts &= member_accepts(&m, name, of_r ? of_r : m.rest_of_r, of_w ? of_w : m.unlisted_of_w);
    }
    if (count < written_max)
        accepts &= member_accepts(&m, "items", m.rest_of_r, m.rest_of_w);
    if (!json_is_array(node_find(r, "items"))) // the keyword has no effect then, but Confluent's registry compares it
        accepts &= node_keyword_accepts(c, r, w, rest, TYPE_ALL);
    if (ox_json_true(r->json, "uniqueItems") && !ox_json_true(w->json, "uniqueItems"))
        accepts = comparison_refuse(&c->base, "the reader has uniqueItems, and the writer does not");
    return contains_accepts(c, r, w) && accepts;
}
