// probe.c - asks the storage itself for each ledger. BookKeeper's metadata may come from a backup too, and then lists
// ledgers whose entries the bookies have deleted since.
#include "broker/format/compaction_entry.h"
#include "io/fan.h"
#include "mledger/format/record.h"
#include "move/storage/loss/assessment.h"
#include "recovery/restore/restore_int.h"
#include "wire/records/entry.h"

#define PROBE_WORKERS 64u
#define PROBE_CLOCK_SKEW_MS 1000u // between the brokers of a cluster

struct probing {
    struct evidence *evidence;
    struct ox_storage *storage;
    struct ox_op *op;
    enum ox_open_mode mode; // for a ledger that is not closed
    struct ox_map_node *holder;
    size_t next; // in that holder
    struct ox_fan fan;
};

// The reads of one ledger.
struct probe {
    struct ox_seq seq;
    struct probing *all;
    const struct holder *holder;
    struct held *ledger;
    bool suspect; // it is to be read whole
    struct ox_ledger_open open;
    struct ox_read read;
    struct loss_exam exam;
};

static struct probe *probe_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct probe, seq);
}

// A broker sets the time of a record batch. That of a Pulsar message is its producer's, and that of a geo-replicated
// batch its source's, so neither shows when the entry was stored here.
static void probe_note_data(const struct probe *p, struct ox_buf entry)
{
    struct held *l = p->ledger;
    struct ox_kentry e;
    ox_kentry_parse(entry, &e);
    if (e.is_batch && p->read.first == 0)
        l->first_offset = e.batch.base_offset;
    if (!e.is_batch || p->read.first < l->entries - 1)
        return;
    uint64_t skew_ms = p->open.ledger->place->caps.multi_broker ? PROBE_CLOCK_SKEW_MS : 0;
    l->end_offset = ox_kbatch_end(&e.batch);
    if (e.view.broker_entry.origin.len == 0)
        l->may_be_new &= e.published_ms + skew_ms >= p->all->evidence->storages[l->where.place].generation_ms;
}

// A compaction writes in the order of the log, and usually keeps the entry at its horizon.
static void probe_note(const struct probe *p, struct ox_buf entry)
{
    struct held *l = p->ledger;
    struct ox_pos original;
    struct ox_buf rest;
    if (l->kind == OX_ML_KIND_DATA)
        probe_note_data(p, entry);
    else if (l->kind == OX_ML_KIND_CURSOR)
        l->last_entry = ox_buf_copy(entry.data, entry.len); // the entry may be a slice of a much larger read
    else if (l->kind == OX_ML_KIND_COMPACTED && compaction_stored_parse(entry, &original, &rest) == OX_OK)
        l->finished |= ox_pos_equal(original, l->horizon);
}

// True if the ledger is still open on bookies, so that its last entries may never have been confirmed.
static bool probe_is_unconfirmed(const struct probe *p)
{
    return p->open.ledger->info.state != OX_LEDGER_CLOSED && ox_place_has_bookies(p->open.ledger->place);
}

static ox_step probe_examined(struct ox_seq *s)
{
    struct probe *p = probe_of(s);
    struct held *l = p->ledger;
    l->holes = p->exam.holes;
    if (s->err != OX_OK || p->exam.refused || p->exam.proof.health == DATA_UNREACHABLE)
        l->state = HELD_SILENT;
    else
        l->state = p->exam.whole ? HELD_GONE : HELD_ANSWERS;
    return OX_FINISH(s, OX_OK);
}

static ox_step probe_examine(struct ox_seq *s)
{
    struct probe *p = probe_of(s);
    const struct held *l = p->ledger;
    const char *log = p->holder->schema ? p->holder->path : holder_log(p->holder);
    p->exam.proof =
        (struct data_proof){.st = p->all->storage, .log = log, .kind = l->kind, .where = l->where, .entries = l->entries};
    if (probe_is_unconfirmed(p))
        p->exam.proof.entries = 0;
    ox_seq_bind(s, &p->exam.op, "restore.probe.exam");
    loss_exam_start(&p->exam);
    return OX_WAIT(s, probe_examined);
}

