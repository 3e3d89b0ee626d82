// txn.c - reads a locator and commits a change to it.
//
// A node that is deleted and created again starts over at version 0, so its version alone would let a slow broker
// overwrite the new locator with the old one. Each deletion therefore also raises the version of a generation node,
// which every commit checks. Schemas share 256 such nodes by the hash of their ids.
#include <string.h>

#include "base/encoding/crc32c.h"
#include "schema/store/intent.h"

static char *txn_generation_path(const struct ox_schema_txn *t)
{
    return ox_asprintf("/oxbow/schemas/generations/%02x", ox_crc32c(0, t->id, strlen(t->id)) & 0xffU);
}

void ox_schema_txn_fini(struct ox_schema_txn *t)
{
    while (!ox_list_empty(&t->intents))
        intent_free(CONTAINER_OF(ox_list_pop_front(&t->intents), struct intent, link));
    ox_locator_fini(&t->locator);
    ox_copies_fini(&t->abandoned);
    ox_buf_unref(&t->stored);
    ox_free(t->id);
    *t = (struct ox_schema_txn){0};
}

// ---- beginning

struct begin {
    struct ox_seq seq;
    struct ox_schema_txn *txn;
    struct ox_op *op;
    struct ox_meta_get generation, locator;
};

static enum ox_err begin_version(const struct ox_meta_get *get, int64_t *version)
{
    *version = get->op.err ? OX_META_ABSENT : get->stat.version;
    return get->op.err == OX_E_NOT_FOUND ? OX_OK : get->op.err;
}

// The store runs calls in order, so the generation is never newer than the locator.
static ox_step begin_read(struct ox_seq *s)
{
    struct begin *b = CONTAINER_OF(s, struct begin, seq);
    OX_CLEANUP(ox_free_ptr)
    char *generation = txn_generation_path(b->txn);
    ox_seq_fork(s, &b->generation.op, "schema.txn.generation");
    ox_meta_get(b->txn->store->meta, &b->generation, generation);
    ox_seq_fork(s, &b->locator.op, "schema.txn.locator");
    ox_meta_getf(b->txn->store->meta, &b->locator, OX_SCHEMAS_ROOT "/%s", b->txn->id);
    return OX_JOIN(s, ox_seq_end);
}

// Either node may be missing, so each read is judged by itself.
static void begin_done(struct ox_seq *s, enum ox_err first)
{
    struct begin *b = CONTAINER_OF(s, struct begin, seq);
    struct ox_schema_txn *t = b->txn;
    (void)first;
    t->stored = b->locator.value;
    enum ox_err err = begin_version(&b->generation, &t->generation);
    if (!err)
        err = begin_version(&b->locator, &t->version);
    if (!err)
        err = ox_locator_decode(&t->locator, t->stored);
    ox_op_finish(b->op, err);
    ox_buf_unref(&b->generation.value);
    ox_free(b);
}

void ox_schema_txn_begin(const struct ox_schema_store *store, struct ox_schema_txn *t, struct ox_op *op, const char *id)
{
    char *copy = ox_strdup(id);
    ox_schema_txn_fini(t);
    t->store = store;
    t->id = copy;
    ox_list_init(&t->intents);
    struct begin *b = ox_malloc(sizeof *b);
    *b = (struct begin){.txn = t, .op = op};
    ox_op_begin(op);
    ox_seq_start(&b->seq, store->loop, "schema.txn.begin", begin_read, begin_done);
}

// ---- committing

struct commit {
    struct ox_seq seq;
    struct ox_schema_txn *txn;
    char *path, *generation_path;
    struct ox_buf value;
    struct ox_list adopted, dropped; // struct intent, in the order of their steps; the dropped ones come last
    struct ox_meta_multi multi;
    size_t steps_cap;
    struct ox_op resolve;
    enum ox_err outcome;
};

static ox_step commit_stored(struct ox_seq *s);
static ox_step commit_clean(struct ox_seq *s);
static ox_step commit_cleaned(struct ox_seq *s);

static struct commit *commit_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct commit, seq);
}

static void commit_step(struct commit *c, enum ox_meta_kind kind, const char *path, struct ox_buf value, int64_t expected)
{
    *OX_APPEND(c->multi.steps, c->multi.count, c->steps_cap) =
        (struct ox_meta_step){.kind = kind, .path = path, .value = value, .expected = expected};
}

// Pulsar ignores stamps. If it does not find a ledger, it deletes the whole schema.
static bool txn_needs_guard(const struct ox_schema_txn *t)
{
    for (size_t i = 0; *t->store->guards && i < t->locator.count; i++) {
        struct ox_location where = ox_schema_locate(t->store, &t->locator.items[i]);
        if (where.place != *t->store->pulsar_place || where.physical != where.id)
            return true;
    }
    return false;
}

static bool txn_references(const struct ox_schema_txn *t, const char *place, int64_t physical)
{
    return ox_locator_references(&t->locator, ox_router_name(t->store->router, 0), place, physical);
}

static void commit_plan_locator(struct commit *c)
{
    const struct ox_schema_txn *t = c->txn;
    c->path = ox_asprintf(OX_SCHEMAS_ROOT "/%s", t->id);
    c->generation_path = txn_generation_path(t);
    if (t->locator.count > 0) {
        c->value = ox_locator_encode(&t->locator, txn_needs_guard(t));
        commit_step(c, OX_META_PUT, c->path, c->value, t->version);
    }
    if (t->version == OX_META_ABSENT)
        return;
    if (t->locator.count == 0)
        commit_step(c, OX_META_DELETE, c->path, ox_buf_empty(), t->version);
    commit_step(c, t->locator.count ? OX_META_CHECK : OX_META_PUT, c->generation_path, ox_buf_empty(), t->generation);
}

