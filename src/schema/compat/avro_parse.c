// avro_parse.c - builds the graph of types from Avro's JSON notation (Avro 1.11 specification, "Schema Declaration").
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/encoding/json.h"
#include "base/mem.h"
#include "schema/compat/avro.h"

#define NAME_BYTES_MAX 1024 // every type inherits a copy of its namespace
#define BLANKS " \t\r\n"
#define NAME_INVALID "'%s' is not a valid name: use letters, digits and '_', with no digit first"

static const char *const kind_names[] = {"null",   "boolean", "int", "long",  "float",  "double", "bytes",
                                         "string", "array",   "map", "union", "record", "enum",   "fixed"};

struct parser {
    struct avro_schema *schema;
    struct ox_str *why;
    enum ox_err err;
};

// Where in the definition the parser is.
struct scope {
    const char *record; // the full name of the enclosing record, which supplies the namespace; "" at the top
    const char *field;  // or NULL
    int depth;
};

static const struct avro_type *parse_type(struct parser *p, struct scope at, json_t *json);

__attribute__((format(printf, 3, 0))) static void scope_report(struct scope at, struct ox_str *to, const char *format,
                                                               va_list args)
{
    if (at.field)
        ox_str_addf(to, "field '%s' of %s: ", at.field, at.record);
    ox_str_addv(to, format, args);
}

// Keeps the first error only.
__attribute__((format(printf, 3, 4))) static void parse_fail(struct parser *p, struct scope at, const char *format, ...)
{
    if (p->err != OX_OK)
        return;
    p->err = at.depth > OX_SCHEMA_DEPTH_MAX || p->schema->alias_count > OX_SCHEMA_ALIASES_MAX ? OX_E_TOO_BIG : OX_E_INVALID;
    va_list args;
    va_start(args, format);
    scope_report(at, p->why, format, args);
    va_end(args);
}

// Keeps the first flaw only. Parsing goes on.
__attribute__((format(printf, 3, 4))) static void parse_flaw(struct parser *p, struct scope at, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    if (p->schema->flaw.len == 0)
        scope_report(at, &p->schema->flaw, format, args);
    va_end(args);
}

// ---- names

const char *avro_short_name(const char *name)
{
    const char *dot = strrchr(name, '.');
    return dot ? dot + 1 : name;
}

char *avro_name_beside(const char *neighbor, const char *name)
{
    int prefix = strchr(name, '.') ? 0 : (int)(avro_short_name(neighbor) - neighbor);
    return ox_asprintf("%.*s%s", prefix, neighbor, name + (*name == '.'));
}

// Returns "" after an error.
static const char *name_text(struct parser *p, struct scope at, const json_t *json, const char *what)
{
    size_t len = json_string_length(json);
    if (json_is_string(json) && len <= NAME_BYTES_MAX && strlen(json_string_value(json)) == len)
        return json_string_value(json);
    parse_fail(p, at, "%s is missing, or is not text of at most %d bytes", what, NAME_BYTES_MAX);
    return "";
}

// Java's Avro takes letters of any script, so all characters beyond ASCII pass.
static bool name_is_valid(const char *name)
{
    bool valid = *name && !isdigit((unsigned char)*name);
    for (const unsigned char *c = (const unsigned char *)name; *c; c++)
        valid = valid && (*c >= 0x80 || *c == '_' || isalnum(*c));
    return valid;
}

static void name_check(struct parser *p, struct scope at, const char *name)
{
    if (!name_is_valid(name) && !p->schema->allows_any_name)
        parse_fail(p, at, NAME_INVALID, name);
}

