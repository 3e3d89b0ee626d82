// offload.c - moving closed ledgers of a topic into long-term storage: what is answered where no offloader is there.
#include "admin/rest/each.h"
#include "gen/rest_routes.h"

// ---- runs: each fails, for there is no offloader. As Pulsar says it: in the status, not in the answer to who started it.

static ox_step status_run(struct admin_each *e)
{
    if (!e->topic->ml)
        return each_refuse(e, HTTP_METHOD_NOT_ALLOWED, "a non-persistent topic stores no messages, so it cannot be offloaded");
    bool failed = e->topic->offload_failed;
    e->result = json_pack("{s:s, s:s, s:o}", "status", failed ? "ERROR" : "NOT_RUN", "lastError",
                          failed ? "this broker has no offloader: ledgers stay in their storage" : "",
                          "firstUnoffloadedMessage", admin_message_id(OX_POS_EARLIEST, -1, -1));
    return each_ran(e, OX_OK);
}

static const struct admin_verb status_verb = {.name = "admin.offload.status", .partitioned = EACH_NOT_FOUND, .run = status_run};

static ox_step start_run(struct admin_each *e)
{
    if (!e->topic->ml)
        return each_refuse(e, HTTP_METHOD_NOT_ALLOWED, "a non-persistent topic stores no messages, so it cannot be offloaded");
    e->topic->offload_failed = true;
    return each_ran(e, OX_OK);
}

static const struct admin_verb start_verb = {.name = "admin.offload", .partitioned = EACH_NOT_FOUND, .run = start_run};

static void offload_start(struct admin_request *r)
{
    if (admin_body_object(r, "messageId is null: the body must be an object with \"ledgerId\" and \"entryId\", the "
                             "first message that is not offloaded"))
        each_start(each_new(r, &start_verb));
}

static const struct admin_route routes[] = {ADMIN_ROUTES_OFFLOAD};
const struct admin_route_table admin_offload = {routes, OX_COUNT(routes)};
