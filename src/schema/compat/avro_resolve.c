// avro_resolve.c - can a reader's schema decode a writer's data (Avro 1.11 specification, "Schema Resolution")?
//
// Pulsar accepts more than the specification, and so does this file: a record may be renamed without an alias, and an
// enum may lose symbols. `r` is always a type of the reader and `w` one of the writer.
#include <string.h>

#include "base/mem.h"
#include "schema/compat/avro.h"

// References let a small definition describe a long chain or very many pairs of types, and this runs on the loop.
#define STEPS_MAX 1000000
#define DEPTH_MAX (4 * OX_SCHEMA_DEPTH_MAX)

struct check {
    const struct avro_schema *reader;
    json_t *compared; // the pairs of records that were entered; meeting one again ends a recursion
    long steps;
    bool of_writer;             // the defaults being checked are the writer's
    struct ox_str rule;         // the latest mismatch
    const char *record, *field; // the innermost field that contains it
};

static bool check_outline(struct check *c, const struct avro_type *r, const struct avro_type *w, int depth);
static bool check_type(struct check *c, const struct avro_type *r, const struct avro_type *w, int depth);

// False from the moment that a limit is passed.
static bool check_spend(struct check *c, size_t steps, int depth)
{
    c->steps += depth > DEPTH_MAX ? STEPS_MAX : (long)steps + 1;
    return c->steps < STEPS_MAX;
}

__attribute__((format(printf, 2, 3))) static bool check_refuse(struct check *c, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    ox_str_truncate(&c->rule, 0);
    ox_str_addv(&c->rule, format, args);
    va_end(args);
    c->field = NULL;
    return false;
}

static bool check_blame(struct check *c, const struct avro_type *record, const struct avro_member *field)
{
    if (!c->field) {
        c->record = record->name;
        c->field = field->name;
    }
    return false;
}

// Adds the pair to the set; false if it was there.
static bool pair_add(json_t *set, const struct avro_type *r, const struct avro_type *w)
{
    const void *key[] = {r, w};
    size_t before = json_object_size(set);
    json_object_setn_new_nocheck(set, (const char *)key, sizeof key, json_true());
    return json_object_size(set) > before;
}

// ---- the writer's names after the reader's aliases

static const char *alias_apply(const json_t *aliases, const char *name)
{
    const char *renamed = json_string_value(json_object_get(aliases, name));
    return renamed ? renamed : name;
}

static const char *alias_of_member(const struct check *c, const struct avro_type *w, size_t i)
{
    const struct avro_type *namesake = avro_schema_find(c->reader, alias_apply(c->reader->aliases, w->name));
    return alias_apply(namesake ? namesake->aliases : NULL, w->members[i].name);
}

static bool alias_same_short_name(const struct check *c, const struct avro_type *r, const struct avro_type *w)
{
    return strcmp(avro_short_name(r->name), avro_short_name(alias_apply(c->reader->aliases, w->name))) == 0;
}

// ---- default values

static bool default_fits(struct check *c, const struct avro_type *type, json_t *value, int depth);

// As in Pulsar, a value that is no array or object counts as an empty one.
static bool default_parts_fit(struct check *c, const struct avro_type *type, json_t *value, int depth)
{
    bool fits = true;
    for (size_t i = 0; fits && i < type->count; i++) {
        json_t *given = json_object_get(value, c->of_writer ? alias_of_member(c, type, i) : type->members[i].name);
        fits = default_fits(c, type->members[i].type, given ? given : type->members[i].fallback, depth);
    }
    for (size_t i = 0; fits && type->element && i < json_array_size(value); i++)
        fits = default_fits(c, type->element, json_array_get(value, i), depth);
    for (void *at = json_object_iter(value); fits && type->element && at; at = json_object_iter_next(value, at))
        fits = default_fits(c, type->element, json_object_iter_value(at), depth);
    return fits;
}