static void name_add_aliases(struct parser *p, struct scope at, const json_t *json, const char *name, json_t *table)
{
    json_t *aliases = json_object_get(json, "aliases");
    if (aliases && !json_is_array(aliases))
        parse_fail(p, at, "the aliases of '%s' are not an array", name);
    p->schema->alias_count += json_array_size(aliases);
    if (p->schema->alias_count > OX_SCHEMA_ALIASES_MAX)
        parse_fail(p, at, "the definition has more than %d aliases", OX_SCHEMA_ALIASES_MAX);
    json_auto_t *shared = aliases ? json_string(name) : NULL;
    for (size_t i = 0; p->err == OX_OK && i < json_array_size(aliases); i++) {
        OX_CLEANUP(ox_free_ptr)
        char *alias = avro_name_beside(name, name_text(p, at, json_array_get(aliases, i), "an alias"));
        json_object_set(table, alias, shared);
        if (table == p->schema->aliases && !name_is_valid(avro_short_name(alias))) // a field's aliases are free
            parse_flaw(p, at, "the alias " NAME_INVALID, alias);
    }
}

// ---- the canonical text

// Adds what the graph does not hold of a type or field: defaults, sort order, logical types and custom attributes.
static void canonical_add_attributes(struct parser *p, json_t *json, const char *also_ignored)
{
    static const char *const ignored[] = {"type", "name", "namespace", "doc", "aliases", "fields", "items", "values"};
    json_auto_t *rest = json_is_object(json) ? json_copy(json) : json_object();
    for (size_t i = 0; i < OX_COUNT(ignored); i++)
        json_object_del(rest, ignored[i]);
    json_object_del(rest, also_ignored);
    ox_json_append(&p->schema->canonical, rest, JSON_SORT_KEYS);
}

// ---- members

const struct avro_member *avro_member_find(const struct avro_type *type, const char *name)
{
    const json_t *position = json_object_get(type->index, name);
    return position ? &type->members[json_integer_value(position)] : NULL;
}

// The grammar is that of Java's Double.valueOf.
bool avro_is_number_text(const json_t *value)
{
    const char *text = json_string_value(value);
    if (!text || strlen(text) != json_string_length(value))
        return false;
    text += strspn(text, BLANKS);
    text += *text == '+' || *text == '-';
    const char *rest = text + (strncmp(text, "NaN", 3) == 0 ? 3 : strncmp(text, "Infinity", 8) == 0 ? 8 : 0);
    if (isdigit((unsigned char)*text) || *text == '.') {
        char *end;
        (void)strtod(text, &end);
        if (end == text || (strncasecmp(text, "0x", 2) == 0 && !strpbrk(text, "pP")))
            return false;
        rest = end + (*end && strchr("fFdD", *end));
    }
    return rest > text && !rest[strspn(rest, BLANKS)];
}

static struct avro_member parse_field(struct parser *p, struct scope at, struct avro_type *record, json_t *json)
{
    at.field = name_text(p, at, json_object_get(json, "name"), "a field's \"name\"");
    at.record = record->name;
    name_check(p, at, at.field);
    name_add_aliases(p, at, json, at.field, record->aliases);
    const json_t *given = json_object_get(json, "order");
    const char *order = given ? name_text(p, at, given, "\"order\"") : "ascending";
    bool ascending = strcasecmp(order, "ascending") == 0;
    if (!ascending && strcasecmp(order, "descending") != 0 && strcasecmp(order, "ignore") != 0)
        parse_fail(p, at, "\"order\" must be ascending, descending or ignore");
    ox_str_adds(&p->schema->canonical, at.field);
    canonical_add_attributes(p, json, ascending ? "order" : NULL);
    const struct avro_type *type = parse_type(p, at, json_object_get(json, "type"));
    json_t *fallback = json_object_get(json, "default");
    if (type && (type->kind == AVRO_FLOAT || type->kind == AVRO_DOUBLE) && json_is_string(fallback) &&
        !avro_is_number_text(fallback))
        parse_flaw(p, at, "the default of a %s must be a number, \"NaN\", \"Infinity\" or \"-Infinity\"", type->name);
    return (struct avro_member){at.field, type, fallback, json};
}

