// calls.c - how an operator's question or order is begun and answered.
#include "move/storage/core/storage_int.h"

bool storage_call_begin(struct ox_storage *st, struct ox_storage_call *c)
{
    ox_op_begin(&c->op);
    c->answer = NULL;
    c->why = (struct ox_str){0};
    if (!st->stopping && st->factory) {
        st->calls++;
        return true;
    }
    ox_str_adds(&c->why, st->stopping ? "the broker is stopping: try again after it restarts, or use another broker"
                                      : "the broker is still starting: try again");
    ox_op_finish(&c->op, OX_E_SHUTDOWN);
    return false;
}

static void call_over(struct ox_storage *st, struct ox_storage_call *c, enum ox_err err)
{
    OX_ASSERT(st->calls > 0);
    st->calls--;
    ox_op_finish(&c->op, err);
    if (st->call_ended)
        st->call_ended(st);
}

void storage_call_answer(struct ox_storage *st, struct ox_storage_call *c, json_t *take_answer)
{
    c->answer = take_answer;
    call_over(st, c, OX_OK);
}

void storage_call_fail(struct ox_storage *st, struct ox_storage_call *c, enum ox_err err, const char *format, ...)
{
    va_list args;
    OX_ASSERT(err != OX_OK);
    va_start(args, format);
    ox_str_addv(&c->why, format, args);
    va_end(args);
    call_over(st, c, err);
}

void ox_storage_call_fini(struct ox_storage_call *c)
{
    json_decref(c->answer);
    c->answer = NULL;
    ox_str_fini(&c->why);
}

const struct storage_place *storage_call_place(struct ox_storage *st, struct ox_storage_call *c, const char *name)
{
    const struct storage_place *p = storage_place_find(st, name);
    if (!p)
        storage_call_fail(st, c, OX_E_NO_PLACE, "no storage is registered as %s: see `oxbowctl storage list`", name);
    return p;
}

bool storage_call_index(struct ox_storage *st, struct ox_storage_call *c, const char *name, uint32_t *ret)
{
    if (ox_router_find(st->p.router, name, ret) == OX_OK)
        return true;
    storage_call_fail(st, c, OX_E_NOT_FOUND, "no storage %s is registered", name);
    return false;
}

bool storage_turn_take(struct ox_storage *st, struct ox_storage_call *c, const char *verb)
{
    if (st->busy) {
        storage_call_fail(st, c, OX_E_CONFLICT,
                          "another %s is in progress on this broker: try again when it has finished", st->busy);
        return false;
    }
    st->busy = verb;
    return true;
}

void storage_turn_give(struct ox_storage *st)
{
    st->busy = NULL;
}

void storage_reread(struct ox_storage *st)
{
    if (st->watching)
        subtree_sync(&st->rounds, NULL, "");
}

bool storage_leads(const struct ox_storage *st)
{
    return !st->peers || st->peers->leads(st->peers);
}

bool storage_may_work(const struct ox_storage *st)
{
    return st->state == STORAGE_RUNNING && !st->stopping && !st->superseded && storage_leads(st);
}
