// plan.c - compares the source's snapshot with Oxbow's.
#include <string.h>

#include "base/mem.h"
#include "base/text.h"
#include "oxbowctl/registry/import.h"
#include "schema/formats/formats.h"

#define PLAN_SAY(list, ...) json_array_append_new((list), json_sprintf(__VA_ARGS__))

struct planner {
    struct import_plan plan;
    json_t *source;
    const json_t *here;
    bool is_merge;
    json_t *contents; // by context and id: what is here or planned
    json_t *visited;  // by subject, then by the source's version
    json_t *diverged; // by subject, if a version was added or deleted only here: the highest number in use
};

bool import_mode_is_read_only(const char *mode)
{
    return mode && ox_starts_with(mode, "READONLY");
}

static bool plan_same(const json_t *a, const json_t *b, const char *member)
{
    const json_t *first = json_object_get(a, member), *second = json_object_get(b, member);
    return first == second || json_equal(first, second);
}

// False if the id already stands for another schema.
static bool plan_claim_id(struct planner *p, const char *subject, const json_t *version)
{
    OX_CLEANUP(ox_free_ptr)
    char *key = ox_asprintf("%.*s%lld", import_context_len(subject), subject, ox_json_int(version, "id"));
    json_t *content = json_object_get(version, "content"), *known = json_object_get(p->contents, key);
    return known ? json_equal(known, content) : json_object_set(p->contents, key, content) == 0;
}

static json_int_t plan_last_version(const json_t *versions)
{
    json_int_t last = 0;
    OX_JSON_MEMBERS(versions, key, version)
        last = OX_MAX(last, ox_json_int(version, "version"));
    return last;
}

// A version that only Oxbow has is kept, because its absence at the source does not prove a deletion.
static void plan_compare(struct planner *p, const char *subject)
{
    const json_t *ours = import_versions_find(p->here, subject), *theirs = import_versions_find(p->source, subject);
    json_int_t last = OX_MAX(plan_last_version(ours), plan_last_version(theirs));
    OX_JSON_MEMBERS(ours, key, version) {
        plan_claim_id(p, subject, version);
        const json_t *other = json_object_get(theirs, key);
        if (!plan_same(version, other, "id") || (ox_json_true(version, "deleted") && !ox_json_true(other, "deleted")))
            json_object_set_new(p->diverged, subject, json_integer(last));
        if (!p->is_merge && !other && !ox_json_true(version, "deleted"))
            PLAN_SAY(theirs ? p->plan.objections : p->plan.notes,
                     "%s version %s exists only in Oxbow; 'oxbowctl registry delete' removes it", subject, key);
    }
}

// Returns true if the version must be written. Suppose that version 3 has id 7 at the source, and id 5000 here since a
// failover. Then id 7 becomes a soft-deleted version 4: its records can be decoded, and the latest version stays.
static bool plan_place_merged(struct planner *p, const char *subject, json_t *version, const json_t *ours)
{
    json_t *last = json_object_get(p->diverged, subject);
    if (!last || plan_same(version, ours, "id"))
        return !ours;
    OX_JSON_MEMBERS(import_versions_find(p->here, subject), key, other)
        if (plan_same(version, other, "id")) {
            json_object_set(version, "version", json_object_get(other, "version"));
            return false;
        }
    if (ours) {
        json_integer_set(last, json_integer_value(last) + 1);
        json_object_set_new(version, "version", json_copy(last));
    }
    json_object_set_new(version, "deleted", json_true());
    PLAN_SAY(p->plan.notes, "%s has other versions in Oxbow, so id %lld becomes its soft-deleted version %lld", subject,
             ox_json_int(version, "id"), ox_json_int(version, "version"));
    return true;
}

// Returns true if the version must be written.
static bool plan_place(struct planner *p, const char *subject, json_t *version, const json_t *ours)
{
    if (p->is_merge)
        return plan_place_merged(p, subject, version, ours);
    if (ours && !plan_same(version, ours, "id"))
        PLAN_SAY(p->plan.conflicts, "%s version %lld has id %lld at the source, but id %lld in Oxbow; delete it here permanently, or keep both with --merge",
                 subject, ox_json_int(version, "version"), ox_json_int(version, "id"), ox_json_int(ours, "id"));
    return !plan_same(version, ours, "deleted");
}

static void plan_check_content(struct planner *p, const char *subject, const char *key, const json_t *version)
{
    const json_t *content = json_object_get(version, "content");
    const char *type = ox_json_text_or(content, "schemaType", "");
    enum ox_format format;
    if (!ox_format_find(type, &format))
        PLAN_SAY(p->plan.conflicts, "%s version %s has the type '%s', which Oxbow does not support", subject, key, type);
    if (!plan_claim_id(p, subject, version))
        PLAN_SAY(
            p->plan.conflicts,
            "id %lld (%s version %s) is another schema in Oxbow; if no record uses that one, delete it permanently",
            ox_json_int(version, "id"), subject, key);
    OX_JSON_MEMBERS(json_object_get(content, "ruleSet"), phase, rules)
        OX_JSON_EACH(rules, rule)
            if (ox_starts_with(ox_json_text_or(rule, "type", ""), "ENCRYPT"))
                PLAN_SAY(p->plan.objections,
                         "%s version %s encrypts data with keys that stay in the source's DEK registry", subject, key);
}

