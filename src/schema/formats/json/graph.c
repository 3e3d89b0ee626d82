// graph.c - checks a JSON Schema's keywords and builds its graph. The forms of all drafts from 4 to 2020-12 are
// accepted whatever `$schema` says, because generators such as pydantic omit it.
#include <string.h>

#include "base/assert.h"
#include "base/text.h"
#include "schema/formats/json/json_int.h"

enum { URI_BYTES_MAX = 1024, URIS_MAX = 20000 }; // each `$id` inherits a copy of the one around it

enum shape {
    SHAPE_ANY,
    SHAPE_TEXT,
    SHAPE_BOOLEAN,
    SHAPE_NUMBER,
    SHAPE_POSITIVE,
    SHAPE_COUNT,
    SHAPE_EXCLUSIVE,
    SHAPE_TYPES,
    SHAPE_ARRAY,
    SHAPE_NAMES,
    SHAPE_SCHEMA, // the first shape that contains schemas
    SHAPE_ITEMS,
    SHAPE_SCHEMAS,
    SHAPE_SCHEMA_MAP,
    SHAPE_DEPENDENCIES,
};

static const char *const shape_names[] = {
    [SHAPE_TEXT] = "a string",
    [SHAPE_BOOLEAN] = "true or false",
    [SHAPE_NUMBER] = "a number",
    [SHAPE_POSITIVE] = "a number above 0",
    [SHAPE_COUNT] = "an integer of at least 0",
    [SHAPE_EXCLUSIVE] = "a number, or a boolean as in draft 4",
    [SHAPE_TYPES] = "null, boolean, integer, number, string, array or object, or an array of these names",
    [SHAPE_ARRAY] = "an array",
    [SHAPE_NAMES] = "an array of property names",
    [SHAPE_SCHEMAS] = "an array of schemas",
    [SHAPE_SCHEMA_MAP] = "an object of schemas",
    [SHAPE_DEPENDENCIES] = "an object",
};

// Any other keyword is an annotation. Each keyword with `types` needs a rule in compare.c or members.c.
static const struct keyword {
    const char *names;
    enum shape shape;
    unsigned types; // of the values that it restricts; 0 if it does not belong to the plain node
} keywords[] = {
    {"type", SHAPE_TYPES, TYPE_ALL},
    {"enum", SHAPE_ARRAY, TYPE_ALL},
    {"const", SHAPE_ANY, TYPE_ALL},
    {"not if then else", SHAPE_SCHEMA, TYPE_ALL},
    {"$ref $dynamicRef $recursiveRef $id $anchor $dynamicAnchor $schema", SHAPE_TEXT, 0},
    {"allOf anyOf oneOf", SHAPE_SCHEMAS, 0},
    {"definitions $defs", SHAPE_SCHEMA_MAP, 0},
    {"minimum maximum", SHAPE_NUMBER, TYPE_NUMBER},
    {"exclusiveMinimum exclusiveMaximum", SHAPE_EXCLUSIVE, TYPE_NUMBER},
    {"multipleOf", SHAPE_POSITIVE, TYPE_NUMBER},
    {"minLength maxLength", SHAPE_COUNT, TYPE_STRING},
    {"pattern format contentEncoding contentMediaType", SHAPE_TEXT, TYPE_STRING},
    {"contentSchema", SHAPE_SCHEMA, TYPE_STRING},
    {"items", SHAPE_ITEMS, TYPE_ARRAY},
    {"prefixItems", SHAPE_SCHEMAS, TYPE_ARRAY},
    {"additionalItems unevaluatedItems contains", SHAPE_SCHEMA, TYPE_ARRAY},
    {"minItems maxItems minContains maxContains", SHAPE_COUNT, TYPE_ARRAY},
    {"uniqueItems", SHAPE_BOOLEAN, TYPE_ARRAY},
    {"properties patternProperties", SHAPE_SCHEMA_MAP, TYPE_OBJECT},
    {"additionalProperties unevaluatedProperties propertyNames", SHAPE_SCHEMA, TYPE_OBJECT},
    {"required", SHAPE_NAMES, TYPE_OBJECT},
    {"minProperties maxProperties", SHAPE_COUNT, TYPE_OBJECT},
    {"dependencies dependentRequired dependentSchemas", SHAPE_DEPENDENCIES, TYPE_OBJECT},
};

static const struct {
    const char *name;
    unsigned types;
} type_names[] = {{"object", TYPE_OBJECT},   {"array", TYPE_ARRAY},   {"string", TYPE_STRING},
                  {"integer", TYPE_INTEGER}, {"number", TYPE_NUMBER}, {"boolean", TYPE_BOOLEAN},
                  {"null", TYPE_NULL}};