static void commit_plan_adoptions(struct commit *c)
{
    OX_LIST_EACH_OF(&c->txn->intents, struct intent, link, i) {
        if (!txn_references(c->txn, i->place, i->physical))
            continue;
        ox_list_remove(&c->txn->intents, &i->link);
        ox_list_push_back(&c->adopted, &i->link);
        commit_step(c, OX_META_DELETE, i->path, ox_buf_empty(), 0);
    }
}

// Most ledgers are still referenced by the item at `hint`, which saves a search of the whole locator.
static void commit_plan_drop(struct commit *c, size_t hint, const char *place, int64_t physical)
{
    const struct ox_locator *l = &c->txn->locator;
    struct ox_locator near = {.items = hint < l->count ? &l->items[hint] : NULL, .count = hint < l->count};
    if (ox_locator_references(&near, ox_router_name(c->txn->store->router, 0), place, physical) ||
        txn_references(c->txn, place, physical))
        return;
    struct intent *i = intent_new(c->txn->id, place, physical, NULL);
    ox_list_push_back(&c->dropped, &i->link);
    commit_step(c, OX_META_PUT, i->path, i->value, OX_META_ANY);
}

static void commit_plan_drops(struct commit *c)
{
    OX_CLEANUP(ox_locator_fini)
    struct ox_locator before = {0};
    enum ox_err err = ox_locator_decode(&before, c->txn->stored);
    for (size_t i = 0, at = 0; !err && i < before.count; i++) {
        const struct ox_locator_item *item = &before.items[i];
        if (item->lost)
            continue;
        while (at < c->txn->locator.count && c->txn->locator.items[at].version < item->version)
            at++;
        commit_plan_drop(c, at, item->place ? item->place : ox_router_name(c->txn->store->router, 0), item->physical);
        for (size_t k = 0; k < item->copies.count; k++)
            commit_plan_drop(c, at, item->copies.items[k].place, item->copies.items[k].physical);
    }
    for (size_t i = 0; i < c->txn->abandoned.count; i++)
        commit_plan_drop(c, 0, c->txn->abandoned.items[i].place, c->txn->abandoned.items[i].physical);
}

static ox_step commit_store(struct ox_seq *s)
{
    struct commit *c = commit_of(s);
    commit_plan_locator(c);
    if (c->multi.count > 0) { // the first step is the locator's
        c->multi.steps[0].flags = c->txn->purpose;
        c->multi.steps[0].dropped = c->txn->dropped;
    }
    commit_plan_adoptions(c);
    commit_plan_drops(c);
    if (c->multi.count == 0)
        return OX_GOTO(s, commit_clean);
    ox_seq_bind(s, &c->multi.op, "schema.txn.commit");
    ox_meta_multi(c->txn->store->meta, &c->multi);
    return OX_WAIT(s, commit_stored);
}

// After a failure the new ledgers are resolved, which also makes an unknown outcome final.
static ox_step commit_stored(struct ox_seq *s)
{
    struct commit *c = commit_of(s);
    OX_CRASHPOINT(s->loop, "schema.after_commit");
    c->outcome = s->err == OX_E_NOT_FOUND ? OX_E_BAD_VERSION : s->err;
    size_t step = c->multi.count - c->dropped.count;
    OX_LIST_EACH_OF(&c->dropped, struct intent, link, intent)
        intent->version = c->multi.steps[step++].ret_version;
    ox_list_splice(&c->txn->intents, s->err ? &c->adopted : &c->dropped);
    struct ox_router *router = c->txn->store->router;
    if (ox_list_empty(&c->adopted) || !router->generations)
        return OX_GOTO(s, commit_clean);
    // Older metadata would give the new version's number to another schema. The commit stands even if this fails.
    ox_seq_bind(s, &c->resolve, "schema.txn.advance");
    router->generations->advance(router->generations, &c->resolve, router->active);
    return OX_WAIT(s, commit_clean);
}

static ox_step commit_clean(struct ox_seq *s)
{
    struct commit *c = commit_of(s);
    struct ox_link *link = ox_list_pop_front(&c->txn->intents);
    if (!link)
        return OX_FINISH(s, c->outcome);
    ox_seq_bind(s, &c->resolve, "schema.txn.clean");
    intent_resolve(c->txn->store, &c->resolve, CONTAINER_OF(link, struct intent, link));
    return OX_WAIT(s, commit_cleaned);
}

static ox_step commit_cleaned(struct ox_seq *s)
{
    return s->err ? OX_FINISH(s, commit_of(s)->outcome) : OX_GOTO(s, commit_clean);
}

static void commit_done(struct ox_seq *s)
{
    struct commit *c = commit_of(s);
    ox_list_splice(&c->adopted, &c->dropped);
    OX_LIST_EACH_OF(&c->adopted, struct intent, link, intent)
        intent_free(intent);
    ox_buf_unref(&c->value);
    ox_free(c->multi.steps);
    ox_free(c->generation_path);
    ox_free(c->path);
    ox_free(c);
}

static void commit_start(struct ox_schema_txn *t, struct ox_op *op, ox_step_fn first)
{
    struct commit *c = ox_malloc(sizeof *c);
    *c = (struct commit){.txn = t};
    ox_list_init(&c->adopted);
    ox_list_init(&c->dropped);
    ox_seq_start_op(&c->seq, t->store->loop, op, "schema.txn", first, commit_done);
}

void ox_schema_txn_commit(struct ox_schema_txn *t, struct ox_op *op)
{
    commit_start(t, op, commit_store);
}

void ox_schema_txn_abort(struct ox_schema_txn *t, struct ox_op *op)
{
    commit_start(t, op, commit_clean);
}
