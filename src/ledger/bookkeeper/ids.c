// ids.c - ledger ids from the cluster's generator, which all of its clients share.
//
// An id is high * 2^32 + low. `low` is the number of a sequential node: idgen/ID-<low> while `high` is 0, and
// idgen-long/HOB-<high>/ID-<low> with the largest `high` once idgen-long exists.
#include <string.h>

#include "ledger/bookkeeper/cluster_int.h"

#define IDS_SKIP_MAX 128 // a smaller gap is closed by discarding ids, a larger one by raising `high`
#define IDS_LOST_MAX 3   // lost replies before a call gives up
#define IDS_DELETED_NS (3600 * OX_SEC)

struct ids {
    struct ox_seq seq;
    struct bk_cluster *cluster;
    struct ox_op *op;
    int64_t *ret_id; // NULL for a push
    int64_t above, high;
    uint32_t lost;
    struct ox_meta_children highs;
    struct ox_meta_put put;
};

static struct ids *ids_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct ids, seq);
}

static void ids_node_deleted(struct ox_op *op)
{
    ox_free(CONTAINER_OF(op, struct ox_meta_del, op));
}

// Nothing waits for this: the node is ephemeral, and only its number mattered.
static void ids_delete_node(struct bk_cluster *c, char *give_path)
{
    struct ox_meta_del *del = ox_malloc(sizeof *del);
    ox_op_init(&del->op, c->place.loop, ids_node_deleted, "bookkeeper.ids.delete");
    ox_meta_del(c->meta, del, give_path, OX_META_ANY);
    ox_free(give_path);
}

static ox_step ids_take(struct ox_seq *s);

static ox_step ids_taken(struct ox_seq *s)
{
    struct ids *g = ids_of(s);
    if (s->err == OX_E_UNKNOWN_OUTCOME)
        return ++g->lost < IDS_LOST_MAX ? OX_GOTO(s, ids_take) : OX_FINISH(s, OX_E_BOOKIES_UNAVAILABLE);
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err);
    int64_t low = 0;
    bool exhausted = ox_parse_i64(strrchr(g->put.path, '/') + strlen("/ID-"), 0, INT32_MAX - 1, &low) != OX_OK;
    int64_t id = g->high << 32 | low;
    ids_delete_node(g->cluster, g->put.path);
    if (exhausted) {
        g->high++;
    } else if (g->above - id > IDS_SKIP_MAX) {
        g->high = (g->above >> 32) + ((g->above & UINT32_MAX) > IDS_SKIP_MAX);
    } else if (id > g->above) {
        if (g->ret_id) {
            *g->ret_id = id;
            ox_ranges_add(&g->cluster->fresh_ids, id, id);
        }
        return OX_FINISH(s, OX_OK);
    }
    return OX_GOTO(s, ids_take);
}

// The store creates missing parents, so taking an id below a new `high` is what raises the generator.
static ox_step ids_take(struct ox_seq *s)
{
    struct ids *g = ids_of(s);
    struct bk_cluster *c = g->cluster;
    if (c->reformatted || g->high >= INT32_MAX)
        return OX_FINISH(s, c->reformatted ? OX_E_PLACE_CHANGED : OX_E_TOO_BIG);
    char *path = g->high == 0 ? ox_asprintf("%s/idgen/ID-", c->root)
                              : ox_asprintf("%s/idgen-long/HOB-%010lld/ID-", c->root, (long long)g->high);
    ox_seq_bind(s, &g->put.op, "bookkeeper.ids.take");
    ox_meta_put(c->meta, &g->put, path, ox_buf_empty(), OX_META_ABSENT, OX_META_EPHEMERAL | OX_META_SEQUENTIAL);
    ox_free(path);
    return OX_WAIT(s, ids_taken);
}

static ox_step ids_listed(struct ox_seq *s)
{
    struct ids *g = ids_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    g->high = s->err == OX_OK ? 1 : 0;
    for (size_t i = 0; i < g->highs.count; i++) {
        int64_t high;
        if (strncmp(g->highs.names[i], "HOB-", 4) == 0 && ox_parse_i64(g->highs.names[i] + 4, 1, INT32_MAX, &high) == OX_OK)
            g->high = OX_MAX(g->high, high);
    }
    return OX_GOTO(s, ids_take);
}

static ox_step ids_list(struct ox_seq *s)
{
    struct ids *g = ids_of(s);
    bk_children(s, g->cluster->meta, &g->highs, ox_asprintf("%s/idgen-long", g->cluster->root));
    return OX_WAIT(s, ids_listed);
}

static void ids_done(struct ox_seq *s, enum ox_err err)
{
    struct ids *g = ids_of(s);
    ox_op_finish(g->op, bk_meta_error(g->cluster, err));
    ox_meta_children_fini(&g->highs);
    bk_call_ended(g->cluster);
    ox_free(g);
}

static void ids_start(struct ox_place *p, struct ox_op *op, int64_t above, int64_t *ret_id)
{
    struct ids *g = ox_malloc(sizeof *g);
    *g = (struct ids){.cluster = bk_cluster_of(p), .op = op, .above = OX_MAX(above, 0), .ret_id = ret_id};
    p->busy++;
    ox_seq_start(&g->seq, p->loop, "bookkeeper.ids", ids_list, ids_done);
}

void bk_next_id(struct ox_place *p, struct ox_next_id *op)
{
    ids_start(p, &op->op, 0, &op->id);
}

void bk_push_id(struct ox_place *p, struct ox_op *op, int64_t above)
{
    ids_start(p, op, above, NULL);
}

static void ids_expire_deleted(struct bk_cluster *c)
{
    while (ox_now_ns(c->place.loop) - c->deleted_since_ns >= IDS_DELETED_NS) {
        ox_ranges_fini(&c->deleted_ids[1]);
        c->deleted_ids[1] = c->deleted_ids[0];
        c->deleted_ids[0] = (struct ox_ranges){0};
        c->deleted_since_ns += IDS_DELETED_NS;
    }
}

void bk_id_note_deleted(struct bk_cluster *c, int64_t id)
{
    ids_expire_deleted(c);
    ox_ranges_add(&c->deleted_ids[0], id, id);
}

bool bk_id_was_deleted(struct bk_cluster *c, int64_t id)
{
    ids_expire_deleted(c);
    return ox_ranges_has(&c->deleted_ids[0], id) || ox_ranges_has(&c->deleted_ids[1], id);
}
