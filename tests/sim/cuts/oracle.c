// oracle.c - checks progress. It judges owners by the cuts that the test has made, not by what the brokers report.
#include <string.h>

#include "client/http/call.h"
#include "cuts_int.h"

#define REST_MAX_NS (540 * OX_SEC)

static uint32_t bundle_hash(uint32_t bundle)
{
    return bundle * (UINT32_MAX / CUTS_BUNDLES + 1);
}

// The balancer may have split the bundles.
static bool owners_can_serve(struct cuts *c)
{
    bool owns[RIG_BROKERS_MAX] = {0};
    for (struct ox_bundle range = {0}; range.high != UINT32_MAX;) {
        const struct rig_broker *b = rig_owner(c->rig, range.high);
        if (!b || !rig_serving(b) || b->cut || c->lacks_storage[cuts_index(b)])
            return false;
        rig_record(c->rig, range.high, &range);
        owns[cuts_index(b)] = true;
        for (size_t i = 0; i < c->rig->count; i++)
            if (owns[i] && (c->blocked[i][cuts_index(b)] || c->blocked[cuts_index(b)][i]))
                return false;
    }
    return true;
}

// Rows acknowledge writes for a while without the bucket, so only progress after the last move counts.
void cuts_expect_progress(struct cuts *c, uint64_t bound_ns)
{
    struct rig *r = c->rig;
    uint64_t began_ns = ox_sim_now(r->sim);
    while (!owners_can_serve(c) && rig_step(r, began_ns + bound_ns, "owners that can serve")) {}
    records_await_progress(c->records);
    traffic_await_progress(c->traffic);
    json_int_t took_ms = (json_int_t)((ox_sim_now(r->sim) - began_ns) / OX_MS);
    if ((uint64_t)took_ms > bound_ns / OX_MS)
        rig_violation(r, "the clients made progress only after %lld ms", took_ms);
    OX_CLEANUP(ox_free_ptr)
    char *name = ox_asprintf("%s, on %s: %02lld s", c->episode, r->bucket ? "a bucket" : "BookKeeper", took_ms / 1000 + 1);
    if (c->counts)
        json_object_set_new(c->counts, name, json_integer(1));
}

void cuts_expect_answer(struct cuts *c, const struct rig_broker *b, const char *route, unsigned status, const char *words)
{
    struct rig *r = c->rig;
    struct ox_http_call call = {0};
    if (r->violation[0])
        return;
    OX_CLEANUP(ox_free_ptr)
    char *url = ox_asprintf("http://%s/admin/v2/brokers/%s", b->id, route);
    ox_op_init(&call.op, ox_sim_loop(r->outside), ox_sim_done, "cuts.ask");
    ox_http_call(ox_sim_net(r->outside), &call, "GET", url, NULL);
    if (rig_wait(r, &call.op) != OX_OK || call.status != status || (words && !strstr(ox_str_get(&call.body), words)))
        rig_violation(r, "%s answers %u: %s", url, call.status, ox_str_get(&call.body));
    ox_http_call_fini(&call);
}

bool cuts_give(struct cuts *c, uint32_t bundle, struct rig_broker *to)
{
    struct ox_bundle range = {bundle_hash(bundle), bundle + 1 < CUTS_BUNDLES ? bundle_hash(bundle + 1) : UINT32_MAX};
    if (c->rig->violation[0])
        return false;
    rig_record(c->rig, range.low, &range);
    rig_transfer(c->entry, &c->request, range, to->id);
    enum ox_err err = rig_wait(c->rig, &c->request.op);
    return err == OX_OK || err == OX_E_EXISTS;
}

void cuts_expect_recovery(struct cuts *c)
{
    struct rig *r = c->rig;
    cuts_mend(c);
    BROKERS_EACH(c, b)
        rig_cut(b, false);
    rig_run(r, 15 * OX_SEC);
    rig_start_all(r);
    uint64_t deadline_ns = ox_sim_now(r->sim) + REST_MAX_NS;
    for (uint32_t i = 0; i < CUTS_BUNDLES; i++)
        while (!cuts_give(c, i, &r->brokers[i % r->count]) && rig_step(r, deadline_ns, "a healed broker to take a bundle"))
            rig_run(r, OX_SEC);
    traffic_await_progress(c->traffic);
    records_check(c->records);
    BROKERS_EACH(c, b) {
        cuts_expect_answer(c, b, "ready", 200, NULL);
        cuts_expect_answer(c, b, "health", 200, NULL);
    }
}
