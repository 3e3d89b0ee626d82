// replication.c - the bookmarks of a cursor, and the load ids of a record.
#include "mledger/format/replication.h"

#include <string.h>

#include "base/mem.h"
#include "base/str.h"
#include "base/text.h"

#define BOOKMARK_KEY "oxbow.replication.%s.%s"
#define LOAD_ID_KEY "_oxbow.load"
#define LOAD_IDS_MAX 1000U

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

int64_t ox_record_load_id(const struct ox_record *r, int64_t id)
{
    size_t at = ox_record_at(r, id);
    const Mldata__ManagedLedgerInfo__LedgerInfo *l = at < ox_record_count(r) ? r->info->ledger_info[at] : NULL;
    int64_t load_id;
    for (size_t i = 0; l && i < l->n_properties; i++)
        if (strcmp(l->properties[i]->key, LOAD_ID_KEY) == 0)
            return ox_parse_i64(l->properties[i]->value, 1, INT64_MAX, &load_id) == OX_OK ? load_id : 0;
    return 0;
}

void ox_record_set_load_id(struct ox_record *r, int64_t load_id)
{
    size_t last = ox_record_count(r) - 1;
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_asprintf("%lld", (long long)load_id);
    ox_record_set_ledger_property(r, ox_record_get(r, last).id, LOAD_ID_KEY, text);
    if (last >= LOAD_IDS_MAX)
        ox_record_set_ledger_property(r, ox_record_get(r, last - LOAD_IDS_MAX).id, LOAD_ID_KEY, NULL);
}