static struct avro_member parse_member(struct parser *p, struct scope at, struct avro_type *parent, json_t *json)
{
    if (parent->kind == AVRO_RECORD)
        return parse_field(p, at, parent, json);
    if (parent->kind == AVRO_ENUM) {
        const char *symbol = name_text(p, at, json, "a symbol");
        name_check(p, at, symbol);
        return (struct avro_member){.name = symbol};
    }
    if (json_is_array(json))
        parse_fail(p, at, "a union cannot directly contain a union");
    const struct avro_type *branch = parse_type(p, at, json);
    return (struct avro_member){.name = branch ? branch->name : "", .type = branch};
}

static void parse_members(struct parser *p, struct scope at, struct avro_type *type, json_t *json, const char *key)
{
    json_t *list = json_is_array(json) ? json : json_object_get(json, key);
    if (!json_is_array(list))
        parse_fail(p, at, "%s needs an array \"%s\"", type->name, key);
    type->members = ox_calloc(json_array_size(list), sizeof *type->members);
    type->index = json_object();
    while (p->err == OX_OK && type->count < json_array_size(list)) {
        struct avro_member member = parse_member(p, at, type, json_array_get(list, type->count));
        if (avro_member_find(type, member.name))
            parse_fail(p, at, "'%s' appears twice in the %s of %s", member.name, key, type->name);
        json_object_set_new(type->index, member.name, json_integer((json_int_t)type->count));
        OX_ASSERT(type->members);
        type->members[type->count++] = member;
    }
}

// ---- types

const struct avro_type *avro_schema_find(const struct avro_schema *schema, const char *name)
{
    return CONTAINER_OR_NULL(ox_map_find_str(&schema->named, name), struct avro_type, by_name);
}

static void parse_name(struct parser *p, struct scope at, struct avro_type *type, const json_t *json)
{
    const char *name = name_text(p, at, json_object_get(json, "name"), "a type's \"name\"");
    const json_t *given = json_object_get(json, "namespace");
    if (json_is_string(given) && !strchr(name, '.')) {
        const char *space = name_text(p, at, given, "\"namespace\"");
        type->name = ox_asprintf("%s%s%s", space, *space ? "." : "", name);
    } else {
        type->name = avro_name_beside(at.record, name);
    }
    name_check(p, at, avro_short_name(name));
    for (enum avro_kind kind = AVRO_NULL; kind <= AVRO_STRING; kind++)
        if (strcmp(type->name, kind_names[kind]) == 0)
            parse_flaw(p, at, "'%s' is the name of a primitive type: choose another name or a namespace", type->name);
    name_add_aliases(p, at, json, type->name, p->schema->aliases);
    type->replaces = avro_schema_find(p->schema, type->name);
    if (type->replaces && type->replaces->document < type->document)
        ox_map_remove(&p->schema->named, ox_map_find_str(&p->schema->named, type->name));
    if (avro_schema_find(p->schema, type->name))
        parse_fail(p, at, "the type %s is defined twice", type->name);
    else
        ox_map_put_str(&p->schema->named, &type->by_name, type->name);
}

static void parse_contents(struct parser *p, struct scope at, struct avro_type *type, json_t *json)
{
    if (type->kind == AVRO_ARRAY || type->kind == AVRO_MAP) {
        type->element = parse_type(p, at, json_object_get(json, type->kind == AVRO_ARRAY ? "items" : "values"));
    } else if (type->kind == AVRO_UNION) {
        parse_members(p, at, type, json, "branches");
    } else if (type->kind == AVRO_RECORD) {
        type->aliases = json_object();
        parse_members(p, at, type, json, "fields");
    } else if (type->kind == AVRO_ENUM) {
        parse_members(p, at, type, json, "symbols");
        const char *fallback = json_string_value(json_object_get(json, "default"));
        if (fallback && !avro_member_find(type, fallback))
            parse_fail(p, at, "the default of %s is not one of its symbols", type->name);
    } else if (type->kind == AVRO_FIXED) {
        const json_t *size = json_object_get(json, "size");
        type->size = json_is_integer(size) ? json_integer_value(size) : -1;
        if (type->size < 0 || type->size > INT32_MAX)
            parse_fail(p, at, "%s needs a \"size\" in bytes", type->name);
    }
}

