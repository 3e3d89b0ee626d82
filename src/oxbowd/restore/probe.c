// probe.c - asks the bookies themselves for each ledger. BookKeeper's metadata may come from a backup too, and then
// lists ledgers whose entries the bookies have deleted since.
#include "broker/format/compaction_entry.h"
#include "oxbowd/restore/restore_int.h"
#include "wire/records/entry.h"

#define PROBE_WORKERS 32u
#define PROBE_READ_BYTES (1u << 20)

// Reads a ledger's last entry, and what else the restore needs of it.
struct probe {
    struct ox_seq seq;
    struct ox_router *router;
    struct ox_location where;
    enum ox_open_mode mode;
    struct held *update; // or NULL
    struct ox_buf *ret;  // or NULL
    bool whole;          // all other entries are read too
    struct ox_ledger_open open;
    struct ox_read read;
};

static struct probe *probe_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct probe, seq);
}

static void probe_note_offsets(struct probe *p)
{
    struct ox_kentry e;
    ox_kentry_parse(p->read.entries[0], &e);
    if (e.is_batch && p->read.first == 0)
        p->update->first_offset = e.batch.base_offset;
    if (e.is_batch && p->read.first == p->update->entries - 1)
        p->update->end_offset = ox_kbatch_end(&e.batch);
}

// A compaction writes in the order of the log, and usually keeps the entry at its horizon.
static void probe_note_finished(struct probe *p)
{
    struct ox_pos last;
    struct ox_buf entry;
    if (compaction_stored_parse(p->read.entries[0], &last, &entry) == OX_OK)
        p->update->finished |= ox_pos_cmp(last, p->update->horizon) == 0;
}

// Only the last entry decides whether the ledger can be read.
static ox_step probe_first_read(struct ox_seq *s)
{
    struct probe *p = probe_of(s);
    if (s->err == OX_OK)
        probe_note_offsets(p);
    ox_read_fini(&p->read);
    return OX_FINISH(s, OX_OK);
}

// Reads the entries before the last one.
static ox_step probe_read_rest(struct ox_seq *s)
{
    struct probe *p = probe_of(s);
    int64_t next = p->read.first + (int64_t)p->read.count, last = p->update->entries - 2;
    ox_read_fini(&p->read);
    p->update->damaged = s->err != OX_OK;
    if (p->update->damaged || next > last)
        return OX_FINISH(s, OX_OK);
    p->read = (struct ox_read){.first = next, .last = last, .bytes_max = PROBE_READ_BYTES};
    ox_seq_bind(s, &p->read.op, "restore.probe.rest");
    ox_ledger_read(p->open.ledger, &p->read);
    return OX_WAIT(s, probe_read_rest);
}

static ox_step probe_read(struct ox_seq *s)
{
    struct probe *p = probe_of(s);
    bool has_offsets = s->err == OX_OK && p->update && p->update->kind == OX_ML_KIND_DATA;
    if (has_offsets)
        probe_note_offsets(p);
    if (s->err == OX_OK && p->update && p->update->kind == OX_ML_KIND_COMPACTED)
        probe_note_finished(p);
    if (s->err == OX_OK && p->ret)
        *p->ret = ox_buf_ref(p->read.entries[0]);
    ox_read_fini(&p->read);
    p->read = (struct ox_read){.bytes_max = 1};
    if (s->err == OX_OK && p->whole)
        return probe_read_rest(s);
    if (!has_offsets || p->update->entries == 1)
        return OX_FINISH(s, s->err);
    ox_seq_bind(s, &p->read.op, "restore.probe.first");
    ox_ledger_read(p->open.ledger, &p->read);
    return OX_WAIT(s, probe_first_read);
}

static ox_step probe_opened(struct ox_seq *s)
{
    struct probe *p = probe_of(s);
    const struct ox_ledger_info *info = &p->open.ledger->info;
    if (p->update) {
        p->update->closed = true;
        p->update->finished = !ox_place_has_bookies(p->open.ledger->place); // their auto-recovery closes ledgers too
        p->update->entries = info->last_entry + 1;
        p->update->bytes = info->length;
    }
    if (info->last_entry < 0)
        return OX_FINISH(s, p->ret ? OX_E_NO_ENTRY : OX_OK);
    p->read = (struct ox_read){.first = info->last_entry, .last = info->last_entry, .bytes_max = 1};
    ox_seq_bind(s, &p->read.op, "restore.probe.read");
    ox_ledger_read(p->open.ledger, &p->read);
    return OX_WAIT(s, probe_read);
}

