// avro.h - an Avro schema as a graph of types. The AVRO, JSON and PROTOBUF schema types all use Avro's notation.
#ifndef SCHEMA_COMPAT_AVRO_H
#define SCHEMA_COMPAT_AVRO_H

#include <jansson.h>

#include "base/map.h"
#include "schema/compat/compat.h"

enum avro_kind {
    AVRO_NULL,
    AVRO_BOOLEAN,
    AVRO_INT, // a number can be promoted to the numbers after it
    AVRO_LONG,
    AVRO_FLOAT,
    AVRO_DOUBLE,
    AVRO_BYTES,
    AVRO_STRING, // the last primitive
    AVRO_ARRAY,
    AVRO_MAP,
    AVRO_UNION,
    AVRO_RECORD, // the first named kind
    AVRO_ENUM,
    AVRO_FIXED,
};

// A field of a record, a branch of a union or a symbol of an enum.
struct avro_member {
    const char *name;
    const struct avro_type *type; // NULL for a symbol
    json_t *fallback;             // a field's default value, or NULL
    json_t *json;                 // a field's declaration
};

struct avro_type {
    enum avro_kind kind;
    char *name;                      // the full name of a named type, else the kind's name
    json_int_t size;                 // of a fixed
    const struct avro_type *element; // of an array or map
    struct avro_member *members;
    size_t count;
    json_t *index;                    // member name -> position in `members`
    json_t *aliases;                  // of a record: a field's alias -> its name
    json_t *json;                     // the declaration
    size_t document;                  // the call of avro_schema_parse that declared it, from 1
    const struct avro_type *replaces; // an earlier document's type of the same name, or NULL
    struct ox_map_node by_name;
    struct avro_type *next; // in the list of all types
};

// Zeroed memory is an empty schema.
struct avro_schema {
    bool allows_any_name;       // set by the caller
    size_t canonical_bytes_max; // set by the caller to limit the graph's memory, or 0
    size_t documents, alias_count;
    const struct avro_type *root;
    struct avro_type *types;
    struct ox_map named;     // the named types, by full name
    json_t *aliases;         // a type's alias -> its name; both are full names
    struct ox_str canonical; // everything that tells one version from another, as text
    struct ox_str flaw;      // see ox_schema_def_flaw
};

// Builds the graph from `json`, which must outlive it. Call avro_schema_fini after an error too.
// A further call sets a new root, which may use the named types of the earlier documents or replace them.
// Errors: INVALID, TOO_BIG; each appends its cause to `why`.
enum ox_err avro_schema_parse(struct avro_schema *schema, json_t *json, struct ox_str *why) OX_CHECKED;
// Frees the graph and leaves an empty schema.
void avro_schema_fini(struct avro_schema *schema);
// The named type with this full name, or NULL.
const struct avro_type *avro_schema_find(const struct avro_schema *schema, const char *name);
// The field, branch or symbol with this name, or NULL.
const struct avro_member *avro_member_find(const struct avro_type *type, const char *name);
// True for a string that Java reads as a double, such as "NaN", for which JSON has no literal.
bool avro_is_number_text(const json_t *value);
// The part of a full name after its namespace. Borrowed.
const char *avro_short_name(const char *name);
// The full name of `name` in the namespace of the full name `neighbor`. The caller gives it to ox_free.
char *avro_name_beside(const char *neighbor, const char *name);
// True if a primitive can be read as another one, as an int can as a long.
bool avro_kind_promotes(enum avro_kind from, enum avro_kind to);

// True if `reader` can decode what `writer` encoded. Otherwise appends the field and the rule to `why`.
bool avro_can_read(const struct avro_schema *reader, const struct avro_schema *writer, struct ox_str *why);

// Appends the binary encoding of a value in Avro's JSON encoding. Otherwise appends the field and its type to `why`.
bool avro_write(const struct avro_type *type, const json_t *value, struct ox_str *out, struct ox_str *why);
// The IEEE 754 bits of a number, as a float (4 bytes) or a double (8).
uint64_t avro_real_bits(double value, size_t bytes);

#endif
