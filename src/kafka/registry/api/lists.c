// lists.c - the routes that return lists, in pages. Their order does not depend on that of the records.
#include <stdlib.h>
#include <string.h>

#include "base/sets/search.h"
#include "base/text.h"
#include "kafka/registry/api/decision.h"

enum { PAGE_SCHEMAS_MAX = 1000, PAGE_BYTES_MAX = 32 << 20 };

struct page {
    struct ox_registry_decision *d;
    int64_t to_skip, room;
    bool with_live, with_deleted;
};

static struct page page_open(struct ox_registry_decision *d, int64_t count_max)
{
    struct page p = {.d = d, .with_live = !decision_flag(d, "deletedOnly")};
    p.with_deleted = !p.with_live || decision_flag(d, "deleted");
    if (ox_parse_i64(decision_query(d, "offset", "0"), 0, INT64_MAX, &p.to_skip) != OX_OK ||
        ox_parse_i64(decision_query(d, "limit", "-1"), INT64_MIN, INT64_MAX, &p.room) != OX_OK)
        decision_fail(d, ERROR_BAD_REQUEST, "The offset and the limit must be whole numbers, and the offset not negative.");
    p.room = p.room > 0 ? OX_MIN(p.room, count_max) : count_max;
    return p;
}

// Counts an item, and says whether it belongs on the page.
static bool page_wants(struct page *p, bool is_deleted)
{
    if (decision_is_settled(p->d) || !(is_deleted ? p->with_deleted : p->with_live))
        return false;
    return p->to_skip-- <= 0 && p->room-- > 0;
}

// A shorter page would look like the end of the list, so a page that is too large is an error.
static void page_add(struct page *p, json_t *give_item)
{
    struct ox_str *body = &p->d->outcome.body;
    ox_str_adds(body, body->len ? "," : "[");
    decision_write(p->d, give_item);
    if (body->len > PAGE_BYTES_MAX)
        decision_fail(p->d, ERROR_TOO_LARGE, "The list has more than %d bytes. Set a lower limit.", PAGE_BYTES_MAX);
}

static void page_close(struct page *p)
{
    if (decision_is_settled(p->d))
        return;
    ox_str_adds(&p->d->outcome.body, p->d->outcome.body.len ? "]" : "[]");
    p->d->outcome.status = 200;
}

void decide_root(struct ox_registry_decision *d)
{
    decision_answer(d, json_object());
}

void decide_types(struct ox_registry_decision *d)
{
    decision_answer(d, json_pack("[sss]", "JSON", "PROTOBUF", "AVRO"));
}

void decide_contexts(struct ox_registry_decision *d)
{
    OX_CLEANUP(page_close)
    struct page p = page_open(d, INT32_MAX);
    OX_CLEANUP(ox_free_ptr)
    const char **names = ox_calloc(json_object_size(d->catalog->contexts) + 1, sizeof *names);
    size_t count = 0;
    names[count++] = ".";
    OX_JSON_MEMBERS(d->catalog->contexts, name, value)
        if (strcmp(name, ".") != 0)
            names[count++] = name;
    ox_strings_sort(names, count);
    for (size_t i = 0; i < count; i++)
        if (page_wants(&p, false))
            page_add(&p, json_string(names[i]));
}

static char *list_dup_prefix(const struct ox_registry_decision *d, const char *fallback)
{
    const char *prefix = ox_kv_find(&d->query, "subjectPrefix");
    prefix = prefix ? prefix : fallback;
    return catalog_qualify(d->context, *d->context ? ox_skip_prefix(prefix, ":*:") : prefix);
}

// A prefix selects within one context, unless it starts with ":*:".
static bool list_has_prefix(const struct catalog_subject *s, const char *prefix)
{
    size_t len = catalog_context_len(s->name);
    if (ox_starts_with(prefix, ":*:"))
        return ox_starts_with(s->name + len, prefix + 3);
    return len == catalog_context_len(prefix) && ox_starts_with(s->name, prefix);
}

// The part of the sorted subjects outside which none has the prefix.
struct subject_range {
    struct catalog_subject *const *first, *const *end;
};

static struct subject_range list_find_range(struct ox_catalog *c, const char *prefix)
{
    struct catalog_subject *const *all = catalog_get_sorted(c);
    size_t count = ox_map_count(&c->subjects), len = ox_starts_with(prefix, ":*:") ? 0 : strlen(prefix);
    return (struct subject_range){all + OX_LOWER_BOUND(i, count, strncmp(all[i]->name, prefix, len) < 0),
                                  all + OX_LOWER_BOUND(i, count, strncmp(all[i]->name, prefix, len) <= 0)};
}

void decide_subjects(struct ox_registry_decision *d)
{
    OX_CLEANUP(page_close)
    struct page p = page_open(d, INT32_MAX);
    OX_CLEANUP(ox_free_ptr)
    char *prefix = list_dup_prefix(d, ":*:");
    struct subject_range range = list_find_range(d->catalog, prefix);
    for (struct catalog_subject *const *s = range.first; s < range.end && p.room > 0; s++)
        if ((*s)->count > 0 && list_has_prefix(*s, prefix) && !decision_hides(d, (*s)->name) &&
            page_wants(&p, (*s)->live_count == 0))
            page_add(&p, json_string((*s)->name));
}

