// schemas.c - fetches schemas with their references, and caches them.
#include "oxbowctl/messages/schemas.h"

#include <string.h>
#include <time.h>

#include "base/text.h"

#define SCHEMAS_MAX 1000
#define SCHEMAS_RETRY_S 10 // how long a failure to get a schema is remembered

#define QUALIFIED "referenceFormat=qualified" // the subjects of references include their context

struct cached {
    struct ox_map_node node;
    struct ox_str key, why;
    struct ox_format_schema *schema; // NULL: see `why`
    time_t fetched;
};

struct references {
    json_t *answers; // by the reference's name; they own the texts
    struct ox_format_text *texts;
    size_t count, cap;
};

const struct ctl_field_names ctl_fields[CTL_FIELDS] = {
    [CTL_FIELD_KEY] = {"key", "key", "__key_schema_id"},
    [CTL_FIELD_VALUE] = {"value", "payload", "__value_schema_id"},
};

// A Kafka topic whose name looks like a partition's is stored with a trailing '='.
char *ctl_field_dup_subject(const struct ctl *ctl, enum ctl_field field)
{
    const char *topic = ox_json_text_or(ctl->names, "topic", "");
    size_t len = ox_partition_base_len(topic);
    return ox_asprintf("%.*s-%s", (int)(len - (len && topic[len - 1] == '=')), topic, ctl_fields[field].word);
}

static struct ox_format_text schemas_text(const char *name, const json_t *answer)
{
    const char *text = ox_json_text_or(answer, "schema", "");
    return (struct ox_format_text){name, text, strlen(text)};
}

static void schemas_fetch_references(struct ctl_registry *r, const json_t *referrer, struct references *all)
{
    OX_JSON_EACH(json_object_get(referrer, "references"), reference) {
        const char *name = ox_json_text_or(reference, "name", "");
        if (json_object_get(all->answers, name))
            continue;
        if (json_object_size(all->answers) >= OX_FORMAT_REFERENCES_MAX)
            ctl_registry_fail(r, "it has more than %d references", OX_FORMAT_REFERENCES_MAX);
        const char *subject = ox_json_text_or(reference, "subject", "");
        json_t *answer = ctl_registry_get(r, subject, "/subjects/{}/versions/%lld?deleted=true&" QUALIFIED,
                                          ox_json_int(reference, "version"));
        if (json_object_set_new(all->answers, name, answer) != 0)
            return;
        schemas_fetch_references(r, answer, all);
        *OX_APPEND(all->texts, all->count, all->cap) = schemas_text(name, answer);
    }
}

// The topic's subject selects the context of an id. A producer may have used any other subject, though.
static json_t *schemas_fetch_root(struct ctl_registry *r, enum ctl_field field, const struct ctl_schema_name *name)
{
    if (name->is_guid)
        return ctl_registry_get(r, NULL, "/schemas/guids/%s?" QUALIFIED, name->text);
    OX_CLEANUP(ox_free_ptr)
    char *subject = ctl_field_dup_subject(r->ctl, field);
    json_t *answer = ctl_registry_get(r, subject, "/schemas/ids/%s?subject={}&" QUALIFIED, name->text);
    ctl_registry_allow_absent(r);
    return answer ? answer : ctl_registry_get(r, NULL, "/schemas/ids/%s?" QUALIFIED, name->text);
}

struct ox_format_schema *ctl_schema_load(struct ctl_registry *r, const json_t *answer)
{
    json_auto_t *answers = json_object();
    struct references all = {.answers = answers};
    schemas_fetch_references(r, answer, &all);
    struct ox_format_source source = {
        .root = schemas_text(NULL, answer), .references = all.texts, .count = all.count, .is_stored = true};
    if (!ox_format_find(ox_json_text_or(answer, "schemaType", "AVRO"), &source.format))
        ctl_registry_fail(r, "the type %s is not supported", ox_json_text(answer, "schemaType"));
    struct ox_format_schema *schema = NULL;
    bool is_parsed = !r->why.len && ox_format_schema_new(&source, &r->why, &schema) == OX_OK;
    ox_free(all.texts);
    return is_parsed ? schema : NULL;
}

static void schemas_fetch(struct ctl_registry *r, enum ctl_field field, const struct ctl_schema_name *name, struct cached *c)
{
    json_auto_t *root = schemas_fetch_root(r, field, name);
    c->schema = ctl_schema_load(r, root);
    if (!c->schema)
        ox_str_addf(&c->why, "schema %s: %s", name->text,
                    !root && r->status == 404 ? "the registry does not have it" : r->why.data);
    ox_str_truncate(&r->why, 0);
    c->fetched = time(NULL);
}

static void schemas_evict(struct ctl_schemas *s, struct cached *c)
{
    ox_map_remove(&s->cache, &c->node);
    ox_format_schema_free(c->schema);
    ox_str_fini(&c->key);
    ox_str_fini(&c->why);
    ox_free(c);
}

static const struct cached *schemas_get(struct ctl_schemas *s, enum ctl_field field, const struct ctl_schema_name *name)
{
    char key[sizeof name->text + 16];
    snprintf(key, sizeof key, "%d %s", (int)field, name->text);
    struct cached *c = CONTAINER_OR_NULL(ox_map_find_str(&s->cache, key), struct cached, node);
    if (c && (c->schema || time(NULL) < c->fetched + SCHEMAS_RETRY_S))
        return c;
    if (c || ox_map_count(&s->cache) >= SCHEMAS_MAX)
        schemas_evict(s, c ? c : CONTAINER_OF(ox_map_first(&s->cache), struct cached, node));
    c = ox_calloc(1, sizeof *c);
    ox_str_adds(&c->key, key);
    ox_map_put_str(&s->cache, &c->node, c->key.data);
    schemas_fetch(&s->registry, field, name, c);
    return c;
}

const struct ox_format_schema *ctl_schemas_find(struct ctl_schemas *s, enum ctl_field field,
                                                const struct ctl_schema_name *name, struct ox_str *why)
{
    const struct cached *c = schemas_get(s, field, name);
    ox_str_adds(why, ox_str_get(&c->why));
    return c->schema;
}

void ctl_schemas_fini(struct ctl_schemas *s)
{
    OX_MAP_EACH_OF(&s->cache, struct cached, node, c)
        schemas_evict(s, c);
    ctl_registry_fini(&s->registry);
}
