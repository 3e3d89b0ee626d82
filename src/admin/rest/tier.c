// tier.c - Pulsar's offload thresholds as limits of the cold tier.
#include "admin/rest/tier.h"

#include <string.h>

#include "admin/rest/warning.h"
#include "base/log/redact.h"
#include "move/storage/tier.h"

struct tier_apply {
    struct ox_storage_call call;
    struct admin_request *request;
    struct ox_op *op;
    bool sets, has_driver;
};

static json_t *tier_changes(const json_t *policies, const char *only)
{
    static const struct {
        const char *pulsar, *limit;
        json_int_t factor;
    } members[] = {
        {"managedLedgerOffloadThresholdInBytes", "sizeBytes", 1},
        {"managedLedgerOffloadThresholdInSeconds", "afterMs", 1000},
        {"managedLedgerOffloadDeletionLagInMillis", "keepMs", 1},
    };
    json_t *changes = json_object();
    for (size_t i = 0; i < OX_COUNT(members); i++) {
        const json_t *value = json_object_get(policies, members[i].pulsar);
        json_int_t number = json_integer_value(value), factor = members[i].factor;
        number = number < 0 ? OX_TIER_NEVER : OX_MIN(number, INT64_MAX / factor) * factor;
        if (!only || strcmp(only, members[i].pulsar) == 0)
            json_object_set_new(changes, members[i].limit, json_is_integer(value) ? json_integer(number) : json_null());
    }
    return changes;
}

static void tier_warn(const struct tier_apply *a)
{
    const char *storage = ox_json_text(a->call.answer, "storage");
    if (!storage) {
        admin_warn(a->request, "this setting is stored but not enforced without a cold storage: name one with "
                               "oxbowctl storage tier, then set it again");
        return;
    }
    if (ox_json_true(a->call.answer, "overruled"))
        admin_warn(a->request, "the limits of a tier rule take precedence: see oxbowctl storage tiers");
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_asprintf("only the thresholds and the deletion lag are used, and ledgers go to the storage %s", storage);
    if (a->has_driver)
        admin_warn(a->request, text);
}

static void tier_applied(struct ox_op *op)
{
    struct tier_apply *a = CONTAINER_OF(op, struct tier_apply, call.op);
    if (a->sets && op->err == OX_OK)
        tier_warn(a);
    ox_op_finish(a->op, op->err);
    ox_storage_call_fini(&a->call);
    ox_free(a);
}

void admin_tier_apply(struct admin_request *r, struct ox_op *op, const char *name, const json_t *policies, const char *only)
{
    json_auto_t *changes = tier_changes(policies, only);
    struct tier_apply *a = ox_malloc(sizeof *a);
    *a = (struct tier_apply){.request = r, .op = op, .sets = policies != NULL, .has_driver = !only};
    ox_op_begin(op);
    ox_op_init(&a->call.op, r->admin->shard->loop, tier_applied, "admin.tier");
    if (r->admin->storage)
        ox_storage_tier_thresholds(r->admin->storage, &a->call, name, changes);
    else
        ox_op_complete(&a->call.op, OX_OK);
}

static bool cluster_has_bucket(const struct ox_router *router)
{
    for (uint32_t slot = 0; slot < router->count; slot++) {
        const char *uri = router->slots[slot].place ? router->slots[slot].place->uri : router->slots[slot].uri;
        if (uri && ox_storage_uri_is_bucket(uri))
            return true;
    }
    return false;
}

void admin_tier_drop_secrets(struct admin_request *r, json_t *policies)
{
    if (!cluster_has_bucket(r->admin->shard->router))
        return;
    json_t *extra = json_object_get(policies, "managedLedgerExtraConfigurations");
    bool has_dropped = json_object_size(extra) > 0;
    json_object_clear(extra);
    OX_JSON_MEMBERS(policies, name, value) {
        const char *text = json_string_value(value);
        if (text && *text && (ox_redact_is_secret_name(name, strlen(name)) || ox_redact_finds(text)))
            has_dropped |= json_object_del(policies, name) == 0;
    }
    if (has_dropped)
        admin_warn(r, "the secrets and extra configurations of the offload policies are not stored: Oxbow does not use "
                      "them, and whoever can read the bucket can read a topic's policies");
}
