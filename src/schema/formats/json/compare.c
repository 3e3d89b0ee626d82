// compare.c - whether one JSON Schema accepts all values of another: combinations, types, limits and conditions.
#include <float.h>

#include "schema/formats/json/json_int.h"

enum { VARIANT_EXACT = TYPE_ALL + 1 };

static const struct limit {
    const char *keyword;
    unsigned types;
    int sign; // 1 for an upper limit, -1 for a lower one
    double absent;
    const char *exclusive;
} limits[] = {
    {"maximum", TYPE_NUMBER, 1, DBL_MAX, "exclusiveMaximum"},
    {"minimum", TYPE_NUMBER, -1, -DBL_MAX, "exclusiveMinimum"},
    {"maxLength", TYPE_STRING, 1, DBL_MAX, NULL},
    {"minLength", TYPE_STRING, -1, 0, NULL},
    {"maxItems", TYPE_ARRAY, 1, DBL_MAX, NULL},
    {"minItems", TYPE_ARRAY, -1, 0, NULL},
    {"maxContains", TYPE_ARRAY, 1, DBL_MAX, NULL},
    {"minContains", TYPE_ARRAY, -1, 1, NULL},
    {"maxProperties", TYPE_OBJECT, 1, DBL_MAX, NULL},
    {"minProperties", TYPE_OBJECT, -1, 0, NULL},
};

// A lower bound is negated, so a greater value always allows more.
struct bound {
    long double value;
    bool is_exclusive;
};

static long double node_number(const struct node *node, const char *keyword)
{
    return format_documents_number(&node->schema->documents, node_find(node, keyword));
}

// ---- the keywords of plain nodes

static struct bound bound_get(const struct node *node, const struct limit *limit)
{
    const json_t *given = node_find(node, limit->keyword), *exclusive = node_find(node, limit->exclusive);
    long double value = limit->sign * (given ? node_number(node, limit->keyword) : limit->absent);
    if (json_is_number(exclusive) && limit->sign * node_number(node, limit->exclusive) <= value)
        return (struct bound){limit->sign * node_number(node, limit->exclusive), true};
    return (struct bound){value, given && json_is_true(exclusive)};
}

static bool limit_accepts(struct node_comparison *c, const struct node *r, const struct node *w, const struct limit *limit)
{
    struct bound of_r = bound_get(r, limit), of_w = bound_get(w, limit);
    if (of_r.value > of_w.value || (of_r.value == of_w.value && of_r.is_exclusive <= of_w.is_exclusive))
        return true;
    if (!of_r.is_exclusive && !node_find(r, limit->keyword) && !node_find(r, "contains")) // that implies a minimum
        return true;
    return comparison_refuse(&c->base, "the reader's %s of %.18Lg excludes values that the writer allows",
                             of_r.is_exclusive ? limit->exclusive : limit->keyword, limit->sign * of_r.value);
}

// Decimal fractions are rounded in binary, so 0.3 / 0.1 is only close to 3.
static bool multiple_accepts(struct node_comparison *c, const struct node *r, const struct node *w)
{
    long double of_r = node_number(r, "multipleOf"), of_w = node_number(w, "multipleOf");
    if (of_r == 0)
        return true;
    long double ratio = of_w / of_r, whole = ratio < 1e12L ? (long double)(int64_t)(ratio + 0.5L) : 0;
    if (whole >= 1 && OX_MAX(ratio - whole, whole - ratio) <= 2 * DBL_EPSILON * whole)
        return true;
    return comparison_refuse(&c->base, "the reader's multipleOf of %Lg excludes values that the writer allows", of_r);
}

static bool string_accepts(struct node_comparison *c, const struct node *r, const struct node *w)
{
    static const char *const opaque[] = {"pattern", "format", "contentEncoding", "contentMediaType"};
    bool accepts = node_keyword_accepts(c, r, w, "contentSchema", TYPE_ALL);
    for (size_t i = 0; i < OX_COUNT(opaque); i++)
        if (node_find(r, opaque[i]) && !json_equal(node_find(r, opaque[i]), node_find(w, opaque[i])))
            accepts = comparison_refuse(&c->base, "the reader has the %s '%.200s', and the writer does not", opaque[i],
                                        ox_json_text(r->json, opaque[i]));
    return accepts;
}