struct builder {
    struct format_json *schema;
    struct ox_str path;
    struct ox_str fault; // the first one
    bool is_too_big;
    size_t value_bytes;      // a `$ref` into an enum's value can make one text count many times
    json_t *dynamic_anchors; // their names
};

static struct node *build_schema(struct builder *b, json_t *json, struct node_scope scope);

__attribute__((format(printf, 2, 3))) static void build_fail(struct builder *b, const char *format, ...)
{
    if (b->fault.len)
        return;
    if (b->path.len)
        ox_str_addf(&b->fault, "at %.1000s: ", b->path.data);
    va_list args;
    va_start(args, format);
    ox_str_addv(&b->fault, format, args);
    va_end(args);
}

static void build_note_obstacle(struct builder *b, const char *obstacle)
{
    if (!b->schema->obstacle.len)
        ox_str_adds(&b->schema->obstacle, obstacle);
}

// ---- types and shapes

const char *node_type_name(unsigned types)
{
    size_t i = 0;
    while (i + 1 < OX_COUNT(type_names) && !(type_names[i].types & types))
        i++;
    return type_names[i].types == TYPE_INTEGER && (types & TYPE_FRACTION) ? "number" : type_names[i].name;
}

// Returns 0 if a name is unknown.
static unsigned types_parse(const json_t *json)
{
    unsigned types = 0;
    for (size_t i = 0; json_is_string(json) && i < OX_COUNT(type_names); i++)
        if (strcmp(json_string_value(json), type_names[i].name) == 0)
            return type_names[i].types;
    OX_JSON_EACH(json, name) {
        if (!json_is_string(name) || !types_parse(name))
            return 0;
        types |= types_parse(name);
    }
    return types;
}

unsigned node_value_type(const json_t *value)
{
    static const unsigned types[] = {[JSON_OBJECT] = TYPE_OBJECT, [JSON_ARRAY] = TYPE_ARRAY,
                                     [JSON_STRING] = TYPE_STRING, [JSON_INTEGER] = TYPE_INTEGER,
                                     [JSON_REAL] = TYPE_INTEGER,  [JSON_TRUE] = TYPE_BOOLEAN,
                                     [JSON_FALSE] = TYPE_BOOLEAN, [JSON_NULL] = TYPE_NULL};
    double real = json_real_value(value);
    return real > -0x1p53 && real < 0x1p53 && real != (double)(int64_t)real ? TYPE_FRACTION : types[json_typeof(value)];
}

static bool shape_fits(enum shape shape, const json_t *value)
{
    switch (shape) {
    case SHAPE_ANY:
    case SHAPE_SCHEMA:
    case SHAPE_ITEMS: return true;
    case SHAPE_TEXT: return json_is_string(value);
    case SHAPE_BOOLEAN: return json_is_boolean(value);
    case SHAPE_NUMBER: return json_is_number(value);
    case SHAPE_POSITIVE: return json_number_value(value) > 0;
    case SHAPE_COUNT: return node_value_type(value) == TYPE_INTEGER && json_number_value(value) >= 0;
    case SHAPE_EXCLUSIVE: return json_is_number(value) || json_is_boolean(value);
    case SHAPE_TYPES: return types_parse(value) != 0;
    case SHAPE_ARRAY:
    case SHAPE_SCHEMAS: return json_is_array(value);
    case SHAPE_SCHEMA_MAP:
    case SHAPE_DEPENDENCIES: return json_is_object(value);
    case SHAPE_NAMES: break;
    }
    OX_JSON_EACH(value, name)
        if (!json_is_string(name) || strlen(json_string_value(name)) < json_string_length(name))
            return false;
    return json_is_array(value);
}

static const struct keyword *keyword_find(const char *name)
{
    for (size_t i = 0; i < OX_COUNT(keywords); i++)
        if (ox_words_have(keywords[i].names, " ", name, strlen(name)))
            return &keywords[i];
    return NULL;
}

// The work of reading a keyword's names and strings, without its subschemas.
static size_t value_steps(const json_t *value)
{
    size_t steps = 1 + json_string_length(value) / COMPARISON_BYTES_PER_STEP;
    OX_JSON_EACH(value, element)
        steps += json_is_string(element) ? value_steps(element) : 1;
    OX_JSON_MEMBERS(value, key, member)
        steps += strlen(key) / COMPARISON_BYTES_PER_STEP + (json_is_array(member) ? value_steps(member) : 1);
    return steps;
}

