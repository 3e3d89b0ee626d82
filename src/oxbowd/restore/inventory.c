// inventory.c - lists the logs and schemas that the metadata knows, the ledgers that the clusters hold, and the intents for them.
#include <stdlib.h>
#include <string.h>

#include "base/sets/search.h"
#include "broker/compaction/cleaner.h"
#include "mledger/loss.h"
#include "move/storage/core/references.h"
#include "oxbowd/restore/restore_int.h"
#include "schema/store/store.h"

#define INVENTORY_PAGE 1024u
#define LOGS_ROOT "/managed-ledgers/"

struct inventory {
    struct ox_seq seq;
    struct restore *restore;
    uint32_t place;
    struct ox_ledger_list list;
    struct ox_meta_children intents;
    struct ox_ml_walk walk;
};

const char *holder_log(const struct holder *h)
{
    return h->path + strlen(LOGS_ROOT);
}

bool holder_is_internal(const struct holder *h)
{
    return strncmp(strrchr(h->path, '/'), "/__", 3) == 0;
}

const struct held *holder_find(const struct holder *h, uint32_t place, int64_t physical)
{
    // nearly always, the logical id is the physical one
    size_t low = OX_LOWER_BOUND(i, h->count, h->ledgers[i].where.id < physical);
    for (size_t i = 0; i < h->count; i++) {
        const struct held *l = &h->ledgers[(low + i) % h->count];
        if (l->where.place == place && l->where.physical == physical)
            return l->gone ? NULL : l;
    }
    return NULL;
}

bool holder_is_alive(const struct holder *h)
{
    for (size_t i = 0; i < h->count; i++) {
        const struct held *l = &h->ledgers[i];
        if (l->ours && l->kind != OX_ML_KIND_CURSOR && !l->has_intent && !(l->gone && l->copy))
            return true;
    }
    return false;
}

bool holder_has_own_topic(const struct restore *r, const struct holder *schema)
{
    static const char *const suffixes[] = {"", "-partition-0"};
    const char *id = schema->path + strlen(OX_SCHEMAS_ROOT "/"), *local = strrchr(schema->path, '/');
    for (size_t i = 0; local >= id && i < OX_COUNT(suffixes); i++) {
        OX_CLEANUP(ox_free_ptr)
        char *path = ox_asprintf(LOGS_ROOT "%.*s/persistent%s%s", (int)(local - id), id, local, suffixes[i]);
        const struct holder *h = CONTAINER_OR_NULL(ox_map_find_str(&r->holders, path), struct holder, by_path);
        if (h && h->count > 0 && h->ledgers[h->count - 1].ours)
            return true;
    }
    return false;
}

static struct holder *holder_get(struct restore *r, const char *name, bool schema)
{
    char *path = ox_asprintf("%s%s", schema ? OX_SCHEMAS_ROOT "/" : LOGS_ROOT, name);
    struct ox_map_node *found = ox_map_find_str(&r->holders, path);
    if (found) {
        ox_free(path);
        return CONTAINER_OF(found, struct holder, by_path);
    }
    struct holder *h = ox_malloc(sizeof *h);
    h->path = path;
    h->schema = schema;
    ox_map_put_str(&r->holders, &h->by_path, h->path);
    return h;
}

// Parses "A:B", where B is a number. A is a number too if ret_first is not NULL.
static bool pair_parse(const char *text, int64_t *ret_first, int64_t *ret_second)
{
    const char *colon = text ? strrchr(text, ':') : NULL;
    if (!colon || ox_parse_i64(colon + 1, -1, INT64_MAX, ret_second) != OX_OK)
        return false;
    OX_CLEANUP(ox_free_ptr)
    char *first = ox_strndup(text, (size_t)(colon - text));
    return !ret_first || ox_parse_i64(first, 0, INT64_MAX, ret_first) == OX_OK;
}

