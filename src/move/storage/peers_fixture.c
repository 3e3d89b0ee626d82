// peers_fixture.c - delivers the brokers' requests by direct calls.
#include "move/storage/peers_fixture.h"

#include <string.h>

#include "move/storage/hand_back.h"

struct delivery {
    struct ox_storage_call served, *sent;
    bool lost;
};

static bool peer_owns(struct ox_ml_owners *o, const char *log)
{
    const struct peer *p = CONTAINER_OF(o, struct peer, peers.owners);
    (void)log;
    return p->owner == p->index;
}

static void peer_assign(struct ox_ml_owners *o, const char *log)
{
    (void)log;
    CONTAINER_OF(o, struct peer, peers.owners)->assigns++;
}

static bool peer_leads(struct ox_storage_peers *peers)
{
    const struct peer *p = CONTAINER_OF(peers, struct peer, peers);
    return p->leader == p->index;
}

static void peer_served(struct ox_op *op)
{
    struct delivery *d = CONTAINER_OF(op, struct delivery, served.op);
    d->sent->answer = d->served.answer;
    d->sent->why = d->served.why;
    ox_op_finish(&d->sent->op, d->lost || op->loop->dead ? OX_E_BUSY : ox_storage_peer_error(ox_err_name(op->err)));
    ox_free(d);
}

static void peer_send(struct ox_storage_peers *peers, struct ox_storage_call *c, const struct ox_storage_request *request)
{
    const struct peer *from = CONTAINER_OF(peers, struct peer, peers);
    struct peer *to = &from->team->peers[request->broker ? request->broker[strlen("broker-")] - '0' : from->owner];
    struct broker *b = &from->team->c.brokers[to->index];
    ox_op_begin(&c->op);
    if (to->silent || !b->up || !b->st || c->op.loop->dead) {
        ox_str_adds(&c->why, "no answer");
        ox_op_finish(&c->op, OX_E_BUSY);
        return;
    }
    struct delivery *d = ox_malloc(sizeof *d);
    d->sent = c;
    d->lost = !request->broker && to->lost_answers > 0;
    to->lost_answers -= d->lost;
    to->served += !request->broker;
    ox_op_init(&d->served.op, b->loop, peer_served, "test.delivery");
    ox_storage_serve(b->st, &d->served, request->verb, request->body);
}

struct ox_op *broker_prepare(struct broker *b, struct ox_op *op)
{
    ox_op_init(op, b->loop, ox_sim_done, "test");
    return op;
}

void team_start(struct team *t, int i)
{
    struct broker *b = &t->c.brokers[i];
    struct ox_meta_put put = {0};
    char *path = ox_asprintf(STORAGE_LIVE_BROKERS "/%s", b->name);
    broker_restart(&t->c, i);
    broker_prepare(b, &put.op);
    ox_meta_put(b->meta, &put, path, ox_buf_empty(), OX_META_ABSENT, OX_META_EPHEMERAL);
    assert_err(ox_sim_wait(t->c.sim, &put.op), OX_OK);
    ox_free(put.path);
    ox_free(path);
}

void team_set_roles(struct team *t, int leader, int owner)
{
    for (int i = 0; i < CLUSTER_BROKERS; i++) {
        t->peers[i].leader = leader;
        t->peers[i].owner = owner;
        if (t->c.brokers[i].up && t->c.brokers[i].st)
            ox_storage_leader_changed(t->c.brokers[i].st);
    }
}

void team_init(struct team *t, uint64_t seed)
{
    *t = (struct team){.leader = &t->c.brokers[0], .owner = &t->c.brokers[1], .other = &t->c.brokers[2]};
    cluster_make(&t->c, seed);
    for (int i = 0; i < CLUSTER_STORES - 1; i++)
        ox_sim_store_share(t->c.stores[i]);
    for (int i = 0; i < CLUSTER_BROKERS; i++) {
        t->peers[i] =
            (struct peer){.peers = {{peer_owns, peer_assign}, peer_leads, peer_send}, .team = t, .index = i, .owner = 1};
        t->c.brokers[i].peers = &t->peers[i].peers;
        team_start(t, i);
    }
}

void broker_switch_done(struct broker *b, const char *target)
{
    if (broker_switch(b, target, true) != OX_OK)
        fail_msg("%s", ox_str_get(&b->trouble));
    assert_int_equal(broker_wait_over(b), STORAGE_DONE);
}

enum ox_err broker_call_on(struct broker *b,
                           void (*verb)(struct ox_storage *st, struct ox_storage_call *c, const char *name), const char *name)
{
    struct ox_storage_call call = {0};
    broker_prepare(b, &call.op);
    verb(b->st, &call, name);
    return broker_answered(b, &call);
}

void verb_hand_back(struct ox_storage *st, struct ox_storage_call *c, const char *name)
{
    ox_storage_hand_back(st, c, name, (struct ox_ml_snapshot_writer){0});
}

void verb_cleanup(struct ox_storage *st, struct ox_storage_call *c)
{
    ox_storage_cleanup(st, c, NULL, false, true, 0);
}

void verb_plan(struct ox_storage *st, struct ox_storage_call *c, const char *target)
{
    ox_storage_plan(st, c, target, 0);
}

void broker_collect(struct broker *b)
{
    struct ox_schema_store store = storage_schema_store(&b->factory);
    struct ox_op op;
    for (uint32_t i = 0; i < b->router.count; i++) {
        if (!ox_router_place(&b->router, i))
            continue;
        ox_ml_deletes_retry(&b->factory, broker_prepare(b, &op), i);
        ox_sim_wait(b->cluster->sim, &op);
        ox_schema_sweep(&store, broker_prepare(b, &op), i, UINT64_MAX, NULL);
        ox_sim_wait(b->cluster->sim, &op);
    }
}
