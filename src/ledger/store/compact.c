// compact.c - copies the live entries of sparse segments into a pack, at a limited rate.
//
// One run fills one pack. The sources become empty when the table commit that seals the pack points their entries to it.
#include "base/assert.h"
#include "ledger/store/store_int.h"

#define COMPACT_READ_BYTES (512U * 1024U)

struct compaction {
    struct ox_seq seq;
    struct ox_op op;
    struct store *store;
    struct sparse_plan plan;
    struct segment *seg; // the source, pinned
    uint8_t *blocks;     // run blocks of its footer
    size_t got;
    uint32_t run_index;
    struct ox_run run;
    int64_t entry; // next of the run
    struct ox_table_row row;
    bool found;
    struct sledger *sl;
    struct ox_table_extent extent;
    struct ox_read read;
    uint64_t paced_ns, paced_bytes; // the time and the pack's size at the end of the last pause
};

static ox_step compact_next_segment(struct ox_seq *q);
static ox_step compact_next_run(struct ox_seq *q);
static ox_step compact_next_extent(struct ox_seq *q);

static struct compaction *compact_of(struct ox_seq *q)
{
    return CONTAINER_OF(q, struct compaction, seq);
}

static uint32_t compact_item_blocks(const struct segment *seg)
{
    return (seg->items + OX_ITEMS_PER_BLOCK - 1) / OX_ITEMS_PER_BLOCK;
}

static uint32_t compact_run_blocks(const struct segment *seg)
{
    return (seg->runs + OX_RUNS_PER_BLOCK - 1) / OX_RUNS_PER_BLOCK;
}

static int64_t compact_run_last(const struct compaction *c)
{
    return c->run.first + c->run.count - 1;
}

static void compact_leave_run(struct compaction *c)
{
    if (c->sl)
        sledger_unref(c->sl);
    c->sl = NULL;
    ox_table_row_fini(&c->row);
    ox_read_fini(&c->read);
}

static void compact_leave_segment(struct compaction *c)
{
    struct segment *seg = c->seg;
    compact_leave_run(c);
    ox_free_ptr(&c->blocks);
    c->seg = NULL;
    if (seg)
        segment_unpin(c->store, seg);
}

// ---- the end of a run

static ox_step compact_rest(struct ox_seq *q)
{
    return compact_of(q)->store->closing || q->loop->dead ? OX_FINISH(q, OX_OK) : OX_SLEEP(q, STORE_RETRY_NS, ox_seq_end);
}

// Nothing references the pack yet, so it is removed, and its sources can be chosen again.
static ox_step compact_fail(struct ox_seq *q, enum ox_err err)
{
    struct compaction *c = compact_of(q);
    struct store *s = c->store;
    if (!s->loop->dead && !s->closing)
        ox_warn(s->log, "store.compaction.failed", "segment=%llu error=%s",
                (unsigned long long)(c->seg ? c->seg : s->pack->seg)->number, ox_err_name(err));
    compact_leave_segment(c);
    for (size_t i = 0; i < s->seg_count; i++)
        s->segs[i]->moved = false;
    ox_seq_bind(q, &c->op, "abandon pack");
    pack_abandon(s, &c->op);
    return OX_WAIT(q, compact_rest);
}

static ox_step compact_finished(struct ox_seq *q)
{
    return q->err == OX_OK ? OX_FINISH(q, OX_OK) : compact_fail(q, q->err);
}

static ox_step compact_finish(struct ox_seq *q)
{
    struct compaction *c = compact_of(q);
    if (q->err != OX_OK)
        return compact_fail(q, q->err);
    ox_seq_bind(q, &c->op, "finish pack");
    pack_finish(c->store, &c->op);
    return OX_WAIT(q, compact_finished);
}

// A source that did not fit is the sparsest one once this pack is sealed, and the table then tells what is left of it.
static ox_step compact_flush_last(struct ox_seq *q)
{
    struct compaction *c = compact_of(q);
    compact_leave_segment(c);
    ox_seq_bind(q, &c->op, "write pack");
    pack_flush(c->store, &c->op);
    return OX_WAIT(q, compact_finish);
}