// ---- nodes

static struct node *graph_find(const struct format_json *schema, const json_t *json)
{
    return CONTAINER_OR_NULL(ox_map_find_u64(&schema->by_json, (uintptr_t)json), struct node, by_json);
}

const struct node *node_get(const struct format_json *schema, const json_t *json)
{
    const struct node *node = graph_find(schema, json ? json : json_true());
    OX_ASSERT(node);
    return node;
}

static struct node *node_add_part(struct node *node, struct node *part)
{
    *OX_APPEND(node->parts, node->count, node->cap) = part;
    return part;
}

static struct node *node_add_use(struct node *node, struct node *used)
{
    *OX_APPEND(node->uses, node->use_count, node->use_cap) = used;
    return used;
}

static struct node *build_node(struct builder *b, enum node_kind kind, json_t *json)
{
    struct node *node = ox_malloc(sizeof *node);
    *node = (struct node){.kind = kind, .schema = b->schema, .json = json, .meaning = node};
    node->types = kind < NODE_ANY ? TYPE_ALL : 0;
    *OX_APPEND(b->schema->nodes, b->schema->count, b->schema->cap) = node;
    return node;
}

static void plain_keep_values(struct builder *b, struct node *plain, const json_t *values)
{
    json_t *kept = json_object();
    unsigned types = 0;
    OX_JSON_EACH(values, value) {
        OX_CLEANUP(ox_str_fini)
        struct ox_str text = {0};
        format_documents_print(&plain->schema->documents, value, true, &text);
        if (ox_ends_with(ox_str_get(&text), ".0"))
            ox_str_truncate(&text, text.len - 2);
        if (!plain->values || json_object_get(plain->values, text.data))
            json_object_set_new(kept, text.data, json_integer(node_value_type(value)));
        types |= node_value_type(value);
        b->value_bytes += text.len;
    }
    b->is_too_big |= b->value_bytes > OX_FORMAT_SOURCE_BYTES_MAX;
    json_decref(plain->values);
    plain->values = kept;
    plain->types &= types;
    plain->steps += value_steps(kept);
}

static void plain_restrict(struct builder *b, struct node *plain, const struct keyword *keyword, json_t *value)
{
    plain->steps += value_steps(value);
    plain->described_types |= keyword->types == TYPE_ALL ? 0 : keyword->types;
    if (keyword->shape == SHAPE_TYPES)
        plain->types &= types_parse(value);
    if (keyword->shape == SHAPE_ARRAY || keyword->shape == SHAPE_ANY) {
        json_auto_t *values = json_pack(keyword->shape == SHAPE_ANY ? "[O]" : "O", value);
        plain_keep_values(b, plain, values);
    }
    const json_t *negated = node_find(plain, "not");
    if (json_is_true(negated) || (json_is_object(negated) && !json_object_size(negated))) // zod's `undefined`
        plain->types = 0;
}

// Returns the stored copy of the URI.
static const char *build_add_uri(struct builder *b, char *give_uri, json_t *json)
{
    OX_CLEANUP(ox_free_ptr)
    char *uri = give_uri;
    b->is_too_big |= strlen(uri) > URI_BYTES_MAX || json_object_size(b->schema->uris) >= URIS_MAX;
    if (b->is_too_big)
        return "";
    json_object_set_nocheck(b->schema->uris, uri, json);
    return json_object_iter_key(json_object_iter_at(b->schema->uris, uri));
}

static struct node_scope build_scope(struct builder *b, json_t *json, struct node_scope scope)
{
    const char *id = ox_json_text_or(json, "$id", ox_json_text_or(json, "id", ""));
    if (*id && *id != '#') {
        OX_CLEANUP(ox_free_ptr)
        char *uri = node_uri_resolve(scope.uri, id);
        if (strcmp(uri, scope.uri) != 0)
            scope = (struct node_scope){build_add_uri(b, ox_strdup(uri), json), json, scope.document};
    }
    const char *dynamic = ox_json_true(json, "$recursiveAnchor") ? "" : ox_json_text(json, "$dynamicAnchor");
    const char *anchors[] = {strchr(id, '#') ? strchr(id, '#') + 1 : NULL, ox_json_text(json, "$anchor"), dynamic};
    for (size_t i = 0; i < OX_COUNT(anchors); i++)
        if (anchors[i])
            build_add_uri(b, ox_asprintf("%s#%s", scope.uri, anchors[i]), json);
    if (json_object_get(b->dynamic_anchors, dynamic))
        build_note_obstacle(b, "a dynamic anchor is defined more than once");
    json_object_set(b->dynamic_anchors, dynamic, json_true());
    return scope;
}

