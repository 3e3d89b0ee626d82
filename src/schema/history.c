// history.c - keeps the versions in step with the locator, and reads several of them at a time.
#include "schema/history.h"

#include <string.h>

#define VERSIONS_AT_ONCE 16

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

struct reading {
    struct ox_op op;
    struct history *history;
    struct ox_schema_version *version;
    struct ox_buf entry;
};

static void reading_answered(struct ox_op *op)
{
    OX_CLEANUP(ox_free_ptr)
    struct reading *r = CONTAINER_OF(op, struct reading, op);
    r->version->err = op->err ? op->err : ox_schema_version_decode(r->version, r->entry);
    ox_buf_unref(&r->entry);
    ox_fan_done(&r->history->loading, r->version->err);
}

static void reading_start(struct ox_fan *fan, size_t i)
{
    struct history *h = CONTAINER_OF(fan, struct history, loading);
    const struct ox_locator_item *item = &h->txn.locator.items[i];
    if (!h->versions[i]->wanted) {
        ox_fan_done(fan, OX_OK);
        return;
    }
    struct reading *r = ox_malloc(sizeof *r);
    *r = (struct reading){.history = h, .version = h->versions[i]};
    r->version->wanted = false;
    ox_op_init(&r->op, fan->op.loop, reading_answered, "schema.load");
    if (item->lost)
        ox_op_complete(&r->op, OX_E_NO_LEDGER);
    else
        ox_schema_item_read(h->txn.store, &r->op, h->txn.id, item, &r->entry);
}

void history_load(struct history *h)
{
    ox_fan_start(&h->loading, h->count, VERSIONS_AT_ONCE, OX_FAN_GO_ON, reading_start);
}
