// read.c - reads entries: where each is (unsealed index, extent and index block), then one read for those of each segment, every record checked.
#include <stdio.h>
#include <string.h>

#include "ledger/store/store_int.h"

#define READ_ITEMS 256u              // entries of one stretch
#define READ_BULK_BYTES (256U << 10) // a read of this size needs no read-ahead by the kernel
#define READ_DIRECT_RANGE (8U << 10) // smaller ranges share too many of their blocks with other ledgers
#define READ_BUSY_BYTES (256U << 10) // of large reads at once, beside a busy journal with small batches
#define READ_IDLE_BYTES (8U << 20)   // and beside an idle one: the pool stays fed, but its other jobs get through

struct reading {
    struct ox_seq seq;
    struct ox_op op;
    struct store *store;
    struct sledger *sl;    // holds a reference
    struct handle *handle; // or NULL: compaction
    struct ox_read *read;
    int64_t entry, last; // next wanted; last wanted
    uint64_t bytes;
    bool is_bulk;
    size_t cap;
    struct segment *seg; // pinned during a stretch
    struct ox_table_extent extent;
    struct ox_item items[READ_ITEMS];
    uint32_t item_at[READ_ITEMS]; // where each record will be in `data`
    uint32_t item_count;
    uint64_t item_bytes; // of their payloads
    struct ox_file_range ranges[READ_ITEMS];
    uint32_t range_count;
    uint8_t *block; // an index block being read
    uint32_t block_index;
    size_t got;
    struct ox_buf data;
    uint8_t *into;
    size_t want;     // bytes of the ranges
    size_t want_max; // of this stretch, unless its first entry is larger
    size_t admitted; // its part of the store's bulk_bytes
};

static ox_step read_plan(struct ox_seq *q);
static ox_step read_extent_found(struct ox_seq *q);
static ox_step read_index_open(struct ox_seq *q);
static ox_step read_index(struct ox_seq *q);
static ox_step read_index_got(struct ox_seq *q);
static ox_step read_rebuild(struct ox_seq *q);
static ox_step read_rebuilt(struct ox_seq *q);
static ox_step read_data(struct ox_seq *q);
static ox_step read_fetch(struct ox_seq *q);
static ox_step read_data_got(struct ox_seq *q);
static void read_done(struct ox_seq *q, enum ox_err err);

static struct reading *read_of(struct ox_seq *q)
{
    return CONTAINER_OF(q, struct reading, seq);
}

void read_start(struct store *s, struct sledger *sl, struct handle *h, struct ox_read *r, int64_t last)
{
    struct reading *g = ox_malloc(sizeof *g);
    g->store = s;
    g->sl = sl;
    g->handle = h;
    g->read = r;
    g->entry = r->first;
    g->last = last;
    uint64_t average = sl->length / (uint64_t)OX_MAX(sl->last + 1, 1);
    g->is_bulk = OX_MIN(r->bytes_max, average * (uint64_t)(last - r->first + 1)) >= READ_BULK_BYTES;
    sl->refs++;
    s->place.busy++;
    ox_seq_start(&g->seq, s->loop, "read entries", read_plan, read_done);
}

// The read is over: what was read before an error is given, the error comes when the damaged entry is asked for first.
static ox_step read_end(struct reading *g, enum ox_err err)
{
    if (g->read->count > 0 && err != OX_E_SHUTDOWN)
        err = OX_OK;
    return OX_FINISH(&g->seq, err);
}

static ox_step read_corrupt(struct reading *g, const char *what, uint64_t offset)
{
    OX_CLEANUP(ox_free_ptr)
    char *path = g->seg ? segment_file_path(g->store, g->seg) : ox_strdup("-");
    if (g->read->count == 0) {
        const char *name = strrchr(path, '/');
        snprintf(g->read->where, sizeof g->read->where, "ledger=%lld entry=%lld file=%.60s offset=%llu: %s",
                 (long long)g->sl->id, (long long)g->entry, name ? name + 1 : path, (unsigned long long)offset, what);
        g->store->m_corrupt.value++;
        ox_error(g->store->log, "store.entry.corrupt", "ledger=%lld entry=%lld file=\"%s\" offset=%llu why=\"%s\"",
                 (long long)g->sl->id, (long long)g->entry, path, (unsigned long long)offset, what);
    }
    return read_end(g, OX_E_CORRUPT);
}

