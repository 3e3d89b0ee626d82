// holdings.c - matches the ledgers that the sites hold with the nodes of logs, cursors and schemas.
#include "holdings.h"

#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "mledger/format/compacted_record.h"
#include "mledger/format/record.h"
#include "mledger/nodes/cursor_node.h"
#include "mledger/places.h"
#include "schema/store/locator.h"
#include "schema/store/store.h"

#define LOGS_ROOT "/managed-ledgers/"
#define REGISTRY "/admin/bookie-clusters/"
#define LOG_DEPTH 5U    // /managed-ledgers/TENANT/NAMESPACE/persistent/TOPIC
#define SCHEMA_DEPTH 4U // /schemas/TENANT/NAMESPACE/TOPIC

struct reading {
    struct holdings *holdings;
    const char *bootstrap; // the site of unstamped ledgers
    bool activated;        // a second site was registered at some time
};

const char *ledger_kind_name(enum ledger_kind kind)
{
    static const char *const names[] = {"data", "compacted", "cursor", "schema", "policy", "state"};
    return names[kind];
}

static bool custom_is(const struct holding *l, const char *key, const char *value)
{
    const char *found = ox_kv_find(&l->stored->custom, key);
    return found && strcmp(found, value) == 0;
}

static enum ledger_kind ledger_kind_of(const struct holding *l)
{
    const char *log = ox_kv_find(&l->stored->custom, "pulsar/managed-ledger");
    if (custom_is(l, "component", OX_COMPONENT_COMPACTED))
        return LEDGER_COMPACTED;
    if (custom_is(l, "component", "schema"))
        return LEDGER_SCHEMA;
    if (ox_kv_find(&l->stored->custom, "pulsar/cursor"))
        return LEDGER_CURSOR;
    if (log && strstr(log, "/__change_events"))
        return LEDGER_POLICY;
    return log && strstr(log, "/__") ? LEDGER_STATE : LEDGER_DATA;
}

static bool ledger_is(const struct reading *r, const struct holding *l, const char *stamp, int64_t physical)
{
    return l->stored->id == physical && strcmp(l->site->name, stamp ? stamp : r->bootstrap) == 0;
}

static void reading_match_log(const struct reading *r, const struct ox_record *record, struct holding *l)
{
    OX_ASSERT(ox_record_names(record, r->bootstrap, l->site->name, l->stored->id, &l->named) == OX_OK);
    for (size_t i = 0; i < ox_record_count(record); i++) {
        struct ox_record_ledger listed = ox_record_get(record, i);
        struct ox_copies copies = {0};
        bool is_primary = ledger_is(r, l, listed.place, listed.physical), is_copy = false;
        OX_ASSERT(ox_copies_parse(&copies, listed.copies) == OX_OK);
        for (size_t k = 0; k < copies.count; k++)
            is_copy |= ledger_is(r, l, copies.items[k].place, copies.items[k].physical);
        ox_copies_fini(&copies);
        if (is_primary || is_copy)
            OX_ASSERT(ox_gaps_parse(&l->given_up, ox_record_find_property(record, OX_PROPERTY_LOST)) == OX_OK);
        l->verified |= is_primary && listed.digest;
        l->whole &= (!is_primary && !is_copy) || (int64_t)l->stored->count >= listed.entries;
    }
}

static void reading_match_compacted(const struct ox_record *record, struct holding *l)
{
    struct ox_compacted_list listed = {0};
    OX_ASSERT(ox_record_compacted(record, &listed) == OX_OK);
    for (size_t i = 0; i < listed.count; i++) {
        struct ox_copies locations = {0};
        ox_compacted_add_locations(&listed.items[i], &locations);
        if (ox_copies_find(&locations, l->site->name, l->stored->id)) {
            l->compacted_id = listed.items[i].id;
            l->is_finished = !listed.items[i].open;
        }
        ox_copies_fini(&locations);
    }
    ox_compacted_list_fini(&listed);
}

static void reading_log(const struct reading *r, const char *log, struct ox_buf value)
{
    struct ox_record *record = ox_record_new();
    OX_ASSERT(ox_record_decode(record, value) == OX_OK);
    for (size_t i = 0; i < r->holdings->count; i++) {
        struct holding *l = &r->holdings->ledgers[i];
        if (l->kind != LEDGER_CURSOR && custom_is(l, "pulsar/managed-ledger", log))
            reading_match_log(r, record, l);
        if (l->kind == LEDGER_COMPACTED && custom_is(l, "pulsar/managed-ledger", log))
            reading_match_compacted(record, l);
    }
    ox_record_free(record);
}

// The newest compacted ledger that a cursor references. `own` is the cursor's ledger, or NULL.
static int64_t cursor_compacted_id(struct ox_arena *arena, const Mldata__ManagedCursorInfo *info, const struct holding *own)
{
    int64_t newest = ml_compacted_id(info->properties, info->n_properties);
    for (size_t i = 0; own && i < own->stored->count; i++) {
        Mldata__PositionInfo *position;
        if (own->stored->entries[i].len == 0)
            continue;
        OX_ASSERT(ox_position_decode(arena, own->stored->entries[i], &position) == OX_OK);
        newest = OX_MAX(newest, ml_compacted_id(position->properties, position->n_properties));
    }
    return newest;
}