static bool values_accept(struct node_comparison *c, const struct node *r, const struct node *w, unsigned types)
{
    if (!r->values || !types || (types == TYPE_NULL && json_object_get(r->values, "null")))
        return true;
    bool accepts = w->values || comparison_refuse(&c->base, "the reader has an enum or const, and the writer does not");
    OX_JSON_MEMBERS(w->values, text, type)
        if ((json_integer_value(type) & types) && !json_object_get(r->values, text))
            accepts = comparison_refuse(&c->base, "the reader's enum or const lacks the writer's value %.200s", text);
    return accepts;
}

// Whether `a` and `b` have the keyword, and a's subschema accepts all that b's does.
static bool keyword_covers(struct node_comparison *c, const struct node *a, const struct node *b, const char *keyword)
{
    const json_t *of_a = node_find(a, keyword), *of_b = node_find(b, keyword);
    bool was_exact = c->is_exact;
    c->is_exact = true;
    bool covers = of_a && of_b && node_try(c, node_get(a->schema, of_a), node_get(b->schema, of_b), TYPE_ALL);
    c->is_exact = was_exact;
    return covers;
}

bool node_keyword_is_same(struct node_comparison *c, const struct node *r, const struct node *w, const char *keyword)
{
    return keyword_covers(c, r, w, keyword) && keyword_covers(c, w, r, keyword);
}

static bool conditions_accept(struct node_comparison *c, const struct node *r, const struct node *w, unsigned types)
{
    if (node_find(r, "not") && !keyword_covers(c, w, r, "not"))
        return comparison_refuse(&c->base, "the reader's \"not\" may exclude values that the writer allows");
    if (!node_find(r, "if"))
        return true;
    if (!node_keyword_is_same(c, r, w, "if"))
        return comparison_refuse(&c->base, "the reader's \"if\" is not the writer's, so its effect cannot be judged");
    bool accepts = node_keyword_accepts(c, r, w, "then", types);
    return node_keyword_accepts(c, r, w, "else", types) && accepts;
}

// As in Confluent's registry, a writer with `properties` and no `type` counts as an object, and Kafka Connect may
// change its decimals between a string and a number.
static bool types_accept(struct node_comparison *c, const struct node *r, const struct node *w, unsigned types)
{
    unsigned lost = (types == TYPE_ALL && w->described_types && !c->is_exact ? w->described_types : types) & ~r->types;
    if (!lost || (ox_json_text_is(r->json, "connect.type", "bytes") && ox_json_text_is(w->json, "connect.type", "bytes")))
        return true;
    return comparison_refuse(&c->base, "the writer allows the type %s, and the reader does not", node_type_name(lost));
}

static bool plain_accepts(struct node_comparison *c, const struct node *r, const struct node *w, unsigned types)
{
    if (!comparison_spend(&c->base, r->steps + w->steps))
        return false;
    if (json_is_string(r->json) && !json_equal(r->json, w->json))
        return comparison_refuse(&c->base, "the reader's $ref '%.200s' is not registered, so it cannot be judged",
                                 json_string_value(r->json));
    bool accepts = types_accept(c, r, w, types);
    types &= r->types;
    accepts &= values_accept(c, r, w, types);
    if (!types || (!accepts && c->base.trials))
        return accepts;
    for (size_t i = 0; i < OX_COUNT(limits); i++)
        accepts &= !(types & limits[i].types) || limit_accepts(c, r, w, &limits[i]);
    accepts &= !(types & TYPE_NUMBER) || multiple_accepts(c, r, w);
    accepts &= !(types & TYPE_STRING) || string_accepts(c, r, w);
    accepts &= !(types & TYPE_ARRAY) || node_accepts_items(c, r, w);
    accepts &= !(types & TYPE_OBJECT) || node_accepts_properties(c, r, w);
    return conditions_accept(c, r, w, types) && accepts;
}

// ---- combinations

static bool branches_share_a_type(const struct node *node)
{
    unsigned seen = 0;
    for (size_t i = 0; i < node->count; seen |= node->parts[i++]->types)
        if (seen & node->parts[i]->types)
            return true;
    return false;
}

