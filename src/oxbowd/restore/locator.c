// locator.c - makes a schema's locator agree with the ledgers that the clusters hold for it.
#include "oxbowd/restore/restore_int.h"
#include "schema/store/store.h"

// True if the item was changed. The reference to a missing ledger stays, for `storage give-up` to settle.
static bool locator_check_item(struct restore *r, const struct holder *h, struct ox_locator_item *item)
{
    struct reference ref = {.kind = OX_ML_KIND_DATA,
                            .id = item->ledger,
                            .place = item->place,
                            .physical = item->physical,
                            .entries = OX_MIN(item->entry, INT64_MAX - 1) + 1,
                            .copies = item->copies};
    struct source source = source_choose(r, h, &ref);
    bool changed = source.changed || ref.copies.count != item->copies.count;
    item->copies = ref.copies;
    if (source.lost || (source.ledger && source.ledger->closed && source.ledger->entries < ref.entries))
        losses_add(&r->losses,
                   (struct loss){.kind = LOSS_SCHEMA_MISSING, .holder = h, .ledger = item->ledger, .version = item->version});
    if (source.ledger && source.changed) {
        ox_free(item->place);
        item->place = ox_strdup(ox_router_name(r->factory->router, source.ledger->where.place));
        item->physical = source.ledger->where.physical;
    }
    return changed;
}

// Schema ledgers carry no instance, so one that the backup does not know is reported only for a topic of ours.
static void locator_report_newer(struct restore *r, const struct holder *h, const struct ox_locator *locator)
{
    const struct ox_router *router = r->factory->router;
    int64_t newest = -1;
    int64_t unknown = 0;
    for (size_t i = 0; i < locator->count; i++)
        newest = OX_MAX(newest, locator->items[i].ledger);
    for (size_t i = 0; i < h->count; i++) {
        const struct held *l = &h->ledgers[i];
        if (l->where.id <= newest || l->gone ||
            ox_locator_references(locator, ox_router_name(router, 0), ox_router_name(router, l->where.place), l->where.physical))
            continue;
        newest = l->where.id;
        unknown++;
    }
    if (unknown > 0 && (locator->count > 0 || holder_has_own_topic(r, h)))
        losses_add(&r->losses, (struct loss){.kind = LOSS_SCHEMA_NEWER, .holder = h, .held = unknown});
}

static bool locator_needs_guard(const struct ox_ml_factory *f, const struct ox_locator *locator)
{
    struct ox_schema_store store = {.router = f->router};
    for (size_t i = 0; f->settings.guarded_records && i < locator->count; i++) {
        struct ox_location where = ox_schema_locate(&store, &locator->items[i]);
        if (where.place != f->pulsar_place || where.physical != where.id)
            return true;
    }
    return false;
}

bool locator_reconcile(struct restore *r, const struct holder *h, struct ox_buf stored, struct ox_buf *ret)
{
    struct ox_locator locator = {0};
    bool changed = false;
    if (ox_locator_decode(&locator, stored) != OX_OK) {
        losses_add(&r->losses, (struct loss){.kind = LOSS_SCHEMA_UNDECODABLE, .holder = h});
        return false;
    }
    for (size_t i = 0; i < locator.count; i++)
        changed |= !locator.items[i].lost && locator_check_item(r, h, &locator.items[i]);
    locator_report_newer(r, h, &locator);
    changed &= r->writing;
    if (changed)
        *ret = ox_locator_encode(&locator, locator_needs_guard(r->factory, &locator));
    ox_locator_fini(&locator);
    return changed;
}