static const struct avro_type *parse_definition(struct parser *p, struct scope at, enum avro_kind kind, json_t *json)
{
    struct avro_type *type = ox_malloc(sizeof *type);
    *type = (struct avro_type){.kind = kind, .json = json, .document = p->schema->documents, .next = p->schema->types};
    p->schema->types = type;
    if (kind >= AVRO_RECORD)
        parse_name(p, at, type, json);
    else
        type->name = ox_strdup(kind_names[kind]);
    ox_str_addf(&p->schema->canonical, "(%d %zu:%s", kind, strlen(type->name), type->name);
    canonical_add_attributes(p, json, kind == AVRO_ENUM ? "default" : NULL);
    parse_contents(p, at, type, json);
    ox_str_adds(&p->schema->canonical, ")");
    return type;
}

static const struct avro_type *parse_reference(struct parser *p, struct scope at, const char *name)
{
    OX_CLEANUP(ox_free_ptr)
    char *full = avro_name_beside(at.record, name);
    const struct avro_type *type = avro_schema_find(p->schema, full);
    if (!type)
        type = avro_schema_find(p->schema, name);
    if (type)
        ox_str_addf(&p->schema->canonical, "@%zu:%s", strlen(type->name), type->name);
    else
        parse_fail(p, at, "the type '%s' is not defined", name);
    return type;
}

// The result is NULL or incomplete after an error.
static const struct avro_type *parse_type(struct parser *p, struct scope at, json_t *json)
{
    if (++at.depth > OX_SCHEMA_DEPTH_MAX)
        parse_fail(p, at, "types are nested more than %d deep", OX_SCHEMA_DEPTH_MAX);
    size_t bytes_max = p->schema->canonical_bytes_max;
    if (p->err == OX_OK && bytes_max && p->schema->canonical.len > bytes_max) {
        parse_fail(p, at, "the types have more than %zu bytes with their full names", bytes_max);
        p->err = OX_E_TOO_BIG;
    }
    if (p->err != OX_OK)
        return NULL;
    if (json_is_array(json))
        return parse_definition(p, at, AVRO_UNION, json);
    bool is_object = json_is_object(json);
    const char *name = name_text(p, at, is_object ? json_object_get(json, "type") : json, "the type");
    if (is_object && strcmp(name, "error") == 0)
        name = "record";
    for (enum avro_kind kind = AVRO_NULL; kind <= (is_object ? AVRO_FIXED : AVRO_STRING); kind++)
        if (kind != AVRO_UNION && strcmp(name, kind_names[kind]) == 0)
            return parse_definition(p, at, kind, json);
    return parse_reference(p, at, name);
}

enum ox_err avro_schema_parse(struct avro_schema *schema, json_t *json, struct ox_str *why)
{
    struct parser p = {.schema = schema, .why = why};
    if (schema->documents++ == 0)
        schema->aliases = json_object();
    schema->root = parse_type(&p, (struct scope){.record = ""}, json);
    return p.err;
}

void avro_schema_fini(struct avro_schema *schema)
{
    OX_MAP_EACH(&schema->named, node)
        ox_map_remove(&schema->named, node);
    while (schema->types) {
        struct avro_type *type = schema->types;
        schema->types = type->next;
        json_decref(type->index);
        json_decref(type->aliases);
        ox_free(type->members);
        ox_free(type->name);
        ox_free(type);
    }
    json_decref(schema->aliases);
    ox_str_fini(&schema->canonical);
    ox_str_fini(&schema->flaw);
    *schema = (struct avro_schema){0};
}
