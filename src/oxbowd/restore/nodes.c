// nodes.c - compares the node of each topic and schema with its ledgers, and stores the repaired nodes.
#include <inttypes.h>
#include <string.h>

#include "broker/compaction/cleaner.h"
#include "mledger/nodes/cursor_node.h"
#include "oxbowd/restore/restore_int.h"

#define NODES_NEWER_MAX 64u // logs that a check remembers

struct nodes {
    struct ox_seq seq;
    struct restore *restore;
    struct ox_op step;
    struct ox_map_node *next;

    struct holder *holder; // being compared
    bool exists;           // it has a node
    struct ox_buf stored;  // its node's value
    struct ox_record *record;
    struct record_outcome outcome;
    size_t cursor_at;          // counts down through its ledgers
    struct ox_kv cursors_done; // encoded names
    struct ox_buf entry;       // the last one of a cursor ledger
    struct ox_meta_get get;
    struct ox_meta_put put;
};

static ox_step nodes_next(struct ox_seq *s);
static ox_step cursor_next(struct ox_seq *s);
static ox_step compaction_begin(struct ox_seq *s);
static ox_step hold_begin(struct ox_seq *s);
static ox_step record_write(struct ox_seq *s);

static struct nodes *nodes_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct nodes, seq);
}

// Reads the holder's node, or with `cursor` that of a cursor.
static ox_step nodes_get(struct nodes *n, const char *cursor, ox_step_fn then)
{
    ox_buf_unref(&n->get.value);
    ox_seq_bind(&n->seq, &n->get.op, "restore.get");
    ox_meta_getf(n->restore->factory->meta, &n->get, "%s%s%s", n->holder->path, cursor ? "/" : "", cursor ? cursor : "");
    return ox_seq_goto(&n->seq, then, "restore.get", OX_STEP_WAIT);
}

// No broker is running, so no version needs to be checked.
static ox_step nodes_put(struct nodes *n, const char *cursor, struct ox_buf give_value, ox_step_fn then)
{
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf("%s%s%s", n->holder->path, cursor ? "/" : "", cursor ? cursor : "");
    ox_seq_bind(&n->seq, &n->put.op, "restore.put");
    ox_meta_put(n->restore->factory->meta, &n->put, path, give_value, OX_META_ANY, 0);
    ox_buf_unref(&give_value);
    return ox_seq_goto(&n->seq, then, "restore.put", OX_STEP_WAIT);
}

// A cursor's node with a position and no ledger; the caller owns one reference.
static struct ox_buf cursor_node_new(struct ox_pos mark_delete, Mldata__LongProperty **properties, size_t count)
{
    Mldata__ManagedCursorInfo info = MLDATA__MANAGED_CURSOR_INFO__INIT;
    info.cursors_ledger_id = -1;
    info.has_mark_delete_ledger_id = info.has_mark_delete_entry_id = 1;
    info.mark_delete_ledger_id = mark_delete.ledger;
    info.mark_delete_entry_id = mark_delete.entry;
    info.properties = properties;
    info.n_properties = count;
    return ox_cursor_encode(&info, OX_RECORD_PLAIN);
}

// ---- cursors: each goes on from its newest ledger

static ox_step cursor_write(struct ox_seq *s)
{
    struct nodes *n = nodes_of(s);
    const struct held *l = &n->holder->ledgers[n->cursor_at];
    struct ox_location known = OX_NOWHERE;
    struct ox_buf value = ox_buf_empty();
    if (s->err == OX_E_NOT_FOUND)
        n->get.value = cursor_node_new(OX_POS_EARLIEST, NULL, 0);
    else if (s->err != OX_OK)
        return OX_FINISH(s, s->err);
    s->err = OX_OK;
    if (cursor_node_find(n->restore->factory, n->get.value, &known) != OX_OK || known.id >= l->where.id ||
        cursor_node_move(n->restore->factory, n->get.value, n->entry, l->where, &value) != OX_OK)
        return OX_GOTO(s, cursor_next);
    return nodes_put(n, l->cursor, value, cursor_next);
}

// True if a position of the compaction's cursor names the compacted ledger that was chosen.
static bool cursor_entry_names_compacted(const struct nodes *n)
{
    struct ox_arena arena;
    Mldata__PositionInfo *p = NULL;
    ox_arena_init(&arena, CURSOR_ARENA_BYTES);
    int64_t id = ox_position_decode(&arena, n->entry, &p) == OX_OK ? ml_compacted_id(p->properties, p->n_properties) : -1;
    ox_arena_fini(&arena);
    return id >= 0 && id == n->outcome.compacted_id;
}

