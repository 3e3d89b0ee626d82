// item.c - gathers the facts about each ledger of a batch: reads its locations, and checks that the metadata still
// references it. It changes nothing.
#include <string.h>

#include "mledger/format/hosted_name.h"
#include "mledger/format/observed.h"
#include "mledger/nodes/named.h"
#include "move/storage/loss/loss_int.h"
#include "wire/records/offsets.h"

struct reading {
    struct ox_seq seq;
    struct loss_search *search;
    struct loss_batch *batch;
    size_t next;
    struct loss_item *item;  // in hand
    struct loss_exam *exams; // of its locations
    size_t subject, at;      // its first location in the place, and the one that is being read
    struct loss_facts facts;
    struct ox_meta_get node;
    struct ox_ml_named named;
    struct ox_ml_salvage salvage;
};

static ox_step item_examine(struct ox_seq *s);
static ox_step item_examined(struct ox_seq *s);
static ox_step item_judge(struct ox_seq *s);
static ox_step item_locator_read(struct ox_seq *s);
static ox_step item_node_read(struct ox_seq *s);
static ox_step item_salvage_planned(struct ox_seq *s);
static ox_step item_enter(struct ox_seq *s);

static struct reading *reading_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct reading, seq);
}

size_t loss_count_locations(const struct ox_ml_found *f, const char *place)
{
    size_t count = strcmp(f->place, place) == 0;
    for (size_t k = 0; k < f->copy_count; k++)
        count += strcmp(f->copies[k].place, place) == 0;
    return count;
}

static bool item_is_policy_log(const char *log)
{
    static const char name[] = "/persistent/__change_events";
    const char *at = strstr(log, name);
    return at && (at[sizeof name - 1] == 0 || strncmp(at + sizeof name - 1, "-partition-", strlen("-partition-")) == 0);
}

void loss_item_init(struct loss_item *i, const struct loss_batch *b, const struct ox_ml_found *f)
{
    static const char *const labels[] = {[OX_ML_KIND_DATA] = "data",
                                         [OX_ML_KIND_CURSOR] = "cursor",
                                         [OX_ML_KIND_COMPACTED] = "compacted",
                                         [OX_ML_KIND_SCHEMA] = "schema"};
    *i = (struct loss_item){.log = b->log, .kind = f->kind, .open = f->open, .entries = f->entries, .bytes = f->bytes};
    i->cursor = f->cursor ? ox_strdup(f->cursor) : NULL;
    i->digest = f->digest ? ox_strdup(f->digest) : NULL;
    i->label = !i->cursor && item_is_policy_log(i->log) ? "policy" : labels[i->kind];
    i->assessment.steps = LOSS_STEP_READ;
    loss_add_ranges(&i->known, &f->gaps);
    i->count = 1 + f->copy_count;
    i->locations = ox_calloc(i->count, sizeof *i->locations);
    i->locations[0].where = f->where;
    for (size_t k = 0; k < f->copy_count; k++)
        i->locations[k + 1].where =
            ox_router_locate(b->search->st->p.router, f->copies[k].place, f->where.id, f->copies[k].physical);
}

void loss_item_fini(struct loss_item *i)
{
    for (size_t k = 0; k < i->count; k++)
        ox_gaps_fini(&i->locations[k].holes);
    ox_gaps_fini(&i->assessment.ranges);
    ox_gaps_fini(&i->known);
    json_decref(i->lost);
    ox_free(i->locations);
    ox_free(i->cursor);
    ox_free(i->digest);
}

struct data_proof loss_item_proof(struct loss_search *s, const struct loss_item *i, struct ox_location where)
{
    return (struct data_proof){.st = s->st,
                               .log = i->log,
                               .kind = i->kind,
                               .cursor = i->cursor,
                               .where = where,
                               .entries = i->entries,
                               .digest = i->digest,
                               .go_on = loss_search_goes_on,
                               .ctx = s};
}

// ---- reading

// The locations in the place come first. Copies are then compared with their primary, and a primary with its copies, the
// newest first. Returns the number of locations if none is left.
static size_t item_next_location(const struct reading *r)
{
    size_t next = r->item->count;
    for (size_t k = 0; k < r->item->count; k++) {
        if (r->exams[k].proof.health != DATA_INTERRUPTED)
            continue;
        if (r->exams[k].proof.where.place == r->search->place)
            return k;
        if (k == 0 || r->exams[0].proof.where.place == r->search->place)
            next = k;
    }
    return next;
}

