// buckets.c - finds the buckets among the registered storages.
#include "move/storage/buckets.h"

#include "ledger/bucket/bucket_place.h"
#include "ledger/bucket/bucket_rows.h"
#include "move/storage/registry/registry_int.h"

static bool bucket_gets_appends(const struct ox_storage *st, const struct storage_place *p)
{
    return p->uri && ox_storage_uri_is_bucket(p->uri) && p->index != STORAGE_NO_INDEX &&
           (p->index == st->p.router->active || storage_target_user(st, p->index));
}

enum ox_buckets_use ox_storage_buckets_use(const struct ox_storage *st)
{
    enum ox_buckets_use use = OX_BUCKETS_UNUSED;
    OX_MAP_EACH_OF(&st->places, const struct storage_place, by_name, p) {
        if (!bucket_gets_appends(st, p))
            continue;
        struct ox_place *place = ox_router_place(st->p.router, p->index);
        struct ox_capacity capacity = {0};
        if (place)
            ox_place_capacity(place, &capacity);
        if (!capacity.writable)
            return OX_BUCKETS_FAILING;
        use = OX_BUCKETS_WRITABLE;
    }
    return use;
}

void ox_storage_count_rows(const struct ox_storage *st, struct ox_op *op, struct ox_meta *meta, size_t *ret_journals)
{
    struct ox_kv buckets = {0};
    OX_MAP_EACH_OF(&st->places, const struct storage_place, by_name, p)
        if (*p->identity && (!p->uri || ox_storage_uri_is_bucket(p->uri)))
            ox_kv_set(&buckets, p->identity, "");
    ox_bucket_rows_count(meta, op, &buckets, ret_journals);
    ox_kv_fini(&buckets);
}

char *ox_storage_warnings_dup(const struct ox_router *router)
{
    struct ox_str text = {0};
    for (uint32_t i = 0; i < router->count; i++) {
        char *warning = ox_bucket_place_warning_dup(ox_router_place(router, i));
        if (warning)
            ox_str_addf(&text, "%sstorage %s: %s", text.len ? "; " : "", ox_router_name(router, i), warning);
        ox_free(warning);
    }
    return text.data;
}