static bool default_fits(struct check *c, const struct avro_type *type, json_t *value, int depth)
{
    if (!value || !check_spend(c, 0, depth))
        return false;
    switch (type->kind) {
    case AVRO_NULL: return json_is_null(value);
    case AVRO_BOOLEAN: return json_is_boolean(value);
    case AVRO_INT:
    case AVRO_LONG: return c->of_writer ? json_is_integer(value) : json_is_number(value);
    case AVRO_FLOAT:
    case AVRO_DOUBLE: return json_is_number(value) || avro_is_number_text(value);
    case AVRO_BYTES:
    case AVRO_STRING:
    case AVRO_FIXED: return json_is_string(value);
    case AVRO_ENUM:
        return c->of_writer ? json_is_string(value) : avro_member_find(type, json_string_value(value)) != NULL;
    case AVRO_UNION: return type->count && default_fits(c, type->members[0].type, value, depth + 1);
    case AVRO_ARRAY:
    case AVRO_MAP:
    case AVRO_RECORD: break;
    }
    return default_parts_fit(c, type, value, depth + 1);
}

// Java's Avro library applies aliases by rebuilding the writer's schema, and fails if one of its defaults then does not fit.
static bool defaults_survive_aliases(struct check *c, const struct avro_schema *writer)
{
    size_t aliases = json_object_size(c->reader->aliases);
    for (const struct avro_type *r = c->reader->types; r; r = r->next)
        aliases += json_object_size(r->aliases);
    c->of_writer = true;
    for (const struct avro_type *w = writer->types; aliases > 0 && w; w = w->next) {
        for (size_t i = 0; i < w->count; i++) {
            const struct avro_member *field = &w->members[i];
            if (!field->fallback || default_fits(c, field->type, field->fallback, 0))
                continue;
            check_refuse(c, "the writer's default does not fit its type once the reader's aliases are applied");
            return check_blame(c, w, field);
        }
    }
    return true;
}

// ---- records

// Every field of the reader needs exactly one source: a field of the writer, or a default.
static bool record_is_filled(struct check *c, const struct avro_type *r, const struct avro_type *w, int depth)
{
    OX_CLEANUP(ox_free_ptr)
    size_t *sources = ox_calloc(r->count, sizeof *sources);
    for (size_t i = 0; i < w->count; i++) {
        const struct avro_member *field = avro_member_find(r, alias_of_member(c, w, i));
        if (field)
            sources[field - r->members]++;
    }
    for (size_t i = 0; i < r->count; i++) {
        const struct avro_member *field = &r->members[i];
        if (sources[i] > 1)
            check_refuse(c, "its name and aliases match several of the writer's fields");
        else if (sources[i] == 1 || default_fits(c, field->type, field->fallback, depth))
            continue;
        else if (field->fallback)
            check_refuse(c, "the writer lacks it, and its default does not fit its type (a union's first branch)");
        else
            check_refuse(c, "the writer lacks it, and it has no default");
        return check_blame(c, r, field);
    }
    return true;
}

static bool record_fields_pass(struct check *c, const struct avro_type *r, const struct avro_type *w, int depth,
                               bool (*check)(struct check *, const struct avro_type *, const struct avro_type *, int))
{
    for (size_t i = 0; i < w->count; i++) {
        const struct avro_member *field = avro_member_find(r, alias_of_member(c, w, i));
        if (field && !check(c, field->type, w->members[i].type, depth + 1))
            return check_blame(c, r, field);
    }
    return true;
}

// ---- unions

bool avro_kind_promotes(enum avro_kind from, enum avro_kind to)
{
    return (from >= AVRO_INT && from < to && to <= AVRO_DOUBLE) || (from == AVRO_BYTES && to == AVRO_STRING) ||
           (from == AVRO_STRING && to == AVRO_BYTES);
}

// The branch of `r` that decodes `w`: the one of its name, else a promotion or a record with suitable fields.
static const struct avro_type *union_branch(struct check *c, const struct avro_type *r, const struct avro_type *w, int depth)
{
    const struct avro_member *namesake = avro_member_find(r, alias_apply(c->reader->aliases, w->name));
    if (namesake && namesake->type->kind == w->kind)
        return namesake->type;
    const struct avro_type *best = NULL;
    for (size_t i = 0; i < r->count && check_spend(c, 0, depth); i++) {
        const struct avro_type *branch = r->members[i].type;
        if (avro_kind_promotes(w->kind, branch->kind))
            return branch;
        bool is_candidate = w->kind == AVRO_RECORD && (!best || alias_same_short_name(c, branch, w));
        if (is_candidate && check_outline(c, branch, w, depth) && record_fields_pass(c, branch, w, depth, check_outline))
            best = branch;
    }
    return best;
}

