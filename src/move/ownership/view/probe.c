// probe.c - the requests that test the links to other brokers, and the response to them.
#include "client/http/call.h"
#include "move/ownership/view/view.h"

#define PROBE_PATH "/status.html?fromBroker=%s"
#define PROBE_TIMEOUT_TICKS (3 * TICKS_PER_SEC)
#define UNCONFIRMED_NS (2 * OX_SEC) // from then on, the lease needs to know of each response

struct probe {
    struct ox_ownership *ownership;
    struct peer_link *link; // NULL once it has been reset
    struct ox_credentials credentials;
    struct ox_http_call http;
    uint64_t sent_ns;
};

json_t *ox_ownership_answer_probe(const struct ox_ownership *o)
{
    if (!o || !o->confirmed_ns)
        return json_object();
    return json_pack("{s:I}", "sessionConfirmedMsAgo", (json_int_t)((ox_now_ns(o->loop) - o->confirmed_ns) / OX_MS) + 1);
}

uint64_t probes_store_seen_ns(const struct ox_ownership *o)
{
    return o->peer_confirmed_ns;
}

// The age counts from the request, because the response may have been delayed.
static void probe_note_session(struct probe *p)
{
    struct ox_ownership *o = p->ownership;
    json_auto_t *answer = ox_json_parse(ox_buf_static(ox_str_get(&p->http.body), p->http.body.len));
    json_int_t age_ms = ox_json_int(answer, "sessionConfirmedMsAgo");
    if (age_ms > 0 && (uint64_t)age_ms < p->sent_ns / OX_MS)
        o->peer_confirmed_ns = OX_MAX(o->peer_confirmed_ns, p->sent_ns - (uint64_t)age_ms * OX_MS);
}

// A pass visits every bundle, so a response starts one only if something waits for it.
static void probe_done(struct ox_op *op)
{
    struct probe *p = CONTAINER_OF(op, struct probe, http.op);
    struct ox_ownership *o = p->ownership;
    if (p->link) {
        p->link->probe = NULL;
        if (op->err == OX_OK)
            p->link->silent_ticks = p->link->alive_ticks = 0;
        if (p->http.status == 200)
            probe_note_session(p);
    }
    o->probes--;
    if (o->closing || ox_now_ns(o->loop) > o->confirmed_ns + UNCONFIRMED_NS)
        ownership_wake(o);
    ox_http_call_fini(&p->http);
    ox_free(p);
}

// The route is public, so the request carries no token or password.
static void probe_start(struct ox_ownership *o, struct member *m)
{
    struct ox_owners anonymous = o->shard->owners;
    struct probe *p = m->link.probe = ox_malloc(sizeof *p);
    *p = (struct probe){.ownership = o,
                        .link = &m->link,
                        .credentials.tls = anonymous.credentials ? anonymous.credentials->tls : NULL,
                        .sent_ns = ox_now_ns(o->loop)};
    anonymous.credentials = &p->credentials;
    m->link.probe_ticks = 0;
    o->probes++;
    ox_op_init(&p->http.op, o->loop, probe_done, "ownership.probe");
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf(PROBE_PATH, o->self);
    ox_owners_http_call(&anonymous, &m->view.info, &p->http, "GET", path, NULL);
}

void probes_tick(struct ox_ownership *o, bool tls_is_late)
{
    OX_MAP_EACH_OF(&o->members, struct member, by_id, m) {
        struct peer_link *link = &m->link;
        if (ownership_is_self(o, m->id) || (link->probe && tls_is_late))
            continue;
        link->probe_ticks++;
        if (link->probe && link->probe_ticks >= PROBE_TIMEOUT_TICKS)
            ox_op_cancel(&link->probe->http.op);
        else if (!link->probe && link->probe_ticks >= TICKS_PER_SEC)
            probe_start(o, m);
        link->silent_ticks += link->probe || link->silent_ticks;
    }
}

void peer_link_reset(struct peer_link *link)
{
    if (link->probe) {
        link->probe->link = NULL;
        ox_op_cancel(&link->probe->http.op);
    }
    *link = (struct peer_link){0};
}
