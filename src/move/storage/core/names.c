// names.c - what a place may be called, and lookup by name.
#include <string.h>

#include "base/text.h"
#include "bucket/scheme.h"
#include "move/storage/core/records.h"

// Siblings of a place's node in the store, and siblings of its name in the REST paths.
static const char *const names_reserved[] = {
    "switch-target", "bootstrap",      "orchestrator",    "acks",     "switch",     "status",    "read-mode",
    "precheck",      "cleanup",        "cleanup-targets", "internal", "plan",       "inventory", "failures",
    "close-client",  "move-data",      "throttle",        "pause",    "resume",     "abort",     "rollback",
    "verify",        "promote-cursor", "safe-to-release", "targets",  "namespaces", "topics",
};

static bool name_chars_valid(const char *name)
{
    static const char allowed[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-";
    return name[strspn(name, allowed)] == 0;
}

bool storage_name_valid(const char *name, const char **ret_why)
{
    const char *why = NULL;
    size_t len = strlen(name);
    if (len == 0 || len > STORAGE_NAME_MAX)
        why = "a name has 1 to 64 characters";
    else if (!name_chars_valid(name))
        why = "a name consists of letters, digits, '.', '_' and '-'";
    else if (!strcmp(name, ".") || !strcmp(name, ".."))
        why = "a name is not \".\" or \"..\"";
    for (size_t i = 0; i < OX_COUNT(names_reserved) && !why; i++)
        if (!strcmp(name, names_reserved[i]))
            why = "this name is reserved";
    if (why)
        *ret_why = why;
    return !why;
}

struct storage_place *storage_place_find(const struct ox_storage *st, const char *name)
{
    return CONTAINER_OR_NULL(ox_map_find_str(&st->places, name), struct storage_place, by_name);
}

bool ox_storage_uri_is_bucket(const char *uri)
{
    return ox_bucket_scheme_find(uri) != NULL;
}

const char *ox_storage_uri_shown(const char *uri)
{
    if (ox_storage_uri_is_bucket(uri))
        return ox_bucket_scheme_find(uri);
    return strchr(uri, '=') ? "..." : uri; // it may be a signed URL or a connection string
}

struct ox_place_caps storage_caps(const struct ox_storage *st, const struct storage_place *p)
{
    const struct ox_place *place = ox_router_place(st->p.router, p->index);
    if (place)
        return place->caps;
    const char *uri = p->uri ? p->uri : "";
    if (ox_starts_with(uri, "embedded:"))
        return (struct ox_place_caps){0};
    // A detached storage never opens, so Kafka's internal topics must not prefer it to a bucket.
    if (ox_storage_uri_is_bucket(uri) || ox_starts_with(uri, OX_STORAGE_DETACHED))
        return (struct ox_place_caps){.multi_broker = true, .remote = true, .append_delay_ns = OX_SEC};
    return (struct ox_place_caps){.multi_broker = true, .remote = true, .pulsar = true};
}