static struct held held_describe(uint32_t place, const struct ox_ledger_info *info)
{
    const char *cursor = ox_kv_find(&info->custom, "pulsar/cursor");
    const char *component = ox_kv_find(&info->custom, "component");
    const char *planned = ox_kv_find(&info->custom, OX_COPY_ENTRIES);
    struct held l = {.where = {place, info->id, info->id},
                     .kind = cursor ? OX_ML_KIND_CURSOR : OX_ML_KIND_DATA,
                     .cursor = cursor ? ox_strdup(cursor) : NULL,
                     .horizon = OX_POS_EARLIEST,
                     .entries = info->last_entry + 1,
                     .first_offset = -1,
                     .end_offset = -1,
                     .bytes = info->length,
                     .ours = ox_kv_find(&info->custom, OX_INSTANCE_KEY) != NULL,
                     .closed = info->state == OX_LEDGER_CLOSED};
    int64_t count = 0;
    if (component && strcmp(component, OX_COMPONENT_COMPACTED) == 0)
        l.kind = OX_ML_KIND_COMPACTED;
    if (!pair_parse(ox_kv_find(&info->custom, "pulsar/compactedTo"), &l.horizon.ledger, &l.horizon.entry))
        l.horizon = OX_POS_EARLIEST;
    const char *end = ox_kv_find(&info->custom, OX_COMPACTION_END);
    if (!end || ox_parse_i64(end, 0, INT64_MAX, &l.kafka_end) != OX_OK)
        l.kafka_end = -1;
    const char *bytes = ox_kv_find(&info->custom, OX_FOLLOWS_BYTES);
    if (!pair_parse(ox_kv_find(&info->custom, OX_FOLLOWS), &l.follows.id, &l.follows.entries) ||
        l.follows.entries < 0 || !bytes || ox_parse_i64(bytes, 0, INT64_MAX, &l.follows.bytes) != OX_OK)
        l.follows.id = -1;
    l.copy = pair_parse(ox_kv_find(&info->custom, OX_COPY_OF), NULL, &l.where.id);
    const char *source = ox_kv_find(&info->custom, OX_COPY_LEDGER); // a compaction's retained copy has only this
    l.copy |= source && ox_parse_i64(source, 0, INT64_MAX, &l.where.id) == OX_OK;
    l.gone = l.copy && planned && (ox_parse_i64(planned, 0, INT64_MAX, &count) != OX_OK || !l.closed || count != l.entries);
    return l;
}

static void inventory_add(struct restore *r, uint32_t place, const struct ox_ledger_info *info)
{
    const char *log = ox_kv_find(&info->custom, "pulsar/managed-ledger");
    const char *schema = ox_kv_find(&info->custom, OX_SCHEMA_ID_KEY);
    const char *instance = ox_kv_find(&info->custom, OX_INSTANCE_KEY);
    r->highest_id = OX_MAX(r->highest_id, info->id);
    if (!log && !schema)
        ox_ranges_add(&r->unclear[place], info->id, info->id);
    if ((!log && !schema) || (instance && strcmp(instance, r->factory->instance) != 0))
        return;
    struct holder *h = holder_get(r, log ? log : schema, !log);
    struct held l = held_describe(place, info);
    l.gone |= r->rebuilds && ox_ranges_has(&r->rebuilds[place].gone, info->id);
    l.unreadable = r->rebuilds && ox_ranges_has(&r->rebuilds[place].damaged, info->id);
    *OX_APPEND(h->ledgers, h->count, h->cap) = l;
}

// In a backup, a create that was under way is a ledger like any other. Beside live brokers, it may be recorded soon.
static void inventory_note_intents(struct restore *r, uint32_t place, const struct ox_meta_children *intents)
{
    struct ox_ranges ids = {0};
    for (size_t i = 0; i < intents->count; i++) {
        char *rest = NULL;
        int64_t id = strtoll(intents->names[i], &rest, 10);
        if (r->checking || strcmp(rest, "-new") != 0)
            ox_ranges_add(&ids, id, id);
    }
    OX_MAP_EACH_OF(&r->holders, struct holder, by_path, h)
        for (struct held *l = h->ledgers; l != NULL && l < h->ledgers + h->count; l++)
            l->has_intent |= l->where.place == place && ox_ranges_has(&ids, l->where.physical);
    ox_ranges_fini(&ids);
}

static int held_compare(const void *left, const void *right)
{
    const struct held *a = left, *b = right;
    if (a->where.id != b->where.id)
        return a->where.id < b->where.id ? -1 : 1;
    return a->copy != b->copy ? a->copy - b->copy : (a->where.place > b->where.place) - (a->where.place < b->where.place);
}

static struct inventory *inventory_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct inventory, seq);
}

static ox_step inventory_next_cluster(struct ox_seq *s);
static ox_step inventory_next_page(struct ox_seq *s);
static ox_step inventory_next_log(struct ox_seq *s);

