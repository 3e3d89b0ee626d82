// salvage_plan.c - reads the metadata, the other compacted ledgers and the edges of each hole, and chooses the way.
#include <string.h>

#include "mledger/format/header.h"
#include "mledger/lifecycle/salvage_int.h"
#include "mledger/nodes/cursor_node.h"

static ox_step plan_open(struct ox_seq *s);
static ox_step plan_substitute(struct ox_seq *s);
static ox_step plan_edge(struct ox_seq *s);

static struct salvage *plan_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct salvage, seq);
}

bool salvage_goes_on(const struct salvage *v)
{
    return !v->factory->loop->dead && v->request->go_on(v->request->ctx);
}

bool salvage_note_failure(struct salvage *v, enum ox_err err)
{
    bool damaged = err == OX_E_NO_LEDGER || err == OX_E_NO_ENTRY || err == OX_E_CORRUPT || err == OX_E_CHECKSUM ||
                   err == OX_E_IDENTITY_MISMATCH;
    v->silent |= !damaged;
    return damaged || ox_ml_is_unreadable(err);
}

static ox_step plan_conclude(struct salvage *v, enum ox_salvage_way way)
{
    v->request->way = way;
    if (!v->applies)
        return OX_FINISH(&v->seq, OX_OK);
    if (way == OX_SALVAGE_NONE || way == OX_SALVAGE_LATER)
        return OX_FINISH(&v->seq, OX_E_CONFLICT);
    return v->loses && v->silent ? OX_FINISH(&v->seq, OX_E_LOCKED) : OX_GOTO(&v->seq, salvage_apply);
}

// ---- reading the damaged ledger

// One bad entry can fail a whole range, so a location has failed only when it refuses the first entry alone.
static ox_step plan_read_answered(struct ox_seq *s)
{
    struct salvage *v = plan_of(s);
    if (s->err == OX_OK) {
        v->source_failures = 0;
        return ox_seq_goto(s, v->after_read, "salvage_read", OX_STEP_NEXT);
    }
    if (v->read.last == v->read.first) {
        v->source_failures++;
        v->source = (v->source + 1) % v->source_count;
    }
    return salvage_read(v, v->read.first, v->read.first, v->after_read);
}

ox_step salvage_read(struct salvage *v, int64_t first, int64_t last, ox_step_fn then)
{
    if (!salvage_goes_on(v))
        return OX_FINISH(&v->seq, OX_E_CANCELED);
    if (v->source_failures == v->source_count)
        return OX_FINISH(&v->seq, OX_E_CONFLICT);
    ox_read_fini(&v->read);
    v->after_read = then;
    v->read = (struct ox_read){.first = first, .last = last, .bytes_max = SALVAGE_BYTES};
    ox_seq_bind(&v->seq, &v->read.op, "mledger.salvage.read");
    ox_ledger_read(v->sources[v->source], &v->read);
    return OX_WAIT(&v->seq, plan_read_answered);
}

static void plan_read_originals(struct salvage *v, struct salvage_hole *holes, size_t count)
{
    v->originals = (struct salvage_originals){.salvage = v, .holes = holes, .count = count};
    ox_seq_bind(&v->seq, &v->originals.op, "mledger.salvage.originals");
    salvage_originals_start(&v->originals);
}

// ---- a copy

static ox_step plan_count_losses(struct ox_seq *s)
{
    struct salvage *v = plan_of(s);
    struct ox_ml_salvage *request = v->request;
    v->target = v->originals.found;
    request->has_offsets = v->target.end >= 0;
    for (size_t i = 0; i < request->holes->count && ox_pos_cmp(v->holes[i].after, v->target.pos) < 0; i++) {
        struct ox_gap offsets = {0, v->holes[i].first_offset, OX_MIN(v->holes[i].end_offset, v->target.end) - 1};
        if (offsets.first <= offsets.last)
            ox_gaps_add(&request->offsets, offsets);
        v->loses |= !v->holes[i].is_filled;
    }
    return plan_conclude(v, OX_SALVAGE_COPY);
}

