// user_groups.c - the sorted set of a user's groups.
#include <string.h>

#include "auth/auth.h"
#include "base/encoding/json.h"
#include "base/mem.h"
#include "base/sets/search.h"

struct ox_user_groups ox_user_groups_dup(struct ox_user_groups groups)
{
    struct ox_user_groups copy = {groups.count ? ox_calloc(groups.count, sizeof *copy.names) : NULL, 0};
    for (size_t i = 0; i < groups.count; i++)
        if (i == 0 || strcmp(groups.names[i], groups.names[i - 1]) != 0)
            copy.names[copy.count++] = ox_strdup(groups.names[i]);
    return copy;
}

struct ox_user_groups ox_user_groups_from_json(const json_t *names)
{
    struct ox_user_groups listed = {ox_calloc(json_array_size(names) + 1, sizeof *listed.names), 0};
    if (json_string_length(names))
        listed.names[listed.count++] = json_string_value(names);
    OX_JSON_EACH(names, name)
        if (json_string_length(name))
            listed.names[listed.count++] = json_string_value(name);
    ox_strings_sort(listed.names, listed.count);
    struct ox_user_groups groups = ox_user_groups_dup(listed);
    ox_free(listed.names);
    return groups;
}

json_t *ox_user_groups_to_json(struct ox_user_groups groups)
{
    json_t *names = groups.count ? json_array() : NULL;
    for (size_t i = 0; i < groups.count; i++)
        json_array_append_new(names, json_string(groups.names[i]));
    return names;
}

bool ox_user_groups_equal(struct ox_user_groups a, struct ox_user_groups b)
{
    for (size_t i = 0; i < a.count && i < b.count; i++)
        if (strcmp(a.names[i], b.names[i]) != 0)
            return false;
    return a.count == b.count;
}

void ox_user_groups_fini(struct ox_user_groups *groups)
{
    for (size_t i = 0; i < groups->count; i++)
        ox_free((char *)groups->names[i]);
    ox_free(groups->names);
    *groups = (struct ox_user_groups){0};
}