static ox_step item_next(struct ox_seq *s)
{
    struct reading *r = reading_of(s);
    while (r->next < r->batch->count && r->batch->items[r->next].assessment.steps != LOSS_STEP_READ)
        r->next++;
    if (r->next == r->batch->count || !loss_search_goes_on(r->search))
        return OX_FINISH(s, OX_OK);
    struct loss_item *i = r->item = &r->batch->items[r->next++];
    ox_gaps_fini(&r->salvage.offsets);
    r->salvage.has_offsets = false;
    r->exams = ox_realloc(r->exams, i->count, sizeof *r->exams);
    for (size_t k = 0; k < i->count; k++) {
        r->exams[k] = (struct loss_exam){.proof = loss_item_proof(r->search, i, i->locations[k].where)};
        r->exams[k].proof.health = DATA_INTERRUPTED; // until it is read
    }
    r->at = r->subject = item_next_location(r);
    return OX_GOTO(s, item_examine);
}

// The item stays out of the plan. If `what` is not NULL, the answer says so.
static ox_step item_skip(struct ox_seq *s, const char *what, const char *cause)
{
    struct reading *r = reading_of(s);
    r->item->assessment.steps = 0;
    if (s->err == OX_E_SHUTDOWN)
        return OX_FINISH(s, s->err);
    if (what && s->err != OX_E_CANCELED)
        loss_plan_leave(r->search, r->item->log, r->item->locations->where.id, what, cause);
    return OX_GOTO(s, item_next);
}

static ox_step item_examine(struct ox_seq *s)
{
    struct reading *r = reading_of(s);
    ox_seq_bind(s, &r->exams[r->at].op, "storage.loss.exam");
    loss_exam_start(&r->exams[r->at]);
    return OX_WAIT(s, item_examined);
}

static ox_step item_examined(struct ox_seq *s)
{
    struct reading *r = reading_of(s);
    const struct loss_exam *e = &r->exams[r->at];
    struct loss_location *l = &r->item->locations[r->at];
    ox_gaps_fini(&l->holes);
    *l = (struct loss_location){l->where, e->failure, e->whole, e->holes};
    if (s->err != OX_OK)
        return item_skip(s, "it could not be checked", ox_err_text(s->err));
    r->at = item_next_location(r);
    return e->proof.health == DATA_INTACT || r->at == r->item->count ? OX_GOTO(s, item_judge) : OX_GOTO(s, item_examine);
}

// The ledger may have been trimmed, moved or given up since the walk, so a failure is checked against the metadata.
static ox_step item_judge(struct ox_seq *s)
{
    struct reading *r = reading_of(s);
    struct loss_item *i = r->item;
    struct loss_search *search = r->search;
    bool refused = r->exams[r->subject].refused || search->reach.denied || loss_place_is_mismatched(search);
    search->checked++;
    r->facts = (struct loss_facts){r->exams, i->count, search->place, search->rule, i->known, refused};
    ox_gaps_fini(&i->assessment.ranges);
    i->assessment = loss_judge(&r->facts);
    if (i->assessment.action == LOSS_NEEDED)
        return OX_GOTO(s, item_enter);
    if (i->kind == OX_ML_KIND_SCHEMA) {
        r->named = (struct ox_ml_named){.log = i->log, .where = i->locations[r->subject].where};
        ox_seq_bind(s, &r->named.op, "storage.loss.locator");
        storage_named(search->st->factory, &r->named);
        return OX_THEN(s, item_locator_read);
    }
    struct ox_str path = {0};
    ox_str_addf(&path, "/managed-ledgers/%s%s", i->log, i->cursor ? "/" : "");
    ox_name_encode(&path, i->cursor ? i->cursor : "");
    ox_seq_bind(s, &r->node.op, "storage.loss.node");
    ox_meta_get(search->st->p.meta, &r->node, ox_str_get(&path));
    ox_str_fini(&path);
    return OX_WAIT(s, item_node_read);
}