// Without a readable newer position, the subscription gets some messages again.
static ox_step cursor_entry_read(struct ox_seq *s)
{
    struct nodes *n = nodes_of(s);
    const char *name = n->holder->ledgers[n->cursor_at].cursor;
    bool compaction = strcmp(name, ML_COMPACTION_CURSOR) == 0;
    if (s->err != OX_OK || (compaction && !cursor_entry_names_compacted(n))) {
        s->err = OX_OK;
        return OX_GOTO(s, cursor_next);
    }
    if (compaction)
        n->outcome.compacted = NULL;
    ox_kv_set(&n->cursors_done, name, "");
    return nodes_get(n, name, cursor_write);
}

// The newest ledger that the metadata knew before the restore, or -1.
static int64_t stored_newest_id(const struct nodes *n)
{
    struct ox_record *stored = ox_record_new();
    size_t count = n->exists && ox_record_decode(stored, n->stored) == OX_OK ? ox_record_count(stored) : 0;
    int64_t id = count > 0 ? ox_record_get(stored, count - 1).id : -1;
    ox_record_free(stored);
    return id;
}

// A cursor ledger from before the metadata holds nothing newer. A restored bookie cluster brings deleted ones back.
static ox_step cursor_next(struct ox_seq *s)
{
    struct nodes *n = nodes_of(s);
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err);
    int64_t known_id = stored_newest_id(n);
    while (n->cursor_at > 0) {
        const struct held *l = &n->holder->ledgers[--n->cursor_at];
        if (l->kind != OX_ML_KIND_CURSOR || !l->ours || !l->closed || l->gone || l->has_intent ||
            l->where.id < known_id || ox_kv_find(&n->cursors_done, l->cursor))
            continue;
        ox_buf_unref(&n->entry);
        ox_seq_bind(s, &n->step, "restore.cursor");
        probe_last_entry(n->restore, &n->step, l, &n->entry);
        return OX_WAIT(s, cursor_entry_read);
    }
    return OX_GOTO(s, compaction_begin);
}

// ---- the compaction's cursor, if its newest position was in a node

// Without an end offset, the partition derives it from the ledger's entries.
static ox_step compaction_write(struct nodes *n, const struct held *l)
{
    char keys[][32] = {"CompactedTopicLedger", OX_COMPACTION_REPAIRED, OX_COMPACTION_END};
    int64_t values[] = {n->outcome.compacted_id, 1, l->kafka_end};
    Mldata__LongProperty all[OX_COUNT(keys)], *properties[OX_COUNT(keys)];
    for (size_t i = 0; i < OX_COUNT(keys); i++) {
        all[i] = (Mldata__LongProperty)MLDATA__LONG_PROPERTY__INIT;
        all[i].name = keys[i];
        all[i].value = values[i];
        properties[i] = &all[i];
    }
    size_t count = OX_COUNT(keys) - (l->kafka_end < 0);
    return nodes_put(n, ML_COMPACTION_CURSOR, cursor_node_new(l->horizon, properties, count), hold_begin);
}

static ox_step compaction_begin(struct ox_seq *s)
{
    struct nodes *n = nodes_of(s);
    if (n->outcome.compacted_lost) // the cursor would bring the reference back
        return nodes_put(n, ML_COMPACTION_CURSOR, cursor_node_new(OX_POS_EARLIEST, NULL, 0), hold_begin);
    return n->outcome.compacted ? compaction_write(n, n->outcome.compacted) : OX_GOTO(s, hold_begin);
}

// ---- the record

// The broker's own topics trim themselves.
static bool nodes_needs_hold(const struct nodes *n)
{
    return n->outcome.extended && !holder_is_internal(n->holder);
}

static ox_step hold_begin(struct ox_seq *s)
{
    struct nodes *n = nodes_of(s);
    if (s->err != OX_OK || !nodes_needs_hold(n))
        return OX_GOTO(s, record_write);
    struct ox_pos before = {ox_record_get(n->record, 0).id, -1};
    return nodes_put(n, RESTORE_SUBSCRIPTION, cursor_node_new(before, NULL, 0), record_write);
}

static ox_step record_write(struct ox_seq *s)
{
    struct nodes *n = nodes_of(s);
    const struct ox_ml_factory *f = n->restore->factory;
    if (s->err != OX_OK)
        return OX_FINISH(s, s->err);
    struct ox_buf value =
        ox_record_encode(n->record, f->settings.guarded_records, ox_router_name(f->router, f->pulsar_place));
    if (!n->exists || !ox_buf_equal(value, n->stored))
        return nodes_put(n, NULL, value, nodes_next);
    ox_buf_unref(&value);
    return OX_GOTO(s, nodes_next);
}

