// trigger.c - a subtree that only passes its events on.
#include "move/storage/switch/control_int.h"

static void trigger_fire(struct subtree *tree, struct ox_op *op)
{
    struct storage_trigger *t = CONTAINER_OF(tree, struct storage_trigger, tree);
    t->fired(t->st);
    ox_op_complete(op, OX_OK);
}

void storage_trigger_start(struct ox_storage *st, struct storage_trigger *t, char *give_path,
                           void (*fired)(struct ox_storage *st))
{
    storage_trigger_stop(t);
    t->st = st;
    t->fired = fired;
    t->tree = (struct subtree){.meta = st->p.meta, .path = give_path, .read = trigger_fire, .rotate_ns = OX_FOREVER};
    subtree_sync(&t->tree, NULL, "");
    ox_free(give_path);
}

void storage_trigger_stop(struct storage_trigger *t)
{
    subtree_close(&t->tree, NULL);
}