// The inventory has checked the owner, and no broker is running.
static ox_step probe_open(struct ox_seq *s)
{
    struct probe *p = probe_of(s);
    ox_seq_bind(s, &p->open.op, "restore.probe.open");
    ox_router_open(p->router, &p->open, p->where, p->mode, NULL);
    return OX_THEN(s, probe_opened);
}

static void probe_free(struct ox_seq *s)
{
    struct probe *p = probe_of(s);
    if (p->open.ledger)
        ox_ledger_release(p->open.ledger);
    ox_free(p);
}

static struct probe *probe_start(struct restore *r, struct ox_op *op, const struct held *ledger)
{
    struct probe *p = ox_malloc(sizeof *p);
    *p = (struct probe){.router = r->factory->router, .where = ledger->where};
    p->mode = ledger->closed ? OX_OPEN_READ_ONLY : OX_OPEN_RECOVER;
    ox_seq_start_op(&p->seq, r->factory->loop, op, "restore.probe", probe_open, probe_free);
    return p;
}

void probe_last_entry(struct restore *r, struct ox_op *op, const struct held *ledger, struct ox_buf *ret)
{
    OX_ASSERT(ledger->closed);
    probe_start(r, op, ledger)->ret = ret;
}

// ---- all ledgers

struct probing {
    struct restore *restore;
    struct ox_op *op;
    struct ox_map_node *holder;
    size_t next; // in that holder
    size_t running;
    struct probing_worker {
        struct ox_op op;
        struct probing *all;
        struct held *ledger;
    } workers[PROBE_WORKERS];
};

// A compacted ledger that is not closed is unfinished, and must not come to look finished.
static bool probing_wants(const struct holder *h, const struct held *l)
{
    if (l->gone || h->schema)
        return !l->gone && l->closed;
    return l->ours && (l->closed || l->kind != OX_ML_KIND_COMPACTED);
}

// The restore keeps only one of a topic's compacted ledgers and their copies, so it has to know which of them are intact.
static bool probing_has_rival(const struct holder *h, const struct held *l)
{
    for (size_t i = 0; l->kind == OX_ML_KIND_COMPACTED && i < h->count; i++)
        if (h->ledgers[i].kind == OX_ML_KIND_COMPACTED && h->ledgers[i].closed && &h->ledgers[i] != l)
            return true;
    return false;
}

static bool probing_start_next(struct probing *g, struct probing_worker *w)
{
    for (; g->holder; g->holder = ox_map_next(g->holder), g->next = 0) {
        struct holder *h = CONTAINER_OF(g->holder, struct holder, by_path);
        while (g->next < h->count) {
            w->ledger = &h->ledgers[g->next++];
            if (!probing_wants(h, w->ledger))
                continue;
            struct probe *p = probe_start(g->restore, &w->op, w->ledger);
            p->update = w->ledger;
            p->whole = probing_has_rival(h, w->ledger);
            return true;
        }
    }
    return false;
}

static void probing_finish_if_idle(struct probing *g)
{
    if (g->running > 0)
        return;
    ox_op_finish(g->op, g->restore->factory->loop->dead ? OX_E_SHUTDOWN : OX_OK);
    ox_free(g);
}

// Silence or a damaged entry is no evidence that a ledger is gone.
static void probing_answered(struct ox_op *op)
{
    struct probing_worker *w = CONTAINER_OF(op, struct probing_worker, op);
    w->ledger->gone = op->err == OX_E_NO_LEDGER || op->err == OX_E_NO_ENTRY;
    w->ledger->unreadable |= op->err != OX_OK;
    w->all->running -= !probing_start_next(w->all, w);
    probing_finish_if_idle(w->all);
}

void probe_all(struct restore *r, struct ox_op *op)
{
    struct probing *g = ox_malloc(sizeof *g);
    ox_op_begin(op);
    *g = (struct probing){.restore = r, .op = op, .holder = ox_map_first(&r->holders)};
    for (struct probing_worker *w = g->workers; w < g->workers + PROBE_WORKERS; w++) {
        w->all = g;
        ox_op_init(&w->op, r->factory->loop, probing_answered, "restore.probe");
        g->running += probing_start_next(g, w);
    }
    probing_finish_if_idle(g);
}
