// edit.c - the changes of an object of tier rules.
#include "move/storage/tier/tier_int.h"

static void rules_merge_members(json_t *object, json_t *patch)
{
    OX_JSON_MEMBERS(patch, name, value) {
        if (json_is_null(value))
            json_object_del(object, name);
        else if (!json_is_object(value))
            json_object_set(object, name, value);
    }
}

void tier_rules_merge(json_t *rules, json_t *patch)
{
    OX_JSON_MEMBERS(patch, key, changes) {
        json_t *rule = ox_json_object_at(rules, key);
        rules_merge_members(rule, changes);
        rules_merge_members(ox_json_object_at(rule, "pulsar"), json_object_get(changes, "pulsar"));
    }
}

size_t tier_rules_remove(json_t *rules, const char *name, bool with_topics)
{
    size_t before = json_object_size(rules), len = strlen(name);
    OX_JSON_MEMBERS(rules, key, rule) {
        size_t ns_len = storage_namespace_len(key);
        bool inside = ns_len > 0 && (storage_base_len(key) == len || (with_topics && ns_len == len));
        if (strncmp(key, name, len) == 0 && (!key[len] || inside))
            json_object_del(rules, key);
    }
    return before - json_object_size(rules);
}

void tier_rules_prune(json_t *rules)
{
    OX_JSON_MEMBERS(rules, key, rule) {
        if (json_object_size(json_object_get(rule, "pulsar")) == 0)
            json_object_del(rule, "pulsar");
        if (!json_object_get(rule, "offloadBefore"))
            json_object_del(rule, "offloadError");
        bool empty = json_object_size(rule) == (json_object_get(rule, "name") ? 1 : 0);
        if (empty || !tier_policy_of(rules, key, NULL).storage)
            json_object_del(rules, key);
    }
}
