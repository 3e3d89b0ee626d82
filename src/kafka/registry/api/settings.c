// settings.c - configs and modes. A subject's own comes first, then its context's, and then that of GLOBAL_CONTEXT.
#include <string.h>
#include <strings.h>

#include "base/sets/search.h"
#include "base/text.h"
#include "kafka/registry/api/decision.h"

enum { SUBJECT_BYTES_MAX = 1024 };

static const char *const levels[] = {
    [0] = "NONE",
    [LEVEL_BACKWARD] = "BACKWARD",
    [LEVEL_FORWARD] = "FORWARD",
    [LEVEL_BACKWARD | LEVEL_FORWARD] = "FULL",
    [LEVEL_TRANSITIVE | LEVEL_BACKWARD] = "BACKWARD_TRANSITIVE",
    [LEVEL_TRANSITIVE | LEVEL_FORWARD] = "FORWARD_TRANSITIVE",
    [LEVEL_TRANSITIVE | LEVEL_BACKWARD | LEVEL_FORWARD] = "FULL_TRANSITIVE",
};
static const char *const modes[] = {"READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"};

static int setting_index(const char *const *names, size_t count, const char *name)
{
    for (size_t i = 0; i < count; i++)
        if (names[i] && strcasecmp(names[i], name) == 0)
            return (int)i;
    return -1;
}

int decision_need_level(struct ox_registry_decision *d, const char *name)
{
    int level = setting_index(levels, OX_COUNT(levels), name);
    if (level < 0)
        decision_fail(d, ERROR_BAD_LEVEL,
                      "Invalid compatibility level '%s'. Use NONE, BACKWARD, FORWARD, FULL, "
                      "BACKWARD_TRANSITIVE, FORWARD_TRANSITIVE or FULL_TRANSITIVE.",
                      name);
    return level;
}

static json_t *setting_find_own(const struct ox_catalog *c, const char *subject, int32_t slot)
{
    const struct catalog_subject *s = catalog_find_subject(c, subject);
    if (!s)
        return NULL;
    return slot == CATALOG_MODE ? s->mode : s->config;
}

static json_t *setting_find_inherited(const struct ox_catalog *c, const char *subject, int32_t slot)
{
    OX_CLEANUP(ox_free_ptr)
    char *context = catalog_qualify(subject, "");
    json_t *value = setting_find_own(c, context, slot);
    return value ? value : setting_find_own(c, GLOBAL_CONTEXT, slot);
}

// True if the subject has a setting of its own. The top levels always have one, by default.
static bool setting_exists(const struct ox_registry_decision *d, int32_t slot)
{
    return !*d->name || strcmp(d->name, GLOBAL_CONTEXT) == 0 || setting_find_own(d->catalog, d->name, slot);
}

// A copy of a stored config, which may be NULL, with the default level if it has none.
static json_t *config_dup(json_t *stored)
{
    json_t *config = stored ? json_copy(stored) : json_object();
    if (!ox_json_text(config, "compatibilityLevel"))
        json_object_set_new(config, "compatibilityLevel", json_string(levels[LEVEL_BACKWARD]));
    return config;
}

json_t *decision_dup_config(const struct ox_catalog *c, const char *subject)
{
    static const char *const merged[] = {"normalize", "compatibilityGroup", "validateNewSchemas"};
    json_t *own = setting_find_own(c, subject, CATALOG_CONFIG), *global = setting_find_own(c, "", CATALOG_CONFIG);
    json_t *config = config_dup(own ? own : setting_find_inherited(c, subject, CATALOG_CONFIG));
    for (size_t i = 0; own && i < OX_COUNT(merged); i++)
        if (!json_object_get(config, merged[i]) && json_object_get(global, merged[i]))
            json_object_set(config, merged[i], json_object_get(global, merged[i]));
    return config;
}

bool decision_has_global_level(const struct ox_catalog *c)
{
    return ox_json_text(setting_find_inherited(c, "", CATALOG_CONFIG), "compatibilityLevel") != NULL;
}

const char *decision_get_mode(const struct ox_registry_decision *d)
{
    const json_t *own = setting_find_own(d->catalog, d->name, CATALOG_MODE);
    const json_t *inherited = setting_find_inherited(d->catalog, d->name, CATALOG_MODE);
    bool is_overridden = ox_json_text_is(inherited, "mode", "READONLY_OVERRIDE");
    return ox_json_text_or(own && !is_overridden ? own : inherited, "mode", "READWRITE");
}

