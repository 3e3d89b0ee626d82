// preview.c - how many entries a reset to a time would skip and replay, summed over the partitions.
#include "admin/console/handlers.h"
#include "admin/rest/each.h"

static ox_step preview_run(struct admin_each *e)
{
    if (!e->topic->ml)
        return each_refuse(e, HTTP_METHOD_NOT_ALLOWED, "a non-persistent topic stores no messages");
    if (!e->subscription)
        return each_ran(e, OX_E_SUBSCRIPTION_NOT_FOUND);
    e->u.time.time_ms = (uint64_t)e->number;
    each_bind(e, &e->u.time.op);
    ox_topic_find_time(e->topic, &e->u.time);
    return each_wait(e);
}

static void preview_merge(struct admin_each *e, json_t *part)
{
    OX_JSON_MEMBERS(e->result, name, sum)
        json_integer_set(sum, json_integer_value(sum) + ox_json_int(part, name));
}

static json_t *preview_json(struct ox_reset_effect effect)
{
    return json_pack("{s:I, s:I, s:I}", "skipped", (json_int_t)effect.skipped, "replayed", (json_int_t)effect.replayed,
                     "backlogAfter", (json_int_t)effect.backlog);
}

// The subscription may have been deleted during the search.
static void preview_collect(struct admin_each *e)
{
    const struct ox_subscription *subscription = ox_subscription_find(e->topic, e->subscription_name);
    json_auto_t *part = subscription ? preview_json(ox_subscription_reset_effect(subscription, e->u.time.pos)) : NULL;
    preview_merge(e, part);
}

static const struct admin_verb preview_verb = {.name = "admin.subscription.preview",
                                               .may_lack_subscription = true,
                                               .run = preview_run,
                                               .collect = preview_collect,
                                               .merge = preview_merge};

void admin_preview_reset(struct admin_request *r)
{
    struct admin_each *e = each_new_with_number(r, &preview_verb);
    if (!e)
        return;
    e->result = preview_json((struct ox_reset_effect){0});
    each_start(e);
}