static void build_subschemas(struct builder *b, struct node *node, const char *key, enum shape shape, json_t *value)
{
    if (shape == SHAPE_SCHEMA || (shape == SHAPE_ITEMS && !json_is_array(value))) {
        node_add_use(node, build_schema(b, value, node->scope));
        return;
    }
    struct node *parent = strcmp(key, "allOf") == 0 ? node : NULL;
    if (strcmp(key, "anyOf") == 0 || strcmp(key, "oneOf") == 0)
        parent = node_add_part(node, build_node(b, strcmp(key, "anyOf") == 0 ? NODE_ANY : NODE_ONE, value));
    size_t mark = b->path.len;
    OX_JSON_EACH(value, element) {
        ox_str_addf(&b->path, "/%zu", element_index);
        struct node *part = node_add_use(node, build_schema(b, element, node->scope));
        if (parent)
            node_add_part(parent, part);
        ox_str_truncate(&b->path, mark);
    }
    OX_JSON_MEMBERS(value, name, member) {
        ox_str_addf(&b->path, "/%s", name);
        if (strcmp(key, "definitions") == 0 || strcmp(key, "$defs") == 0)
            build_schema(b, member, node->scope);
        else if (shape != SHAPE_DEPENDENCIES || !shape_fits(SHAPE_NAMES, member))
            node_add_use(node, build_schema(b, member, node->scope));
        ox_str_truncate(&b->path, mark);
    }
}

static struct node *build_schema(struct builder *b, json_t *json, struct node_scope scope)
{
    struct node *node = graph_find(b->schema, json), *plain = NULL;
    if (node)
        return node;
    if (!json_is_object(json) && !json_is_boolean(json))
        build_fail(b, "a schema must be an object, true or false");
    node = build_node(b, NODE_ALL, json);
    ox_map_put_u64(&b->schema->by_json, &node->by_json, (uintptr_t)json);
    node->scope = build_scope(b, json, scope);
    node->has_default = node_find(node, "default") != NULL;
    if (json_is_false(json))
        node_add_part(node, build_node(b, NODE_PLAIN, json))->types = 0;
    size_t mark = b->path.len;
    OX_JSON_MEMBERS(json, key, value) {
        const struct keyword *keyword = keyword_find(key);
        if (!keyword || b->is_too_big)
            continue;
        ox_str_addf(&b->path, "/%s", key);
        if (!shape_fits(keyword->shape, value))
            build_fail(b, "the value must be %s", shape_names[keyword->shape]);
        else if (keyword->shape >= SHAPE_SCHEMA)
            build_subschemas(b, node, key, keyword->shape, value);
        ox_str_truncate(&b->path, mark);
        if (!keyword->types)
            continue;
        plain = plain ? plain : node_add_part(node, build_node(b, NODE_PLAIN, json));
        plain_restrict(b, plain, keyword, value);
    }
    return node;
}

static enum ox_err build_document(void *arg, const char *name, json_t *json, struct ox_str *why)
{
    struct builder *b = arg;
    (void)why;
    ox_str_addf(&b->path, "%s%s", name, *name ? "#" : "");
    build_schema(b, json, (struct node_scope){build_add_uri(b, node_uri_resolve("", name), json), json, json});
    ox_str_truncate(&b->path, 0);
    b->schema->root = json;
    return OX_OK;
}

// ---- references

// Validators know the drafts' own schemas, and another registry may have fetched a stored schema's target. Such a
// target becomes a plain node whose JSON is the URI, and which accepts only the same URI.
static void build_link(struct builder *b, struct node *node, const char *keyword)
{
    const char *ref = ox_json_text(node->json, keyword);
    if (!ref || node->kind != NODE_ALL)
        return;
    json_t *resource = NULL, *target = node_ref_find(node, ref, &resource);
    bool is_draft = ox_starts_with(ref, "http://json-schema.org/") || ox_starts_with(ref, "https://json-schema.org/");
    struct node *part = NULL;
    if (target) {
        ox_str_adds(&b->path, ref);
        part = build_schema(b, target, node_get(b->schema, resource)->scope);
        ox_str_truncate(&b->path, 0);
    } else {
        part = build_node(b, NODE_PLAIN, node_find(node, keyword));
        part->steps = value_steps(part->json);
        node->broken = is_draft ? node->broken : keyword;
    }
    node_add_part(node, node_add_use(node, part));
    if (strcmp(keyword, "$ref") == 0)
        node->target = part;
}