// The most that large reads may have in flight. An append can wait for all of it twice: on the disk, and while the loop
// verifies and caches it. The limit grows with the batches, so that a consumer can still gain on fast producers.
static uint64_t read_window(const struct store *s)
{
    return journal_is_busy(s) ? OX_MAX((uint64_t)READ_BUSY_BYTES, s->journal.usual_bytes) : READ_IDLE_BYTES;
}

// Lets waiting reads start, in order. One always runs, so appends cannot starve them.
static void read_admit(struct store *s)
{
    for (struct ox_link *link; (link = ox_list_first(&s->bulk_waiters));) {
        struct reading *g = CONTAINER_OF(link, struct reading, op.link);
        if (s->bulk_bytes > 0 && s->bulk_bytes + g->want > read_window(s))
            return;
        g->admitted = g->want;
        s->bulk_bytes += g->admitted;
        ox_list_remove(&s->bulk_waiters, link);
        ox_op_finish(&g->op, OX_OK);
    }
}

// Takes the item of the next entry while the read still wants it. Records that stand close together share a range.
static bool read_take_item(struct reading *g, struct ox_item item)
{
    size_t len = OX_RECORD_HEADER_BYTES + (size_t)item.length;
    struct ox_file_range *before = g->range_count ? &g->ranges[g->range_count - 1] : NULL;
    if (before && (g->item_count == READ_ITEMS || item.offset < before->offset + before->len ||
                   g->want + len > g->want_max || g->bytes + g->item_bytes > g->read->bytes_max))
        return false;
    size_t gap = before ? item.offset - before->offset - before->len : SIZE_MAX;
    if (gap <= STORE_READ_GAP) {
        before->len += gap + len;
        g->want += gap;
    } else {
        g->ranges[g->range_count++] = (struct ox_file_range){item.offset, len};
    }
    g->item_at[g->item_count] = (uint32_t)g->want;
    g->items[g->item_count++] = item;
    g->item_bytes += item.length;
    g->want += len;
    return true;
}

static bool read_in_tails(struct reading *g)
{
    for (struct ox_link *link = g->store->tails.head.prev; link != &g->store->tails.head; link = link->prev) {
        struct tail *t = CONTAINER_OF(link, struct tail, link);
        uint32_t more;
        const struct ox_item *item = ox_index_find(&t->index, g->sl->id, g->entry, &more);
        if (!item)
            continue;
        for (uint32_t i = 0; i <= more && g->entry + i <= g->last && read_take_item(g, item[i]); i++) {}
        g->seg = t->seg;
        segment_pin(g->store, g->seg);
        return true;
    }
    return false;
}

static bool read_wants_more(const struct reading *g)
{
    const struct ox_read *r = g->read;
    return g->entry <= g->last && (r->count == 0 || g->bytes <= r->bytes_max) && r->count < STORE_READ_ENTRIES_MAX;
}

static ox_step read_plan(struct ox_seq *q)
{
    struct reading *g = read_of(q);
    struct sledger *sl = g->sl;
    g->item_count = g->range_count = 0;
    g->item_bytes = g->want = 0;
    g->want_max = OX_MIN((uint64_t)STORE_READ_CHUNK, read_window(g->store));
    if (!read_wants_more(g))
        return read_end(g, OX_OK);
    if (sl->deleted)
        return read_end(g, OX_E_NO_LEDGER);
    if (read_in_tails(g))
        return OX_GOTO(q, read_index_open);
    if (sl->extent_epoch == g->store->extent_epoch && sl->extent.first <= g->entry && g->entry <= sl->extent.last) {
        g->extent = sl->extent;
        q->err = OX_OK;
        return OX_GOTO(q, read_extent_found);
    }
    ox_seq_bind(q, &g->op, "find extent");
    ox_table_extent(g->store->table, &g->op, sl->id, g->entry, &g->extent);
    return OX_WAIT(q, read_extent_found);
}

static ox_step read_extent_found(struct ox_seq *q)
{
    struct reading *g = read_of(q);
    if (g->sl->deleted)
        return read_end(g, OX_E_NO_LEDGER);
    if (q->err == OX_E_NO_ENTRY || (q->err == OX_OK && g->extent.first > g->entry))
        return read_in_tails(g) ? OX_GOTO(q, read_index_open) : read_corrupt(g, "no segment holds the entry", 0);
    if (q->err != OX_OK)
        return read_end(g, q->err);
    g->sl->extent = g->extent;
    g->sl->extent_epoch = g->store->extent_epoch;
    g->seg = segment_find(g->store, g->extent.segment);
    if (!g->seg)
        return read_corrupt(g, "the ledger table references an unknown segment", 0);
    segment_pin(g->store, g->seg);
    return OX_GOTO(q, read_index_open);
}

