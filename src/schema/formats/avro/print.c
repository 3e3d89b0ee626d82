// print.c - an Avro schema's canonical and normalized text. `outer` is the full name that supplies the namespace.
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "schema/formats/avro/avro_int.h"

#define TYPE_KEYS "type name namespace doc aliases fields items values size symbols"
#define FIELD_KEYS "type name doc aliases default order"
#define TYPE_WORDS "null boolean int long float double bytes string array map union record enum fixed"

// References can form a chain of any length. Beyond this depth, their types keep only their names.
enum { INLINED_DEPTH_MAX = 500 };
enum { TYPED_FIELDS_MAX = 500 }; // bounds the search for each member of a default

struct printer {
    const struct format_avro *avro;
    bool normalizes;
    bool is_identity;
    bool inlines;     // the types of references are printed in full
    json_t *declared; // the full names printed so far
    struct ox_str *out;
    int depth;
};

static void print_type(struct printer *p, const struct avro_type *type, const char *outer);

static bool words_have(const char *words, const char *word)
{
    return ox_words_have(words, " ", word, strlen(word));
}

static void print_text(struct printer *p, const char *before, const char *text)
{
    ox_str_adds(p->out, before);
    format_add_string(p->out, text, strlen(text));
}

static void print_member(struct printer *p, const json_t *json, const char *key)
{
    if (!json_object_get(json, key))
        return;
    print_text(p, ",", key);
    ox_str_adds(p->out, ":");
    format_documents_print(&p->avro->documents, json_object_get(json, key), p->normalizes, p->out);
}

static void print_text_member(struct printer *p, const json_t *json, const char *key)
{
    if (ox_json_text(json, key))
        print_member(p, json, key);
}

// In the normalized text, a logical type and its parameters come first.
static void print_attributes(struct printer *p, const json_t *json, const char *reserved)
{
    const char *leading = ox_json_text_is(json, "logicalType", "decimal") ? "logicalType precision scale" : "logicalType";
    const char **keys = format_keys_dup(json, p->normalizes);
    for (size_t i = 0; p->normalizes && keys[i]; i++)
        if (words_have(leading, keys[i]))
            print_member(p, json, keys[i]);
    for (size_t i = 0; keys[i]; i++)
        if (!words_have(reserved, keys[i]) && !(p->normalizes && words_have(leading, keys[i])))
            print_member(p, json, keys[i]);
    ox_free(keys);
}

static size_t name_prefix_len(const char *name)
{
    return (size_t)(avro_short_name(name) - name);
}

static bool name_is_beside(const char *name, const char *outer)
{
    return name_prefix_len(name) == name_prefix_len(outer) && memcmp(name, outer, name_prefix_len(name)) == 0;
}

// A leading dot says that a name has no namespace. Java omits it even where that changes the meaning.
static void print_name(struct printer *p, const char *name, const char *outer, bool is_alias)
{
    OX_CLEANUP(ox_free_ptr)
    char *read_as = avro_name_beside(outer, name);
    bool needs_dot = strcmp(read_as, name) != 0 && (is_alias || avro_schema_find(&p->avro->graph, read_as));
    OX_CLEANUP(ox_free_ptr)
    char *full = ox_asprintf("%s%s", needs_dot ? "." : "", name);
    bool is_short = name_is_beside(name, outer) && !words_have(TYPE_WORDS, avro_short_name(name));
    print_text(p, "", is_short ? avro_short_name(name) : full);
}

// `outer` is NULL for a field, whose aliases have no namespace.
static void print_aliases(struct printer *p, const json_t *json, const char *outer)
{
    json_auto_t *set = json_object();
    OX_JSON_EACH(json_object_get(json, "aliases"), alias) {
        OX_CLEANUP(ox_free_ptr)
        char *full = outer ? avro_name_beside(outer, json_string_value(alias)) : NULL;
        json_object_set(set, full ? full : json_string_value(alias), json_true());
    }
    const char **names = format_keys_dup(set, p->normalizes);
    for (size_t i = 0; names[i]; i++) {
        ox_str_adds(p->out, i ? "," : ",\"aliases\":[");
        if (outer)
            print_name(p, names[i], outer, true);
        else
            print_text(p, "", names[i]);
    }
    ox_str_adds(p->out, names[0] ? "]" : "");
    ox_free(names);
}

// Confluent's normalized text has a default as Java holds it: 0 becomes 0.0 in a double, and a float is rounded.
static json_t *default_dup_typed(const struct avro_type *type, json_t *value)
{
    if (type->kind == AVRO_UNION && type->count > 0)
        type = type->members[type->count > 1 && type->members[0].type->kind == AVRO_NULL].type;
    if ((type->kind == AVRO_FLOAT || type->kind == AVRO_DOUBLE) && (json_is_number(value) || avro_is_number_text(value))) {
        double real = json_is_number(value) ? json_number_value(value) : strtod(json_string_value(value), NULL);
        return json_sprintf("%a", type->kind == AVRO_FLOAT ? (double)(float)real : real);
    }
    if (!json_is_array(value) && !json_is_object(value))
        return json_incref(value);
    json_t *copy = json_copy(value);
    OX_JSON_EACH(type->element ? value : NULL, element)
        json_array_set_new(copy, element_index, default_dup_typed(type->element, element));
    OX_JSON_MEMBERS(value, key, member) {
        const struct avro_type *inner = type->element;
        for (size_t i = 0; type->kind == AVRO_RECORD && i < OX_MIN(type->count, TYPED_FIELDS_MAX) && !inner; i++)
            inner = strcmp(type->members[i].name, key) == 0 ? type->members[i].type : NULL;
        if (inner)
            json_object_set_new(copy, key, default_dup_typed(inner, member));
    }
    return copy;
}

