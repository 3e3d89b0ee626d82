// cursor_record.c - a cursor's state to and from Pulsar's records: the node and the entries of cursor ledgers.
#include <stdlib.h>
#include <string.h>

#include "base/encoding/decimal.h"
#include "base/encoding/varint.h"
#include "base/limits.h"
#include "mledger/cursor/cursor_impl.h"
#include "mledger/nodes/named.h"
#include "wire/mldata.h"

size_t cursor_longs_bytes_max(const struct ox_cursor *c)
{
    size_t bytes = 0;
    for (size_t i = 0; i < c->position_properties.count; i++)
        bytes += strlen(c->position_properties.pairs[i].key) + 2 * OX_VARINT_BYTES_MAX;
    return bytes;
}

bool cursor_fits_node(const struct ox_cursor *c)
{
    size_t count = c->range_count + ox_batch_acks_count(&c->batches);
    return count <= c->ml->factory->settings.ranges_in_node_max &&
           count * CURSOR_RANGE_BYTES_MAX + cursor_parts_bytes_max(c) + cursor_longs_bytes_max(c) <= OX_CURSOR_NODE_BYTES_MAX;
}

static Mldata__LongProperty **cursor_longs(const struct ox_kv *longs, struct ox_arena *arena, size_t *ret_count)
{
    Mldata__LongProperty **list = ox_arena_alloc(arena, (longs->count + 1) * sizeof *list);
    Mldata__LongProperty *items = ox_arena_alloc(arena, (longs->count + 1) * sizeof *items);
    for (size_t i = 0; i < longs->count; i++) {
        list[i] = &items[i];
        mldata__long_property__init(list[i]);
        list[i]->name = longs->pairs[i].key;
        list[i]->value = strtoll(longs->pairs[i].value, NULL, 10);
    }
    *ret_count = longs->count;
    return list;
}

struct ox_buf cursor_pack_position(const struct ox_cursor *c, struct ox_pos mark_delete, bool *ret_is_whole)
{
    struct ox_arena arena;
    ox_arena_init(&arena, CURSOR_ARENA_BYTES);
    Mldata__PositionInfo info = MLDATA__POSITION_INFO__INIT;
    info.ledger_id = mark_delete.ledger;
    info.entry_id = mark_delete.entry;
    info.properties = cursor_longs(&c->position_properties, &arena, &info.n_properties);
    info.batched_entry_deletion_index_info = cursor_pack_parts(c, &arena, SIZE_MAX, &info.n_batched_entry_deletion_index_info);
    bool is_whole = cursor_pack_holes(c, &arena, &info);
    if (ret_is_whole)
        *ret_is_whole = is_whole;
    struct ox_buf bytes = ox_position_encode(&info);
    ox_arena_fini(&arena);
    return bytes;
}

// User properties as they are now, internal ones as they were found, and where the cursor ledger is.
static void cursor_pack_properties(const struct ox_cursor *c, Mldata__ManagedCursorInfo *info, struct ox_arena *arena,
                                   struct ox_location where)
{
    size_t old_count = info->n_cursor_properties;
    Mldata__StringProperty **old = info->cursor_properties;
    info->n_cursor_properties = 0;
    info->cursor_properties = ox_arena_alloc(arena, (old_count + c->properties.count + 1) * sizeof *old);
    for (size_t i = 0; i < c->properties.count; i++)
        info->cursor_properties[info->n_cursor_properties++] =
            cursor_node_property(arena, c->properties.pairs[i].key, c->properties.pairs[i].value);
    for (size_t i = 0; i < old_count; i++)
        if (cursor_key_is_internal(old[i]->name))
            info->cursor_properties[info->n_cursor_properties++] = old[i];
    cursor_node_locate(c->ml->factory, info, arena, where);
}

static void cursor_put_position(const struct ox_cursor *c, Mldata__ManagedCursorInfo *info, struct ox_arena *arena)
{
    info->cursors_ledger_id = -1;
    info->individual_deleted_messages =
        cursor_ranges(c, arena, c->ml->factory->settings.ranges_in_node_max, &info->n_individual_deleted_messages);
    info->properties = cursor_longs(&c->position_properties, arena, &info->n_properties);
    size_t room = c->ml->factory->settings.ranges_in_node_max - info->n_individual_deleted_messages;
    info->batched_entry_deletion_index_info = cursor_pack_parts(c, arena, room, &info->n_batched_entry_deletion_index_info);
}

