// schema_walk.c - a depth-first walk over /schemas/<tenant>/<namespace>/<topic>, followed by mledger's walk over the logs.
#include "base/str.h"
#include "mledger/nodes/prefetch.h"
#include "move/storage/core/references.h"

#define WALK_LEVELS 3

struct walk_level {
    struct ox_meta_children list;
    size_t at;
};

struct schema_walk {
    struct ox_seq seq;
    struct ox_ml_walk *result, logs;
    struct ox_schema_store store;
    struct walk_level levels[WALK_LEVELS];
    int depth; // how many levels are listed; -1: all schemas were visited
    struct ml_prefetch ahead;
    struct ox_meta_get get;
    // What the step's result borrows.
    char *path;
    struct ox_locator locator;
    struct ox_arena arena;
};

static ox_step walk_advance(struct ox_seq *s);

static struct schema_walk *walk_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct schema_walk, seq);
}

static char *walk_path(const struct schema_walk *k, int depth)
{
    struct ox_str path = {0};
    ox_str_adds(&path, OX_SCHEMAS_ROOT);
    for (int i = 0; i < depth; i++)
        ox_str_addf(&path, "/%s", k->levels[i].list.names[k->levels[i].at]);
    return ox_str_take(&path);
}

static void walk_ascend(struct schema_walk *k)
{
    struct walk_level *l = &k->levels[--k->depth];
    ox_meta_names_free(l->list.names, l->list.count);
    *l = (struct walk_level){0};
    if (k->depth > 0)
        k->levels[k->depth - 1].at++;
    else
        k->depth = -1;
}

static struct ox_ml_found walk_version(struct schema_walk *k, const struct ox_locator_item *item)
{
    struct ox_location where = ox_schema_locate(&k->store, item);
    struct ox_ml_copy *copies = ox_arena_alloc(&k->arena, item->copies.count * sizeof *copies);
    for (size_t i = 0; i < item->copies.count; i++) {
        const struct ox_copy *c = &item->copies.items[i];
        copies[i] = (struct ox_ml_copy){c->place, c->physical, c->since_ms};
    }
    return (struct ox_ml_found){.kind = OX_ML_KIND_SCHEMA,
                                .place = item->place ? item->place : ox_router_name(k->store.router, 0),
                                .stamped = item->place != NULL,
                                .known = where.place != OX_PLACE_UNKNOWN,
                                .where = where,
                                .entries = OX_MIN(item->entry, INT64_MAX - 1) + 1,
                                .digest = ox_kv_find(&item->properties, OX_STAMP_DIGEST),
                                .copies = copies,
                                .copy_count = item->copies.count};
}

static ox_step walk_locator_read(struct ox_seq *s)
{
    struct schema_walk *k = walk_of(s);
    struct ox_ml_walk *w = k->result;
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    k->levels[WALK_LEVELS - 1].at++;
    if (s->err == OX_E_NOT_FOUND)
        return OX_GOTO(s, walk_advance);
    w->log = k->path;
    w->log_err = ox_locator_decode(&k->locator, k->get.value);
    ox_buf_unref(&k->get.value);
    ox_arena_reset(&k->arena);
    w->count = 0;
    w->found = ox_arena_alloc(&k->arena, k->locator.count * sizeof *w->found);
    for (size_t i = 0; i < k->locator.count; i++)
        if (!k->locator.items[i].lost)
            w->found[w->count++] = walk_version(k, &k->locator.items[i]);
    return OX_FINISH(s, OX_OK);
}

static ox_step walk_locator(struct ox_seq *s)
{
    struct schema_walk *k = walk_of(s);
    if (ml_prefetch_has(&k->ahead, k->path)) {
        ox_seq_bind(s, &k->get.op, "storage.walk.locator");
        ml_prefetch_get(&k->ahead, &k->get, k->path);
        return OX_WAIT(s, walk_locator_read);
    }
    const struct walk_level *l = &k->levels[WALK_LEVELS - 1];
    char *parent = walk_path(k, WALK_LEVELS - 1);
    ox_seq_bind(s, &k->ahead.op, "storage.walk.prefetch");
    ml_prefetch_start(&k->ahead, parent, l->list.names + l->at, l->list.count - l->at, false);
    ox_free(parent);
    return OX_WAIT(s, walk_locator);
}

static ox_step walk_listed(struct ox_seq *s)
{
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    walk_of(s)->depth++;
    return OX_GOTO(s, walk_advance);
}

static ox_step walk_log_read(struct ox_seq *s)
{
    const struct ox_ml_walk *logs = &walk_of(s)->logs;
    struct ox_ml_walk *w = walk_of(s)->result;
    w->log = logs->log;
    w->found = logs->found;
    w->count = logs->count;
    w->loaded = logs->loaded;
    w->ends_offloaded = logs->ends_offloaded;
    w->log_err = logs->log_err;
    w->cursor = logs->cursor;
    return OX_FINISH(s, s->err);
}

static ox_step walk_advance(struct ox_seq *s)
{
    struct schema_walk *k = walk_of(s);
    while (k->depth > 0 && k->levels[k->depth - 1].at == k->levels[k->depth - 1].list.count)
        walk_ascend(k);
    if (k->depth < 0) {
        ox_seq_bind(s, &k->logs.op, "storage.walk.logs");
        ox_ml_walk_next(&k->logs);
        return OX_WAIT(s, walk_log_read);
    }
    ox_free(k->path);
    k->path = walk_path(k, k->depth);
    if (k->depth == WALK_LEVELS)
        return OX_GOTO(s, walk_locator);
    ox_seq_bind(s, &k->levels[k->depth].list.op, "storage.walk.schemas");
    ox_meta_children(k->store.meta, &k->levels[k->depth].list, k->path);
    return OX_WAIT(s, walk_listed);
}

void storage_walk_begin(struct ox_ml_factory *f, struct ox_ml_walk *w, bool cursors)
{
    struct schema_walk *k = ox_malloc(sizeof *k);
    *k = (struct schema_walk){.result = w, .store = storage_schema_store(f), .ahead.meta = f->meta};
    *w = (struct ox_ml_walk){.private_ = k};
    ox_arena_init(&k->arena, SIZE_MAX / 2);
    ox_ml_walk_begin(f, &k->logs, cursors);
}

void storage_walk_next(struct ox_ml_walk *w)
{
    struct schema_walk *k = w->private_;
    ox_seq_start_op(&k->seq, k->store.loop, &w->op, "storage.walk.step", walk_advance, NULL);
}

void storage_walk_end(struct ox_ml_walk *w)
{
    struct schema_walk *k = w->private_;
    while (k->depth > 0)
        walk_ascend(k);
    ox_ml_walk_end(&k->logs);
    ml_prefetch_clear(&k->ahead);
    ox_locator_fini(&k->locator);
    ox_arena_fini(&k->arena);
    ox_free(k->path);
    ox_free(k);
}
