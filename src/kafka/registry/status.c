// status.c - says whether the registry takes writes, and why not.
#include "kafka/mirror/copy/schemas.h"
#include "kafka/registry/registry_int.h"

static const struct {
    const char *name, *refusal;
} roles[] = {
    [ROLE_NEW] = {"new", NULL},
    [ROLE_WRITER] = {"writer", NULL},
    [ROLE_FOLLOWER] = {"follower",
                       "another registry writes the topic " REGISTRY_TOPIC ", so this one is read-only. Make "
                       "the change there, or stop that registry and run `oxbowctl registry take-over`"},
    [ROLE_MIRROR] = {"mirror", OX_SCHEMAS_MIRRORED_TEXT},
    [ROLE_EXPIRING] = {"unusable", "the cleanup.policy of the topic " REGISTRY_TOPIC " lets schemas expire, so the "
                                   "registry is read-only. Set the topic's config cleanup.policy=compact"},
    [ROLE_MISSHAPEN] = {"unusable",
                        "the topic " REGISTRY_TOPIC " must be a partitioned topic with exactly one partition. "
                        "Delete it if nothing else needs it, and the registry creates it"},
};

const char *role_find_refusal(enum view_role role)
{
    return roles[role].refusal;
}

static const char *mode_find_refusal(struct ox_catalog *catalog)
{
    static const char *const path[] = {"mode"};
    struct ox_registry_request request = {.method = "GET", .segments = path, .segment_count = 1};
    struct ox_registry_decision *decision = ox_registry_decision_new(&request);
    json_auto_t *answer = json_loads(ox_str_get(&ox_registry_decide(decision, catalog, NULL)->body), 0, NULL);
    ox_registry_decision_free(decision);
    if (ox_json_text_is(answer, "mode", "READWRITE"))
        return NULL;
    return ox_json_text_is(answer, "mode", "IMPORT")
               ? "the registry's mode is IMPORT; complete the import with `oxbowctl registry import URL --finish`, or "
                 "abandon it with `oxbowctl registry set-mode READWRITE`"
               : "the registry's mode is READONLY; end that with `oxbowctl registry set-mode READWRITE`";
}

json_t *status_answer(const struct ox_registry *registry, const struct view *v, enum view_role role)
{
    struct ox_catalog_stats stats = v ? v->stats : (struct ox_catalog_stats){0};
    const char *reason = roles[role].refusal || !v ? roles[role].refusal : mode_find_refusal(v->catalog);
    json_t *status = json_pack("{s:s, s:b, s:s*, s:s, s:s?, s:I, s:I, s:I, s:i, s:I, s:I, s:I}", "state",
                               roles[role].name, "writable", !reason, "reason", reason, "topic", REGISTRY_TOPIC, "broker",
                               ox_owners_self(&registry->shard->owners).id, "subjects", (json_int_t)stats.subjects,
                               "versions", (json_int_t)stats.versions, "schemas", (json_int_t)stats.schemas, "highestId",
                               stats.highest_id, "endOffset", (json_int_t)(v ? v->next : 0), "unreadableRecords",
                               (json_int_t)stats.unreadable, "outOfSequenceRecords", (json_int_t)stats.out_of_sequence);
    return message_answer_json(200, status);
}