// Damage stays where it is, so that reads report it. One unreadable segment must not stop the compaction of the others.
static ox_step compact_keep_segment(struct ox_seq *q)
{
    struct compaction *c = compact_of(q);
    if (q->loop->dead)
        return compact_fail(q, OX_E_SHUTDOWN);
    ox_warn(c->store->log, "store.compaction.skipped", "segment=%llu reason=" OX_LOG_Q, (unsigned long long)c->seg->number,
            "it is damaged or cannot be read, so it is not tried again before the next start");
    c->seg->keep = true;
    q->err = OX_OK;
    return OX_GOTO(q, compact_next_segment);
}

// ---- the entries of one run in a footer

static ox_step compact_paced(struct ox_seq *q)
{
    struct compaction *c = compact_of(q);
    c->paced_ns = ox_now_ns(q->loop);
    c->paced_bytes = c->store->pack->planned;
    return OX_GOTO(q, compact_next_extent);
}

static ox_step compact_pace(struct ox_seq *q)
{
    struct compaction *c = compact_of(q);
    if (q->err != OX_OK)
        return compact_fail(q, q->err);
    uint64_t allowed_ns = (c->store->pack->planned - c->paced_bytes) * OX_SEC / sparse_rate(c->store, c->plan.backlog);
    uint64_t taken_ns = ox_now_ns(q->loop) - c->paced_ns;
    return OX_SLEEP(q, c->store->closing ? 0 : allowed_ns - OX_MIN(allowed_ns, taken_ns), compact_paced);
}

static ox_step compact_entries_read(struct ox_seq *q)
{
    struct compaction *c = compact_of(q);
    struct store *s = c->store;
    if (q->err == OX_E_NO_LEDGER || c->sl->deleted)
        return OX_GOTO(q, compact_next_run);
    if (q->err != OX_OK)
        return compact_keep_segment(q);
    for (size_t i = 0; i < c->read.count && !pack_is_full(s); i++)
        pack_add(s, c->run.ledger, c->entry++, c->read.entries[i]);
    if (pack_is_full(s))
        return OX_GOTO(q, compact_flush_last);
    if (!pack_wants_flush(s))
        return OX_GOTO(q, compact_next_extent);
    ox_seq_bind(q, &c->op, "write pack");
    pack_flush(s, &c->op);
    return OX_WAIT(q, compact_pace);
}

static ox_step compact_extent_found(struct ox_seq *q)
{
    struct compaction *c = compact_of(q);
    if (q->err == OX_E_NO_ENTRY)
        return OX_GOTO(q, compact_next_run);
    if (q->err != OX_OK)
        return compact_fail(q, q->err);
    c->entry = OX_MAX(c->entry, c->extent.first);
    if (c->entry > compact_run_last(c))
        return OX_GOTO(q, compact_next_run);
    if (c->extent.segment != c->seg->number) {
        c->entry = c->extent.last + 1;
        return OX_GOTO(q, compact_next_extent);
    }
    ox_read_fini(&c->read);
    c->read = (struct ox_read){
        .first = c->entry, .last = OX_MIN(c->extent.last, compact_run_last(c)), .bytes_max = COMPACT_READ_BYTES};
    ox_seq_bind(q, &c->read.op, "read entries");
    ox_op_begin(&c->read.op);
    read_start(c->store, c->sl, NULL, &c->read, c->read.last);
    return OX_WAIT(q, compact_entries_read);
}

static ox_step compact_next_extent(struct ox_seq *q)
{
    struct compaction *c = compact_of(q);
    if (c->store->closing || c->entry > compact_run_last(c))
        return OX_GOTO(q, compact_next_run);
    ox_seq_bind(q, &c->op, "find extent");
    ox_table_extent(c->store->table, &c->op, c->run.ledger, c->entry, &c->extent);
    return OX_WAIT(q, compact_extent_found);
}

// A ledger that an unsealed segment creates has no entries in a sealed one. The table's extents are then those of a
// deleted ledger with the same id.
static ox_step compact_ledger_found(struct ox_seq *q)
{
    struct compaction *c = compact_of(q);
    if (q->err != OX_OK)
        return compact_fail(q, q->err);
    if (!c->found || rows_overlay(c->store, c->run.ledger, &c->row, &c->found) == ROWS_WHOLE)
        return OX_GOTO(q, compact_next_run);
    c->sl = sledger_get(c->store, &c->row);
    // A pending create of this id will be refused and drop its state, which would then not learn of a delete.
    return c->sl->creating ? compact_fail(q, OX_E_BUSY) : OX_GOTO(q, compact_next_extent);
}

