// refs.c - lists the ledgers that a node references.
#include <stdlib.h>
#include <string.h>

#include "mledger/format/compacted_record.h"
#include "mledger/nodes/named.h"

#define REFS_ARENA_BYTES (16u * OX_NODE_VALUE_BYTES_MAX)

static void refs_add(struct ml_refs *refs, struct ox_location where, const char *component, bool sealed)
{
    if (where.physical >= 0 && where.place != OX_PLACE_UNKNOWN)
        *OX_APPEND(refs->items, refs->count, refs->cap) = (struct ml_ref){where, component, sealed};
}

static void refs_add_copies(const struct ox_ml_factory *f, struct ml_refs *refs, const char *text, int64_t id)
{
    struct ox_copies list = {0};
    if (ox_copies_parse(&list, text) != OX_OK)
        return;
    for (const struct ox_copy *c = list.items; c && c < list.items + list.count; c++)
        refs_add(refs, ox_router_locate(f->router, c->place, id, c->physical), NULL, true);
    ox_copies_fini(&list);
}

static void refs_add_compacted(const struct ox_ml_factory *f, struct ml_refs *refs, const struct ox_record *record)
{
    struct ox_copies list = {0};
    if (ox_record_compacted_locations(record, &list) != OX_OK)
        return;
    for (const struct ox_copy *c = list.items; c && c < list.items + list.count; c++)
        refs_add(refs, ox_router_locate(f->router, c->place, c->physical, c->physical), OX_COMPONENT_COMPACTED, false);
    ox_copies_fini(&list);
}

static void refs_of_log(const struct ox_ml_factory *f, struct ml_refs *refs, struct ox_buf node)
{
    struct ox_record *record = ox_record_new();
    if (ox_record_decode(record, node) == OX_OK) {
        for (size_t i = 0; i < ox_record_count(record); i++) {
            struct ox_record_ledger l = ox_record_get(record, i);
            refs_add(refs, ox_router_locate(f->router, l.place, l.id, l.physical), NULL, l.entries > 0);
            refs_add_copies(f, refs, l.copies, l.id);
        }
        refs_add_compacted(f, refs, record);
    }
    ox_record_free(record);
}

bool ml_key_is_bucket(const char *key)
{
    static const char prefix[] = "#pulsar.internal.delayed.bucket";
    return strncmp(key, prefix, sizeof prefix - 1) == 0;
}

static void refs_of_cursor(const struct ox_ml_factory *f, struct ml_refs *refs, struct ox_buf node)
{
    struct ox_arena arena;
    struct ml_cursor_ledger l;
    ox_arena_init(&arena, REFS_ARENA_BYTES);
    if (ml_cursor_ledger_find(&arena, node, &l) == OX_OK) {
        refs_add(refs, ox_router_locate(f->router, l.place, l.id, l.physical), NULL, false);
        for (size_t i = 0; i < l.info->n_cursor_properties; i++) {
            const Mldata__StringProperty *p = l.info->cursor_properties[i];
            int64_t id;
            if (ml_key_is_bucket(p->name) && ox_parse_i64(p->value, 0, INT64_MAX, &id) == OX_OK)
                refs_add(refs, ox_router_locate(f->router, NULL, id, id), ML_COMPONENT_BUCKET, false);
        }
    }
    ox_arena_fini(&arena);
}

static int refs_compare(const void *left, const void *right)
{
    const struct ox_location *a = &((const struct ml_ref *)left)->where, *b = &((const struct ml_ref *)right)->where;
    if (a->physical != b->physical)
        return a->physical < b->physical ? -1 : 1;
    return (a->place > b->place) - (a->place < b->place);
}

struct ml_refs ml_node_refs(const struct ox_ml_factory *f, struct ox_buf node, bool cursor)
{
    struct ml_refs refs = {0};
    if (cursor)
        refs_of_cursor(f, &refs, node);
    else
        refs_of_log(f, &refs, node);
    if (refs.count > 1)
        qsort(refs.items, refs.count, sizeof *refs.items, refs_compare);
    return refs;
}

bool ml_refs_contain(const struct ml_refs *refs, struct ox_location where)
{
    struct ml_ref key = {.where = where};
    return refs->count > 0 && bsearch(&key, refs->items, refs->count, sizeof key, refs_compare);
}

int64_t ml_compacted_id(Mldata__LongProperty *const *properties, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(properties[i]->name, "CompactedTopicLedger") == 0)
            return OX_MAX(properties[i]->value, -1);
    return -1;
}
