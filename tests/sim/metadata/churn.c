// churn.c - creates and deletes topics through REST, and nested nodes through the brokers' gates.
#include <stdio.h>
#include <string.h>

#include "site.h"

static void churn_topic(struct rig *r, const struct rig_broker *via, struct ox_http_call *call)
{
    static const struct {
        const char *method, *suffix, *body;
    } requests[] = {
        {"PUT", "", NULL},
        {"PUT", "/subscription/s", NULL},
        {"DELETE", "?force=true", NULL},
        {"PUT", "p/partitions", "2"},
        {"DELETE", "p/partitions?force=true", NULL},
    };
    size_t i = rig_roll(r, OX_COUNT(requests));
    OX_CLEANUP(ox_free_ptr)
    char *url = ox_asprintf("http://%s/admin/v2/persistent/" RIG_NS "/c%u%s", via->id, rig_roll(r, 2), requests[i].suffix);
    call->timeout_ns = 2 * OX_SEC;
    ox_op_init(&call->op, ox_sim_loop(r->outside), ox_sim_done, "churn");
    ox_http_call(ox_sim_net(r->outside), call, requests[i].method, url, requests[i].body);
}

// So few paths make parents and children come and go between the reads of one pass of the copy.
static void churn_scribble(struct rig *r, struct rig_broker *via, struct scribble *w)
{
    static const char *const paths[] = {"a", "a/b", "a/b/c", "d", "d/e"};
    snprintf(w->path, sizeof w->path, "/oxbow/scratch/%s", paths[rig_roll(r, OX_COUNT(paths))]);
    w->step = (struct ox_meta_step){
        .kind = rig_roll(r, 4) ? OX_META_DELETE : OX_META_PUT, .path = w->path, .expected = OX_META_ANY};
    w->step.value = ox_buf_static(via->id, strlen(via->id));
    w->multi = (struct ox_meta_multi){.steps = &w->step, .count = 1};
    rig_op(via, &w->multi.op);
    ox_meta_multi(rig_serving(via)->backend.meta, &w->multi);
}

void site_churn_tick(struct site *s)
{
    struct site_churn *c = &s->churn;
    if (!c->enabled || (!site_is_moving(s) && rig_roll(s->rig, 8)))
        return;
    struct ox_http_call *call = &c->calls[rig_roll(s->rig, OX_COUNT(c->calls))];
    if (!ox_op_pending(&call->op))
        churn_topic(s->rig, chaos_broker(&s->chaos), call);
    for (struct scribble *w = c->scribbles; w < c->scribbles + OX_COUNT(c->scribbles); w++) {
        struct rig_broker *via = chaos_broker(&s->chaos);
        if (rig_serving(via) && !ox_op_pending(&w->multi.op))
            churn_scribble(s->rig, via, w);
    }
}

void site_churn_stop(struct site *s)
{
    struct site_churn *c = &s->churn;
    c->enabled = false;
    for (struct scribble *w = c->scribbles; w < c->scribbles + OX_COUNT(c->scribbles); w++)
        AWAIT(s, !ox_op_pending(&w->multi.op));
    for (struct ox_http_call *call = c->calls; call < c->calls + OX_COUNT(c->calls); call++) {
        AWAIT(s, !ox_op_pending(&call->op));
        if (!ox_op_pending(&call->op))
            ox_http_call_fini(call);
    }
}
