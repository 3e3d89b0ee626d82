// marker.c - what tells a copy apart from the ledger that it was made of: custom metadata.
#include <stdio.h>
#include <string.h>

#include "mledger/format/record.h"
#include "move/storage/copy/data_int.h"

void data_marker(const struct ox_storage *st, struct ox_kv *kv, const char *log, struct ox_location from, int64_t entries)
{
    char text[32];
    storage_owner(st->factory, log, kv);
    if (st->factory->instance)
        ox_kv_set(kv, OX_INSTANCE_KEY, st->factory->instance);
    OX_CLEANUP(ox_free_ptr)
    char *of = ox_asprintf("%s:%lld", ox_router_name(st->p.router, from.place), (long long)from.physical);
    ox_kv_set(kv, OX_COPY_OF, of);
    if (entries < 0)
        return;
    snprintf(text, sizeof text, "%lld", (long long)entries);
    ox_kv_set(kv, OX_COPY_ENTRIES, text);
    snprintf(text, sizeof text, "%lld", (long long)from.id);
    ox_kv_set(kv, OX_COPY_LEDGER, text);
    ox_kv_set(kv, OX_COPY_SWITCH, st->directive.switch_id ? st->directive.switch_id : "");
}

void data_marker_of(const struct ox_storage *st, struct ox_kv *kv, const char *log, enum ox_ml_kind kind,
                    struct ox_location from, int64_t entries)
{
    data_marker(st, kv, log, from, entries);
    if (kind == OX_ML_KIND_COMPACTED)
        ox_kv_set(kv, "component", OX_COMPONENT_COMPACTED);
}

enum ox_ml_kind data_marker_kind(const struct ox_kv *custom)
{
    const char *component = ox_kv_find(custom, "component");
    if (ox_kv_find(custom, OX_SCHEMA_ID_KEY))
        return OX_ML_KIND_SCHEMA;
    return component && strcmp(component, OX_COMPONENT_COMPACTED) == 0 ? OX_ML_KIND_COMPACTED : OX_ML_KIND_DATA;
}

bool data_marker_read(const struct ox_storage *st, const struct ox_ledger_info *info, bool *ret_complete, int64_t *ret_id)
{
    const char *of = ox_kv_find(&info->custom, OX_COPY_OF), *colon = of ? strrchr(of, ':') : NULL;
    const char *entries = ox_kv_find(&info->custom, OX_COPY_ENTRIES);
    const char *instance = ox_kv_find(&info->custom, "oxbow/instance"), *ours = st->factory->instance;
    OX_CLEANUP(ox_free_ptr)
    char *owner = storage_owner_dup(&info->custom);
    int64_t count = -1;
    if (!colon || !owner || !instance || !ours || strcmp(instance, ours) != 0 ||
        ox_parse_i64(colon + 1, 0, INT64_MAX, ret_id) != OX_OK)
        return false;
    *ret_complete = entries && ox_parse_i64(entries, 0, INT64_MAX, &count) == OX_OK &&
                    info->state == OX_LEDGER_CLOSED && info->last_entry + 1 == count;
    return true;
}

const struct ox_ml_copy *data_copy_in(const struct ox_ml_found *f, const char *place)
{
    for (size_t i = f->digest ? f->copy_count : 0; i-- > 0;)
        if (strcmp(f->copies[i].place, place) == 0)
            return &f->copies[i];
    return NULL;
}