// Each part of the reader must accept the writer, or the reader must accept each branch of the writer.
static bool each_accepts(struct node_comparison *c, const struct node *r, const struct node *w, unsigned types)
{
    if (r->kind == NODE_ONE && w->kind == NODE_ANY && comparison_spend(&c->base, r->count) && branches_share_a_type(r))
        return comparison_refuse(&c->base, "a value of the writer's anyOf may fit two branches of the reader's oneOf");
    bool accepts = true, of_reader = r->kind == NODE_ALL;
    for (size_t i = 0; i < (of_reader ? r : w)->count && comparison_spend(&c->base, 1); i++) {
        c->position = i;
        accepts &= node_accepts(c, of_reader ? r->parts[i] : r, of_reader ? w : w->parts[i], types);
    }
    return accepts;
}

// `"type": ["string", "null"]` may need another branch of the reader for each type.
static bool branches_accept_by_type(struct node_comparison *c, const struct node *r, const struct node *w, unsigned types)
{
    unsigned first = types & -types;
    return r->count && first != types && node_try(c, r, w, first) && node_try(c, r, w, types & ~first);
}

// One branch of the reader must accept the writer, or the reader must accept one part of the writer. The reasons for a
// failure are those of the likeliest counterpart.
static bool some_accepts(struct node_comparison *c, const struct node *r, const struct node *w, unsigned types)
{
    size_t start = c->position;
    const struct node *likeliest = NULL;
    for (size_t i = 0; i < r->count && comparison_spend(&c->base, 1); i++) {
        const struct node *branch = r->parts[(start + i) % r->count];
        if (node_try(c, branch, w, types))
            return true;
        if (!likeliest && (branch->types & types))
            likeliest = branch;
    }
    for (size_t i = 0; i < w->count && comparison_spend(&c->base, 1); i++)
        if (node_try(c, r, w->parts[(start + i) % w->count], types))
            return true;
    if (branches_accept_by_type(c, r, w, types))
        return true;
    if (w->count)
        return node_accepts(c, r, w->parts[start % w->count], types);
    comparison_refuse(&c->base, "no branch of the reader's %s accepts the writer's %s",
                      r->kind == NODE_ANY ? "anyOf" : "oneOf",
                      node_type_name(types & ~r->types ? types & ~r->types : types));
    if (likeliest && !c->base.trials)
        node_accepts(c, likeliest, w, types & likeliest->types);
    return false;
}

static bool pair_accepts(struct comparison *base, struct comparison_pair pair)
{
    struct node_comparison *c = CONTAINER_OF(base, struct node_comparison, base);
    const struct node *r = pair.reader, *w = pair.writer;
    unsigned types = pair.variant & TYPE_ALL;
    if (r->kind == NODE_ALL || w->kind >= NODE_ANY)
        return each_accepts(c, r, w, types);
    return r->kind == NODE_PLAIN && !w->count ? plain_accepts(c, r, w, types) : some_accepts(c, r, w, types);
}

bool node_accepts(struct node_comparison *c, const struct node *r, const struct node *w, unsigned types)
{
    types &= w->types;
    if (!types || (r->kind == NODE_ALL && !r->count))
        return true;
    struct comparison_pair pair = {r->meaning, w->meaning, types | (c->is_exact ? VARIANT_EXACT : 0)};
    return comparison_judge(&c->base, pair, pair_accepts);
}

bool node_try(struct node_comparison *c, const struct node *r, const struct node *w, unsigned types)
{
    c->base.trials++;
    bool accepts = node_accepts(c, r, w, types);
    c->base.trials--;
    return accepts;
}

bool node_keyword_accepts(struct node_comparison *c, const struct node *r, const struct node *w, const char *keyword,
                          unsigned types)
{
    size_t mark = comparison_enter(&c->base, keyword);
    const json_t *of_r = node_find(r, keyword), *of_w = node_find(w, keyword);
    bool accepts = node_accepts(c, node_get(r->schema, of_r), node_get(w->schema, of_w), types);
    return comparison_leave(&c->base, mark, accepts);
}