// Kafka's compaction stamps each entry with its last offset, except those that it has taken over from Pulsar's.
static ox_step plan_edge_read(struct ox_seq *s)
{
    struct salvage *v = plan_of(s);
    struct salvage_hole *hole = &v->holes[v->at / 2];
    bool precedes = v->at++ % 2 == 0;
    struct ox_buf entry;
    if (compaction_stored_parse(v->read.entries[0], precedes ? &hole->after : &hole->before, &entry) != OX_OK)
        return OX_FINISH(s, OX_E_CORRUPT);
    uint64_t last = 0;
    int64_t first = 0;
    bool stamped = v->request->count_offsets && ml_header_index(entry, &last);
    if (precedes)
        hole->first_offset = stamped ? (int64_t)(last + 1) : 0;
    else
        hole->end_offset = stamped ? (int64_t)(last + 1 - v->request->count_offsets(entry, &first)) : -1;
    return OX_GOTO(s, plan_edge);
}

// Reads the entry before and the entry after each hole.
static ox_step plan_edge(struct ox_seq *s)
{
    struct salvage *v = plan_of(s);
    const struct ox_gaps *holes = v->request->holes;
    for (; v->at < 2 * holes->count; v->at++) {
        int64_t entry = v->at % 2 == 0 ? holes->items[v->at / 2].first - 1 : holes->items[v->at / 2].last + 1;
        if (entry >= 0 && entry < v->entries)
            return salvage_read(v, entry, entry, plan_edge_read);
    }
    plan_read_originals(v, v->holes, holes->count);
    return OX_THEN(s, plan_count_losses);
}

static ox_step plan_copy(struct ox_seq *s)
{
    struct salvage *v = plan_of(s);
    const struct ox_gap *gaps = v->request->holes->items;
    size_t count = v->request->holes->count;
    v->substitute = NULL;
    if (count == 0 || v->damaged != ox_compacted_in_use(&v->listed, v->named))
        return plan_conclude(v, count == 0 ? OX_SALVAGE_NONE : OX_SALVAGE_LATER);
    if (v->source_count == 0 || v->horizon.pos.ledger < 0)
        return OX_FINISH(s, v->source_count == 0 ? OX_E_CONFLICT : OX_E_CORRUPT);
    v->holes = ox_calloc(count, sizeof *v->holes);
    for (size_t i = 0; i < count; i++)
        v->holes[i] = (struct salvage_hole){OX_POS_EARLIEST, OX_POS_LATEST, 0, v->horizon.end,
                                            .entries = (size_t)(gaps[i].last - gaps[i].first) + 1};
    return OX_GOTO(s, plan_edge);
}

// ---- a substitute

static ox_step plan_substitute_followed(struct ox_seq *s)
{
    struct salvage *v = plan_of(s);
    struct ox_horizon found = v->originals.found;
    bool whole = ox_pos_cmp(found.pos, v->since_substitute.after) <= 0 || (found.end >= 0 && found.end == v->target.end);
    return whole ? plan_conclude(v, OX_SALVAGE_SUBSTITUTE) : OX_GOTO(s, plan_substitute);
}

// A ledger that is older than the one in use has outdated values, unless the log still has everything after it. A newer
// one with a digest is the result of a run or a salvage that a crash has interrupted just before the cursor's write.
static ox_step plan_substitute_checked(struct ox_seq *s)
{
    struct salvage *v = plan_of(s);
    const struct ox_compacted *c = v->substitute, *used = ox_compacted_in_use(&v->listed, v->named);
    if (s->err != OX_OK)
        return salvage_note_failure(v, s->err) ? OX_GOTO(s, plan_substitute) : OX_FINISH(s, s->err);
    if (c->id != v->named && !ox_compacted_find_horizon(&v->custom, &v->target))
        return OX_GOTO(s, plan_substitute);
    if (c == used || (c > used && c->digest))
        return plan_conclude(v, OX_SALVAGE_SUBSTITUTE);
    if (c > used || v->damaged != used || v->source_count == 0 || v->horizon.pos.ledger < 0)
        return OX_GOTO(s, plan_substitute);
    struct ox_pos start = ox_compacted_input_start(&v->sources[0]->info.custom, c->id, v->target.pos);
    v->since_substitute = (struct salvage_hole){.after = start, .before = OX_POS_LATEST};
    plan_read_originals(v, &v->since_substitute, 1);
    return OX_THEN(s, plan_substitute_followed);
}