// True if the types differ in namespaces at most, as they do after a class has moved to another package.
static bool union_is_alike(struct check *c, json_t *seen, const struct avro_type *r, const struct avro_type *w, int depth)
{
    if (r->kind != w->kind || r->count != w->count || r->size != w->size || !alias_same_short_name(c, r, w))
        return false;
    if (r->kind == AVRO_RECORD && !pair_add(seen, r, w))
        return true;
    bool alike = check_spend(c, r->count, depth);
    for (size_t i = 0; alike && i < r->count; i++) {
        alike = r->kind == AVRO_UNION || strcmp(r->members[i].name, alias_of_member(c, w, i)) == 0;
        if (alike && r->kind != AVRO_ENUM)
            alike = union_is_alike(c, seen, r->members[i].type, w->members[i].type, depth + 1);
    }
    return alike && (!r->element || union_is_alike(c, seen, r->element, w->element, depth + 1));
}

static bool union_is_readable(struct check *c, const struct avro_type *r, const struct avro_type *w, int depth)
{
    json_auto_t *seen = json_object();
    if (union_is_alike(c, seen, r, w, depth))
        return true;
    for (size_t i = 0; i < w->count; i++)
        if (!check_type(c, r, w->members[i].type, depth + 1))
            return false;
    return true;
}

// ---- any type

// Compares two types without the types that they contain.
static bool check_outline(struct check *c, const struct avro_type *r, const struct avro_type *w, int depth)
{
    if (!check_spend(c, r->kind == AVRO_RECORD ? r->count + w->count : 0, depth))
        return false;
    if (w->kind == AVRO_UNION)
        return true;
    if (r->kind == AVRO_UNION)
        return union_branch(c, r, w, depth) || check_refuse(c, "no branch of the reader's union reads %s", w->name);
    if (r->kind != w->kind)
        return avro_kind_promotes(w->kind, r->kind) || check_refuse(c, "%s cannot be read as %s", w->name, r->name);
    if (r->kind == AVRO_RECORD)
        return record_is_filled(c, r, w, depth);
    if (r->kind > AVRO_RECORD && !alias_same_short_name(c, r, w))
        return check_refuse(c, "%s cannot be read as %s without an alias", w->name, r->name);
    return r->size == w->size || check_refuse(c, "a fixed of %lld bytes cannot be read as one of %lld", w->size, r->size);
}

static bool check_type(struct check *c, const struct avro_type *r, const struct avro_type *w, int depth)
{
    if (w->kind == AVRO_RECORD && !pair_add(c->compared, r, w))
        return true;
    if (!check_outline(c, r, w, depth))
        return false;
    if (w->kind == AVRO_UNION)
        return union_is_readable(c, r, w, depth);
    if (r->kind == AVRO_UNION) {
        const struct avro_type *branch = union_branch(c, r, w, depth);
        return branch && check_type(c, branch, w, depth);
    }
    if (r->kind == AVRO_RECORD)
        return record_fields_pass(c, r, w, depth, check_type);
    return !r->element || check_type(c, r->element, w->element, depth + 1);
}

bool avro_can_read(const struct avro_schema *reader, const struct avro_schema *writer, struct ox_str *why)
{
    struct check c = {.reader = reader, .compared = json_object()};
    bool readable = check_type(&c, reader->root, writer->root, 0) && defaults_survive_aliases(&c, writer);
    if (c.steps >= STEPS_MAX)
        readable = check_refuse(&c, "the comparison needs more than %d steps or %d levels", STEPS_MAX, DEPTH_MAX);
    if (!readable && c.field)
        ox_str_addf(why, "field '%s' of %s: ", c.field, c.record);
    if (!readable)
        ox_str_adds(why, ox_str_get(&c.rule));
    ox_str_fini(&c.rule);
    json_decref(c.compared);
    return readable;
}
