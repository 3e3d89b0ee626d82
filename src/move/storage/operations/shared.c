// shared.c - whether a second broker may join: it cannot reach the embedded stores of the first.
#include "move/storage/core/records.h"
#include "move/storage/registry/registry_int.h"

struct sharing {
    struct data_walk walk;
    struct ox_storage_call *call;
};

static void sharing_check(struct sharing *s, const char *log, const char *place)
{
    const struct storage_place *p = storage_place_find(s->walk.st, place);
    if (!p || !storage_is_embedded(s->walk.st, p) || s->walk.err != OX_OK)
        return;
    ox_str_addf(&s->call->why, "%s has ledgers on the embedded store %s, which only one broker can use: run `oxbowctl storage move-data` and `cleanup --force` first",
                log, place);
    data_walk_fail(&s->walk, OX_E_CONFLICT);
}

static void sharing_each(void *ctx, const struct ox_ml_walk *w, const struct ox_ml_found *f)
{
    sharing_check(ctx, w->log, f->place);
    for (size_t i = 0; i < f->copy_count; i++)
        sharing_check(ctx, w->log, f->copies[i].place);
}

static void sharing_walked(struct ox_op *op)
{
    struct sharing *s = CONTAINER_OF(op, struct sharing, walk.op);
    ox_op_finish(&s->call->op, op->err);
    ox_free(s);
}

void ox_storage_check_shared(struct ox_storage *st, struct ox_storage_call *c, struct ox_ml_factory *f)
{
    bool registered = false;
    ox_op_begin(&c->op);
    OX_MAP_EACH_OF(&st->places, const struct storage_place, by_name, p) {
        registered |= storage_is_embedded(st, p);
        if (storage_is_embedded(st, p) && storage_is_home(st, p->index) && c->why.len == 0)
            ox_str_addf(&c->why, "new ledgers go to the embedded store %s, which only one broker can use: switch to a BookKeeper cluster or a bucket, and move the data first",
                        p->name);
    }
    if (!registered || c->why.len > 0) {
        ox_op_finish(&c->op, registered ? OX_E_CONFLICT : OX_OK);
        return;
    }
    struct sharing *s = ox_malloc(sizeof *s);
    *s = (struct sharing){.walk = {.st = st, .factory = f, .each = sharing_each, .ctx = s}, .call = c};
    ox_op_init(&s->walk.op, f->loop, sharing_walked, "storage.sharing");
    data_walk_start(&s->walk, true);
}

// ---- after the registration

struct confirmation {
    struct ox_storage *st;
    struct ox_storage_call *call;
    struct ox_meta_get directive;
    struct storage_targets_load targets;
};

static void confirmation_finish(struct confirmation *k, enum ox_err err)
{
    if (err == OX_E_CONFLICT)
        ox_str_adds(&k->call->why, "while this broker started, the storage was switched to an embedded store or to a "
                                   "newly registered one");
    ox_op_finish(&k->call->op, err);
    ox_str_fini(&k->targets.why);
    ox_free(k);
}

static void confirmation_targets_read(struct ox_op *op)
{
    struct confirmation *k = CONTAINER_OF(op, struct confirmation, targets.op);
    bool embedded = false;
    OX_MAP_EACH_OF(&k->st->places, const struct storage_place, by_name, p)
        embedded |= storage_is_embedded(k->st, p) && storage_is_home(k->st, p->index);
    confirmation_finish(k, embedded ? OX_E_CONFLICT : op->err);
}

static enum ox_err confirmation_check_directive(const struct confirmation *k)
{
    struct storage_directive now = {0};
    if (k->directive.stat.version == k->st->directive.version)
        return OX_OK;
    enum ox_err err = storage_directive_read(k->directive.value, k->directive.stat.version, &now);
    if (err != OX_OK)
        return err;
    const struct storage_place *p = storage_place_find(k->st, now.target);
    storage_directive_fini(&now);
    return p && !storage_is_embedded(k->st, p) ? OX_OK : OX_E_CONFLICT;
}

static void confirmation_directive_read(struct ox_op *op)
{
    struct confirmation *k = CONTAINER_OF(op, struct confirmation, directive.op);
    enum ox_err err = op->err == OX_OK ? confirmation_check_directive(k) : op->err;
    ox_buf_unref(&k->directive.value);
    if (err != OX_OK && err != OX_E_NOT_FOUND) {
        confirmation_finish(k, err);
        return;
    }
    ox_op_init(&k->targets.op, op->loop, confirmation_targets_read, "storage.sharing.targets");
    storage_targets_load(k->st, &k->targets);
}

void ox_storage_confirm_shared(struct ox_storage *st, struct ox_storage_call *c)
{
    OX_CLEANUP(ox_free_ptr)
    char *path = storage_path(st, "switch-target");
    struct confirmation *k = ox_malloc(sizeof *k);
    *k = (struct confirmation){.st = st, .call = c};
    ox_op_begin(&c->op);
    ox_op_init(&k->directive.op, st->p.loop, confirmation_directive_read, "storage.sharing.directive");
    ox_meta_get(st->p.meta, &k->directive, path);
}