static ox_step read_index_open(struct ox_seq *q)
{
    struct reading *g = read_of(q);
    ox_seq_bind(q, &g->op, "open segment");
    segment_open(g->store, g->seg, &g->op);
    return OX_WAIT(q, read_index);
}

static void read_take_items(struct reading *g, const uint8_t *block)
{
    uint64_t at = g->extent.pos + (uint64_t)(g->entry - g->extent.first);
    int64_t last = OX_MIN(g->last, g->extent.last);
    uint32_t slot = (uint32_t)(at % OX_ITEMS_PER_BLOCK);
    for (uint32_t i = 0; slot + i < OX_ITEMS_PER_BLOCK && g->entry + i <= last; i++) {
        if (!read_take_item(g, ox_item_get(block, slot + i)))
            break;
    }
}

static ox_step read_index(struct ox_seq *q)
{
    struct reading *g = read_of(q);
    // A directory that was renamed or unmounted can come back, and a caller may give up for good what is damaged.
    if (q->err == OX_E_NOT_FOUND && presence_note_absent(g->store, g->seg))
        return read_end(g, OX_E_PLACE_FAILED);
    if (q->err == OX_E_NOT_FOUND)
        return read_corrupt(g, "the segment file is missing", 0);
    if (q->err != OX_OK)
        return read_end(g, q->err);
    if (g->item_count > 0)
        return OX_GOTO(q, read_data);
    g->block_index = (uint32_t)((g->extent.pos + (uint64_t)(g->entry - g->extent.first)) / OX_ITEMS_PER_BLOCK);
    const uint8_t *cached = ox_index_cache_find(&g->store->cache, g->seg->number, g->block_index);
    if (cached) {
        read_take_items(g, cached);
        return OX_GOTO(q, read_data);
    }
    g->block = ox_malloc(OX_SEG_BLOCK);
    uint64_t offset = g->seg->used + OX_SEG_BLOCK * (1 + (uint64_t)g->block_index);
    ox_seq_bind(q, &g->op, "read index block");
    ox_file_read(g->seg->file, &g->op, g->block, OX_SEG_BLOCK, offset, &g->got);
    return OX_WAIT(q, read_index_got);
}

static ox_step read_index_got(struct ox_seq *q)
{
    struct reading *g = read_of(q);
    if (q->err != OX_OK)
        return read_end(g, q->err);
    if (g->got != OX_SEG_BLOCK || ox_index_block_check(g->block, g->store->salt, g->seg->number, g->block_index) != OX_OK)
        return OX_GOTO(q, read_rebuild);
    ox_index_cache_put(&g->store->cache, g->seg->number, g->block_index, g->block);
    read_take_items(g, g->block);
    ox_free(g->block);
    g->block = NULL;
    return OX_GOTO(q, read_data);
}

// The index block is damaged: the entries are found by scanning the segment's batches. Slow, and only until compaction or a copy replaces the segment.
static ox_step read_rebuild(struct ox_seq *q)
{
    struct reading *g = read_of(q);
    ox_free(g->block);
    ox_warn(g->store->log, "store.index.corrupt", "segment=%llu block=%u", (unsigned long long)g->seg->number, g->block_index);
    g->block = ox_malloc(g->seg->used);
    ox_seq_bind(q, &g->op, "read segment");
    ox_file_read(g->seg->file, &g->op, g->block, g->seg->used, 0, &g->got);
    return OX_WAIT(q, read_rebuilt);
}

static ox_step read_rebuilt(struct ox_seq *q)
{
    struct reading *g = read_of(q);
    struct ox_scan scan;
    if (q->err != OX_OK)
        return read_end(g, q->err);
    // What a truncated file lacks reads as zeros, so the whole records of its last batch are found.
    ox_scan_segment(g->block, g->seg->used, g->store->salt, g->seg->number, g->seg->used, &scan);
    int64_t want = g->entry;
    for (size_t i = 0; i < scan.record_count; i++) {
        const struct ox_segment_record *r = &scan.records[i].record;
        bool entry = r->type == OX_REC_ENTRY || r->type == OX_REC_MOVED;
        if (entry && r->ledger == g->sl->id && r->entry == want && want <= g->last) {
            if (!read_take_item(g, (struct ox_item){scan.records[i].offset, r->length}))
                break;
            want++;
        }
    }
    ox_scan_fini(&scan);
    ox_free(g->block);
    g->block = NULL;
    return g->item_count > 0 ? OX_GOTO(q, read_data) : read_corrupt(g, "index and record are damaged", 0);
}

