// compaction_repair.c - opens the compacted ledgers on record, newest first, until one is complete.
#include "broker/compaction/compaction_repair.h"

#include "base/mem.h"
#include "broker/compaction/compaction_int.h"

struct repair {
    struct ox_seq seq;
    struct ox_topic *topic;
    struct ox_cursor *cursor;
    int64_t named;                    // the ledger that the cursor names, or -1
    struct ox_compacted_list listed;  // the ledgers on record
    const struct ox_compacted *tried; // the one being opened, or NULL
    size_t copies_left;               // how many of its retained copies have not been opened
    struct ox_location where;         // its location that is being opened
    struct ox_ledger_open open;
    struct ox_cursor_ack ack;
};

static ox_step repair_open(struct ox_seq *s);

static struct repair *repair_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct repair, seq);
}

// The cursor's other properties describe the ledger that it names, so they go if that is another one.
static ox_step repair_store(struct repair *r, struct ox_pos horizon, const char *end)
{
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv properties = {0};
    OX_CLEANUP(ox_free_ptr)
    char *number = ox_asprintf("%lld", (long long)r->where.id);
    if (r->where.id == r->named)
        ox_kv_copy(&properties, &r->cursor->position_properties);
    else
        ox_kv_set(&properties, OX_COMPACTION_REPAIRED, "1");
    if (end)
        ox_kv_set(&properties, OX_COMPACTION_END, end);
    ox_kv_set(&properties, COMPACTION_PROPERTY, number);
    ox_warn(r->topic->shard->log, "compaction.repaired", "topic=%s named=%lld ledger=%s horizon=" OX_POS_FMT,
            r->topic->name.full, (long long)r->named, number, OX_POS_ARG(horizon));
    ox_seq_bind(&r->seq, &r->ack.op, "compaction.repair.store");
    ox_cursor_mark_delete_with(r->cursor, &r->ack, horizon, &properties);
    return OX_WAIT(&r->seq, ox_seq_end);
}

static ox_step repair_opened(struct ox_seq *s);

static ox_step repair_open_at(struct repair *r, const char *place, int64_t physical)
{
    r->where = ox_router_locate(r->topic->shard->router, place, r->tried->id, physical);
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv owner = {0};
    compacted_owner(r->topic, &owner);
    ox_seq_bind(&r->seq, &r->open.op, "compaction.repair.open");
    ox_router_open(r->topic->shard->router, &r->open, r->where, OX_OPEN_READ_ONLY, &owner);
    return OX_WAIT(&r->seq, repair_opened);
}

// The ledger that the cursor names is kept in any case. One that is missing may have been replaced by Pulsar.
static ox_step repair_not_opened(struct ox_seq *s)
{
    struct repair *r = repair_of(s);
    bool replaced = s->err == OX_E_NO_LEDGER && r->where.id != r->named && r->named >= 0;
    ox_log_line(r->topic->shard->log, replaced ? OX_LOG_INFO : OX_LOG_WARN, "compaction.repair.unreadable",
                "topic=%s ledger=%lld error=%s", r->topic->name.full, (long long)r->where.id, ox_err_name(s->err));
    if (r->copies_left > 0) {
        const struct ox_copy *copy = &r->tried->copies.items[--r->copies_left];
        return repair_open_at(r, copy->place, copy->physical);
    }
    if (r->where.id == r->named)
        return OX_FINISH(s, OX_OK);
    if (s->err == OX_E_NO_LEDGER)
        return OX_GOTO(s, repair_open);
    ox_topic_load_explain(r->topic, "the cursor __compaction has lost its position, and the compacted ledger that "
                                    "would restore it cannot be opened: make its storage available");
    return OX_FINISH(s, s->err);
}

static ox_step repair_opened(struct ox_seq *s)
{
    struct repair *r = repair_of(s);
    struct ox_horizon horizon;
    if (s->err)
        return OX_GOTO(s, repair_not_opened);
    bool complete = r->open.ledger->info.state == OX_LEDGER_CLOSED; // a run closes it only after the last entry
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv custom = {0};
    ox_kv_copy(&custom, &r->open.ledger->info.custom);
    ox_ledger_release(r->open.ledger);
    if (!complete || !ox_compacted_find_horizon(&custom, &horizon) || ox_pos_cmp(horizon.pos, r->cursor->mark_delete) < 0)
        return OX_GOTO(s, repair_open);
    return repair_store(r, horizon.pos, ox_kv_find(&custom, OX_COMPACTION_END));
}

static ox_step repair_open(struct ox_seq *s)
{
    struct repair *r = repair_of(s);
    struct ox_compacted_list older = {r->listed.items, r->tried ? (size_t)(r->tried - r->listed.items) : r->listed.count};
    r->tried = ox_compacted_in_use(&older, -1);
    if (!r->tried)
        return OX_FINISH(s, OX_OK);
    r->copies_left = r->tried->copies.count;
    return repair_open_at(r, r->tried->place, r->tried->physical);
}

// The record drops a ledger, and the log trims past the cursor, only after the cursor has stored a later position.
static bool repair_is_needed(const struct repair *r)
{
    const struct ox_compacted *used = ox_compacted_in_use(&r->listed, r->named);
    bool is_used = used && used->id == r->named;
    bool trimmed = r->cursor->mark_delete.ledger < ox_ml_first(r->topic->ml).ledger;
    return r->listed.count > 0 && (r->cursor->fell_back || (r->named >= 0 ? !is_used : trimmed));
}

static void repair_free(struct repair *r)
{
    ox_compacted_list_fini(&r->listed);
    ox_free(r);
}

static void repair_done(struct ox_seq *s)
{
    repair_free(repair_of(s));
}

static void repair_load(struct ox_topic *t, struct ox_op *op)
{
    struct ox_cursor *cursor = t->ml ? ox_cursor_find(t->ml, COMPACTION_CURSOR) : NULL;
    if (!cursor)
        return;
    struct repair *r = ox_malloc(sizeof *r);
    *r = (struct repair){.topic = t, .cursor = cursor, .named = ox_ml_compacted_named(t->ml)};
    if (ox_ml_compacted_list(t->ml, &r->listed) != OX_OK || !repair_is_needed(r)) {
        repair_free(r);
        return;
    }
    ox_seq_start_op(&r->seq, t->shard->loop, op, "compaction.repair", repair_open, repair_done);
}

const struct ox_topic_hooks compaction_repair_hooks = {.rank = OX_RANK_COMPACTION_REPAIR, .load = repair_load};
