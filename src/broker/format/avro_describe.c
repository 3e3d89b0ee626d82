// avro_describe.c - writes a table of types as an Avro schema, in the layout that Avro's Java library prints.
#include <string.h>

#include "base/kv.h"
#include "base/mem.h"
#include "broker/format/avro.h"

struct description {
    struct ox_str *out;
    struct ox_kv defined; // the full names of the records and enums written so far
};

static void describe_type(struct description *d, const struct avro_type *type, const char *space);

static void describe_field(struct description *d, const struct avro_field *field, const char *space)
{
    ox_str_addf(d->out, "{\"name\":\"%s\",\"type\":%s", field->name, field->nullable ? "[\"null\"," : "");
    describe_type(d, field->type, space);
    ox_str_adds(d->out, field->nullable ? "],\"default\":null}" : "}");
}

static void describe_named(struct description *d, const struct avro_type *type, const char *outer_space)
{
    const char *dot = strrchr(type->name, '.');
    OX_CLEANUP(ox_free_ptr)
    char *space = ox_strndup(type->name, (size_t)(dot - type->name));
    bool record = type->kind == AVRO_RECORD;
    ox_kv_add(&d->defined, type->name, "");
    ox_str_addf(d->out, "{\"type\":\"%s\",\"name\":\"%s\",", record ? "record" : "enum", dot + 1);
    if (strcmp(space, outer_space) != 0)
        ox_str_addf(d->out, "\"namespace\":\"%s\",", space);
    ox_str_adds(d->out, record ? "\"fields\":[" : "\"symbols\":[");
    for (size_t i = 0; i < type->count; i++) {
        ox_str_adds(d->out, i ? "," : "");
        if (record)
            describe_field(d, &type->fields[i], space);
        else
            ox_str_addf(d->out, "\"%s\"", type->symbols[i]);
    }
    ox_str_adds(d->out, "]}");
}

static void describe_type(struct description *d, const struct avro_type *type, const char *space)
{
    static const char *const primitives[] = {
        [AVRO_BOOL] = "boolean", [AVRO_INT] = "int", [AVRO_LONG] = "long", [AVRO_DOUBLE] = "double", [AVRO_STRING] = "string"};
    if ((size_t)type->kind < OX_COUNT(primitives)) {
        ox_str_addf(d->out, "\"%s\"", primitives[type->kind]);
    } else if (type->items) {
        ox_str_adds(d->out, type->kind == AVRO_MAP ? "{\"type\":\"map\",\"values\":" : "{\"type\":\"array\",\"items\":");
        describe_type(d, type->items, space);
        if (type->name)
            ox_str_addf(d->out, ",\"java-class\":\"%s\"", type->name);
        ox_str_adds(d->out, "}");
    } else if (ox_kv_find(&d->defined, type->name)) {
        ox_str_addf(d->out, "\"%s\"", type->name);
    } else {
        describe_named(d, type, space);
    }
}

void avro_describe(const struct avro_type *type, struct ox_str *out)
{
    struct description d = {.out = out};
    describe_type(&d, type, "");
    ox_kv_fini(&d.defined);
}
