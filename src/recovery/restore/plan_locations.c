// plan_locations.c - collects the locations of a ledger, and lets the judge of `storage give-up` choose among them.
#include "move/storage/loss/assessment.h"
#include "recovery/restore/plan_int.h"

// The primary, the recorded copies, and then the copies that were made after the backup.
struct locations {
    struct location {
        const char *place;
        int64_t physical;
        uint64_t since_ms;
        const struct held *ledger; // NULL if it is gone, or its storage could not be searched
        enum held_state state;
    } items[1 + OX_COPIES_MAX];
    size_t count, recorded;
};

struct reference locations_refer(const struct evidence *e, const struct held *l)
{
    const char *place = ox_router_name(e->factory->router, l->where.place);
    return (struct reference){.kind = l->kind, .id = l->where.id, .place = place, .physical = l->where.physical};
}

static void locations_add(struct locations *all, const struct evidence *e, const struct holder *h, struct location l)
{
    bool known = evidence_look_up(e, h, l.place, l.physical, &l.ledger);
    l.state = l.ledger ? l.ledger->state : known ? HELD_GONE : HELD_SILENT;
    for (size_t i = 0; l.ledger && i < all->count; i++)
        if (all->items[i].ledger == l.ledger)
            return;
    if (all->count < OX_COUNT(all->items))
        all->items[all->count++] = l;
}

// Stored by 0.1.0: a copy that names only the physical id of its source.
static void locations_collect(struct locations *all, const struct evidence *e, const struct holder *h,
                              const struct reference *ref)
{
    const char *place = ref->place ? ref->place : ox_router_name(e->factory->router, 0);
    locations_add(all, e, h, (struct location){.place = place, .physical = ref->physical, .since_ms = e->now_ms});
    for (size_t i = 0; i < ref->copies.count; i++) {
        const struct ox_copy *c = &ref->copies.items[i];
        locations_add(all, e, h, (struct location){.place = c->place, .physical = c->physical, .since_ms = c->since_ms});
    }
    all->recorded = all->count;
    const int64_t ids[] = {ref->id, ref->physical};
    for (size_t k = 0; k < OX_COUNT(ids); k++) {
        for (size_t i = holder_seek(h, ids[k]); i < h->count && h->ledgers[i].where.id == ids[k]; i++) {
            const struct held *l = &h->ledgers[i];
            place = ox_router_name(e->factory->router, l->where.place);
            if (l->kind == ref->kind && l->closed && l->state != HELD_GONE && (k == 0 || l->copy))
                locations_add(all, e, h,
                              (struct location){.place = place, .physical = l->where.physical, .since_ms = e->now_ms});
        }
    }
}

static int64_t locations_count_entries(const struct locations *all)
{
    int64_t entries = -1;
    for (size_t i = 0; i < all->count; i++)
        if (all->items[i].ledger && all->items[i].ledger->closed)
            entries = OX_MAX(entries, all->items[i].ledger->entries);
    return entries;
}

// The result of examining a location that should have so many entries. The judge prefers a `complete` one as
// the primary. That makes no difference here, because what a short one lacks is among its holes.
static void location_examine(const struct location *l, int64_t id, int64_t entries, struct loss_exam *ret)
{
    for (size_t i = 0; l->state == HELD_ANSWERS && i < l->ledger->holes.count; i++) {
        struct ox_gap hole = l->ledger->holes.items[i];
        if (hole.first < entries)
            ox_gaps_add(&ret->holes, (struct ox_gap){id, hole.first, OX_MIN(hole.last, entries - 1)});
    }
    if (l->state == HELD_ANSWERS && l->ledger->entries < entries)
        ox_gaps_add(&ret->holes, (struct ox_gap){id, l->ledger->entries, entries - 1});
    ret->whole = l->state != HELD_ANSWERS || ox_gaps_cover(&ret->holes, id, entries);
    ret->complete = true;
    ret->entries = entries;
    ret->proof.kind = OX_ML_KIND_DATA;
    ret->proof.where.id = id;
    ret->proof.health = ret->whole || ret->holes.count > 0 ? DATA_DAMAGED : DATA_INTACT;
}

// Every location that may hold an entry which the primary lacks stays on record. The restore has not read the whole
// primary, so it also keeps each complete copy in another storage, unless the backup was about to delete it.
static struct ox_copies locations_other_than(const struct locations *all, size_t primary, int64_t entries)
{
    struct ox_copies copies = {0};
    const struct held *chosen = all->items[primary].ledger;
    bool is_sound = chosen && chosen->state == HELD_ANSWERS && chosen->holes.count == 0 && chosen->entries >= entries;
    for (size_t i = 0; i < all->count; i++) {
        const struct location *l = &all->items[i];
        bool is_new = i == 0 || i >= all->recorded;
        bool is_spare = is_new && is_sound && l->ledger &&
                        ((l->ledger->closed && l->ledger->entries < entries) || l->ledger->has_intent ||
                         l->ledger->where.place == chosen->where.place);
        if (i != primary && l->state != HELD_GONE && !is_spare && !ox_copies_find(&copies, l->place, l->physical))
            ox_copies_add(&copies, l->place, l->physical, l->since_ms);
    }
    return copies;
}

static struct loss_assessment locations_ask_judge(const struct locations *all, int64_t id, int64_t entries)
{
    struct loss_exam *exams = ox_calloc(all->count, sizeof *exams);
    for (size_t i = 0; i < all->count; i++)
        location_examine(&all->items[i], id, entries, &exams[i]);
    struct loss_assessment assessment = loss_judge(&(struct loss_facts){.exams = exams, .count = all->count});
    OX_ASSERT(assessment.action == LOSS_NEEDED || assessment.action == LOSS_PROMOTE || assessment.action == LOSS_LEDGER);
    for (size_t i = 0; i < all->count; i++)
        ox_gaps_fini(&exams[i].holes);
    ox_free(exams);
    return assessment;
}

struct located locations_judge(const struct evidence *e, const struct holder *h, struct reference *ref)
{
    struct locations all = {0};
    locations_collect(&all, e, h, ref);
    struct located found = {.entries = ref->entries > 0 ? ref->entries : locations_count_entries(&all)};
    struct loss_assessment assessment = locations_ask_judge(&all, ref->id, found.entries);
    size_t silent = 0;
    while (silent < all.count && all.items[silent].state != HELD_SILENT)
        silent++;
    if (assessment.action == LOSS_LEDGER && silent < all.count) {
        found.state = HELD_SILENT;
        if (assessment.ranges.count == 0 && all.items[silent].ledger)
            assessment.at = silent;
        ox_gaps_fini(&assessment.ranges);
    } else if (assessment.action == LOSS_LEDGER && assessment.ranges.count == 0) {
        return (struct located){.state = HELD_GONE, .entries = found.entries};
    }
    found.primary = all.items[assessment.at].ledger;
    found.moved = assessment.at > 0;
    found.lost = assessment.ranges;
    struct ox_copies copies = locations_other_than(&all, assessment.at, found.entries);
    ox_copies_fini(&ref->copies);
    ref->copies = copies;
    return found;
}
