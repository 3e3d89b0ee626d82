// snapshot.c - reads a whole registry, through the routes that all implementations have.
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "base/text.h"
#include "oxbowctl/registry/import.h"

#define CONTENT_MEMBERS "schema schemaType references metadata ruleSet"
#define OTHER_MEMBERS "subject version id deleted guid ts compatibility" // Karapace adds the last
#define SNAPSHOT_PROGRESS_S 5

int import_context_len(const char *subject)
{
    const char *end = ox_starts_with(subject, ":.") ? strchr(subject + 1, ':') : NULL;
    return end ? (int)(end + 1 - subject) : 0;
}

json_t *import_versions_find(const json_t *snapshot, const char *subject)
{
    return json_object_get(json_object_get(snapshot, subject), "versions");
}

static bool snapshot_is_unset(const json_t *value)
{
    return json_is_null(value) || (json_is_array(value) && !json_array_size(value));
}

json_t *import_content_new(const json_t *answer)
{
    json_t *content = json_pack("{s:s}", "schemaType", "AVRO");
    OX_JSON_MEMBERS(answer, name, value)
        if (ox_words_have(CONTENT_MEMBERS, " ", name, strlen(name)) && !snapshot_is_unset(value))
            json_object_set(content, name, value);
    return content;
}

static json_t *snapshot_read_version(struct ctl_registry *r, const char *subject, json_int_t number, bool is_deleted)
{
    json_auto_t *answer = ctl_registry_get(r, subject, "/subjects/{}/versions/%lld?deleted=true", number);
    json_int_t id = ox_json_int_or(answer, "id", -1);
    if (!ox_json_text(answer, "schema") || id < 0 || id > INT32_MAX || ox_json_int(answer, "version") != number)
        ctl_registry_fail(r, "%s version %lld: %s returns no valid schema, id and version", subject, number, r->ctl->url);
    OX_JSON_MEMBERS(answer, name, value)
        if (r->is_source && !ox_words_have(CONTENT_MEMBERS " " OTHER_MEMBERS, " ", name, strlen(name)) &&
            !snapshot_is_unset(value))
            ctl_registry_fail(r, "%s version %lld has the member '%s', which Oxbow cannot store", subject, number, name);
    return json_pack("{s:I, s:I, s:b, s:o, s:s*}", "version", number, "id", id, "deleted", is_deleted, "content",
                     import_content_new(answer), "guid", ox_json_text(answer, "guid"));
}

// The live versions are listed second, so that one which is registered in between does not look deleted.
static void snapshot_read_versions(struct ctl_registry *r, const char *subject, bool is_live, json_t *versions)
{
    json_auto_t *all = ctl_registry_list(r, subject, "/subjects/{}/versions?deleted=true");
    json_auto_t *live = ctl_registry_list(r, subject, "/subjects/{}/versions?deleted=false");
    if (!is_live)
        ctl_registry_allow_absent(r);
    OX_JSON_MEMBERS(all, key, number)
        json_object_set_new(versions, key,
                            snapshot_read_version(r, subject, json_integer_value(number), !json_object_get(live, key)));
}

// Returns the entry of a subject or context, borrowed. The first call for a name reads its mode and config.
static json_t *snapshot_add(struct ctl_registry *r, json_t *snapshot, const char *name)
{
    if (json_object_get(snapshot, name))
        return json_object_get(snapshot, name);
    bool inherits = !*name || (r->is_source && !name[import_context_len(name)]);
    json_auto_t *mode = ctl_registry_get(r, name, "/mode%s%s", *name ? "/{}" : "", inherits ? "?defaultToGlobal=true" : "");
    ctl_registry_allow_absent(r);
    json_t *config = ctl_registry_get(r, name, *name ? "/config/{}" : "/config?defaultToGlobal=true");
    if (*name)
        ctl_registry_allow_absent(r);
    OX_JSON_MEMBERS(config, member, value)
        if (json_is_null(value))
            json_object_del(config, member);
    json_object_set_new(snapshot, name, json_pack("{s:s*, s:o*}", "mode", ox_json_text(mode, "mode"), "config", config));
    return json_object_get(snapshot, name);
}

// An alias is a config without versions, so the list of subjects lacks it.
static void snapshot_add_aliases(struct ctl_registry *r, json_t *snapshot)
{
    json_auto_t *latest = ctl_registry_list(r, ":*:", "/schemas?aliases=true&latestOnly=true&subjectPrefix={}");
    ctl_registry_allow_absent(r);
    OX_JSON_MEMBERS(latest, key, schema)
        OX_JSON_EACH(json_object_get(schema, "aliases"), alias)
            if (json_is_string(alias))
                snapshot_add(r, snapshot, json_string_value(alias));
}

json_t *import_snapshot_read(struct ctl_registry *r, const json_t *other)
{
    json_t *snapshot = json_object();
    snapshot_add(r, snapshot, "");
    json_auto_t *all = ctl_registry_list(r, NULL, "/subjects?deleted=true");
    json_auto_t *live = ctl_registry_list(r, NULL, "/subjects?deleted=false");
    time_t shown = time(NULL);
    size_t count = 0;
    OX_JSON_MEMBERS(all, subject, item) {
        OX_CLEANUP(ox_free_ptr)
        char *context = ox_strndup(subject, (size_t)import_context_len(subject));
        snapshot_add(r, snapshot, context);
        if (*context)
            json_object_del(snapshot_add(r, snapshot, IMPORT_ALL_CONTEXTS), "mode");
        json_t *entry = snapshot_add(r, snapshot, subject);
        if (*ox_json_text_or(json_object_get(entry, "config"), "alias", ""))
            ctl_registry_fail(r, "%s has versions at %s, but its alias hides them; remove the alias for the import",
                              subject, r->ctl->url);
        snapshot_read_versions(r, subject, json_object_get(live, subject) != NULL, ox_json_object_at(entry, "versions"));
        count++;
        if (!r->why.len && time(NULL) >= shown + SNAPSHOT_PROGRESS_S) {
            ctl_note("read %zu of %zu subjects from %s", count, json_object_size(all), r->ctl->url);
            shown = time(NULL);
        }
    }
    if (!json_object_size(json_object_get(snapshot, IMPORT_ALL_CONTEXTS)))
        json_object_del(snapshot, IMPORT_ALL_CONTEXTS);
    if (r->is_source)
        snapshot_add_aliases(r, snapshot);
    OX_JSON_MEMBERS(other, name, entry)
        snapshot_add(r, snapshot, name);
    return snapshot;
}
