// subjects.c - keeps subjects, versions and schemas in their indexes.
#include "kafka/registry/catalog/subjects.h"

#include <stdlib.h>
#include <string.h>

#include "base/sets/search.h"

static struct catalog_chain *chain_find(const struct ox_map *map, const void *key, size_t len)
{
    return CONTAINER_OR_NULL(ox_map_find(map, key, len), struct catalog_chain, node);
}

static void chain_add(struct ox_map *map, struct catalog_chain *entry, const void *key, size_t len)
{
    struct catalog_chain *last = chain_find(map, key, len);
    entry->key = key;
    while (last && last->next)
        last = last->next;
    if (last)
        last->next = entry;
    else
        ox_map_put(map, &entry->node, key, len);
}

static void chain_remove(struct ox_map *map, struct catalog_chain *entry, size_t len)
{
    struct catalog_chain *before = chain_find(map, entry->key, len);
    if (before == entry) {
        ox_map_remove(map, &entry->node);
        if (entry->next)
            ox_map_put(map, &entry->next->node, entry->next->key, len);
        return;
    }
    while (before->next != entry)
        before = before->next;
    before->next = entry->next;
}

struct catalog_schema *catalog_next_with_id(const struct ox_catalog *c, int32_t id, const struct catalog_schema *after)
{
    struct catalog_chain *next = after ? after->by_id.next : chain_find(&c->ids, &id, sizeof id);
    return CONTAINER_OR_NULL(next, struct catalog_schema, by_id);
}

struct catalog_schema *catalog_next_with_guid(const struct ox_catalog *c, struct catalog_digest guid,
                                              const struct catalog_schema *after)
{
    struct catalog_chain *next = after ? after->by_guid.next : chain_find(&c->guids, &guid, sizeof guid);
    return CONTAINER_OR_NULL(next, struct catalog_schema, by_guid);
}

struct catalog_schema *catalog_find_id(const struct ox_catalog *c, const char *subject, int32_t id)
{
    size_t len = catalog_context_len(subject);
    for (struct catalog_schema *s = NULL; (s = catalog_next_with_id(c, id, s));)
        if (strlen(s->context) == len && memcmp(s->context, subject, len) == 0)
            return s;
    return NULL;
}

struct catalog_subject *catalog_find_subject(const struct ox_catalog *c, const char *name)
{
    return CONTAINER_OR_NULL(ox_map_find_str(&c->subjects, name), struct catalog_subject, node);
}

static int subject_compare(const void *a, const void *b)
{
    return strcmp((*(struct catalog_subject *const *)a)->name, (*(struct catalog_subject *const *)b)->name);
}

struct catalog_subject *const *catalog_get_sorted(struct ox_catalog *c)
{
    if (c->sorted)
        return c->sorted;
    size_t count = 0;
    c->sorted = ox_calloc(ox_map_count(&c->subjects) + 1, sizeof *c->sorted);
    OX_MAP_EACH_OF(&c->subjects, struct catalog_subject, node, s)
        c->sorted[count++] = s;
    qsort(c->sorted, count, sizeof *c->sorted, subject_compare);
    return c->sorted;
}

static void subjects_changed(struct ox_catalog *c)
{
    ox_free(c->sorted);
    c->sorted = NULL;
}

struct catalog_subject *catalog_get_subject(struct ox_catalog *c, const char *name)
{
    struct catalog_subject *s = catalog_find_subject(c, name);
    if (s)
        return s;
    s = ox_malloc(sizeof *s);
    s->name = ox_strdup(name);
    ox_list_init(&s->referrers);
    ox_map_put_str(&c->subjects, &s->node, s->name);
    subjects_changed(c);
    return s;
}

void catalog_release_subject(struct ox_catalog *c, struct catalog_subject *s)
{
    if (s->key_count > 0 || !ox_list_empty(&s->referrers))
        return;
    OX_ASSERT(s->count == 0);
    ox_map_remove(&c->subjects, &s->node);
    subjects_changed(c);
    json_decref(s->config);
    json_decref(s->mode);
    ox_free(s->versions);
    ox_free(s->keys);
    ox_free(s->name);
    ox_free(s);
}

static size_t version_index(const struct catalog_subject *s, int32_t number)
{
    return OX_LOWER_BOUND(i, s->count, s->versions[i]->number < number);
}

