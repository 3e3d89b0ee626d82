// names.c - the names of schema types and compatibility strategies.
#include <string.h>

#include "base/mem.h"
#include "base/sets/search.h"
#include "schema/compat/compat.h"

#define TYPE_NAME(name) #name,
static const char *const type_names[] = {OX_SCHEMA_TYPES(TYPE_NAME)};
static const char *const strategy_names[] = {
    "UNDEFINED", "ALWAYS_INCOMPATIBLE", "ALWAYS_COMPATIBLE",  "BACKWARD",        "FORWARD",
    "FULL",      "BACKWARD_TRANSITIVE", "FORWARD_TRANSITIVE", "FULL_TRANSITIVE",
};

const char *ox_schema_type_name(enum ox_schema_type type)
{
    return type < OX_SCHEMA_TYPE_COUNT ? type_names[type] : "UNKNOWN";
}

bool ox_schema_type_find(const char *name, enum ox_schema_type *ret)
{
    int index = strcmp(name, "BYTES") == 0 ? OX_SCHEMA_NONE : ox_strings_index(type_names, OX_COUNT(type_names), name);
    if (index >= 0)
        *ret = (enum ox_schema_type)index;
    return index >= 0;
}

const char *ox_schema_strategy_name(enum ox_schema_strategy strategy)
{
    return strategy_names[strategy];
}

bool ox_schema_strategy_find(const char *name, enum ox_schema_strategy *ret)
{
    int index = ox_strings_index(strategy_names, OX_COUNT(strategy_names), name);
    if (index >= 0)
        *ret = (enum ox_schema_strategy)index;
    return index >= 0;
}

bool ox_schema_strategy_is_transitive(enum ox_schema_strategy strategy)
{
    return strategy >= OX_SCHEMA_BACKWARD_TRANSITIVE;
}
