// replication.c - the bookmarks of a cursor.
#include "mledger/format/replication.h"

#include "base/mem.h"
#include "base/str.h"
#include "base/text.h"

#define BOOKMARK_KEY "oxbow.replication.%s.%s"

static int64_t bookmark_get(const struct ox_kv *properties, const char *name, const char *part)
{
    OX_CLEANUP(ox_free_ptr)
    char *key = ox_asprintf(BOOKMARK_KEY, name, part);
    const char *text = ox_kv_find(properties, key);
    int64_t value;
    return text && ox_parse_i64(text, -1, INT64_MAX, &value) == OX_OK ? value : -1;
}

static void bookmark_set(struct ox_kv *properties, const char *name, const char *part, int64_t value)
{
    OX_CLEANUP(ox_free_ptr)
    char *key = ox_asprintf(BOOKMARK_KEY, name, part), *text = ox_asprintf("%lld", (long long)value);
    if (value < 0)
        (void)ox_kv_remove(properties, key);
    else
        ox_kv_set(properties, key, text);
}

struct ox_pos ox_bookmark_get(const struct ox_kv *properties, const char *name)
{
    if (!properties->count)
        return OX_POS_EARLIEST;
    return (struct ox_pos){bookmark_get(properties, name, "ledger"), bookmark_get(properties, name, "entry")};
}

void ox_bookmark_set(struct ox_kv *properties, const char *name, struct ox_pos pos)
{
    bookmark_set(properties, name, "ledger", pos.ledger);
    bookmark_set(properties, name, "entry", pos.entry);
}