bool decision_need_writable(struct ox_registry_decision *d)
{
    const char *mode = decision_get_mode(d);
    if (d->read_only_reason)
        return decision_fail(d, ERROR_NOT_PERMITTED, "%s", d->read_only_reason);
    if (strcmp(mode, "READWRITE") == 0 || strcmp(mode, "IMPORT") == 0)
        return true;
    return decision_fail(d, ERROR_NOT_PERMITTED, "%s%s is in read-only mode (%s). Set the mode READWRITE first.",
                         *d->name ? "Subject " : "The registry", d->name, mode);
}

bool decision_need_valid_name(struct ox_registry_decision *d, bool may_be_context)
{
    size_t len = strlen(d->name);
    const char *local = d->name + catalog_context_len(d->name);
    bool is_valid = len <= SUBJECT_BYTES_MAX && ox_utf8_valid(d->name, len) && !ox_starts_with(d->name, ":*:") &&
                    strcmp(local, "__GLOBAL") != 0 && strcmp(local, "__EMPTY") != 0 &&
                    (may_be_context || (*local && !ox_starts_with(d->name, GLOBAL_CONTEXT)));
    for (const unsigned char *c = (const unsigned char *)d->name; *c; c++)
        is_valid &= *c >= ' ' && *c != 0x7f && !(*c == 0xc2 && c[1] < 0xa0);
    return is_valid || decision_fail(d, ERROR_BAD_SUBJECT,
                                     "The subject '%.200s' is invalid. Use 1 to %d bytes of UTF-8 without "
                                     "control characters, and no reserved name.",
                                     d->name, SUBJECT_BYTES_MAX);
}

void decide_get_config(struct ox_registry_decision *d)
{
    if (decision_flag(d, "defaultToGlobal"))
        decision_answer(d, decision_dup_config(d->catalog, d->name));
    else if (setting_exists(d, CATALOG_CONFIG))
        decision_answer(d, config_dup(setting_find_own(d->catalog, d->name, CATALOG_CONFIG)));
    else
        decision_fail(d, ERROR_NO_CONFIG, "Subject '%s' does not have subject-level compatibility configured", d->name);
}

static bool config_check_top_level_only(struct ox_registry_decision *d)
{
    if (!d->name[catalog_context_len(d->name)])
        return decision_fail(d, ERROR_NOT_PERMITTED,
                             "The config " CONFIG_TOP_LEVEL_ONLY
                             " describes the records of one subject. Name that subject.");
    return true;
}

// A member that is not implemented may only have the value that describes what the registry does anyway.
static bool config_check_member(struct ox_registry_decision *d, const char *name, const json_t *value)
{
    static const char *const accepted[] = {"normalize=true",
                                           "normalize=false",
                                           "validateFields=false",
                                           "validateRules=false",
                                           "validateNewSchemas=true",
                                           "validateNewSchemas=false",
                                           "alias=\"\"",
                                           "compatibilityPolicy=\"STRICT\""};
    if (strcmp(name, "defaultMetadata") == 0 || strcmp(name, "overrideMetadata") == 0)
        return decision_need_valid_contract(d, value, NULL);
    if (strcmp(name, "defaultRuleSet") == 0 || strcmp(name, "overrideRuleSet") == 0)
        return decision_need_valid_contract(d, NULL, value);
    if (strcmp(name, "compatibilityGroup") == 0 && json_is_string(value))
        return true;
    if (strcmp(name, CONFIG_TOP_LEVEL_ONLY) == 0 && json_is_boolean(value))
        return config_check_top_level_only(d);
    OX_CLEANUP(ox_str_fini)
    struct ox_str pair = {0};
    ox_str_addf(&pair, "%s=", name);
    ox_json_append(&pair, value, 0);
    return ox_strings_have(accepted, OX_COUNT(accepted), pair.data) ||
           decision_fail(d, ERROR_NOT_PERMITTED, "The config %.200s is not supported. Omit it.", pair.data);
}

static bool config_update(struct ox_registry_decision *d, json_t *config, const char *name, json_t *value)
{
    bool is_level = strcmp(name, "compatibility") == 0 || strcmp(name, "compatibilityLevel") == 0;
    if (json_is_null(value)) {
        json_object_del(config, strcmp(name, "compatibility") == 0 ? "compatibilityLevel" : name);
    } else if (is_level) {
        int level = decision_need_level(d, json_is_string(value) ? json_string_value(value) : "");
        if (level >= 0)
            json_object_set_new(config, "compatibilityLevel", json_string(levels[level]));
    } else if (json_equal(json_object_get(config, name), value) || config_check_member(d, name, value)) {
        json_object_set(config, name, value);
    }
    return !decision_is_settled(d);
}

