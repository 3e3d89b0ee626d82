// history.c - keeps the versions in step with the locator, and reads several of them at a time.
#include "schema/history.h"

#include <string.h>

#define LOAD_LANES 16

static void history_drop_versions(struct history *h)
{
    for (size_t i = 0; i < h->count; i++)
        ox_schema_version_unref(h->versions[i]);
    ox_free(h->versions);
    ox_buf_unref(&h->seen);
}

void history_fini(struct history *h)
{
    history_drop_versions(h);
    ox_schema_txn_fini(&h->txn);
}

void history_forget_errors(struct history *h)
{
    for (size_t i = 0; i < h->count; i++)
        h->versions[i]->err = OX_OK;
}

// Numbers start again after a purge, and all primitive types have the same hash, so the ledger must match too.
static struct ox_schema_version *history_reuse(const struct history *h, size_t i, const struct ox_locator_item *item)
{
    struct ox_schema_version *v = i < h->count ? h->versions[i] : NULL;
    if (!v || v->number != item->version || v->ledger != item->ledger || memcmp(v->hash, item->hash, sizeof v->hash) != 0)
        return ox_schema_version_new(item);
    v->refs++;
    return v;
}

void history_update(struct history *h)
{
    const struct ox_locator *l = &h->txn.locator;
    if (ox_buf_equal(h->seen, h->txn.stored))
        return;
    struct ox_schema_version **versions = ox_calloc(l->count, sizeof(struct ox_schema_version *));
    h->live = 0;
    for (size_t i = 0; i < l->count; i++) {
        versions[i] = history_reuse(h, i, &l->items[i]);
        if (l->items[i].deleted)
            h->live = i + 1;
    }
    history_drop_versions(h);
    h->versions = versions;
    h->count = l->count;
    h->seen = ox_buf_ref(h->txn.stored);
    history_forget_errors(h);
}

size_t history_bytes(const struct history *h, size_t first)
{
    size_t bytes = 0;
    for (size_t i = first; i < h->count; i++)
        bytes += 2 * sizeof *h->versions[i] + ox_schema_bytes(&h->versions[i]->schema);
    return bytes;
}

// ---- loading

struct lane {
    struct load *load;
    struct ox_op op;
    size_t at; // the version being read
    struct ox_buf entry;
};

struct load {
    struct history *history;
    struct ox_op *op;
    size_t next, running;
    enum ox_err err;
    struct lane lanes[LOAD_LANES];
};

static void lane_read(struct lane *lane, const struct ox_locator_item *item)
{
    const struct ox_schema_txn *t = &lane->load->history->txn;
    if (item->lost)
        ox_op_complete(&lane->op, OX_E_NO_LEDGER);
    else
        ox_schema_item_read(t->store, &lane->op, t->id, item, &lane->entry);
}

// False if no version is left to read.
static bool lane_start(struct lane *lane)
{
    struct load *load = lane->load;
    struct history *h = load->history;
    while (load->next < h->count && !h->versions[load->next]->wanted)
        load->next++;
    if (load->next == h->count)
        return false;
    lane->at = load->next++;
    h->versions[lane->at]->wanted = false;
    lane_read(lane, &h->txn.locator.items[lane->at]);
    return true;
}

static void lane_answered(struct ox_op *op)
{
    struct lane *lane = CONTAINER_OF(op, struct lane, op);
    struct load *load = lane->load;
    struct ox_schema_version *v = load->history->versions[lane->at];
    enum ox_err err = op->err ? op->err : ox_schema_version_decode(v, lane->entry);
    ox_buf_unref(&lane->entry);
    v->err = err;
    if (err)
        load->err = v->err;
    if (lane_start(lane) || --load->running > 0)
        return;
    ox_op_finish(load->op, load->err);
    ox_free(load);
}

void history_load(struct history *h, struct ox_op *op)
{
    struct load *load = ox_malloc(sizeof *load);
    *load = (struct load){.history = h, .op = op};
    ox_op_begin(op);
    for (size_t i = 0; i < LOAD_LANES; i++) {
        load->lanes[i].load = load;
        ox_op_init(&load->lanes[i].op, op->loop, lane_answered, "schema.load");
        load->running += lane_start(&load->lanes[i]);
    }
    OX_ASSERT(load->running > 0);
}
