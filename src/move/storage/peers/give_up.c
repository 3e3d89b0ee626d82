// give_up.c - the request "give-up": its body, its answer, and serving it as the log's owner.
#include <string.h>

#include "move/storage/peers/peers_int.h"
#include "wire/records/offsets.h"

#define GIVE_UP_LOSSES_MAX OX_ML_WALK_ITEMS
// The kind of a compacted ledger that is to be salvaged; without ranges, it is superseded.
#define GIVE_UP_SALVAGE "salvage"

static const char *const give_up_kinds[] = {
    [OX_ML_KIND_DATA] = "data", [OX_ML_KIND_CURSOR] = "cursor", [OX_ML_KIND_COMPACTED] = "compacted"};

struct give_up {
    struct ox_ml_give_up request;
    struct ox_op *op;
    json_t **answer;
};

json_t *storage_give_up_row(const struct ox_storage *st, const struct ox_ml_loss *loss)
{
    OX_CLEANUP(ox_free_ptr)
    char *ranges = ox_gaps_text(&loss->ranges);
    const char *kind = ox_ml_loss_is_salvage(loss) ? GIVE_UP_SALVAGE : give_up_kinds[loss->kind];
    return json_pack("{s:s, s:o*, s:s, s:I, s:I, s:I, s:b, s:I, s:s*}", "kind", kind, "cursorName",
                     loss->cursor ? json_string_nocheck(loss->cursor) : NULL, "clusterName",
                     ox_router_name(st->p.router, loss->where.place), "ledgerId", (json_int_t)loss->where.id,
                     "physicalLedgerId", (json_int_t)loss->where.physical, "copies", (json_int_t)loss->copy_count,
                     "open", loss->open, "entries", (json_int_t)loss->entries, "ranges", ranges);
}

enum ox_err storage_give_up_outcome(const json_t *answer, size_t row, struct ox_ml_loss *loss)
{
    const json_t *outcome = json_array_get(json_object_get(answer, "outcomes"), row);
    loss->entries = ox_json_int(outcome, "entries");
    loss->bytes = (uint64_t)ox_json_int(outcome, "bytes");
    return ox_storage_peer_error(ox_json_text(outcome, "outcome"));
}

static enum ox_err give_up_parse_row(const struct ox_storage *st, json_t *row, struct ox_ml_loss *ret)
{
    const char *kind = NULL, *place = NULL, *ranges = NULL;
    json_int_t id = 0, physical = 0, copies = 0, entries = 0;
    int open = 0;
    if (json_unpack(row, "{s:s, s?s, s:s, s:I, s:I, s:I, s:b, s:I, s?s}", "kind", &kind, "cursorName", &ret->cursor,
                    "clusterName", &place, "ledgerId", &id, "physicalLedgerId", &physical, "copies", &copies, "open",
                    &open, "entries", &entries, "ranges", &ranges) != 0 ||
        id < 0 || id >= OX_GAP_UNCOUNTED || physical < 0 || copies < 0 || entries < -1 ||
        ox_gaps_parse(&ret->ranges, ranges) != OX_OK)
        return OX_E_INVALID;
    while (ret->kind < OX_COUNT(give_up_kinds) && strcmp(kind, give_up_kinds[ret->kind]) != 0)
        ret->kind++;
    bool salvages = strcmp(kind, GIVE_UP_SALVAGE) == 0;
    ret->kind = salvages ? OX_ML_KIND_COMPACTED : ret->kind;
    ret->superseded = salvages ? !ranges : ret->kind == OX_ML_KIND_COMPACTED && open;
    ret->where = ox_router_locate(st->p.router, place, id, physical);
    ret->copy_count = (size_t)copies;
    ret->open = open;
    ret->entries = entries;
    bool foreign = ranges && (ret->ranges.items[0].ledger != id || ox_gaps_newest(&ret->ranges) != id);
    if (ret->kind == OX_COUNT(give_up_kinds) || (ret->kind == OX_ML_KIND_CURSOR) != (ret->cursor != NULL) || foreign)
        return OX_E_INVALID;
    return ret->where.place == OX_PLACE_UNKNOWN ? OX_E_NO_PLACE : OX_OK;
}

static void give_up_finish(struct give_up *g, enum ox_err err)
{
    json_auto_t *outcomes = json_array();
    for (struct ox_ml_loss *loss = g->request.losses; loss < g->request.losses + g->request.count; loss++) {
        json_array_append_new(outcomes, json_pack("{s:s, s:I, s:I}", "outcome", ox_err_name(loss->outcome), "entries",
                                                  (json_int_t)loss->entries, "bytes", (json_int_t)loss->bytes));
        ox_gaps_fini(&loss->ranges);
    }
    if (err == OX_OK)
        *g->answer = json_pack("{s:O}", "outcomes", outcomes);
    ox_op_finish(g->op, err);
    ox_free(g->request.losses);
    ox_free(g);
}

static void give_up_done(struct ox_op *op)
{
    give_up_finish(CONTAINER_OF(op, struct give_up, request.op), op->err);
}

void storage_give_up_serve(struct ox_storage *st, struct ox_op *op, const char *log, json_t *body, json_t **ret_answer)
{
    json_t *rows = json_object_get(body, "losses");
    size_t count = OX_MIN(json_array_size(rows), GIVE_UP_LOSSES_MAX);
    struct give_up *g = ox_malloc(sizeof *g);
    *g = (struct give_up){.op = op, .answer = ret_answer};
    ox_op_begin(op);
    g->request =
        (struct ox_ml_give_up){.log = log, .losses = ox_calloc(count + 1, sizeof *g->request.losses), .count = count};
    enum ox_err err = count > 0 && count == json_array_size(rows) ? OX_OK : OX_E_INVALID;
    for (size_t i = 0; i < count && err == OX_OK; i++)
        err = give_up_parse_row(st, json_array_get(rows, i), &g->request.losses[i]);
    if (err != OX_OK) {
        give_up_finish(g, err);
        return;
    }
    g->request.count_offsets = ox_kentry_count_offsets;
    ox_op_init(&g->request.op, st->p.loop, give_up_done, "storage.give_up");
    ox_ml_give_up(st->factory, &g->request);
}