// As with Confluent, a subject's first config replaces the inherited one. That must not come as a side effect of Oxbow's
// own member: a subject would go from the registry's FULL to BACKWARD, and lose its default rules.
static json_t *config_new_first(const struct ox_registry_decision *d)
{
    return catalog_member(d->body, CONFIG_TOP_LEVEL_ONLY) ? decision_dup_config(d->catalog, d->name) : json_object();
}

void decide_put_config(struct ox_registry_decision *d)
{
    json_t *old = setting_find_own(d->catalog, d->name, CATALOG_CONFIG);
    json_auto_t *config = old ? json_copy(old) : config_new_first(d);
    // If a client returns what it has read with a new `compatibility`, then that one counts.
    bool has_new_level = catalog_member(d->body, "compatibility") != NULL;
    OX_JSON_MEMBERS(d->body, name, value)
        if (!(has_new_level && strcmp(name, "compatibilityLevel") == 0) && !config_update(d, config, name, value))
            return;
    if (!decision_need_valid_name(d, true) || !decision_need_writable(d))
        return;
    if (!json_equal(old, config))
        decision_store(d, "CONFIG", config_dup(config));
    json_t *answer = json_pack("{sO*}", "compatibility", json_object_get(config, "compatibilityLevel"));
    json_object_update(answer, config);
    json_object_del(answer, "compatibilityLevel");
    decision_answer(d, answer);
}

void decide_delete_config(struct ox_registry_decision *d)
{
    if (!setting_exists(d, CATALOG_CONFIG)) {
        decision_fail(d, ERROR_NO_SUBJECT, "Subject '%s' has no config of its own.", d->name);
    } else if (decision_need_writable(d)) {
        decision_erase(d, d->subject, CATALOG_CONFIG);
        decision_answer(d, config_dup(setting_find_own(d->catalog, d->name, CATALOG_CONFIG)));
    }
}

static const char *mode_get_own(const struct ox_registry_decision *d)
{
    return ox_json_text_or(setting_find_own(d->catalog, d->name, CATALOG_MODE), "mode", "READWRITE");
}

void decide_get_mode(struct ox_registry_decision *d)
{
    bool inherits = decision_flag(d, "defaultToGlobal");
    if (inherits || setting_exists(d, CATALOG_MODE))
        decision_answer(d, json_pack("{ss}", "mode", inherits ? decision_get_mode(d) : mode_get_own(d)));
    else
        decision_fail(d, ERROR_NO_MODE, "Subject '%s' does not have subject-level mode configured", d->name);
}

// True if the decision names the context of `s`.
static bool mode_covers(const struct ox_registry_decision *d, const struct catalog_subject *s)
{
    return catalog_context_len(s->name) == strlen(d->name) && ox_starts_with(s->name, d->name);
}

static bool mode_check_import(struct ox_registry_decision *d)
{
    if (decision_flag(d, "force") || strcmp(decision_get_mode(d), "IMPORT") == 0)
        return true;
    OX_MAP_EACH_OF(&d->catalog->subjects, struct catalog_subject, node, s)
        if (s->live_count > 0 && (s == d->subject || mode_covers(d, s) || strcmp(d->name, GLOBAL_CONTEXT) == 0))
            return decision_fail(d, ERROR_NOT_PERMITTED,
                                 "Cannot import, because subject '%s' exists. Set force=true to import anyway.", s->name);
    return true;
}

void decide_put_mode(struct ox_registry_decision *d)
{
    const char *name = ox_json_text_or(d->body, "mode", "");
    int mode = setting_index(modes, OX_COUNT(modes), name);
    if (mode < 0) {
        decision_fail(d, ERROR_BAD_MODE, "Invalid mode '%s'. Use READWRITE, READONLY, READONLY_OVERRIDE or IMPORT.", name);
    } else if (decision_need_valid_name(d, true) && (strcmp(modes[mode], "IMPORT") != 0 || mode_check_import(d))) {
        decision_store(d, "MODE", json_pack("{ss}", "mode", modes[mode]));
        decision_answer(d, json_pack("{ss}", "mode", modes[mode]));
    }
}

void decide_delete_mode(struct ox_registry_decision *d)
{
    bool is_recursive = decision_flag(d, "recursive");
    if (!is_recursive && !setting_exists(d, CATALOG_MODE)) {
        decision_fail(d, ERROR_NO_SUBJECT, "Subject '%s' has no mode of its own.", d->name);
        return;
    }
    decision_erase(d, d->subject, CATALOG_MODE);
    if (is_recursive)
        OX_MAP_EACH_OF(&d->catalog->subjects, struct catalog_subject, node, s)
            if (s != d->subject && mode_covers(d, s))
                decision_erase(d, s, CATALOG_MODE);
    decision_answer(d, json_pack("{ss}", "mode", mode_get_own(d)));
}
