// sealed_source.c - opens one location of a sealed ledger, and checks a copy against the record before it may serve.
#include <string.h>

#include "ledger/sealed_int.h"

#define SOURCE_RANGE_BYTES (256u * 1024u) // read and hashed in one loop iteration
#define SOURCE_RANGE_ENTRIES 1024

static ox_step source_scan(struct ox_seq *s);

static struct sealed_source *source_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct sealed_source, seq);
}

void sealed_source_close(struct sealed_source *source)
{
    if (source->handle)
        ox_ledger_release(source->handle);
    source->handle = NULL;
}

static void source_done(struct ox_seq *s, enum ox_err err)
{
    struct sealed_source *source = source_of(s);
    if (err == OX_OK)
        source->handle = source->open.ledger;
    else if (source->open.ledger)
        ox_ledger_release(source->open.ledger);
    source->open.ledger = NULL;
    ox_digest_fini(&source->hash);
    source->hash = (struct ox_digest){0};
    ox_op_finish_all(&source->waiting, err);
    sealed_unref(source->sealed);
}

// The verdict is kept, so that the ledger is not read whole again for every read.
static ox_step source_judge(struct ox_seq *s, const char *flaw)
{
    struct sealed_source *source = source_of(s);
    const struct sealed *l = source->sealed;
    source->checked_at = ox_router_opening(l->router, source->where.place);
    source->verdict = flaw ? OX_E_CORRUPT : OX_OK;
    if (flaw)
        ox_error(s->loop->log, "ledger.copy.refused", "name=%s ledger=%lld place=%s physical=%lld reason=" OX_LOG_Q,
                 l->name, (long long)source->where.id, ox_router_name(l->router, source->where.place),
                 (long long)source->where.physical, flaw);
    return OX_FINISH(s, source->verdict);
}

// A location may hold entries beyond the recorded count, which readers never see.
static ox_step source_judge_by_length(struct ox_seq *s)
{
    const struct sealed_source *source = source_of(s);
    const struct ox_ledger_info *has = &source->open.ledger->info, *recorded = &source->sealed->ledger.info;
    bool longer = has->last_entry > recorded->last_entry && has->length >= recorded->length;
    bool fits = recorded->length == 0 || has->length == recorded->length || longer;
    return source_judge(s, fits ? NULL : "its length differs from the metadata");
}

static ox_step source_scanned(struct ox_seq *s)
{
    struct sealed_source *source = source_of(s);
    if (s->err == OX_E_CORRUPT || s->err == OX_E_NO_ENTRY)
        return source_judge_by_length(s);
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err);
    for (size_t i = 0; i < source->read.count; i++)
        ox_digest_add_entry(&source->hash, source->hashed++, source->read.entries[i].data, source->read.entries[i].len);
    ox_read_fini(&source->read);
    return OX_GOTO(s, source_scan);
}

static ox_step source_scan(struct ox_seq *s)
{
    struct sealed_source *source = source_of(s);
    int64_t last = source->open.ledger->info.last_entry;
    if (source->sealed->released)
        return OX_FINISH(s, OX_E_CANCELED);
    if (source->hashed > last) {
        char digest[OX_DIGEST_TEXT_BYTES];
        ox_digest_text(&source->hash, digest);
        bool same = strcmp(digest, source->sealed->digest) == 0;
        return source_judge(s, same ? NULL : "its entries differ from the recorded digest");
    }
    source->read = (struct ox_read){.first = source->hashed,
                                    .last = OX_MIN(source->hashed + SOURCE_RANGE_ENTRIES - 1, last),
                                    .bytes_max = SOURCE_RANGE_BYTES};
    ox_seq_bind(s, &source->read.op, "ledger.sealed.scan");
    ox_ledger_read(source->open.ledger, &source->read);
    return OX_WAIT(s, source_scanned);
}

static ox_step source_opened(struct ox_seq *s)
{
    struct sealed_source *source = source_of(s);
    const struct sealed *l = source->sealed;
    if (s->err != OX_OK || (sealed_is_primary(source) && !l->check_primary))
        return OX_FINISH(s, s->err);
    const struct ox_ledger_info *has = &source->open.ledger->info;
    bool counted = l->ledger.info.last_entry >= 0;
    if (counted ? has->last_entry < l->ledger.info.last_entry : has->state != OX_LEDGER_CLOSED)
        return source_judge(s, "it is incomplete");
    if (source->checked_at == ox_router_opening(l->router, source->where.place))
        return OX_FINISH(s, source->verdict);
    if (!l->digest)
        return source_judge_by_length(s);
    source->hashed = 0;
    ox_digest_init(&source->hash);
    return OX_GOTO(s, source_scan);
}

static ox_step source_open(struct ox_seq *s)
{
    struct sealed_source *source = source_of(s);
    struct sealed *l = source->sealed;
    if (source->verdict != OX_OK && source->checked_at == ox_router_opening(l->router, source->where.place))
        return OX_FINISH(s, source->verdict);
    ox_seq_bind(s, &source->open.op, "ledger.sealed.open");
    ox_router_open(l->router, &source->open, source->where, OX_OPEN_READ_ONLY, &l->owner);
    return OX_WAIT(s, source_opened);
}

void sealed_source_prepare(struct sealed_source *source, struct ox_op *op)
{
    ox_op_begin(op);
    ox_list_push_back(&source->waiting, &op->link);
    if (source->seq.active)
        return;
    source->sealed->refs++;
    ox_seq_start(&source->seq, op->loop, "ledger.sealed.prepare", source_open, source_done);
}
