// plan_former.c - tells a partitioned topic from a former one of its name, and finds what is left of deleted topics.
//
// A single partition can be deleted too, so a new log says nothing about its siblings. A new Kafka id does.
#include <string.h>

#include "broker/core/restore_hold.h"
#include "broker/model/topic_name.h"
#include "recovery/restore/dropped.h"
#include "recovery/restore/plan_int.h"

// The partitions of all topics that have had one name.
struct lineage {
    struct ox_map_node by_path;
    char *path;                // of the partition count
    const struct held *newest; // data ledger, or NULL; its label is the id of the last topic that was used
    int64_t since;             // the lowest incarnation with that id
    bool has_new_log;          // in place of one of the backup
    bool has_old_log;          // one of the backup goes on, and has entries
};

// NULL unless the holder is a partition of a user's topic.
static struct lineage *lineage_get(struct former *f, const struct holder *h)
{
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name = {0};
    if (h->schema || holder_is_internal(h) || ox_topic_name_from_storage(&name, holder_log(h)) != OX_OK || name.partition < 0)
        return NULL;
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_topic_name_partitions_path(&name);
    struct lineage *t = CONTAINER_OR_NULL(ox_map_find_str(&f->lineages, path), struct lineage, by_path);
    if (!t) {
        t = ox_malloc_raw(sizeof *t);
        *t = (struct lineage){.path = ox_strdup(path), .since = INT64_MAX};
        ox_map_put_str(&f->lineages, &t->by_path, t->path);
    }
    return t;
}

// A data ledger's Kafka id: "" in a Pulsar topic, and NULL if it is not known. Every release that states the partition
// count also states the id.
static const char *held_topic_id(const struct held *l)
{
    if (!l || l->kind != OX_ML_KIND_DATA || !l->ours)
        return NULL;
    return l->label ? l->label : l->link.partitions > 0 ? "" : NULL;
}

// True if both ids are known, and this is not the last topic's. `t` may be NULL.
static bool lineage_has_left(const struct lineage *t, const char *id)
{
    const char *last = t ? held_topic_id(t->newest) : NULL;
    return id && last && strcmp(id, last) != 0;
}

// ---- before the topics are planned

static void former_find_newest(struct former *f, const struct evidence *e, const struct holder *h)
{
    struct lineage *t = lineage_get(f, h);
    for (size_t i = 0; t && i < h->count; i++) {
        const struct held *l = &h->ledgers[i];
        bool is_current = !l->has_intent && (l->may_be_new || !e->storages[l->where.place].went_back);
        if (l->kind == OX_ML_KIND_DATA && l->ours && is_current && (!t->newest || l->where.id > t->newest->where.id))
            t->newest = l;
    }
}

static void former_find_since(struct former *f, const struct holder *h)
{
    struct lineage *t = lineage_get(f, h);
    for (size_t i = 0; t && i < h->count; i++) {
        const struct held *l = &h->ledgers[i];
        if (l->kind == OX_ML_KIND_DATA && !lineage_has_left(t, held_topic_id(l)))
            t->since = OX_MIN(t->since, l->link.incarnation);
    }
}

// The record of a user's deletion does not say which log of that name it has ended. The ids do.
static void former_drop(struct former *f, const struct evidence *e, struct holder *h)
{
    const struct lineage *t = json_object_get(f->deleted, h->path) ? lineage_get(f, h) : NULL;
    for (size_t i = 0; t && i < h->count && h->ledgers[i].where.id < t->since; i++) {
        if (h->ledgers[i].link.incarnation > 0 && lineage_has_left(t, held_topic_id(&h->ledgers[i]))) {
            dropped_mark_before(e, h, t->since);
            return;
        }
    }
}

void former_begin(struct former *f, struct evidence *e)
{
    *f = (struct former){.deleted = json_object()};
    OX_JSON_EACH(e->lost_changes, lost)
        if (ox_json_text_is(lost, "verb", "deleted") && !json_object_get(lost, "housekeeping"))
            json_object_set_new(f->deleted, ox_json_text_or(lost, "path", ""), json_true());
    OX_MAP_EACH_OF(&e->holders, const struct holder, by_path, h)
        former_find_newest(f, e, h);
    if (e->ends_unknown) // an even newer ledger may have the former id again, after an earlier restore
        return;
    OX_MAP_EACH_OF(&e->holders, const struct holder, by_path, h)
        former_find_since(f, h);
    OX_MAP_EACH_OF(&e->holders, struct holder, by_path, h)
        former_drop(f, e, h);
}

// ---- afterwards

// The newest data ledger that has entries and is not about to be deleted; or else such a compacted ledger, or NULL.
static const struct held *holder_last_used(const struct holder *h)
{
    const struct held *compacted = NULL;
    for (size_t i = h->count; i-- > 0;) {
        const struct held *l = &h->ledgers[i];
        bool is_used = !l->has_intent && l->state != HELD_GONE && (l->entries > 0 || !l->closed);
        if (is_used && l->kind == OX_ML_KIND_DATA)
            return l;
        if (is_used && l->kind == OX_ML_KIND_COMPACTED)
            compacted = l;
    }
    return compacted;
}

// A log that has the hold may be a new one, which an interrupted restore has stored.
static void former_judge(struct former *f, struct restore_plan *p, const struct holder *h, bool is_created)
{
    const struct held *last = h->schema || holder_is_internal(h) ? NULL : holder_last_used(h);
    if (!last)
        return;
    struct lineage *t = lineage_get(f, h);
    const struct ox_buf *record = nodes_find(&h->stored, NULL);
    bool is_old = !is_created && record && record->len > 0;
    bool is_suspect = json_object_get(f->deleted, h->path) || (t && t->has_new_log && !last->label);
    bool has_former_id = lineage_has_left(t, held_topic_id(last));
    if (t)
        t->has_old_log |= is_old && !has_former_id;
    if (has_former_id || (is_old && is_suspect && !nodes_find(&h->stored, RESTORE_SUBSCRIPTION)))
        *OX_APPEND(p->former, p->former_count, p->former_cap) = h->path;
}

// All partitions state the same id, so the order of their writes does not matter.
static void former_identify(struct former *f, struct change *c)
{
    const struct lineage *t = c->created ? lineage_get(f, c->holder) : NULL;
    const char *id = t ? held_topic_id(t->newest) : NULL;
    if (!id)
        return;
    c->topic_id = t->newest->label;
    c->lacks_configs = c->topic_id != NULL;
    c->replaces_topic = !*id && t->has_new_log && (!t->has_old_log || json_object_get(f->deleted, t->path));
}

void former_finish(struct former *f, struct restore_plan *p, const struct evidence *e)
{
    json_auto_t *created = json_object();
    for (size_t i = 0; i < p->change_count; i++) {
        struct change *c = &p->changes[i];
        struct lineage *t = lineage_get(f, c->holder);
        c->created |= lineage_has_left(t, c->holder->topic_id);
        if (c->created)
            json_object_set_new_nocheck(created, c->holder->path, json_true());
        if (t)
            t->has_new_log |= c->created && c->gained && nodes_find(&c->holder->stored, NULL);
    }
    OX_MAP_EACH_OF(&e->holders, const struct holder, by_path, h)
        former_judge(f, p, h, json_object_get(created, h->path) != NULL);
    for (size_t i = 0; i < p->change_count; i++)
        former_identify(f, &p->changes[i]);
    OX_MAP_EACH_OF(&f->lineages, struct lineage, by_path, t) {
        ox_map_remove(&f->lineages, &t->by_path);
        ox_free(t->path);
        ox_free(t);
    }
    json_decref(f->deleted);
}