// Tries the other finished ledgers, newest first. An incomplete copy that is not in use yet is written again instead, so
// that its loss is listed.
static ox_step plan_substitute(struct ox_seq *s)
{
    struct salvage *v = plan_of(s);
    if (v->at == 0)
        return OX_GOTO(s, plan_copy);
    const struct ox_compacted *c = v->substitute = &v->listed.items[--v->at];
    bool is_repeated = c->incomplete && c > ox_compacted_in_use(&v->listed, v->named);
    if (c == v->damaged || c->open || is_repeated)
        return OX_GOTO(s, plan_substitute);
    ox_seq_bind(s, &v->step, "mledger.salvage.substitute");
    ox_ml_compacted_check_stored(v->factory, &v->step, v->request->log, c, &v->custom);
    return OX_WAIT(s, plan_substitute_checked);
}

// ---- the metadata

static ox_step plan_opened(struct ox_seq *s)
{
    struct salvage *v = plan_of(s);
    struct ox_horizon own;
    if (s->err != OX_OK)
        return ox_ml_is_unreadable(s->err) ? OX_GOTO(s, plan_open) : OX_FINISH(s, s->err);
    const struct ox_ledger_info *info = &v->open.ledger->info;
    v->sources[v->source_count++] = v->open.ledger;
    v->entries = v->damaged->entries > 0 ? v->damaged->entries : OX_MAX(v->entries, info->last_entry + 1);
    if (ox_compacted_find_horizon(&info->custom, &own))
        v->horizon = (struct ox_horizon){own.pos, OX_MAX(own.end, v->horizon.end)};
    return OX_GOTO(s, plan_open);
}

static ox_step plan_open(struct ox_seq *s)
{
    struct salvage *v = plan_of(s);
    bool is_needed = v->request->holes->count > 0 || v->listed.count > 1;
    if (v->at == v->locations.count || !is_needed) {
        v->at = v->listed.count;
        return OX_GOTO(s, plan_substitute);
    }
    const struct ox_copy *at = &v->locations.items[v->at++];
    struct ox_router *router = v->factory->router;
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv owner = {0};
    ox_ml_compacted_reader(v->factory, v->request->log, &owner);
    ox_seq_bind(s, &v->open.op, "mledger.salvage.open");
    ox_router_open(router, &v->open, ox_router_locate(router, at->place, v->damaged->id, at->physical),
                   OX_OPEN_READ_ONLY, &owner);
    return OX_WAIT(s, plan_opened);
}

// Stored by Pulsar: a ledger whose horizon only the cursor has. Stored by 0.2.0 and earlier: likewise its end offset.
static enum ox_err plan_take_cursor(struct salvage *v, struct ox_buf node)
{
    Mldata__ManagedCursorInfo *info = NULL;
    OX_CLEANUP(ox_arena_fini)
    struct ox_arena arena;
    ox_arena_init(&arena, CURSOR_ARENA_BYTES);
    if (ox_cursor_decode(&arena, node, &info, NULL) != OX_OK)
        return OX_E_CORRUPT;
    v->named = ml_compacted_id(info->properties, info->n_properties);
    if (v->named != v->request->ledger)
        return OX_OK;
    v->horizon.pos = (struct ox_pos){info->mark_delete_ledger_id, info->mark_delete_entry_id};
    for (size_t i = 0; i < info->n_properties; i++)
        if (strcmp(info->properties[i]->name, OX_COMPACTION_END) == 0)
            v->horizon.end = info->properties[i]->value;
    return OX_OK;
}