// `name` is "LOG/CURSOR".
static void reading_cursor(const struct reading *r, const char *name, struct ox_buf value)
{
    const struct holding *own = NULL;
    struct ox_arena arena;
    Mldata__ManagedCursorInfo *info;
    const char *stamp = NULL;
    ox_arena_init(&arena, 1U << 20U);
    OX_ASSERT(ox_cursor_decode(&arena, value, &info, NULL) == OX_OK);
    for (size_t i = 0; i < info->n_cursor_properties; i++)
        if (strcmp(info->cursor_properties[i]->name, OX_STAMP_PLACE) == 0)
            stamp = info->cursor_properties[i]->value;
    for (size_t i = 0; i < r->holdings->count; i++) {
        struct holding *l = &r->holdings->ledgers[i];
        if (l->kind == LEDGER_CURSOR && ledger_is(r, l, stamp, info->cursors_ledger_id)) {
            l->named = true;
            own = l;
        }
    }
    for (size_t i = 0; i < r->holdings->count; i++) {
        struct holding *l = &r->holdings->ledgers[i];
        const char *log = l->kind == LEDGER_COMPACTED ? ox_kv_find(&l->stored->custom, "pulsar/managed-ledger") : NULL;
        if (!log || !ox_starts_with(name, log) || strcmp(name + strlen(log), "/" ML_COMPACTION_CURSOR) != 0)
            continue;
        l->newest_in_use = cursor_compacted_id(&arena, info, own);
        l->cursor_whole = info->cursors_ledger_id < 0 || (own && own->whole);
    }
    ox_arena_fini(&arena);
}

static void reading_schema(const struct reading *r, struct ox_buf value)
{
    struct ox_locator locator = {0};
    OX_ASSERT(ox_locator_decode(&locator, value) == OX_OK);
    for (size_t i = 0; i < r->holdings->count; i++) {
        struct holding *l = &r->holdings->ledgers[i];
        l->named |= l->kind == LEDGER_SCHEMA && ox_locator_references(&locator, r->bootstrap, l->site->name, l->stored->id);
    }
    ox_locator_fini(&locator);
}

static void reading_node(void *ctx, const char *path, struct ox_buf value)
{
    size_t depth = 0;
    for (const char *at = path; *at; at++)
        depth += *at == '/';
    bool of_log = strncmp(path, LOGS_ROOT, strlen(LOGS_ROOT)) == 0;
    if (of_log && depth == LOG_DEPTH)
        reading_log(ctx, path + strlen(LOGS_ROOT), value);
    else if (of_log && depth == LOG_DEPTH + 1)
        reading_cursor(ctx, path + strlen(LOGS_ROOT), value);
    else if (depth == SCHEMA_DEPTH && strncmp(path, OX_SCHEMAS_ROOT "/", sizeof OX_SCHEMAS_ROOT) == 0)
        reading_schema(ctx, value);
}

static void reading_registry(void *ctx, const char *path, struct ox_buf value)
{
    struct reading *r = ctx;
    if (strcmp(path, REGISTRY "bootstrap") == 0 && memmem(value.data, value.len, "\"two\"", 5))
        r->bootstrap = "two";
    r->activated |= strcmp(path, REGISTRY "bootstrap") == 0;
    r->holdings->registered[0] |= strcmp(path, REGISTRY "default") == 0;
    r->holdings->registered[1] |= strcmp(path, REGISTRY "two") == 0;
}

static void holdings_add(struct holdings *s, const struct site *site, const struct stored_ledger *stored)
{
    s->ledgers = ox_realloc(s->ledgers, s->count + 1, sizeof *s->ledgers);
    struct holding *l = &s->ledgers[s->count++];
    *l = (struct holding){.site = site, .stored = stored, .whole = true, .copy = ox_kv_find(&stored->custom, OX_COPY_OF)};
    l->kind = ledger_kind_of(l);
    const char *owner = ox_kv_find(&stored->custom, l->kind == LEDGER_SCHEMA ? OX_SCHEMA_ID_KEY : "pulsar/managed-ledger");
    const char *source = ox_kv_find(&stored->custom, OX_COPY_LEDGER);
    l->owner = owner ? owner : "";
    l->logical = source ? strtoll(source, NULL, 10) : stored->id;
    l->compacted_id = l->newest_in_use = -1;
    for (size_t i = 0; i < stored->count; i++)
        l->whole &= stored->entries[i].len > 0;
}

void holdings_read(struct holdings *ret, struct site sites[SITES])
{
    struct reading r = {ret, sites[0].name, false};
    *ret = (struct holdings){0};
    for (size_t i = 0; i < SITES; i++) {
        if (sites[i].state != SITE_GONE)
            sites[i].ops->scan(&sites[i], &ret->stored[i]);
        for (size_t n = 0; n < ret->stored[i].count; n++)
            holdings_add(ret, &sites[i], &ret->stored[i].items[n]);
    }
    ox_meta_memory_tree_visit(sites[0].rig->tree, reading_registry, &r);
    ret->registered[0] |= !r.activated;
    ox_meta_memory_tree_visit(sites[0].rig->tree, reading_node, &r);
}

void holdings_read_registry(bool ret[SITES], const struct ox_meta_memory_tree *tree)
{
    struct holdings found = {0};
    struct reading r = {.holdings = &found};
    ox_meta_memory_tree_visit(tree, reading_registry, &r);
    found.registered[0] |= !r.activated;
    memcpy(ret, found.registered, sizeof found.registered);
}

void holdings_fini(struct holdings *s)
{
    for (size_t i = 0; i < SITES; i++)
        stored_fini(&s->stored[i]);
    for (size_t i = 0; i < s->count; i++)
        ox_gaps_fini(&s->ledgers[i].given_up);
    ox_free(s->ledgers);
    *s = (struct holdings){0};
}