static void cursor_put_mark(Mldata__ManagedCursorInfo *info, struct ox_pos mark_delete)
{
    info->has_mark_delete_ledger_id = info->has_mark_delete_entry_id = 1;
    info->mark_delete_ledger_id = mark_delete.ledger;
    info->mark_delete_entry_id = mark_delete.entry;
}

// After a seek, an earlier position of the cursor can be ahead of the current one.
static struct ox_pos cursor_not_ahead(const struct ox_cursor *c, struct ox_pos earlier)
{
    return ox_pos_cmp(earlier, c->mark_delete) < 0 ? earlier : c->mark_delete;
}

// Properties hold only for their own position. If they are too large for the node, its earlier fallback stays.
static void cursor_put_ledger(const struct ox_cursor *c, Mldata__ManagedCursorInfo *info, struct ox_arena *arena,
                              int64_t ledger, struct ox_pos snapshot)
{
    const struct cursor_impl *impl = cursor_impl(c);
    Mldata__PositionInfo *record = NULL;
    info->cursors_ledger_id = ledger;
    info->n_individual_deleted_messages = 0;
    info->n_batched_entry_deletion_index_info = 0;
    if (cursor_longs_bytes_max(c) > OX_CURSOR_NODE_BYTES_MAX)
        return;
    bool has_properties = c->position_properties.count && ox_position_decode(arena, impl->record, &record) == OX_OK;
    info->properties = has_properties ? record->properties : NULL;
    info->n_properties = has_properties ? record->n_properties : 0;
    cursor_put_mark(info, has_properties ? impl->record_pos : cursor_not_ahead(c, snapshot));
}

struct ox_pos cursor_first_position(const struct ox_cursor *c)
{
    return c->position_properties.count ? c->mark_delete : cursor_not_ahead(c, cursor_impl(c)->stored_pos);
}

struct ox_buf cursor_pack_node(const struct ox_cursor *c, bool with_position, struct ox_location where, struct ox_pos snapshot)
{
    const struct cursor_impl *impl = cursor_impl(c);
    struct ox_arena arena;
    ox_arena_init(&arena, CURSOR_ARENA_BYTES);
    Mldata__ManagedCursorInfo fresh = MLDATA__MANAGED_CURSOR_INFO__INIT, *info = &fresh;
    // The value is made from the one that is there, so that fields which we do not know stay.
    if (impl->node_value.len > 0)
        OX_ASSERT(ox_cursor_decode(&arena, impl->node_value, &info, NULL) == OX_OK);
    if (with_position) {
        where.id = where.physical = -1;
        cursor_put_position(c, info, &arena);
        cursor_put_mark(info, snapshot);
    } else {
        cursor_put_ledger(c, info, &arena, where.id, snapshot);
    }
    info->has_last_active = 1;
    info->last_active = (int64_t)c->last_active_ms;
    cursor_pack_properties(c, info, &arena, where);
    struct ox_buf bytes = cursor_node_encode(c->ml->factory, info, where);
    ox_arena_fini(&arena);
    return bytes;
}

// Acknowledged entries first..last, as far as their ledger is one of the log's, or the compacted ledger may have them.
static void cursor_take_entries(struct ox_cursor *c, int64_t ledger, int64_t first, int64_t last)
{
    const struct ox_ml_ledger *l = ox_ml_ledger(c->ml, ledger);
    if (l && l->sealed)
        last = OX_MIN(last, l->entries - 1);
    bool is_compacted = c->ml->compacted && ledger >= c->mark_delete.ledger && ledger < ox_ml_first(c->ml).ledger;
    if ((l || (is_compacted && last < INT32_MAX)) && first <= last && first >= 0)
        cursor_add_hole(c, ledger, first, last);
}

