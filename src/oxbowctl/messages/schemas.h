// schemas.h - the schemas of the command's topic, each fetched once from the schema registry. The calls block.
#ifndef OXBOWCTL_MESSAGES_SCHEMAS_H
#define OXBOWCTL_MESSAGES_SCHEMAS_H

#include "base/map.h"
#include "oxbowctl/registry/client.h"
#include "schema/formats/formats.h"

enum ctl_field { CTL_FIELD_KEY, CTL_FIELD_VALUE, CTL_FIELDS };

struct ctl_field_names {
    const char *word;   // for people, and at the end of a subject
    const char *member; // in a line of JSON
    const char *header; // that names the schema, if no prefix does
};
extern const struct ctl_field_names ctl_fields[CTL_FIELDS];

// Zero it, and set registry.ctl.
struct ctl_schemas {
    struct ctl_registry registry; // public
    struct ox_map cache;          // private
};

// What precedes the data, or stands in a header.
struct ctl_schema_name {
    char text[40]; // an id or a GUID
    bool is_guid;
};

// Frees the schemas, and closes the connection.
void ctl_schemas_fini(struct ctl_schemas *s);
// A schema, borrowed until the next call. Otherwise appends the cause to `why`, and returns NULL.
const struct ox_format_schema *ctl_schemas_find(struct ctl_schemas *s, enum ctl_field field,
                                                const struct ctl_schema_name *name, struct ox_str *why);
// Parses the schema in an answer of the registry, with its references. The caller frees it. NULL: see r->why.
struct ox_format_schema *ctl_schema_load(struct ctl_registry *r, const json_t *answer);
// TOPIC-key or TOPIC-value. The caller frees it.
char *ctl_field_dup_subject(const struct ctl *ctl, enum ctl_field field);

#endif