static void print_field(struct printer *p, const struct avro_member *field, const char *outer)
{
    print_text(p, "{\"name\":", field->name);
    ox_str_adds(p->out, ",\"type\":");
    print_type(p, field->type, outer);
    print_text_member(p, field->json, "doc");
    if (p->is_identity && field->fallback) {
        json_auto_t *typed = default_dup_typed(field->type, json_object_get(field->json, "default"));
        ox_str_adds(p->out, ",\"default\":");
        format_documents_print(&p->avro->documents, typed, p->normalizes, p->out);
    } else if ((field->type->kind == AVRO_FLOAT || field->type->kind == AVRO_DOUBLE) && avro_is_number_text(field->fallback)) {
        ox_str_adds(p->out, ",\"default\":");
        format_add_real(p->out, strtod(json_string_value(field->fallback), NULL), false);
    } else {
        print_member(p, field->json, "default");
    }
    const char *order = ox_json_text_or(field->json, "order", "ascending");
    if (strcasecmp(order, "ascending") != 0)
        print_text(p, ",\"order\":", strcasecmp(order, "ignore") == 0 ? "ignore" : "descending");
    print_aliases(p, field->json, NULL);
    print_attributes(p, field->json, FIELD_KEYS);
    ox_str_adds(p->out, "}");
}

static void print_members(struct printer *p, const struct avro_type *type, const char *outer)
{
    ox_str_adds(p->out, type->kind == AVRO_RECORD ? ",\"fields\":[" : "[");
    for (size_t i = 0; i < type->count; i++) {
        ox_str_adds(p->out, i ? "," : "");
        if (type->kind == AVRO_RECORD)
            print_field(p, &type->members[i], type->name);
        else
            print_type(p, type->members[i].type, outer);
    }
    ox_str_adds(p->out, "]");
}

static void print_named(struct printer *p, const struct avro_type *type, const char *outer)
{
    json_object_set(p->declared, type->name, json_true());
    print_text(p, "{\"type\":", ox_json_text(type->json, "type"));
    print_text(p, ",\"name\":", avro_short_name(type->name));
    if (!name_is_beside(type->name, outer)) {
        ox_str_adds(p->out, ",\"namespace\":");
        format_add_string(p->out, type->name, OX_MAX(name_prefix_len(type->name), 1) - 1);
    }
    print_text_member(p, type->json, "doc");
    if (type->kind == AVRO_RECORD)
        print_members(p, type, outer);
    else
        print_member(p, type->json, type->kind == AVRO_ENUM ? "symbols" : "size");
    if (type->kind == AVRO_ENUM)
        print_text_member(p, type->json, "default");
    print_attributes(p, type->json, type->kind == AVRO_ENUM ? TYPE_KEYS " default" : TYPE_KEYS);
    print_aliases(p, type->json, type->name);
    ox_str_adds(p->out, "}");
}

static void print_unnamed(struct printer *p, const struct avro_type *type, const char *outer)
{
    bool is_object = type->element != NULL;
    OX_JSON_MEMBERS(type->json, key, value)
        is_object = is_object || !words_have(TYPE_KEYS, key);
    print_text(p, is_object ? "{\"type\":" : "", type->name);
    if (type->element) {
        ox_str_adds(p->out, type->kind == AVRO_ARRAY ? ",\"items\":" : ",\"values\":");
        print_type(p, type->element, outer);
    }
    print_attributes(p, type->json, TYPE_KEYS);
    ox_str_adds(p->out, is_object ? "}" : "");
}

static void print_type(struct printer *p, const struct avro_type *type, const char *outer)
{
    bool inlines = ++p->depth <= INLINED_DEPTH_MAX && p->inlines;
    if (type->kind == AVRO_UNION)
        print_members(p, type, outer);
    else if (type->kind < AVRO_RECORD)
        print_unnamed(p, type, outer);
    else if ((!inlines && type->document < p->avro->graph.documents) || json_object_get(p->declared, type->name))
        print_name(p, type->name, outer, false);
    else
        print_named(p, type, outer);
    p->depth--;
}

void format_avro_print(const void *schema, enum ox_format_style style, struct ox_str *out)
{
    struct printer p = {.avro = schema, .inlines = style == OX_FORMAT_RESOLVED, .declared = json_object(), .out = out};
    p.normalizes = style == OX_FORMAT_NORMALIZED || style == OX_FORMAT_IDENTITY_NORMALIZED;
    p.is_identity = style >= OX_FORMAT_IDENTITY;
    if (style == OX_FORMAT_TAGS)
        format_documents_print_tags(&p.avro->documents, out);
    else
        print_type(&p, p.avro->graph.root, "");
    json_decref(p.declared);
}