static void cursor_take_ranges(struct ox_cursor *c, Mldata__MessageRange **ranges, size_t count, cursor_take_fn *take)
{
    for (size_t i = 0; i < count; i++) {
        const Mldata__NestedPositionInfo *low = ranges[i]->lower_endpoint, *high = ranges[i]->upper_endpoint;
        if (low->ledger_id == high->ledger_id) {
            take(c, high->ledger_id, OX_MAX(low->entry_id, -1) + 1, high->entry_id);
            continue;
        }
        const struct ox_ml_ledger *l = ox_ml_ledger(c->ml, low->ledger_id);
        if (l && l->sealed)
            take(c, low->ledger_id, OX_MAX(low->entry_id, -1) + 1, l->entries - 1);
        take(c, high->ledger_id, 0, high->entry_id);
    }
}

// One word of a bit set of acknowledged entries. Returns the number of its ranges.
static size_t cursor_take_word(struct ox_cursor *c, const Mldata__LongListMap *map, size_t w, cursor_take_fn *take)
{
    size_t count = 0;
    for (uint64_t bits = (uint64_t)map->values[w]; bits; count++) {
        uint64_t rest = bits & (bits + (bits & -bits)), run = bits ^ rest; // the lowest run of set bits
        take(c, map->key, (int64_t)w * 64 + __builtin_ctzll(run), (int64_t)w * 64 + 63 - __builtin_clzll(run));
        bits = rest;
    }
    return count;
}

// Deduplication has a property for each producer, which is too many to search the list for each.
static void cursor_take_longs(struct ox_kv *kv, Mldata__LongProperty **longs, size_t count)
{
    struct ox_map names = {0};
    struct ox_map_node *nodes = ox_calloc(count + 1, sizeof *nodes);
    ox_kv_fini(kv);
    for (size_t i = 0; i < count; i++) {
        char room[OX_DECIMAL_BYTES];
        const char *number = ox_decimal(longs[i]->value, room);
        if (ox_map_find_str(&names, longs[i]->name)) {
            ox_kv_set(kv, longs[i]->name, number);
        } else {
            ox_map_put_str(&names, &nodes[i], longs[i]->name);
            ox_kv_add(kv, longs[i]->name, number);
        }
    }
    OX_MAP_EACH(&names, node)
        ox_map_remove(&names, node);
    ox_free(nodes);
}

enum ox_err cursor_intake_decode(struct cursor_intake *in, struct ox_buf record)
{
    ox_arena_init(&in->arena, CURSOR_ARENA_BYTES);
    if (ox_position_decode(&in->arena, record, &in->info) != OX_OK) {
        ox_arena_fini(&in->arena);
        *in = (struct cursor_intake){0};
        return OX_E_CORRUPT;
    }
    cursor_take_longs(&in->longs, in->info->properties, in->info->n_properties);
    in->take = cursor_take_entries;
    return OX_OK;
}

void cursor_intake_begin(struct cursor_intake *in, struct ox_cursor *c)
{
    c->mark_delete = (struct ox_pos){in->info->ledger_id, in->info->entry_id};
    ox_kv_fini(&c->position_properties);
    c->position_properties = in->longs;
    in->longs = (struct ox_kv){0};
}

size_t cursor_intake_continue(struct cursor_intake *in, struct ox_cursor *c, size_t enough)
{
    const Mldata__PositionInfo *info = in->info;
    size_t taken = OX_MIN(enough, info->n_individual_deleted_messages - in->range);
    if (taken)
        cursor_take_ranges(c, info->individual_deleted_messages + in->range, taken, in->take);
    in->range += taken;
    while (taken < enough && in->bitmap < info->n_individual_deleted_message_ranges) {
        const Mldata__LongListMap *map = info->individual_deleted_message_ranges[in->bitmap];
        size_t ranges = in->word < map->n_values ? cursor_take_word(c, map, in->word++, in->take) : 0;
        taken += OX_MAX(ranges, 1U);
        if (in->word == map->n_values) {
            in->bitmap++;
            in->word = 0;
        }
    }
    return taken;
}

void cursor_intake_end(struct cursor_intake *in, struct ox_cursor *c, const struct ack_changes *changes)
{
    cursor_take_parts(c, in->info->batched_entry_deletion_index_info, in->info->n_batched_entry_deletion_index_info);
    if (changes)
        cursor_changes_apply(c, changes, in->take);
    ox_arena_fini(&in->arena);
    *in = (struct cursor_intake){0};
}