static ox_step plan_cursor_read(struct ox_seq *s)
{
    struct salvage *v = plan_of(s);
    enum ox_err err = s->err != OX_OK ? s->err : plan_take_cursor(v, v->get.value);
    ox_buf_unref(&v->get.value);
    if (err != OX_OK && err != OX_E_NOT_FOUND)
        return OX_FINISH(s, err);
    if (ox_compacted_is_unlisted(&v->listed, v->named))
        v->inherited = ox_compacted_list_add(&v->listed, ox_router_name(v->factory->router, 0), v->named);
    v->damaged = ox_compacted_list_find(&v->listed, v->request->ledger);
    if (!v->damaged || v->damaged->open)
        return OX_FINISH(s, OX_E_NOT_FOUND);
    ox_compacted_add_locations(v->damaged, &v->locations);
    return OX_GOTO(s, plan_open);
}

static ox_step plan_record_read(struct ox_seq *s)
{
    struct salvage *v = plan_of(s);
    enum ox_err err = ox_record_decode(v->record, v->get.value);
    ox_buf_unref(&v->get.value);
    if (err != OX_OK || ox_record_compacted(v->record, &v->listed) != OX_OK)
        return OX_FINISH(s, OX_E_CORRUPT);
    ox_seq_bind(s, &v->get.op, "mledger.salvage.cursor");
    ox_meta_get(v->factory->meta, &v->get, v->cursor_path);
    return OX_WAIT(s, plan_cursor_read);
}

static ox_step plan_begin(struct ox_seq *s)
{
    struct salvage *v = plan_of(s);
    ox_seq_bind(s, &v->get.op, "mledger.salvage.record");
    ox_meta_get(v->factory->meta, &v->get, v->path);
    return OX_THEN(s, plan_record_read);
}

static void plan_done(struct ox_seq *s)
{
    struct salvage *v = plan_of(s);
    OX_ASSERT(v->appending == 0);
    for (size_t i = 0; i < v->source_count; i++)
        ox_ledger_release(v->sources[i]);
    if (v->copy.place)
        ox_ledger_release(v->create.ledger);
    ox_read_fini(&v->read);
    ox_digest_fini(&v->digest);
    ox_compacted_fini(&v->copy);
    ox_compacted_list_fini(&v->listed);
    ox_copies_fini(&v->locations);
    ox_copies_fini(&v->dropped);
    ox_kv_fini(&v->custom);
    ox_record_free(v->record);
    for (size_t i = 0; v->holes && i < v->request->holes->count; i++) {
        while (v->holes[i].rebuilt_count > 0)
            ox_buf_unref(&v->holes[i].rebuilt[--v->holes[i].rebuilt_count]);
        ox_free(v->holes[i].rebuilt);
    }
    ox_free(v->holes);
    ox_free(v->cursor_path);
    ox_free(v->path);
    ox_free(v);
}

static void plan_start(struct ox_ml_factory *f, struct ox_ml_salvage *request, bool applies)
{
    struct salvage *v = ox_malloc(sizeof *v);
    v->factory = f;
    v->request = request;
    v->applies = applies;
    v->path = ox_asprintf("/managed-ledgers/%s", request->log);
    v->cursor_path = ml_child_path(v->path, ML_COMPACTION_CURSOR);
    v->record = ox_record_new();
    v->named = -1;
    v->horizon = (struct ox_horizon){OX_POS_EARLIEST, -1};
    v->cursor_ledger = OX_NOWHERE;
    ox_seq_start_op(&v->seq, f->loop, &request->op, "mledger.salvage", plan_begin, plan_done);
}

void ox_ml_salvage_plan(struct ox_ml_factory *f, struct ox_ml_salvage *request)
{
    plan_start(f, request, false);
}

void salvage_start(struct ox_ml_factory *f, struct ox_ml_salvage *request)
{
    plan_start(f, request, true);
}
