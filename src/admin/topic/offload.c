// offload.c - Pulsar's offload command, which asks the cold tier for a topic's older ledgers, and its status.
#include <string.h>

#include "admin/rest/each.h"
#include "gen/rest_routes.h"
#include "move/storage/tier.h"

#define OFFLOAD_NOT_PERSISTENT "a non-persistent topic stores no messages, so it cannot be offloaded"
#define OFFLOAD_NO_STORAGE "the topic has no offloader: name its cold storage with `oxbowctl storage tier`"

static struct ox_offload offload_of(const struct admin_each *e)
{
    const struct ox_storage *st = e->request->admin->storage;
    bool exempt = !st || e->topic->is_system || ox_topic_name_is_system(&e->topic->name);
    return exempt ? (struct ox_offload){.before = -1} : ox_storage_offload_get(st, e->topic->ml->name);
}

static bool offload_is_complete(const struct ox_mledger *ml, const struct ox_offload *o)
{
    for (size_t i = 0; i < ml->ledger_count && ml->ledgers[i]->where.id < o->before; i++) {
        uint32_t place = ml->ledgers[i]->where.place;
        bool there = place != OX_PLACE_UNKNOWN && strcmp(ox_router_name(ml->factory->router, place), o->storage) == 0;
        if (ml->ledgers[i]->entries > 0 && !there)
            return false;
    }
    return true;
}

// As in Pulsar, a failure shows in the status and not in the answer to the command.
static ox_step status_run(struct admin_each *e)
{
    if (!e->topic->ml)
        return each_refuse(e, HTTP_METHOD_NOT_ALLOWED, OFFLOAD_NOT_PERSISTENT);
    struct ox_offload o = offload_of(e);
    bool asked = o.storage && o.before >= 0, complete = asked && offload_is_complete(e->topic->ml, &o);
    const char *error = asked ? o.error : e->topic->offload_failed && !o.storage ? OFFLOAD_NO_STORAGE : NULL;
    const char *status = complete ? "SUCCESS" : error ? "ERROR" : asked ? "RUNNING" : "NOT_RUN";
    e->result = json_pack("{s:s, s:s, s:o}", "status", status, "lastError", error && !complete ? error : "",
                          "firstUnoffloadedMessage",
                          admin_message_id(complete ? (struct ox_pos){o.before, 0} : OX_POS_EARLIEST, -1, -1));
    return each_ran(e, OX_OK);
}

static const struct admin_verb status_verb = {.name = "admin.offload.status", .partitioned = EACH_NOT_FOUND, .run = status_run};

struct offload_start {
    struct ox_storage_call call;
    struct ox_op *op;
};

static void start_stored(struct ox_op *op)
{
    struct offload_start *start = CONTAINER_OF(op, struct offload_start, call.op);
    ox_op_finish(start->op, op->err);
    ox_storage_call_fini(&start->call);
    ox_free(start);
}

// The request covers only ledgers that are closed now.
static ox_step start_run(struct admin_each *e)
{
    const struct ox_mledger *ml = e->topic->ml;
    if (!ml)
        return each_refuse(e, HTTP_METHOD_NOT_ALLOWED, OFFLOAD_NOT_PERSISTENT);
    e->topic->offload_failed = !offload_of(e).storage;
    if (e->topic->offload_failed)
        return each_ran(e, OX_OK);
    int64_t end = 0;
    for (size_t i = 0; i < ml->ledger_count && (i == 0 || ml->ledgers[i - 1]->sealed); i++)
        end = ml->ledgers[i]->where.id + ml->ledgers[i]->sealed;
    struct offload_start *start = ox_malloc(sizeof *start);
    start->op = &e->u.op;
    each_bind(e, start->op);
    ox_op_begin(start->op);
    ox_op_init(&start->call.op, ml->factory->loop, start_stored, "admin.offload.store");
    ox_storage_offload(e->request->admin->storage, &start->call, e->topic->name.full, OX_MIN(e->number, end));
    return each_wait(e);
}

static const struct admin_verb start_verb = {.name = "admin.offload", .partitioned = EACH_NOT_FOUND, .run = start_run};

static void offload_start(struct admin_request *r)
{
    const json_t *id = admin_body_object(r, "messageId is null: the body must be an object with \"ledgerId\" and "
                                            "\"entryId\", the first message that is not offloaded");
    if (!id)
        return;
    struct admin_each *e = each_new(r, &start_verb);
    e->number = ox_json_int(id, "ledgerId");
    each_start(e);
}

static const struct admin_route routes[] = {ADMIN_ROUTES_OFFLOAD};
const struct admin_route_table admin_offload = {routes, OX_COUNT(routes)};
