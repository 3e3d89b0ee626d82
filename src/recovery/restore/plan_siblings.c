// plan_siblings.c - gives a partition the subscriptions that its siblings show it to have had.
//
// A subscription leaves no ledger on a partition where it has acknowledged nothing. Its consumer would create it there
// again, by default at the end, and so skip messages.
#include <string.h>

#include "base/text.h"
#include "broker/catalog/partitions.h"
#include "broker/core/restore_hold.h"
#include "mledger/format/replication.h"
#include "mledger/nodes/cursor_node.h"
#include "recovery/restore/plan_int.h"

// The partitions of one topic.
struct siblings {
    struct ox_map_node by_name;
    struct ox_topic_name name;
    uint32_t count;
    bool is_partitioned; // a topic may also just be named like a partition
    struct ox_kv all;    // the keys are the subscriptions of any partition
    struct ox_kv newer;  // likewise, those that were found where the backup lacks them
};

// Counts a partition, and returns its siblings. NULL unless the holder is a partition of a user's topic.
static struct siblings *siblings_include(struct ox_map *topics, const struct holder *h)
{
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name = {0};
    if (h->schema || holder_is_internal(h) || ox_topic_name_from_storage(&name, holder_log(h)) != OX_OK ||
        name.partition < 0 || (uint32_t)name.partition >= OX_PARTITIONS_MAX)
        return NULL;
    OX_CLEANUP(ox_free_ptr)
    char *base = ox_topic_name_base(&name);
    struct siblings *s = CONTAINER_OR_NULL(ox_map_find_str(topics, base), struct siblings, by_name);
    if (!s) {
        struct ox_topic_name parsed;
        if (ox_topic_name_parse(&parsed, base) != OX_OK)
            return NULL;
        s = ox_malloc_raw(sizeof *s);
        *s = (struct siblings){.name = parsed};
        ox_map_put_str(topics, &s->by_name, s->name.full);
    }
    s->is_partitioned |= name.partition == 0;
    s->count = OX_MAX(s->count, (uint32_t)name.partition + 1);
    return s;
}

static void siblings_note(struct siblings *s, const struct holder *h, const struct nodes *nodes)
{
    for (size_t i = 0; i < nodes->count; i++) {
        const char *name = nodes->items[i].cursor;
        if (!name || !cursor_is_subscription(name) || ox_starts_with(name, OX_REPLICATOR_PREFIX) ||
            strcmp(name, RESTORE_SUBSCRIPTION) == 0)
            continue;
        ox_kv_set(&s->all, name, "");
        if (!nodes_find(&h->stored, name))
            ox_kv_set(&s->newer, name, "");
    }
}

// A recorded creation has the position and properties, and is repeated only if the node is still missing.
static bool creation_is_repeated(const struct evidence *e, const struct holder *h, const char *name)
{
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf("%s/%s", h->path, name);
    LOST_CHANGES_EACH(&e->lost_changes, lost)
        if (lost_change_is_at(lost, path) && lost_changes_allow_repeat(&e->lost_changes, lost))
            return true;
    return false;
}

// A partition that was in use at the backup may lack one of the backup's subscriptions on purpose.
// `planned` is the partition's change, or NULL.
static void siblings_complete(const struct siblings *s, struct restore_plan *p, const struct evidence *e,
                              const struct holder *h, const struct change *planned)
{
    const struct ox_buf *record = nodes_find(&h->stored, NULL);
    const struct ox_kv *names = record && record->len > 0 ? &s->newer : &s->all;
    struct change added = {.holder = h};
    for (size_t i = 0; i < names->count; i++) {
        const char *name = names->pairs[i].key;
        if (nodes_find(&h->stored, name) || (planned && nodes_find(&planned->writes, name)) ||
            creation_is_repeated(e, h, name))
            continue;
        if (!record)
            nodes_set(&added.writes, NULL, ox_buf_empty());
        nodes_set(&added.writes, name, cursors_new_earliest());
    }
    if (added.writes.count > 0)
        *OX_APPEND(p->subscribed, p->subscribed_count, p->subscribed_cap) = added;
}

static const struct holder *siblings_get_holder(const struct siblings *s, struct evidence *e, uint32_t partition)
{
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name;
    ox_partition_name(&name, &s->name, partition);
    OX_CLEANUP(ox_free_ptr)
    char *log = ox_topic_name_storage(&name);
    return evidence_get(e, log, false);
}

void siblings_plan(struct restore_plan *p, struct evidence *e)
{
    struct ox_map topics = {0}, changes = {0};
    OX_MAP_EACH_OF(&e->holders, const struct holder, by_path, h) {
        struct siblings *s = h->stored.count > 0 ? siblings_include(&topics, h) : NULL;
        if (s)
            siblings_note(s, h, &h->stored);
    }
    OX_CLEANUP(ox_free_ptr)
    struct ox_map_node *by_path = ox_calloc(p->change_count + 1, sizeof *by_path);
    for (size_t i = 0; i < p->change_count; i++) {
        const struct change *c = &p->changes[i];
        struct siblings *s = siblings_include(&topics, c->holder);
        if (!s)
            continue;
        s->count = OX_MAX(s->count, c->partitions);
        s->is_partitioned |= c->origin != ORIGIN_BACKUP || c->partitions > 0;
        siblings_note(s, c->holder, &c->writes);
        ox_map_put_str(&changes, &by_path[i], c->holder->path);
    }
    OX_MAP_EACH_OF(&topics, struct siblings, by_name, s) {
        for (uint32_t i = 0; s->is_partitioned && s->all.count > 0 && i < s->count; i++) {
            const struct holder *h = siblings_get_holder(s, e, i);
            const struct ox_map_node *found = ox_map_find_str(&changes, h->path);
            siblings_complete(s, p, e, h, found ? &p->changes[found - by_path] : NULL);
        }
        ox_map_remove(&topics, &s->by_name);
        ox_topic_name_fini(&s->name);
        ox_kv_fini(&s->all);
        ox_kv_fini(&s->newer);
        ox_free(s);
    }
    OX_MAP_EACH(&changes, node)
        ox_map_remove(&changes, node);
}
