// compare.c - whether one Avro schema reads another's data. `r` is a type of the reader, and `w` one of the writer.
#include <string.h>

#include "schema/formats/avro/avro_int.h"
#include "schema/formats/core/comparison.h"

static bool type_reads(struct comparison *c, const struct avro_type *r, const struct avro_type *w);

// A name matches in any namespace, but an alias only in its own.
static bool name_matches(struct comparison *c, const struct avro_type *r, const struct avro_type *w)
{
    if (strcmp(avro_short_name(r->name), avro_short_name(w->name)) == 0)
        return true;
    OX_JSON_EACH(json_object_get(r->json, "aliases"), alias) {
        OX_CLEANUP(ox_free_ptr)
        char *full = avro_name_beside(r->name, json_string_value(alias));
        if (comparison_spend_on(c, full) && strcmp(full, w->name) == 0)
            return true;
    }
    return comparison_refuse(c, "the writer's %s is named %s in the reader, which needs an alias for it", w->name, r->name);
}

static bool field_reads(struct comparison *c, const struct avro_member *field, const struct avro_type *w)
{
    const struct avro_member *source = avro_member_find(w, field->name);
    OX_JSON_EACH(json_object_get(field->json, "aliases"), alias) {
        const struct avro_member *other = avro_member_find(w, json_string_value(alias));
        if (!comparison_spend_on(c, json_string_value(alias)) || (source && other && other != source))
            return comparison_refuse(c, "the field's name and aliases match several of the writer's fields");
        source = other ? other : source;
    }
    if (source)
        return type_reads(c, field->type, source->type);
    return field->fallback ||
           comparison_refuse(c, "the reader's field '%s' has no default, and the writer lacks it", field->name);
}

static bool record_reads(struct comparison *c, struct comparison_pair pair)
{
    const struct avro_type *r = pair.reader;
    bool reads = true;
    for (size_t i = 0; i < r->count && comparison_spend_on(c, r->members[i].name); i++) {
        size_t mark = comparison_enter(c, r->members[i].name);
        reads &= comparison_leave(c, mark, field_reads(c, &r->members[i], pair.writer));
    }
    return reads;
}

static bool enum_reads(struct comparison *c, struct comparison_pair pair)
{
    const struct avro_type *r = pair.reader, *w = pair.writer;
    bool reads = true;
    for (size_t i = 0; i < w->count && comparison_spend_on(c, w->members[i].name); i++)
        if (!avro_member_find(r, w->members[i].name) && !ox_json_text(r->json, "default"))
            reads = comparison_refuse(c, "the reader's enum %s lacks the symbol %s, and has no default", r->name,
                                      w->members[i].name);
    return reads;
}

static bool element_reads(struct comparison *c, struct comparison_pair pair)
{
    const struct avro_type *r = pair.reader, *w = pair.writer;
    size_t mark = comparison_enter(c, r->kind == AVRO_ARRAY ? "items" : "values");
    return comparison_leave(c, mark, type_reads(c, r->element, w->element));
}

// Any branch may read `w`. The one of the same name is the likeliest, and explains a failure best.
static bool union_reads(struct comparison *c, const struct avro_type *r, const struct avro_type *w)
{
    const struct avro_member *namesake = avro_member_find(r, w->name);
    c->trials++;
    bool reads = namesake && type_reads(c, namesake->type, w);
    for (size_t i = 0; !reads && i < r->count; i++)
        reads = type_reads(c, r->members[i].type, w);
    c->trials--;
    if (reads || !namesake)
        return reads || comparison_refuse(c, "no branch of the reader's union reads the writer's %s", w->name);
    size_t mark = comparison_enter(c, w->name);
    return comparison_leave(c, mark, type_reads(c, namesake->type, w));
}

static bool type_reads(struct comparison *c, const struct avro_type *r, const struct avro_type *w)
{
    if (!comparison_spend_on(c, w->name))
        return false;
    if (w->kind == AVRO_UNION) {
        bool reads = true;
        for (size_t i = 0; i < w->count; i++)
            reads &= type_reads(c, r, w->members[i].type);
        return reads;
    }
    if (r->kind == AVRO_UNION)
        return union_reads(c, r, w);
    if (r->kind != w->kind)
        return avro_kind_promotes(w->kind, r->kind) ||
               comparison_refuse(c, "the writer's %s cannot be read as %s", w->name, r->name);
    if (r->kind >= AVRO_RECORD && !name_matches(c, r, w))
        return false;
    if (r->size != w->size)
        return comparison_refuse(c, "%s has %lld bytes in the writer and %lld in the reader", r->name, w->size, r->size);
    if (r->kind <= AVRO_STRING || r->kind == AVRO_FIXED)
        return true;
    struct comparison_pair pair = {.reader = r, .writer = w};
    return comparison_judge(c, pair, r->element ? element_reads : r->kind == AVRO_ENUM ? enum_reads : record_reads);
}

bool format_avro_can_read(const void *reader, const void *writer, struct ox_str *why)
{
    const struct format_avro *r = reader, *w = writer;
    struct comparison c = {.why = why};
    return comparison_finish(&c, type_reads(&c, r->graph.root, w->graph.root));
}