struct catalog_version *catalog_find_version(const struct catalog_subject *s, int32_t number)
{
    if (!s)
        return NULL;
    for (size_t i = s->count; number == -1 && i-- > 0;)
        if (!s->versions[i]->is_deleted)
            return s->versions[i];
    size_t at = version_index(s, number);
    return at < s->count && s->versions[at]->number == number ? s->versions[at] : NULL;
}

int64_t catalog_next_number(const struct catalog_subject *s)
{
    for (size_t i = s ? s->key_count : 0; i-- > 0 && s->keys[i].slot > 0;)
        if (s->keys[i].is_unreadable || catalog_find_version(s, s->keys[i].slot))
            return (int64_t)s->keys[i].slot + 1;
    return 1;
}

bool catalog_is_charged(const struct catalog_version *v)
{
    const struct catalog_subject *s = v->subject;
    size_t at = OX_LOWER_BOUND(i, s->key_count, s->keys[i].slot < v->number);
    return at < s->key_count && s->keys[at].account;
}

// Another registry may have stored one id with two texts. Each version then keeps its own, and the id finds the first.
static struct catalog_schema *schema_index(struct ox_catalog *c, struct catalog_schema *schema)
{
    for (struct catalog_schema *known = NULL; (known = catalog_next_with_id(c, schema->id, known));)
        if (catalog_schema_equal(known, schema))
            return known;
    chain_add(&c->ids, &schema->by_id, &schema->id, sizeof schema->id);
    chain_add(&c->guids, &schema->by_guid, &schema->guid, sizeof schema->guid);
    for (size_t i = 0; i < schema->reference_count; i++) {
        struct catalog_reference *r = &schema->references[i];
        ox_list_push_back(&catalog_get_subject(c, r->subject)->referrers, &r->link);
    }
    c->stats.schemas++;
    return catalog_schema_ref(schema);
}

static void schema_unindex(struct ox_catalog *c, struct catalog_schema *schema)
{
    chain_remove(&c->ids, &schema->by_id, sizeof schema->id);
    chain_remove(&c->guids, &schema->by_guid, sizeof schema->guid);
    for (size_t i = 0; i < schema->reference_count; i++) {
        struct catalog_reference *r = &schema->references[i];
        ox_list_remove(&catalog_get_subject(c, r->subject)->referrers, &r->link);
    }
    c->stats.schemas--;
    catalog_schema_unref(&schema);
}

void catalog_set_deleted(struct ox_catalog *c, struct catalog_version *v, bool is_deleted)
{
    if (v->is_deleted == is_deleted)
        return;
    v->is_deleted = is_deleted;
    if (is_deleted)
        c->stats.subjects -= --v->subject->live_count == 0;
    else
        c->stats.subjects += v->subject->live_count++ == 0;
}

void catalog_put_version(struct ox_catalog *c, struct catalog_subject *s, int32_t number, struct catalog_schema *schema,
                         bool is_deleted)
{
    OX_ASSERT(number > 0);
    struct catalog_version *v = ox_malloc(sizeof *v), *old = catalog_find_version(s, number);
    *v = (struct catalog_version){.subject = s, .schema = schema_index(c, schema), .number = number, .is_deleted = true};
    ox_list_push_back(&v->schema->versions, &v->link);
    if (old)
        catalog_remove_version(c, old);
    size_t at = version_index(s, number);
    OX_RESERVE(s->versions, s->cap, s->count + 1);
    memmove(s->versions + at + 1, s->versions + at, (s->count++ - at) * sizeof *s->versions);
    s->versions[at] = v;
    c->stats.versions++;
    catalog_set_deleted(c, v, is_deleted);
}

void catalog_remove_version(struct ox_catalog *c, struct catalog_version *v)
{
    struct catalog_subject *s = v->subject;
    size_t at = version_index(s, v->number);
    catalog_set_deleted(c, v, true);
    memmove(s->versions + at, s->versions + at + 1, (--s->count - at) * sizeof *s->versions);
    c->stats.versions--;
    ox_list_remove(&v->schema->versions, &v->link);
    if (ox_list_empty(&v->schema->versions))
        schema_unindex(c, v->schema);
    ox_free(v);
}