static bool list_has_rule(const struct catalog_schema *schema, const char *type)
{
    json_auto_t *members = catalog_schema_dup_members(schema);
    OX_JSON_MEMBERS(json_object_get(members, "ruleSet"), phase, rules)
        OX_JSON_EACH(rules, rule)
            if (ox_json_text_is(rule, "type", type))
                return true;
    return false;
}

void decide_schemas(struct ox_registry_decision *d)
{
    OX_CLEANUP(page_close)
    struct page p = page_open(d, PAGE_SCHEMAS_MAX);
    OX_CLEANUP(ox_free_ptr)
    char *prefix = list_dup_prefix(d, "");
    const char *rule_type = decision_query(d, "ruleType", NULL);
    bool is_latest_only = decision_flag(d, "latestOnly");
    struct subject_range range = list_find_range(d->catalog, prefix);
    for (struct catalog_subject *const *at = range.first; at < range.end && p.room > 0; at++) {
        const struct catalog_subject *s = *at;
        if (s->count == 0 || !list_has_prefix(s, prefix) || decision_hides(d, s->name))
            continue;
        const struct catalog_version *latest = p.with_deleted ? s->versions[s->count - 1] : catalog_find_version(s, -1);
        for (size_t i = 0; i < s->count; i++) {
            const struct catalog_version *v = s->versions[i];
            if ((is_latest_only && v != latest) || (rule_type && !list_has_rule(v->schema, rule_type)))
                continue;
            if (page_wants(&p, v->is_deleted))
                page_add(&p, decision_describe(v));
        }
    }
}

void decide_versions(struct ox_registry_decision *d)
{
    OX_CLEANUP(page_close)
    struct page p = page_open(d, INT32_MAX);
    bool negates = decision_flag(d, "deletedAsNegative");
    if (!decision_need_subject(d, p.with_deleted))
        return;
    for (size_t i = 0; i < d->subject->count; i++) {
        const struct catalog_version *v = d->subject->versions[i];
        if (page_wants(&p, v->is_deleted && !negates))
            page_add(&p, json_integer(v->is_deleted && negates ? -v->number : v->number));
    }
}

// Versions that are collected for sorting.
struct users {
    const struct catalog_version **items;
    size_t count, cap;
};

static void users_add(struct users *u, const struct catalog_schema *schema, const struct page *p)
{
    OX_LIST_EACH_OF(&schema->versions, struct catalog_version, link, v)
        if ((p->with_deleted || !v->is_deleted) && !decision_hides(p->d, v->subject->name))
            *OX_APPEND(u->items, u->count, u->cap) = v;
}

static int users_compare(const void *left, const void *right)
{
    const struct catalog_version *a = *(struct catalog_version *const *)left, *b = *(struct catalog_version *const *)right;
    if (a->schema->id != b->schema->id)
        return a->schema->id - b->schema->id;
    return a->subject == b->subject ? a->number - b->number : strcmp(a->subject->name, b->subject->name);
}

static void users_sort(struct users *u)
{
    if (u->count > 0)
        qsort(u->items, u->count, sizeof *u->items, users_compare);
}

void decide_referrers(struct ox_registry_decision *d)
{
    OX_CLEANUP(page_close)
    struct page p = page_open(d, INT32_MAX);
    const struct catalog_version *v = decision_need_version(d, true);
    if (!v)
        return;
    struct users u = {0};
    OX_LIST_EACH_OF(&v->subject->referrers, struct catalog_reference, link, r)
        if (r->version == v->number)
            users_add(&u, r->referrer, &p);
    users_sort(&u);
    for (size_t i = 0; i < u.count; i++)
        if ((i == 0 || u.items[i]->schema->id != u.items[i - 1]->schema->id) && page_wants(&p, false))
            page_add(&p, json_integer(u.items[i]->schema->id));
    ox_free(u.items);
}

static void list_users_of_id(struct ox_registry_decision *d, bool with_numbers)
{
    OX_CLEANUP(page_close)
    struct page p = page_open(d, INT32_MAX);
    const struct catalog_version *any = decision_need_id(d);
    struct users u = {0};
    for (struct catalog_schema *s = NULL; any && (s = catalog_next_with_id(d->catalog, any->schema->id, s));)
        if (strcmp(s->context, any->schema->context) == 0)
            users_add(&u, s, &p);
    users_sort(&u);
    for (size_t i = 0; i < u.count; i++) {
        const struct catalog_version *v = u.items[i];
        if (with_numbers && page_wants(&p, false))
            page_add(&p, json_pack("{ss si}", "subject", v->subject->name, "version", v->number));
        else if (!with_numbers && (i == 0 || v->subject != u.items[i - 1]->subject) && page_wants(&p, false))
            page_add(&p, json_string(v->subject->name));
    }
    ox_free(u.items);
}

void decide_id_subjects(struct ox_registry_decision *d)
{
    list_users_of_id(d, false);
}

void decide_id_versions(struct ox_registry_decision *d)
{
    list_users_of_id(d, true);
}