static ox_step probe_answered(struct ox_seq *s);

static ox_step probe_read(struct probe *p, int64_t entry)
{
    p->read = (struct ox_read){.first = entry, .last = entry, .bytes_max = 1};
    ox_seq_bind(&p->seq, &p->read.op, "restore.probe.read");
    ox_ledger_read(p->open.ledger, &p->read);
    return OX_WAIT(&p->seq, probe_answered);
}

// Only the last position of a cursor counts.
static ox_step probe_answered(struct ox_seq *s)
{
    struct probe *p = probe_of(s);
    if (s->err == OX_OK)
        probe_note(p, p->read.entries[0]);
    ox_read_fini(&p->read);
    bool denied = s->err == OX_E_NO_LEDGER || s->err == OX_E_NO_ENTRY || s->err == OX_E_CORRUPT;
    if ((s->err != OX_OK && !denied) || p->ledger->kind == OX_ML_KIND_CURSOR)
        return OX_FINISH(s, s->err);
    p->suspect |= denied;
    if (p->read.first > 0)
        return probe_read(p, 0);
    return p->suspect ? OX_GOTO(s, probe_examine) : OX_FINISH(s, OX_OK);
}

static ox_step probe_opened(struct ox_seq *s)
{
    struct probe *p = probe_of(s);
    struct held *l = p->ledger;
    const struct ox_ledger_info *info = &p->open.ledger->info;
    l->state = HELD_ANSWERS;
    l->closed = true;
    l->finished = !ox_place_has_bookies(p->open.ledger->place); // their auto-recovery closes ledgers too
    l->entries = info->last_entry + 1;
    l->bytes = info->length;
    return l->entries > 0 ? probe_read(p, info->last_entry) : OX_FINISH(s, OX_OK);
}

// The inventory has checked the owner, and no broker is running. Only its rebuild closes a ledger in a bucket.
static ox_step probe_open(struct ox_seq *s)
{
    struct probe *p = probe_of(s);
    bool is_planned = p->all->evidence->storages[p->ledger->where.place].rebuild.found != NULL;
    enum ox_open_mode mode = p->ledger->closed || is_planned ? OX_OPEN_READ_ONLY : p->all->mode;
    ox_seq_bind(s, &p->open.op, "restore.probe.open");
    ox_router_open(p->all->evidence->factory->router, &p->open, p->ledger->where, mode, NULL);
    return OX_THEN(s, probe_opened);
}

static void probe_done(struct ox_seq *s, enum ox_err err)
{
    struct probe *p = probe_of(s);
    struct probing *g = p->all;
    if (err != OX_OK)
        p->ledger->state = err == OX_E_NO_LEDGER ? HELD_GONE : HELD_SILENT;
    p->ledger->has_bad_tail = err == OX_E_LEDGER_END_DAMAGED && g->mode == OX_OPEN_PEEK;
    if (p->open.ledger)
        ox_ledger_release(p->open.ledger);
    ox_free(p);
    ox_fan_done(&g->fan, OX_OK);
}

// ---- all ledgers

// A compacted ledger that is not closed is unfinished, and must not come to look finished.
static bool probing_wants(const struct held *l)
{
    if (l->state == HELD_GONE || l->is_believed)
        return false;
    return l->kind == OX_ML_KIND_SCHEMA ? l->closed : l->ours && (l->closed || l->kind != OX_ML_KIND_COMPACTED);
}

// A topic keeps only one of its compacted ledgers, so the plan has to know which of them are intact.
static bool probing_has_rival(const struct holder *h, const struct held *l)
{
    for (size_t i = 0; l->kind == OX_ML_KIND_COMPACTED && i < h->count; i++)
        if (h->ledgers[i].kind == OX_ML_KIND_COMPACTED && h->ledgers[i].closed && &h->ledgers[i] != l)
            return true;
    return false;
}

