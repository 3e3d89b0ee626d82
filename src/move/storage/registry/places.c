// places.c - the registered bookie clusters in memory, and what the router and the factory are told about them.
#include <string.h>

#include "move/storage/registry/registry_int.h"

static void storage_place_gauge(struct ox_storage *st, const struct storage_place *p, struct ox_metric *m,
                                const char *name, const char *help, const char *more)
{
    OX_CLEANUP(ox_free_ptr)
    char *labels = ox_asprintf("cluster=\"%s\"%s", p->name, more);
    ox_metric_init(m, st->p.metrics, OX_METRIC_GAUGE, name, help, labels);
}

struct storage_place *storage_place_new(struct ox_storage *st, const char *name, const char *uri, const char *identity)
{
    static const char ledgers[] = "Referenced ledgers in a storage at the last inventory";
    struct storage_place *p = ox_malloc(sizeof *p);
    p->name = ox_strdup(name);
    p->uri = uri ? ox_strdup(uri) : NULL;
    p->version = -1;
    p->index = STORAGE_NO_INDEX;
    memcpy(p->identity, identity, strlen(identity) + 1);
    storage_place_gauge(st, p, &p->active, "bookie_cluster_active", "1 if new ledgers are created in this storage", "");
    storage_place_gauge(st, p, &p->data_ledgers, "bookie_cluster_ledgers", ledgers, ",kind=\"data\"");
    storage_place_gauge(st, p, &p->cursor_ledgers, "bookie_cluster_ledgers", ledgers, ",kind=\"cursor\"");
    storage_place_gauge(st, p, &p->schema_ledgers, "bookie_cluster_ledgers", ledgers, ",kind=\"schema\"");
    ox_map_put_str(&st->places, &p->by_name, p->name);
    return p;
}

void storage_place_free(struct ox_storage *st, struct storage_place *p)
{
    ox_map_remove(&st->places, &p->by_name);
    ox_metric_fini(&p->active);
    ox_metric_fini(&p->data_ledgers);
    ox_metric_fini(&p->cursor_ledgers);
    ox_metric_fini(&p->schema_ledgers);
    ox_free(p->name);
    ox_free(p->uri);
    ox_free(p->status);
    ox_str_fini(&p->closed_why);
    json_decref(p->raw);
    ox_free(p);
}

void storage_place_take(struct storage_place *p, struct storage_entry *take_entry, int64_t version)
{
    if (!p->uri) {
        p->uri = take_entry->uri;
        take_entry->uri = NULL;
    }
    if (!*p->identity && take_entry->identity)
        memcpy(p->identity, take_entry->identity, strlen(take_entry->identity) + 1);
    ox_free(p->status);
    p->status = take_entry->status;
    take_entry->status = NULL;
    json_decref(p->raw);
    p->raw = take_entry->raw;
    take_entry->raw = NULL;
    p->version = version;
    storage_entry_fini(take_entry);
}

bool storage_place_may_move(const struct storage_place *p, const char *uri)
{
    return p->uri && *p->identity && ox_storage_uri_is_bucket(p->uri) && ox_storage_uri_is_bucket(uri) &&
           strcmp(p->uri, uri) != 0;
}

void storage_place_move(struct ox_storage *st, struct storage_place *p, const char *uri)
{
    const struct ox_place *place = ox_router_place(st->p.router, p->index);
    p->old_address = place && strcmp(place->uri, uri) != 0;
    ox_warn(st->p.log, "storage.place.new_address", "place=%s from=%s to=%s hint=" OX_LOG_Q, p->name, p->uri, uri,
            p->old_address ? STORAGE_OLD_ADDRESS_WHY : "its registration is updated");
    ox_free(p->uri);
    p->uri = ox_strdup(uri);
    storage_refresh(st);
}

static bool storage_mode_blocks(const char *mode, bool active)
{
    if (!strcmp(mode, "OLD_CLUSTER_ONLY"))
        return active;
    return !strcmp(mode, "NEW_CLUSTER_ONLY") && !active;
}

void storage_refresh(struct ox_storage *st)
{
    struct ox_router *r = st->p.router;
    for (uint32_t i = 0; i < r->count; i++)
        ox_router_block_reads(r, i, storage_mode_blocks(st->read_mode, i == r->active));
    OX_MAP_EACH_OF(&st->places, struct storage_place, by_name, p) {
        p->active.value = p->index == r->active;
        if (p->index < r->count && p->uri) {
            ox_free(r->slots[p->index].uri);
            r->slots[p->index].uri = ox_strdup(p->uri);
        }
    }
    st->epoch.value = st->directive.epoch;
}

void storage_stamp(struct ox_storage *st)
{
    struct ox_ml_settings *set = &st->factory->settings;
    int64_t max = st->bootstrap_record.max_ledger;
    set->stamps = st->activated;
    set->unstamped_max = st->activated && max >= 0 ? max : INT64_MAX;
}

void storage_activate(struct ox_storage *st, struct storage_bootstrap *take_record)
{
    storage_bootstrap_fini(&st->bootstrap_record);
    st->bootstrap_record = *take_record;
    *take_record = (struct storage_bootstrap){0};
    st->activated = true;
    st->interrupted = false;
    storage_stamp(st);
}

void storage_inherit(struct ox_storage *st)
{
    st->bootstrap_record.inherited = st->p.router->inherited = true;
}

const char *storage_active(const struct ox_storage *st)
{
    return ox_router_name(st->p.router, st->p.router->active);
}

void storage_place_attach(struct ox_storage *st, struct storage_place *p, struct ox_place *take_place)
{
    bool bootstrap = !strcmp(p->name, st->bootstrap);
    if (p->index == STORAGE_NO_INDEX)
        p->index = bootstrap ? 0 : ox_router_reserve(st->p.router, p->name, OX_E_PLACE_CLOSED);
    ox_router_attach(st->p.router, p->index, take_place);
    p->opened = true;
    ox_str_fini(&p->closed_why);
    p->old_address = p->old_address && strcmp(take_place->uri, p->uri) != 0;
    storage_refresh(st);
}