static void cursor_take_unchecked(struct ox_cursor *c, int64_t ledger, int64_t first, int64_t last)
{
    if (first >= 0 && first <= last)
        cursor_add_range(c, ledger, first, last);
}

// A base is a record of ours, so none of its ranges spans ledgers, and the list of ledgers is not needed.
enum ox_err cursor_merge(struct ox_ml_factory *f, const char *log, const char *cursor, struct ox_buf base,
                         const struct ack_changes *changes, struct ox_buf *ret)
{
    struct cursor_intake in = {0};
    if (cursor_intake_decode(&in, base) != OX_OK)
        return OX_E_CORRUPT;
    struct ox_mledger ml = {.factory = f, .name = ox_strdup(log)};
    struct ox_cursor c = {.ml = &ml, .name = ox_strdup(cursor)};
    bool is_whole = false;
    in.take = cursor_take_unchecked;
    cursor_intake_begin(&in, &c);
    (void)cursor_intake_continue(&in, &c, SIZE_MAX);
    cursor_intake_end(&in, &c, changes);
    struct ox_buf record = cursor_pack_position(&c, c.mark_delete, &is_whole);
    cursor_drop_blocks(&c, 0, c.hole_count);
    ox_free(c.holes);
    ox_batch_acks_fini(&c.batches);
    ox_kv_fini(&c.position_properties);
    ox_free(c.name);
    ox_free(ml.name);
    if (is_whole)
        *ret = record;
    else
        ox_buf_unref(&record);
    return is_whole ? OX_OK : OX_E_TOO_BIG;
}

bool ox_cursor_key_is_reserved(const char *key)
{
    return cursor_key_is_internal(key);
}

static void cursor_take_properties(struct ox_cursor *c, Mldata__ManagedCursorInfo *info)
{
    if (cursor_node_drop_repeats(info) > 0)
        cursor_impl(c)->properties_dirty = true;
    for (size_t i = 0; i < info->n_cursor_properties; i++)
        if (ml_key_is_bucket(info->cursor_properties[i]->name))
            cursor_impl(c)->properties_dirty = true; // the next write drops it
        else if (!cursor_key_is_internal(info->cursor_properties[i]->name))
            ox_kv_set(&c->properties, info->cursor_properties[i]->name, info->cursor_properties[i]->value);
}

enum ox_err cursor_take_node(struct ox_cursor *c, struct ox_buf value, struct ox_location *ret_where)
{
    struct ox_arena arena;
    ox_arena_init(&arena, CURSOR_ARENA_BYTES);
    Mldata__ManagedCursorInfo *info = NULL;
    enum ox_err err = ox_cursor_decode(&arena, value, &info, NULL);
    err = err == OX_OK ? cursor_node_location(c->ml->factory, info, ret_where) : OX_E_CORRUPT;
    if (err == OX_OK) {
        cursor_take_properties(c, info);
        if (info->has_mark_delete_ledger_id && info->has_mark_delete_entry_id)
            c->mark_delete = (struct ox_pos){info->mark_delete_ledger_id, info->mark_delete_entry_id};
        if (info->has_last_active)
            c->last_active_ms = (uint64_t)info->last_active;
        cursor_take_longs(&c->position_properties, info->properties, info->n_properties);
        if (info->cursors_ledger_id < 0) {
            cursor_take_ranges(c, info->individual_deleted_messages, info->n_individual_deleted_messages, cursor_take_entries);
            cursor_take_parts(c, info->batched_entry_deletion_index_info, info->n_batched_entry_deletion_index_info);
        }
        cursor_impl(c)->node_value = ox_buf_ref(value);
    }
    ox_arena_fini(&arena);
    return err;
}

bool cursor_node_is_unused(struct ox_buf value)
{
    struct ox_arena arena;
    ox_arena_init(&arena, CURSOR_ARENA_BYTES);
    Mldata__ManagedCursorInfo *info = NULL;
    bool unused = ox_cursor_decode(&arena, value, &info, NULL) == OX_OK && info->cursors_ledger_id < 0 &&
                  info->n_individual_deleted_messages == 0 && info->n_batched_entry_deletion_index_info == 0;
    ox_arena_fini(&arena);
    return unused;
}