static ox_step inventory_log_found(struct ox_seq *s)
{
    struct inventory *v = inventory_of(s);
    if (s->err != OX_OK || !v->walk.log)
        return OX_FINISH(s, s->err);
    const char *schema = storage_schema_id(v->walk.log);
    (void)holder_get(v->restore, schema ? schema : v->walk.log, schema != NULL);
    return OX_GOTO(s, inventory_next_log);
}

static ox_step inventory_next_log(struct ox_seq *s)
{
    ox_seq_bind(s, &inventory_of(s)->walk.op, "restore.walk");
    storage_walk_next(&inventory_of(s)->walk);
    return OX_WAIT(s, inventory_log_found);
}

static ox_step inventory_intents_listed(struct ox_seq *s)
{
    struct inventory *v = inventory_of(s);
    if (s->err != OX_OK && s->err != OX_E_NOT_FOUND)
        return OX_FINISH(s, s->err);
    inventory_note_intents(v->restore, v->place++, &v->intents);
    ox_meta_children_fini(&v->intents);
    return OX_GOTO(s, inventory_next_cluster);
}

static ox_step inventory_page_listed(struct ox_seq *s)
{
    struct inventory *v = inventory_of(s);
    struct restore *r = v->restore;
    const char *name = ox_router_name(r->factory->router, v->place);
    if (s->err != OX_OK && !r->checking) {
        ox_str_addf(r->trouble, "cannot list the ledgers of storage %s: %s; run the command again", name,
                    ox_err_text(s->err));
        return OX_FINISH(s, s->err);
    }
    bool more = v->list.count == INVENTORY_PAGE;
    for (size_t i = 0; i < v->list.count; i++) {
        inventory_add(r, v->place, &v->list.items[i]);
        v->list.after = v->list.items[i].id;
    }
    ox_ledger_list_fini(&v->list);
    if (more)
        return OX_GOTO(s, inventory_next_page);
    r->listed[v->place] = s->err == OX_OK;
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_ml_intents_path(name);
    ox_seq_bind(s, &v->intents.op, "restore.intents");
    ox_meta_children(r->factory->meta, &v->intents, path);
    return OX_WAIT(s, inventory_intents_listed);
}

static ox_step inventory_next_page(struct ox_seq *s)
{
    struct inventory *v = inventory_of(s);
    ox_seq_bind(s, &v->list.op, "restore.list");
    ox_ledger_list(ox_router_place(v->restore->factory->router, v->place), &v->list);
    return OX_WAIT(s, inventory_page_listed);
}

static ox_step inventory_next_cluster(struct ox_seq *s)
{
    struct inventory *v = inventory_of(s);
    struct restore *r = v->restore;
    const struct ox_router *router = r->factory->router;
    while (v->place < router->count && !ox_router_place(router, v->place))
        v->place++;
    v->list = (struct ox_ledger_list){.after = -1, .max = INVENTORY_PAGE};
    if (v->place < router->count)
        return OX_GOTO(s, inventory_next_page);
    OX_MAP_EACH_OF(&r->holders, struct holder, by_path, h)
        qsort(h->ledgers, h->count, sizeof *h->ledgers, held_compare);
    return r->checking ? OX_FINISH(s, OX_OK) : OX_GOTO(s, inventory_next_log);
}

static void inventory_done(struct ox_seq *s)
{
    struct inventory *v = inventory_of(s);
    storage_walk_end(&v->walk);
    ox_free(v);
}

void inventory_take(struct restore *r, struct ox_op *op)
{
    struct inventory *v = ox_malloc(sizeof *v);
    v->restore = r;
    r->unclear = ox_calloc(r->factory->router->count, sizeof *r->unclear);
    r->listed = ox_calloc(r->factory->router->count, sizeof *r->listed);
    storage_walk_begin(r->factory, &v->walk, false);
    ox_seq_start_op(&v->seq, r->factory->loop, op, "restore.inventory", inventory_next_cluster, inventory_done);
}

void inventory_fini(struct restore *r)
{
    OX_MAP_EACH_OF(&r->holders, struct holder, by_path, h) {
        ox_map_remove(&r->holders, &h->by_path);
        for (size_t i = 0; i < h->count; i++)
            ox_free(h->ledgers[i].cursor);
        ox_free(h->ledgers);
        ox_free(h->path);
        ox_free(h);
    }
    for (uint32_t i = 0; r->unclear && i < r->factory->router->count; i++)
        ox_ranges_fini(&r->unclear[i]);
    ox_free_ptr(&r->unclear);
    ox_free_ptr(&r->listed);
}
