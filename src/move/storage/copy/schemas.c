// schemas.c - a depth-first search for a node /schemas/<tenant>/<namespace>/<topic>. Parents can outlive their children.
#include "move/storage/copy/schemas.h"

#define SCHEMAS_ROOT "/schemas"
#define SCHEMAS_LEVELS 3

struct schemas_search {
    struct ox_seq seq;
    struct ox_storage *st;
    struct ox_op *op;
    char **reason;
    struct ox_meta_children lists[SCHEMAS_LEVELS];
    size_t at[SCHEMAS_LEVELS];
    int level;
};

static ox_step schemas_listed(struct ox_seq *s);

static struct schemas_search *schemas_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct schemas_search, seq);
}

static ox_step schemas_visit(struct ox_seq *s)
{
    struct schemas_search *k = schemas_of(s);
    OX_CLEANUP(ox_str_fini)
    struct ox_str path = {0};
    ox_str_adds(&path, SCHEMAS_ROOT);
    for (int i = 0; i < k->level; i++)
        ox_str_addf(&path, "/%s", k->lists[i].names[k->at[i]]);
    if (k->level == SCHEMAS_LEVELS) {
        *k->reason = ox_asprintf("%s holds schema ledgers that Pulsar wrote, for example of %s: Oxbow cannot move them",
                                 k->st->bootstrap, path.data + sizeof SCHEMAS_ROOT);
        return OX_FINISH(s, OX_OK);
    }
    struct ox_meta_children *list = &k->lists[k->level];
    ox_meta_names_free(list->names, list->count);
    *list = (struct ox_meta_children){0};
    k->at[k->level] = 0;
    ox_seq_bind(s, &list->op, "storage.schemas.list");
    ox_meta_children(k->st->p.meta, list, path.data);
    return OX_WAIT(s, schemas_listed);
}

static ox_step schemas_listed(struct ox_seq *s)
{
    struct schemas_search *k = schemas_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    while (k->at[k->level] == k->lists[k->level].count) {
        if (k->level == 0)
            return OX_FINISH(s, OX_OK);
        k->at[--k->level]++;
    }
    k->level++;
    return OX_GOTO(s, schemas_visit);
}

static void schemas_done(struct ox_seq *s, enum ox_err err)
{
    struct schemas_search *k = schemas_of(s);
    for (int i = 0; i < SCHEMAS_LEVELS; i++)
        ox_meta_names_free(k->lists[i].names, k->lists[i].count);
    ox_op_finish(k->op, err);
    ox_free(k);
}

void storage_schemas_find(struct ox_storage *st, struct ox_op *op, uint32_t place, char **ret_reason)
{
    ox_op_begin(op);
    if (place != 0) {
        ox_op_finish(op, OX_OK);
        return;
    }
    struct schemas_search *k = ox_malloc(sizeof *k);
    *k = (struct schemas_search){.st = st, .op = op, .reason = ret_reason};
    ox_seq_start(&k->seq, st->p.loop, "storage.schemas", schemas_visit, schemas_done);
}
