// row_scan.c - implements bucket_rows.h by a walk over the pending journals. A journal that is not pending has no rows.
#include <stdlib.h>

#include "base/mem.h"
#include "io/seq.h"
#include "ledger/bucket/bucket_rows.h"
#include "ledger/bucket/format/node.h"
#include "metastore/rows.h"

struct row_scan {
    struct ox_seq seq;
    struct ox_meta *meta;
    struct ox_kv buckets;
    struct ox_meta_children pending;
    size_t next_bucket, next_journal;
    const char *identity, *journal; // at hand
    struct ox_meta_get get;
    struct ox_rows_call rows;
    size_t count;
    size_t *ret_count; // NULL: the rows are discarded
};

static ox_step row_scan_next(struct ox_seq *s);

static struct row_scan *row_scan_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct row_scan, seq);
}

static ox_step row_scan_called(struct ox_seq *s)
{
    struct row_scan *c = row_scan_of(s);
    c->count += s->err == OX_OK && c->rows.object > 0;
    return s->err == OX_OK || s->err == OX_E_UNSUPPORTED ? OX_GOTO(s, row_scan_next) : OX_FINISH(s, s->err);
}

static ox_step row_scan_call(struct row_scan *c, enum ox_rows_kind kind)
{
    c->rows = (struct ox_rows_call){.kind = kind, .journal = strtoull(c->journal, NULL, 16), .object = UINT32_MAX};
    ox_seq_bind(&c->seq, &c->rows.op, "bucket.row_scan.rows");
    ox_meta_rows(c->meta, &c->rows);
    return OX_WAIT(&c->seq, row_scan_called);
}

static ox_step row_scan_judge(struct ox_seq *s)
{
    struct row_scan *c = row_scan_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    struct bp_journal_node node = {0};
    enum ox_err err = bp_journal_node_decode(c->get.value, &node);
    c->count += bp_journal_node_needs_rows(&node);
    bp_journal_node_fini(&node);
    ox_buf_unref(&c->get.value);
    return err == OX_OK ? OX_GOTO(s, row_scan_next) : row_scan_call(c, OX_ROWS_LAST);
}

static ox_step row_scan_listed(struct ox_seq *s)
{
    return s->err == OX_OK || s->err == OX_E_NOT_FOUND ? OX_GOTO(s, row_scan_next) : OX_FINISH(s, s->err);
}

static ox_step row_scan_list(struct ox_seq *s)
{
    struct row_scan *c = row_scan_of(s);
    if (c->next_bucket == c->buckets.count)
        return OX_FINISH(s, OX_OK);
    c->identity = c->buckets.pairs[c->next_bucket++].key;
    c->next_journal = 0;
    ox_meta_children_fini(&c->pending);
    ox_seq_bind(s, &c->pending.op, "bucket.row_scan.list");
    ox_meta_childrenf(c->meta, &c->pending, BP_ROOT "/%s/pending", c->identity);
    return OX_WAIT(s, row_scan_listed);
}

static ox_step row_scan_next(struct ox_seq *s)
{
    struct row_scan *c = row_scan_of(s);
    if (c->next_journal == c->pending.count)
        return OX_GOTO(s, row_scan_list);
    c->journal = c->pending.names[c->next_journal++];
    if (!c->ret_count)
        return row_scan_call(c, OX_ROWS_TRIM);
    ox_seq_bind(s, &c->get.op, "bucket.row_scan.node");
    ox_meta_getf(c->meta, &c->get, BP_ROOT "/%s/journals/%s", c->identity, c->journal);
    return OX_WAIT(s, row_scan_judge);
}

static void row_scan_free(struct ox_seq *s)
{
    struct row_scan *c = row_scan_of(s);
    if (s->err == OX_OK && c->ret_count)
        *c->ret_count = c->count;
    ox_meta_children_fini(&c->pending);
    ox_kv_fini(&c->buckets);
    ox_free(c);
}

static struct row_scan *row_scan_start(struct ox_meta *meta, struct ox_op *op)
{
    struct row_scan *c = ox_malloc(sizeof *c);
    c->meta = meta;
    ox_seq_start_op(&c->seq, meta->loop, op, "bucket.row_scan", row_scan_list, row_scan_free);
    return c;
}

void ox_bucket_rows_count(struct ox_meta *meta, struct ox_op *op, const struct ox_kv *buckets, size_t *ret_count)
{
    OX_ASSERT(ret_count);
    struct row_scan *c = row_scan_start(meta, op);
    c->ret_count = ret_count;
    ox_kv_copy(&c->buckets, buckets);
}

void ox_bucket_rows_discard(struct ox_meta *meta, struct ox_op *op, const char *identity)
{
    ox_kv_set(&row_scan_start(meta, op)->buckets, identity, "");
}
