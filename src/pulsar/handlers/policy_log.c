// policy_log.c - lets a __change_events without partitions stand in for each partition that another cluster has.
#include "broker/format/policy_event.h"
#include "pulsar/handlers/handlers.h"

struct resolution {
    struct request *request;
    struct ox_topic_name base;
    struct ox_partitions_get get;
    void (*done)(struct request *r, bool is_sole_log);
};

static void resolution_done(struct ox_op *op)
{
    struct resolution *x = CONTAINER_OF(op, struct resolution, get.op);
    bool is_sole_log = op->err == OX_E_TOPIC_NOT_FOUND || (!op->err && !x->get.partitions);
    if (is_sole_log) {
        ox_topic_name_fini(&x->request->name);
        ox_topic_name_copy(&x->request->name, &x->base);
    }
    x->done(x->request, is_sole_log);
    ox_topic_name_fini(&x->base);
    ox_free(x);
}

void policy_log_resolve(struct request *r, void (*done)(struct request *r, bool is_sole_log))
{
    OX_CLEANUP(ox_free_ptr)
    char *full = policy_events_is_log(&r->name) ? ox_topic_name_base(&r->name) : NULL;
    struct ox_topic_name base;
    if (!full || ox_topic_name_parse(&base, full) != OX_OK) {
        done(r, false);
        return;
    }
    struct ox_shard *sh = r->session->server->shard;
    struct resolution *x = ox_malloc(sizeof *x);
    *x = (struct resolution){.request = r, .base = base, .done = done};
    ox_op_init(&x->get.op, sh->loop, resolution_done, "policy.log.partitions");
    ox_partitions_get(sh, &x->get, &x->base);
}
