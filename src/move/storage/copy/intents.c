// intents.c - what the broker notes about its copies in a shared bookie cluster, which is too large to list.
//
//   /oxbow/copies/<identity>/<physical id>   empty: a copy or canary may exist under this id that no record references
//   /oxbow/copies/<identity>                 decimal: cleanup has deleted ids up to this one; empty: none
#include <inttypes.h>
#include <string.h>

#include "move/storage/copy/data_int.h"

char *data_intents_path(const struct ox_place *place)
{
    struct ox_str path = {0};
    ox_str_adds(&path, "/oxbow/copies/");
    ox_name_encode(&path, place->identity);
    return ox_str_take(&path);
}

char *data_intent_path(const char *intents, int64_t physical)
{
    return ox_asprintf("%s/%019" PRId64, intents, physical); // padded, so that names sort like ids
}

int64_t data_retired_id(struct ox_buf value)
{
    if (value.len == 0)
        return -1;
    int64_t id;
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_strndup((const char *)value.data, value.len);
    return ox_parse_i64(text, 0, INT64_MAX, &id) == OX_OK ? id : INT64_MAX; // any id may have been used
}

// ---- listing

struct listing {
    struct ox_seq seq;
    struct ox_storage *st;
    struct ox_ledger_list *list;
    struct ox_location where; // of the intent being checked
    char *intents;
    struct ox_meta_children names;
    size_t at;
    struct ox_ledger_open open;
    struct ox_ledger_delete canary;
    struct ox_meta_del del;
};

static ox_step listing_named(struct ox_seq *q);
static ox_step listing_next(struct ox_seq *q);
static ox_step listing_opened(struct ox_seq *q);

static struct listing *listing_of(struct ox_seq *q)
{
    return CONTAINER_OF(q, struct listing, seq);
}

static ox_step listing_begin(struct ox_seq *q)
{
    struct listing *l = listing_of(q);
    ox_seq_bind(q, &l->names.op, "storage.intents.list");
    ox_meta_children(l->st->p.meta, &l->names, l->intents);
    return OX_WAIT(q, listing_named);
}

static ox_step listing_named(struct ox_seq *q)
{
    if (q->err != OX_OK)
        return OX_FINISH(q, q->err == OX_E_NOT_FOUND ? OX_OK : q->err);
    return OX_GOTO(q, listing_next);
}

static ox_step listing_next(struct ox_seq *q)
{
    struct listing *l = listing_of(q);
    if (l->at == l->names.count || l->list->count == l->list->max)
        return OX_FINISH(q, OX_OK);
    if (ox_parse_i64(l->names.names[l->at++], l->list->after + 1, INT64_MAX, &l->where.physical) != OX_OK)
        return OX_GOTO(q, listing_next);
    struct ox_kv ours = {0};
    ox_kv_set(&ours, OX_INSTANCE_KEY, l->st->factory->instance);
    ox_seq_bind(q, &l->open.op, "storage.intents.open");
    ox_router_open(l->st->p.router, &l->open, l->where, OX_OPEN_READ_ONLY, &ours);
    ox_kv_fini(&ours);
    return OX_WAIT(q, listing_opened);
}

// Removes the intent if our ledger is gone. That of a running precheck may not have its ledger yet.
static ox_step listing_forget(struct ox_seq *q)
{
    struct listing *l = listing_of(q);
    bool gone = q->err == OX_OK || q->err == OX_E_NO_LEDGER || q->err == OX_E_IDENTITY_MISMATCH;
    if (!gone || l->st->prechecks > 0)
        return OX_GOTO(q, listing_next);
    storage_remove(l->st, q, &l->del, data_intent_path(l->intents, l->where.physical));
    return OX_WAIT(q, listing_next);
}

static ox_step listing_opened(struct ox_seq *q)
{
    struct listing *l = listing_of(q);
    if (q->err != OX_OK) // an unreadable copy is left to the next listing, so that it does not hold up a move
        return listing_forget(q);
    const struct ox_kv *custom = &l->open.ledger->info.custom;
    const char *component = ox_kv_find(custom, "component");
    if (component && strcmp(component, "canary") == 0 && ox_kv_find(custom, OX_INSTANCE_KEY) && l->st->prechecks == 0) {
        ox_seq_bind(q, &l->canary.op, "storage.intents.canary");
        ox_router_delete(l->st->p.router, &l->canary, l->where, custom);
        ox_ledger_release(l->open.ledger);
        return OX_WAIT(q, listing_forget);
    }
    struct ox_ledger_info *item = &l->list->items[l->list->count++];
    *item = l->open.ledger->info;
    item->custom = (struct ox_kv){0};
    ox_kv_copy(&item->custom, custom);
    ox_ledger_release(l->open.ledger);
    return OX_GOTO(q, listing_next);
}

static void listing_done(struct ox_seq *q)
{
    struct listing *l = listing_of(q);
    ox_meta_names_free(l->names.names, l->names.count);
    ox_free(l->intents);
    ox_free(l);
}

void data_list_candidates(struct ox_storage *st, uint32_t index, struct ox_ledger_list *list)
{
    struct ox_place *place = ox_router_place(st->p.router, index);
    if (!place->caps.multi_broker) {
        ox_ledger_list(place, list);
        return;
    }
    struct listing *l = ox_malloc(sizeof *l);
    *l = (struct listing){.st = st, .list = list, .where.place = index, .intents = data_intents_path(place)};
    list->items = ox_calloc(list->max, sizeof *list->items);
    list->count = 0;
    ox_seq_start_op(&l->seq, st->p.loop, &list->op, "storage.intents", listing_begin, listing_done);
}