// Synced entries are not in the page cache, and filling it costs more than the read itself. That pays only for a ledger
// that has many readers, so it begins with the third.
static bool read_is_direct(const struct reading *g)
{
    return g->is_bulk && g->store->cfg.sync == OX_STORE_SYNC && g->sl->read_bytes < 2 * g->sl->length &&
           g->want / g->range_count >= READ_DIRECT_RANGE;
}

static ox_step read_data(struct ox_seq *q)
{
    struct reading *g = read_of(q);
    const struct ox_file_range *last = &g->ranges[g->range_count - 1];
    if (last->offset + last->len > g->seg->file_bytes)
        return read_corrupt(g, "the index points beyond the file", g->items[0].offset);
    if (!g->is_bulk)
        return OX_GOTO(q, read_fetch);
    ox_seq_bind(q, &g->op, "wait for the disk");
    ox_op_begin(&g->op);
    ox_list_push_back(&g->store->bulk_waiters, &g->op.link);
    read_admit(g->store);
    return OX_WAIT(q, read_fetch);
}

static ox_step read_fetch(struct ox_seq *q)
{
    struct reading *g = read_of(q);
    enum ox_read_mode mode = read_is_direct(g) ? OX_READ_DIRECT : OX_READ_CACHED;
    g->data = ox_buf_new(g->want, &g->into);
    ox_seq_bind(q, &g->op, "read entries");
    ox_file_read_ranges(g->seg->file, &g->op, g->into, g->ranges, g->range_count, mode, &g->got);
    return OX_WAIT(q, read_data_got);
}

static void read_give(struct reading *g, size_t from, size_t len)
{
    struct ox_read *r = g->read;
    *OX_APPEND(r->entries, r->count, g->cap) = ox_buf_sub(g->data, from, len);
    g->sl->read_bytes += len;
    g->bytes += len;
    g->entry++;
    g->store->m_reads.value++;
}

// Checks one record of the stretch and gives it. False: damaged.
static bool read_check(struct reading *g, uint32_t index)
{
    struct ox_item item = g->items[index];
    struct ox_segment_record rec;
    size_t at = g->item_at[index], avail = OX_RECORD_HEADER_BYTES + (size_t)item.length;
    if (at + avail > g->got || ox_segment_record_decode(g->into + at, avail, g->store->salt, g->seg->number, &rec) != OX_OK)
        return false;
    bool named = rec.ledger == g->sl->id && rec.entry == g->entry && rec.length == item.length &&
                 (rec.type == OX_REC_ENTRY || rec.type == OX_REC_MOVED);
    if (named)
        read_give(g, at + OX_RECORD_HEADER_BYTES, rec.length);
    return named;
}

static ox_step read_data_got(struct ox_seq *q)
{
    struct reading *g = read_of(q);
    g->store->bulk_bytes -= g->admitted;
    read_admit(g->store);
    if (q->err != OX_OK)
        return read_end(g, q->err);
    for (uint32_t i = 0; i < g->item_count && read_wants_more(g); i++) {
        if (!read_check(g, i))
            return read_corrupt(g, "the record's checksum or its ledger and entry id are wrong", g->items[i].offset);
    }
    ox_buf_unref(&g->data);
    struct segment *seg = g->seg;
    g->seg = NULL;
    segment_unpin(g->store, seg);
    return OX_GOTO(q, read_plan);
}

static void read_done(struct ox_seq *q, enum ox_err err)
{
    struct reading *g = read_of(q);
    struct store *s = g->store;
    struct handle *h = g->handle;
    struct sledger *sl = g->sl;
    ox_buf_unref(&g->data);
    ox_free(g->block);
    if (g->seg)
        segment_unpin(s, g->seg);
    if (err != OX_OK)
        ox_read_fini(g->read);
    struct ox_op *op = &g->read->op;
    ox_free(g);
    ox_op_finish(op, err);
    sledger_unref(sl);
    if (h)
        handle_unpend(h);
    s->place.busy--;
    store_woken(s);
}
