// plan_schema.c - adds the versions that were registered after the backup to a schema, and finds each version's ledger.
#include <string.h>

#include "recovery/restore/plan_int.h"
#include "schema/store/store.h"

struct versions {
    struct restore_plan *plan;
    const struct evidence *evidence;
    const struct holder *holder;
    struct ox_locator locator;
    const struct held *topic; // the newest data ledger of this instance in the schema's topic or first partition, or NULL
    int64_t unknown;          // versions that were registered after the backup, and cannot be added
    bool changed;
};

static const struct held *versions_find_topic(const struct evidence *e, const struct holder *schema)
{
    static const char *const suffixes[] = {"", "-partition-0"};
    const char *id = schema->path + strlen(OX_SCHEMAS_ROOT "/"), *local = strrchr(schema->path, '/');
    for (size_t i = 0; local >= id && i < OX_COUNT(suffixes); i++) {
        OX_CLEANUP(ox_free_ptr)
        char *path = ox_asprintf(LOGS_ROOT "%.*s/persistent%s%s", (int)(local - id), id, local, suffixes[i]);
        const struct holder *h = CONTAINER_OR_NULL(ox_map_find_str(&e->holders, path), struct holder, by_path);
        for (size_t k = h ? h->count : 0; k-- > 0;)
            if (h->ledgers[k].ours && h->ledgers[k].kind == OX_ML_KIND_DATA)
                return &h->ledgers[k];
    }
    return NULL;
}

// Updates the locations of a version. False if its ledger is lost.
static bool versions_locate(struct versions *v, struct ox_locator_item *item)
{
    struct reference ref = {
        OX_ML_KIND_SCHEMA, item->ledger, item->place, item->physical, OX_MIN(item->entry, INT64_MAX - 1) + 1,
        item->copies};
    struct located found = locations_judge(v->evidence, v->holder, &ref);
    bool lost = found.state == HELD_GONE || ox_gaps_find(&found.lost, (struct ox_pos){item->ledger, item->entry});
    v->changed |= found.moved || ref.copies.count != item->copies.count;
    item->copies = ref.copies;
    if (found.moved) {
        ox_free(item->place);
        item->place = ox_strdup(locations_refer(v->evidence, found.primary).place);
        item->physical = found.primary->where.physical;
    }
    ox_gaps_fini(&found.lost);
    return !lost;
}

// The plan names a former topic's version if its ledger is still there, unless `next` has the same number and contents.
static void versions_note_former(struct versions *v, struct ox_locator_item *item, const struct ox_locator_item *next)
{
    const struct held *l = NULL;
    bool is_repeated = item->version == next->version && memcmp(item->hash, next->hash, sizeof item->hash) == 0;
    if (!is_repeated && !item->lost && versions_locate(v, item) &&
        evidence_look_up(v->evidence, v->holder, item->place, item->physical, &l) && l && !l->is_dropped)
        drops_add_former(v->plan, v->holder, l);
}

// A version number is used again after its ledger was given up. Numbering restarts at 0 after the schema or its topic
// was deleted.
static void versions_make_room(struct versions *v, const struct ox_locator_item *next)
{
    int64_t version = next->version;
    for (size_t i = v->locator.count; i-- > 0;) {
        struct ox_locator_item *item = &v->locator.items[i];
        if (version != 0 && item->version != version)
            continue;
        bool of_former_topic = version == 0 && v->topic && item->ledger < v->topic->link.incarnation;
        if (of_former_topic)
            versions_note_former(v, item, next);
        if (of_former_topic || (item->lost ? item->version == version : !versions_locate(v, item)))
            ox_locator_remove(&v->locator, i, 1);
    }
}

// Two ledgers have the same version if a broker died, or lost a race, before it had recorded one of them. The backup's
// ledger is then the right one. Of two newer ones, the later is right after a crash.
static void versions_adopt(struct versions *v, const struct held *l, struct ox_locator_item item, int64_t known_until)
{
    struct ox_locator *all = &v->locator;
    versions_make_room(v, &item);
    for (size_t i = 0; i < all->count; i++) {
        if (all->items[i].version != item.version)
            continue;
        v->unknown += memcmp(all->items[i].hash, item.hash, sizeof item.hash) != 0;
        if (all->items[i].ledger <= known_until)
            return;
        ox_locator_remove(all, i, 1);
    }
    int64_t next = all->count ? all->items[all->count - 1].version + 1 : 0;
    v->unknown += OX_MAX(item.version - next, 0);
    item.ledger = l->where.id;
    item.physical = l->where.physical;
    if (v->evidence->factory->settings.stamps)
        item.place = ox_strdup(locations_refer(v->evidence, l).place);
    ox_locator_insert(all, item);
    v->changed = true;
}