static ox_step item_locator_read(struct ox_seq *s)
{
    return reading_of(s)->named.named ? OX_GOTO(s, item_enter) : item_skip(s, NULL, NULL);
}

static bool item_is_current(const struct ox_storage *st, struct loss_item *i, struct ox_location where, struct ox_buf node)
{
    const char *place = ox_router_name(st->p.router, where.place);
    bool named = ml_node_names(st->factory, node, i->cursor != NULL, place, where.physical) != ML_NOT_NAMED;
    struct ox_record *record = ox_record_new();
    if (!i->cursor && ox_record_decode(record, node) == OX_OK) {
        // Only its cursor references a compacted ledger that Pulsar wrote.
        named |= i->kind == OX_ML_KIND_COMPACTED && !ox_record_find_property(record, OX_PROPERTY_COMPACTED);
        if (ox_record_find_property(record, OX_PROPERTY_STATE_LOG) || ox_record_find_property(record, OX_PROPERTY_HOST))
            i->label = "state";
    }
    ox_record_free(record);
    return named;
}

static ox_step item_node_read(struct ox_seq *s)
{
    struct reading *r = reading_of(s);
    struct loss_item *i = r->item;
    if (s->err != OX_OK)
        return s->err == OX_E_NOT_FOUND ? item_skip(s, NULL, NULL) : OX_FINISH(s, s->err);
    bool current = item_is_current(r->search->st, i, i->locations[r->subject].where, r->node.value);
    ox_buf_unref(&r->node.value);
    if (!current)
        return item_skip(s, NULL, NULL);
    bool is_compacted = i->kind == OX_ML_KIND_COMPACTED && i->assessment.action == LOSS_LEDGER;
    i->superseded = is_compacted && i->open; // an unfinished one has never been in use
    if (!is_compacted || i->superseded)
        return OX_GOTO(s, item_enter);
    r->salvage = (struct ox_ml_salvage){.log = i->log,
                                        .ledger = i->locations->where.id,
                                        .holes = &i->assessment.ranges,
                                        .count_offsets = ox_kentry_count_offsets,
                                        .go_on = loss_search_goes_on,
                                        .ctx = r->search};
    ox_seq_bind(s, &r->salvage.op, "storage.loss.plan");
    ox_ml_salvage_plan(r->search->st->factory, &r->salvage);
    return OX_WAIT(s, item_salvage_planned);
}

static ox_step item_salvage_planned(struct ox_seq *s)
{
    struct reading *r = reading_of(s);
    if (s->err == OX_E_NOT_FOUND)
        return item_skip(s, NULL, NULL);
    if (s->err != OX_OK)
        return item_skip(s, "its readable entries cannot be copied; run the command again, or give up whole ledgers",
                         ox_err_text(s->err));
    if (r->salvage.way == OX_SALVAGE_LATER)
        return item_skip(s, "it is kept", "the compacted ledger in use cannot be read either, and must be given up first");
    r->item->superseded = r->salvage.way == OX_SALVAGE_SUBSTITUTE;
    return OX_GOTO(s, item_enter);
}

static ox_step item_enter(struct ox_seq *s)
{
    struct reading *r = reading_of(s);
    struct loss_item *i = r->item;
    i->entries_found = r->exams[0].entries;
    if (i->superseded)
        ox_gaps_fini(&i->assessment.ranges);
    if (!i->digest && r->exams[i->assessment.at].proof.health == DATA_INTACT && i->assessment.at > 0)
        i->digest = ox_strdup(r->exams[i->assessment.at].proof.scan.digest);
    loss_plan_add(r->search, i, &r->facts, r->salvage.has_offsets ? &r->salvage.offsets : NULL);
    return OX_GOTO(s, item_next);
}

static void item_done(struct ox_seq *s)
{
    struct reading *r = reading_of(s);
    ox_gaps_fini(&r->salvage.offsets);
    ox_free(r->exams);
    ox_free(r);
}

void loss_items_read(struct loss_batch *b, struct ox_op *op)
{
    struct reading *r = ox_malloc(sizeof *r);
    *r = (struct reading){.search = b->search, .batch = b};
    ox_seq_start_op(&r->seq, op->loop, op, "storage.loss.items", item_next, item_done);
}