// A validator never follows a `$ref` in a definition that nothing uses.
static void build_check_links(struct builder *b)
{
    OX_CLEANUP(ox_free_ptr)
    struct node **queue = ox_calloc(b->schema->count + 1, sizeof *queue);
    queue[0] = graph_find(b->schema, b->schema->root);
    for (size_t at = 0, count = 1; at < count; at++) {
        const struct node *node = queue[at];
        const char *ref = node->broken ? ox_json_text(node->json, node->broken) : NULL;
        if (ref)
            build_fail(b, "the %s '%.500s' is not in the schema or its references%s", node->broken, ref,
                       *ref == '#' ? "" : ": register that document first, and name it in \"references\"");
        for (size_t i = 0; i < node->use_count; i++) {
            if (!node->uses[i]->is_used)
                queue[count++] = node->uses[i];
            node->uses[i]->is_used = true;
        }
    }
}

// Up to draft 7, a `$ref` overrides the keywords beside it. Validators disagree on a schema that names no draft. If the
// keywords leave it no value, its records can only come from one that ignores them.
static bool node_is_only_ref(const struct node *node)
{
    const char *draft = ox_json_text_or(node->scope.resource, "$schema", ox_json_text(node->scope.document, "$schema"));
    if (!node->target || (draft && strstr(draft, "/draft/20")))
        return false;
    return (draft && strstr(draft, "/draft-0")) || !node->types;
}

static bool node_is_bare_cycle(const struct node *start)
{
    const struct node *node = start;
    for (int i = 0; i <= FORMAT_DEPTH_MAX && node->count == 1; i++)
        if ((node = node->parts[0]) == start)
            return true;
    return false;
}

// A node's parts all describe the same value, so a validator could follow a cycle among them for ever.
static void build_summary(struct builder *b, struct node *node, int depth)
{
    if (node->state == NODE_ENTERED && node_is_bare_cycle(node))
        build_fail(b, "the $ref '%.500s' leads back to itself without describing a value",
                   ox_json_text_or(node->json, "$ref", "#"));
    else if (node->state == NODE_ENTERED)
        build_note_obstacle(b, "a $ref leads back to itself outside any property or item");
    b->is_too_big |= depth > FORMAT_DEPTH_MAX;
    if (node->state != NODE_UNSEEN || b->is_too_big)
        return;
    node->state = NODE_ENTERED;
    for (size_t i = 0; i < node->count; i++) {
        struct node *part = node->parts[i];
        build_summary(b, part, depth + 1);
        node->types = node->kind == NODE_ALL ? node->types & part->types : node->types | part->types;
        node->has_default |= node->kind == NODE_ALL && part->has_default;
    }
    if (node_is_only_ref(node)) {
        node->parts[0] = node->target;
        node->count = 1;
        node->types = node->target->types;
    }
    if (node->count == 1)
        node->meaning = node->parts[0]->meaning;
    node->state = NODE_SUMMARIZED;
}

enum ox_err node_graph_build(struct format_json *schema, const struct ox_format_source *source, struct ox_str *why)
{
    struct builder b = {.schema = schema, .dynamic_anchors = json_object()};
    schema->uris = json_object();
    build_schema(&b, json_true(), (struct node_scope){.uri = ""});
    enum ox_err err = format_documents_load_all(&schema->documents, source, why, build_document, &b);
    for (size_t i = 0; i < schema->count; i++) { // a target under an unknown keyword adds nodes
        build_link(&b, schema->nodes[i], "$ref");
        build_link(&b, schema->nodes[i], "$dynamicRef");
        build_link(&b, schema->nodes[i], "$recursiveRef");
    }
    if (err == OX_OK && !source->is_stored)
        build_check_links(&b);
    for (size_t i = 0; i < schema->count; i++)
        build_summary(&b, schema->nodes[i], 0);
    if (err == OX_OK && b.is_too_big) {
        ox_str_addf(why, "the schema exceeds a limit: %d ids of %d bytes, %d $refs in a chain, or %d bytes of enums",
                    URIS_MAX, URI_BYTES_MAX, FORMAT_DEPTH_MAX, OX_FORMAT_SOURCE_BYTES_MAX);
        err = OX_E_TOO_BIG;
    } else if (err == OX_OK && b.fault.len && !source->is_stored) {
        ox_str_adds(why, b.fault.data);
        err = OX_E_INVALID;
    }
    build_note_obstacle(&b, ox_str_get(&b.fault));
    json_decref(b.dynamic_anchors);
    ox_str_fini(&b.path);
    ox_str_fini(&b.fault);
    return err;
}