static void plan_version(struct planner *p, const char *subject, const char *key, unsigned depth);

// A reference is in the context of its referrer, unless it names one.
static char *plan_dup_subject(const json_t *reference, const char *referrer)
{
    const char *name = ox_json_text_or(reference, "subject", "");
    return ox_asprintf("%.*s%s", import_context_len(name) ? 0 : import_context_len(referrer), referrer,
                       ox_skip_prefix(name, ":.:"));
}

// Plans the referenced version first, and follows it if a merge gives it another number.
static void plan_reference(struct planner *p, const char *referrer, json_t *reference, unsigned depth)
{
    OX_CLEANUP(ox_free_ptr)
    char *subject = plan_dup_subject(reference, referrer),
         *key = ox_asprintf("%lld", ox_json_int(reference, "version"));
    const json_t *target = json_object_get(import_versions_find(p->source, subject), key);
    if (!target || depth > OX_FORMAT_REFERENCES_MAX) {
        PLAN_SAY(p->plan.objections, "%s references %s version %s, which %s", referrer, subject, key,
                 target ? "is nested too deeply" : "the source does not list");
        return;
    }
    plan_version(p, subject, key, depth + 1);
    if (!plan_same(target, json_object_get(import_versions_find(p->here, subject), key), "content"))
        json_object_set(reference, "version", json_object_get(target, "version"));
}

static void plan_version(struct planner *p, const char *subject, const char *key, unsigned depth)
{
    json_t *visited = ox_json_object_at(p->visited, subject);
    if (json_object_get(visited, key))
        return;
    json_object_set_new(visited, key, json_true());
    json_t *version = json_object_get(import_versions_find(p->source, subject), key);
    json_t *content = json_object_get(version, "content");
    OX_JSON_EACH(json_object_get(content, "references"), reference)
        plan_reference(p, subject, reference, depth);
    plan_check_content(p, subject, key, version);
    if (!plan_place(p, subject, version, json_object_get(import_versions_find(p->here, subject), key)))
        return;
    json_t *body = json_pack("{s:s}", "subject", subject);
    json_object_update(body, version);
    json_object_update(body, content);
    json_object_del(body, "content");
    json_array_append_new(p->plan.versions, body);
}

// A subject's own mode counts, unless that of its context is READONLY_OVERRIDE.
static void plan_settings(struct planner *p, const char *name, const json_t *entry)
{
    if (!plan_same(entry, json_object_get(p->here, name), "config"))
        json_array_append_new(p->plan.configs, json_string(name));
    const char *mode = ox_json_text(entry, "mode");
    size_t context_len = (size_t)import_context_len(name);
    if (import_mode_is_read_only(mode) || strcmp(name, IMPORT_ALL_CONTEXTS) == 0)
        return;
    if (!name[context_len])
        PLAN_SAY(
            p->plan.objections,
            "the source can still assign ids; for the cut-over, send it PUT /mode%s%s with {\"mode\":\"READONLY\"}",
            *name ? "/" : "", name);
    else if (mode && ox_json_text_is(json_object_getn(p->source, name, context_len), "mode", "READONLY"))
        PLAN_SAY(
            p->plan.objections,
            "the source can still assign ids in %s, which has its own mode; use READONLY_OVERRIDE instead of READONLY",
            name);
}

struct import_plan import_plan_new(json_t *source, const json_t *here, bool is_merge)
{
    json_auto_t *contents = json_object(), *visited = json_object(), *diverged = json_object();
    struct planner p = {.plan = {json_array(), json_array(), json_array(), json_array(), json_array()},
                        .source = source,
                        .here = here,
                        .is_merge = is_merge,
                        .contents = contents,
                        .visited = visited,
                        .diverged = diverged};
    OX_JSON_MEMBERS(here, subject, entry)
        plan_compare(&p, subject);
    OX_JSON_MEMBERS(source, subject, entry) {
        if (!is_merge)
            plan_settings(&p, subject, entry);
        OX_JSON_MEMBERS(json_object_get(entry, "versions"), key, version)
            plan_version(&p, subject, key, 0);
    }
    return p.plan;
}

void import_plan_fini(struct import_plan *plan)
{
    json_decref(plan->versions);
    json_decref(plan->configs);
    json_decref(plan->conflicts);
    json_decref(plan->objections);
    json_decref(plan->notes);
}
