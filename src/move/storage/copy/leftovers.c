// leftovers.c - copies that a crash has left in a place: those under another id than their source are found again.

#include "move/storage/copy/data_int.h"

static ox_step leftovers_page(struct ox_seq *q);
static ox_step leftovers_look(struct ox_seq *q);

static struct data_leftovers *leftovers_of(struct ox_seq *q)
{
    return CONTAINER_OF(q, struct data_leftovers, seq);
}

static void leftovers_done(struct ox_seq *q)
{
    struct data_leftovers *l = leftovers_of(q);
    ox_ledger_list_fini(&l->list);
}

void data_leftovers_start(struct data_leftovers *l)
{
    l->list = (struct ox_ledger_list){.after = -1, .max = DATA_LIST_PAGE};
    ox_seq_start_op(&l->seq, l->st->p.loop, &l->op, "storage.leftovers", leftovers_page, leftovers_done);
}

static ox_step leftovers_page(struct ox_seq *q)
{
    struct data_leftovers *l = leftovers_of(q);
    struct ox_place *place = ox_router_place(l->st->p.router, l->place);
    if (!place)
        return OX_FINISH(q, OX_E_PLACE_CLOSED);
    ox_seq_bind(q, &l->list.op, "storage.list");
    data_list_candidates(l->st, l->place, &l->list);
    return OX_THEN(q, leftovers_look);
}

static void leftovers_note(struct data_leftovers *l, const struct ox_ledger_info *info)
{
    const char *of = ox_kv_find(&info->custom, OX_COPY_OF);
    if (ox_map_count(l->remapped) >= DATA_WINDOW || ox_map_find_str(l->remapped, of))
        return;
    struct data_remapped *r = ox_malloc(sizeof *r);
    r->of = ox_strdup(of);
    r->physical = info->id;
    ox_map_put_str(l->remapped, &r->node, r->of);
}

void data_remapped_fini(struct ox_map *remapped)
{
    OX_MAP_EACH_OF(remapped, struct data_remapped, node, r) {
        ox_map_remove(remapped, &r->node);
        ox_free(r->of);
        ox_free(r);
    }
}

static ox_step leftovers_look(struct ox_seq *q)
{
    struct data_leftovers *l = leftovers_of(q);
    if (l->st->stopping)
        return OX_FINISH(q, OX_E_SHUTDOWN);
    for (size_t i = 0; i < l->list.count; i++) {
        const struct ox_ledger_info *info = &l->list.items[i];
        bool complete;
        int64_t of;
        if (data_marker_read(l->st, info, &complete, &of) && of != info->id)
            leftovers_note(l, info);
    }
    bool over = l->list.count < l->list.max;
    l->list.after = l->list.count > 0 ? l->list.items[l->list.count - 1].id : l->list.after;
    ox_ledger_list_fini(&l->list);
    return over ? OX_FINISH(q, OX_OK) : OX_GOTO(q, leftovers_page);
}
