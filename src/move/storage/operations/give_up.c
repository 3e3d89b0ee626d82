// give_up.c - the verb give-up: one search of a bookie cluster for ledgers that cannot be read.
#include "move/storage/loss/loss_int.h"

struct give_up {
    struct loss_search search;
    struct ox_storage_call *call;
};

static void give_up_done(struct ox_op *op)
{
    struct give_up *g = CONTAINER_OF(op, struct give_up, search.op);
    struct loss_search *s = &g->search;
    if (op->err == OX_OK) {
        storage_call_answer(s->st, g->call, loss_plan_answer(s));
    } else {
        g->call->answer = s->changed ? loss_plan_answer(s) : NULL;
        storage_call_fail(s->st, g->call, op->err, "%s", ox_str_get(&s->why));
    }
    loss_search_fini(s);
    ox_free(g);
}

static void give_up_searched(struct ox_op *op)
{
    if (op->err != OX_OK) {
        give_up_done(op);
        return;
    }
    ox_op_init(op, op->loop, give_up_done, "storage.give_up.execute");
    loss_execute(CONTAINER_OF(op, struct loss_search, op));
}

void ox_storage_give_up(struct ox_storage *st, struct ox_storage_call *c, const char *name, const struct ox_give_up *how)
{
    if (!storage_call_begin(st, c))
        return;
    const struct storage_place *p = storage_call_place(st, c, name);
    if (!p)
        return;
    struct give_up *g = ox_malloc(sizeof *g);
    *g = (struct give_up){.search = {.st = st, .place = p->index, .accept_loss = how->accept_loss}, .call = c};
    g->search.rule = how->whole_ledgers ? LOSS_RULE_WHOLE : LOSS_RULE_KEEP;
    g->search.listed = loss_listed_index(how->ledgers);
    ox_op_init(&g->search.op, st->p.loop, give_up_searched, "storage.give_up");
    loss_search_start(&g->search);
}