static void record_look_for_newer(struct nodes *n)
{
    struct restore *r = n->restore;
    size_t count = ox_record_count(n->record);
    for (size_t i = 0; count > 0 && i < n->holder->count && r->newer.count < NODES_NEWER_MAX; i++) {
        const struct held *l = &n->holder->ledgers[i];
        if (l->kind != OX_ML_KIND_DATA || !l->ours || l->copy || l->has_intent ||
            !ox_router_place(r->factory->router, l->where.place)->caps.multi_broker ||
            l->where.id <= ox_record_get(n->record, count - 1).id)
            continue;
        OX_CLEANUP(ox_free_ptr)
        char *id = ox_asprintf("%" PRId64, l->where.id);
        ox_kv_set(&r->newer, holder_log(n->holder), id);
        return;
    }
}

static ox_step record_compare(struct nodes *n, bool exists)
{
    struct restore *r = n->restore;
    enum ox_err err = ox_record_decode(n->record, n->stored);
    if (err == OX_OK && r->checking)
        record_look_for_newer(n);
    if (r->checking || (!exists && !holder_is_alive(n->holder)) || (err == OX_OK && ox_record_is_offloaded(n->record)))
        return OX_GOTO(&n->seq, nodes_next);
    if (err != OX_OK || record_reconcile(r, n->holder, n->record, &n->outcome) != OX_OK) {
        losses_add(&r->losses, (struct loss){.kind = LOSS_RECORD_UNDECODABLE, .holder = n->holder});
        return OX_GOTO(&n->seq, nodes_next);
    }
    n->holder->created = !exists && nodes_needs_hold(n);
    r->adopted += n->outcome.adopted;
    r->extended += nodes_needs_hold(n);
    n->cursor_at = n->holder->count;
    ox_kv_fini(&n->cursors_done);
    if (!r->writing || exists)
        return r->writing ? OX_GOTO(&n->seq, cursor_next) : OX_GOTO(&n->seq, nodes_next);
    ox_seq_bind(&n->seq, &n->step, "restore.partitions");
    partitions_include(r, &n->step, n->holder);
    return OX_WAIT(&n->seq, cursor_next);
}

static ox_step nodes_read(struct ox_seq *s)
{
    struct nodes *n = nodes_of(s);
    bool exists = n->exists = s->err == OX_OK;
    if (!exists && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    s->err = OX_OK;
    ox_buf_unref(&n->stored);
    n->stored = exists ? ox_buf_ref(n->get.value) : ox_buf_empty();
    if (!n->holder->schema)
        return record_compare(n, exists);
    struct ox_buf value;
    if (!n->restore->checking && locator_reconcile(n->restore, n->holder, n->stored, &value))
        return nodes_put(n, NULL, value, nodes_next);
    return OX_GOTO(s, nodes_next);
}

static ox_step nodes_next(struct ox_seq *s)
{
    struct nodes *n = nodes_of(s);
    while (n->next && !ox_meta_path_valid(CONTAINER_OF(n->next, struct holder, by_path)->path))
        n->next = ox_map_next(n->next);
    if (s->err != OX_OK || !n->next)
        return OX_FINISH(s, s->err);
    n->holder = CONTAINER_OF(n->next, struct holder, by_path);
    n->next = ox_map_next(n->next);
    return nodes_get(n, NULL, nodes_read);
}

static void nodes_done(struct ox_seq *s)
{
    struct nodes *n = nodes_of(s);
    if (s->err != OX_OK)
        ox_str_addf(n->restore->trouble, "cannot compare %s with its ledgers: %s; try again", n->holder->path,
                    ox_err_text(s->err));
    ox_record_free(n->record);
    ox_kv_fini(&n->cursors_done);
    ox_buf_unref(&n->stored);
    ox_buf_unref(&n->entry);
    ox_buf_unref(&n->get.value);
    ox_free(n);
}

void nodes_compare(struct restore *r, struct ox_op *op)
{
    struct nodes *n = ox_malloc(sizeof *n);
    *n = (struct nodes){.restore = r, .next = ox_map_first(&r->holders), .record = ox_record_new()};
    losses_fini(&r->losses);
    ox_kv_fini(&r->newer);
    r->adopted = r->extended = 0;
    ox_seq_start_op(&n->seq, r->factory->loop, op, "restore.nodes", nodes_next, nodes_done);
}
