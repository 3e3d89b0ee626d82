// contract.c - a schema's metadata and rules, which Confluent calls a data contract. Clients carry out the rules.
#include <string.h>

#include "base/text.h"
#include "kafka/registry/api/decision.h"

static bool contract_is_one_of(const char *word, const char *list)
{
    return ox_words_have(list, ", ", word, strlen(word));
}

bool decision_need_valid_contract(struct ox_registry_decision *d, const json_t *metadata, const json_t *rules)
{
    const char *fault = catalog_contract_find_fault(metadata, NULL);
    if (fault)
        return decision_fail(d, ERROR_BAD_SCHEMA, "Invalid metadata: '%s' is unknown or has the wrong type.", fault);
    if ((fault = catalog_contract_find_fault(NULL, rules)))
        return decision_fail(d, ERROR_BAD_RULES, "Invalid ruleSet: '%s' is unknown or has the wrong type.", fault);
    json_auto_t *names = json_object();
    OX_JSON_MEMBERS(rules, phase, list) {
        const char *modes = strcmp(phase, "migrationRules") == 0 ? "UPGRADE, DOWNGRADE, UPDOWN" : "WRITE, READ, WRITEREAD";
        OX_JSON_EACH(list, rule) {
            const char *name = ox_json_text_or(rule, "name", "");
            if (!*name || json_object_get(names, name) || !ox_json_text(rule, "type") ||
                !contract_is_one_of(ox_json_text_or(rule, "kind", "TRANSFORM"), "TRANSFORM, CONDITION") ||
                !contract_is_one_of(ox_json_text_or(rule, "mode", "WRITEREAD"), modes))
                return decision_fail(d, ERROR_BAD_RULES,
                                     "Rule '%s' needs a unique name, a type, the kind TRANSFORM or "
                                     "CONDITION, and one of the modes %s.",
                                     name, modes);
            json_object_set_new(names, name, json_true());
        }
    }
    return true;
}

// An element of a list is a rule or a string.
static const char *contract_element_name(const json_t *element)
{
    return json_is_string(element) ? json_string_value(element) : ox_json_text_or(element, "name", "");
}

static json_t *contract_merge_lists(const json_t *lower, json_t *upper)
{
    json_auto_t *names = json_object();
    json_t *merged = json_array();
    OX_JSON_EACH(upper, element)
        json_object_set_new(names, contract_element_name(element), json_true());
    OX_JSON_EACH(lower, element)
        if (!json_object_get(names, contract_element_name(element)))
            json_array_append(merged, element);
    json_array_extend(merged, upper);
    return merged;
}

// The layer's properties, tags and rules replace those with the same names.
static void contract_merge(json_t *merged, const json_t *layer)
{
    OX_JSON_MEMBERS(layer, name, member) {
        if (json_is_object(member))
            json_object_update(ox_json_object_at(merged, name), member);
        else if (json_is_array(member))
            json_object_set_new(merged, name, contract_merge_lists(json_object_get(merged, name), member));
        else if (!json_is_null(member))
            json_object_set(merged, name, member);
    }
}

static const struct part {
    const char *name, *fallback, *override;
} parts[] = {{"metadata", "defaultMetadata", "overrideMetadata"}, {"ruleSet", "defaultRuleSet", "overrideRuleSet"}};

bool contract_is_configured(const json_t *config)
{
    for (const struct part *p = parts; p < parts + OX_COUNT(parts); p++)
        if (catalog_member(config, p->fallback) || catalog_member(config, p->override))
            return true;
    return false;
}

void contract_inherit(json_t *value, const json_t *config, const struct catalog_version *latest)
{
    json_auto_t *previous = latest ? catalog_schema_dup_members(latest->schema) : NULL;
    for (const struct part *p = parts; p < parts + OX_COUNT(parts); p++) {
        const json_t *own = catalog_member(catalog_member(value, p->name) ? value : previous, p->name);
        const json_t *layers[] = {catalog_member(config, p->fallback), own, catalog_member(config, p->override)};
        if (!layers[0] && !layers[1] && !layers[2])
            continue;
        json_t *merged = json_object();
        for (size_t i = 0; i < OX_COUNT(layers); i++)
            contract_merge(merged, layers[i]);
        json_object_set_new(value, p->name, merged);
    }
}

json_t *contract_dup_property(const struct catalog_schema *schema, const char *name)
{
    json_auto_t *members = catalog_schema_dup_members(schema);
    json_t *property = json_object_get(json_object_get(json_object_get(members, "metadata"), "properties"), name);
    return property ? json_incref(property) : json_null();
}