static ox_step compact_next_run(struct ox_seq *q)
{
    struct compaction *c = compact_of(q);
    compact_leave_run(c);
    if (c->store->closing || c->store->failed)
        return compact_fail(q, OX_E_SHUTDOWN);
    if (c->run_index == c->seg->runs) {
        c->seg->moved = true;
        q->err = OX_OK;
        return OX_GOTO(q, compact_next_segment);
    }
    c->run = ox_run_get(c->blocks + (size_t)(c->run_index / OX_RUNS_PER_BLOCK) * OX_SEG_BLOCK,
                        c->run_index % OX_RUNS_PER_BLOCK);
    c->run_index++;
    c->entry = c->run.first;
    ox_seq_bind(q, &c->op, "find ledger");
    ledgers_find(c->store, &c->op, c->run.ledger, &c->row, &c->found);
    return OX_WAIT(q, compact_ledger_found);
}

// ---- one source

static ox_step compact_runs_read(struct ox_seq *q)
{
    struct compaction *c = compact_of(q);
    if (q->err != OX_OK)
        return compact_keep_segment(q);
    uint32_t blocks = compact_run_blocks(c->seg), first = compact_item_blocks(c->seg);
    bool good = c->got == (size_t)blocks * OX_SEG_BLOCK;
    for (uint32_t i = 0; i < blocks && good; i++)
        good = ox_index_block_check(c->blocks + (size_t)i * OX_SEG_BLOCK, c->store->salt, c->seg->number, first + i) == OX_OK;
    return good ? OX_GOTO(q, compact_next_run) : compact_keep_segment(q);
}

static ox_step compact_opened(struct ox_seq *q)
{
    struct compaction *c = compact_of(q);
    struct segment *seg = c->seg;
    if (q->err != OX_OK)
        return q->err == OX_E_NOT_FOUND || q->err == OX_E_ACCESS ? compact_keep_segment(q) : compact_fail(q, q->err);
    size_t len = (size_t)compact_run_blocks(seg) * OX_SEG_BLOCK;
    uint64_t offset = seg->used + OX_SEG_BLOCK * (1 + (uint64_t)compact_item_blocks(seg));
    c->blocks = ox_malloc(len);
    ox_seq_bind(q, &c->op, "read runs");
    ox_file_read(seg->file, &c->op, c->blocks, len, offset, &c->got);
    return OX_WAIT(q, compact_runs_read);
}

// Once a pack is open it takes every candidate, because a full pack is worth more than several small ones.
static ox_step compact_next_segment(struct ox_seq *q)
{
    struct compaction *c = compact_of(q);
    if (q->err != OX_OK)
        return compact_fail(q, q->err);
    compact_leave_segment(c);
    c->plan = sparse_plan(c->store);
    if (!c->plan.sparsest)
        return OX_GOTO(q, compact_flush_last);
    c->seg = c->plan.sparsest;
    c->run_index = 0;
    segment_pin(c->store, c->seg);
    ox_seq_bind(q, &c->op, "open segment");
    segment_open(c->store, c->seg, &c->op);
    return OX_WAIT(q, compact_opened);
}

static ox_step compact_open_pack(struct ox_seq *q)
{
    struct compaction *c = compact_of(q);
    c->paced_ns = ox_now_ns(q->loop);
    ox_seq_bind(q, &c->op, "open pack");
    pack_open(c->store, &c->op, c->plan.backlog);
    return OX_WAIT(q, compact_next_segment);
}

static void compact_done(struct ox_seq *q, enum ox_err err)
{
    (void)err;
    struct store *s = compact_of(q)->store;
    ox_free_ptr(&s->compaction);
    s->sparse_due = true;
    store_woken(s);
}

void compact_kick(struct store *s)
{
    if (s->compaction && s->closing)
        ox_seq_wake(&s->compaction->seq, OX_OK);
    if (!s->sparse_due || s->compaction || s->pack || !s->open || s->closing || s->failed || s->loop->dead ||
        s->cfg.compaction_percent == 0)
        return;
    s->sparse_due = false;
    struct sparse_plan plan = sparse_plan(s);
    if (!plan.due)
        return;
    s->compaction = ox_malloc(sizeof *s->compaction);
    *s->compaction = (struct compaction){.store = s, .plan = plan};
    ox_seq_start(&s->compaction->seq, s->loop, "compact segments", compact_open_pack, compact_done);
}