// If a bucket lacks entries of a ledger, its other locations are read whole too, because one of them may replace it.
static bool probing_has_damage(const struct probing *g, const struct holder *h, int64_t id)
{
    for (size_t i = holder_seek(h, id); i < h->count && h->ledgers[i].where.id == id; i++) {
        struct ox_location where = h->ledgers[i].where;
        if (ox_ranges_has(&g->evidence->storages[where.place].rebuild.damaged, where.physical))
            return true;
    }
    return false;
}

static void probing_start(struct probing *g, const struct holder *h, struct held *l)
{
    struct probe *p = ox_malloc(sizeof *p);
    *p = (struct probe){.all = g, .holder = h, .ledger = l};
    p->suspect = probing_has_rival(h, l) || probing_has_damage(g, h, l->where.id);
    ox_seq_start(&p->seq, g->op->loop, "restore.probe", probe_open, probe_done);
}

static bool held_is_sealed_primary(const struct evidence *e, const struct held *l, struct ox_record_ledger recorded)
{
    uint32_t place = 0;
    if (recorded.place && ox_router_find(e->factory->router, recorded.place, &place) != OX_OK)
        return false;
    return recorded.entries > 0 && place == l->where.place && recorded.physical == l->where.physical;
}

// The newest recorded ledger with entries is always read, because the offsets of a newer one must follow its own.
static void holder_find_believed(const struct evidence *e, struct holder *h)
{
    const struct ox_buf *stored = h->schema ? NULL : nodes_find(&h->stored, NULL);
    struct ox_record *record = ox_record_new();
    size_t count = stored && ox_record_decode(record, *stored) == OX_OK ? ox_record_count(record) : 0;
    bool has_successor = false;
    while (count > 0) {
        struct ox_record_ledger recorded = ox_record_get(record, --count);
        bool is_old = has_successor;
        for (size_t i = holder_seek(h, recorded.id); i < h->count && h->ledgers[i].where.id == recorded.id; i++) {
            struct held *l = &h->ledgers[i];
            const struct ox_rebuild *rebuild = &e->storages[l->where.place].rebuild;
            l->is_believed = is_old && held_is_sealed_primary(e, l, recorded) &&
                             ox_ranges_has(&rebuild->believed, l->where.physical) &&
                             !ox_ranges_has(&rebuild->damaged, l->where.physical);
            has_successor |= l->entries > 0;
        }
    }
    ox_record_free(record);
}

static void probing_next(struct ox_fan *fan, size_t item)
{
    (void)item;
    struct probing *g = CONTAINER_OF(fan, struct probing, fan);
    for (; g->next == CONTAINER_OF(g->holder, struct holder, by_path)->count; g->next = 0)
        g->holder = ox_map_next(g->holder);
    struct holder *h = CONTAINER_OF(g->holder, struct holder, by_path);
    if (g->next == 0)
        holder_find_believed(g->evidence, h);
    struct held *l = &h->ledgers[g->next++];
    if (probing_wants(l))
        probing_start(g, h, l);
    else
        ox_fan_done(fan, OX_OK);
}

static void probing_done(struct ox_op *op)
{
    struct probing *g = CONTAINER_OF(op, struct probing, fan.op);
    ox_op_finish(g->op, op->loop->dead ? OX_E_SHUTDOWN : OX_OK);
    ox_free(g);
}

void probe_all(struct evidence *e, struct ox_storage *st, struct ox_op *op, enum ox_open_mode mode)
{
    struct probing *g = ox_malloc(sizeof *g);
    size_t count = 0;
    OX_MAP_EACH_OF(&e->holders, const struct holder, by_path, h)
        count += h->count;
    ox_op_begin(op);
    *g = (struct probing){.evidence = e, .storage = st, .op = op, .mode = mode, .holder = ox_map_first(&e->holders)};
    ox_op_init(&g->fan.op, op->loop, probing_done, "restore.probes");
    ox_fan_start(&g->fan, count, PROBE_WORKERS, OX_FAN_GO_ON, probing_next);
}