// Stored by Pulsar, and by 0.3.0 and earlier: ledgers that name neither their version nor their instance. They are
// reported only for a schema or topic of ours.
static void versions_add_newer(struct versions *v)
{
    const char *bootstrap = ox_router_name(v->evidence->factory->router, 0);
    int64_t known_until = -1;
    for (size_t i = 0; i < v->locator.count; i++)
        known_until = OX_MAX(known_until, v->locator.items[i].ledger);
    int64_t newest = known_until;
    for (size_t i = 0; i < v->holder->count; i++) {
        const struct held *l = &v->holder->ledgers[i];
        struct ox_locator_item item = {0};
        if (l->where.id <= newest || l->is_dropped || !l->closed || l->entries == 0 ||
            ox_locator_references(&v->locator, bootstrap, locations_refer(v->evidence, l).place, l->where.physical))
            continue;
        newest = l->where.id;
        if (l->ours && ox_locator_item_parse_label(&item, l->schema_version))
            versions_adopt(v, l, item, known_until);
        else
            v->unknown += l->state != HELD_GONE && (known_until >= 0 || v->topic);
    }
}

static void versions_remove_dropped(struct versions *v)
{
    for (size_t i = 0; i < v->holder->count; i++) {
        const struct held *l = &v->holder->ledgers[i];
        if (l->was_deleted && ox_ranges_has(&v->holder->dropped, l->where.id) && held_may_have_entries(l))
            drops_add_former(v->plan, v->holder, l);
    }
    for (size_t i = v->locator.count; i-- > 0;) {
        if (ox_ranges_has(&v->holder->dropped, v->locator.items[i].ledger)) {
            ox_locator_remove(&v->locator, i, 1);
            v->changed = true;
        }
    }
}

static bool versions_need_guard(const struct versions *v)
{
    const struct ox_ml_factory *f = v->evidence->factory;
    struct ox_schema_store store = {.router = f->router};
    for (size_t i = 0; f->settings.guarded_records && i < v->locator.count; i++) {
        struct ox_location where = ox_schema_locate(&store, &v->locator.items[i]);
        if (where.place != f->pulsar_place || where.physical != where.id)
            return true;
    }
    return false;
}

// The reference to a missing ledger stays, for `storage give-up` to settle.
void restore_plan_schema(struct restore_plan *p, const struct evidence *e, const struct holder *h)
{
    OX_ASSERT(h->schema);
    struct versions v = {.plan = p, .evidence = e, .holder = h, .topic = versions_find_topic(e, h)};
    const struct ox_buf *stored = nodes_find(&h->stored, NULL);
    if (stored && ox_locator_decode(&v.locator, *stored) != OX_OK) {
        losses_add(&p->losses, (struct loss){.kind = LOSS_SCHEMA_UNDECODABLE, .holder = h->path});
        return;
    }
    versions_remove_dropped(&v);
    versions_add_newer(&v);
    for (size_t i = 0; i < v.locator.count; i++) {
        struct ox_locator_item *item = &v.locator.items[i];
        if (!item->lost && !versions_locate(&v, item))
            losses_add(&p->losses, (struct loss){.kind = LOSS_SCHEMA_MISSING,
                                                 .holder = h->path,
                                                 .ledger = item->ledger,
                                                 .version = item->version});
    }
    if (v.unknown > 0)
        losses_add(&p->losses, (struct loss){.kind = LOSS_SCHEMA_NEWER, .holder = h->path, .count = v.unknown});
    struct change change = {.holder = h};
    if (v.changed)
        nodes_set(&change.writes, NULL,
                  v.locator.count > 0 ? ox_locator_encode(&v.locator, versions_need_guard(&v)) : ox_buf_empty());
    restore_plan_add(p, change);
    ox_locator_fini(&v.locator);
}
