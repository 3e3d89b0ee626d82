// topic.c - the table of topics: finding, holding, states, pins.
#include "base/assert.h"
#include "base/mem.h"
#include "broker/core/lifecycle_int.h"

#define TOPIC_MAGIC OX_MAGIC('T', 'o', 'p', 'c')
#define LOOKUPS_MAX 3u // for one request, if the bundle keeps moving while the topic loads
#define PASS_WORK 40U  // of the last steps of a load, or the first of a close; see io/gate.h

const char *ox_topic_state_name(enum ox_topic_state state)
{
    static const char *const names[] = {
#define OX_X(name) [OX_TOPIC_##name] = #name,
        OX_TOPIC_STATES(OX_X)
#undef OX_X
    };
    return names[state];
}

void topic_set_state(struct ox_topic *t, enum ox_topic_state to, const char *why)
{
    static const unsigned allowed[] = {
        [OX_TOPIC_LOADING] = 1u << OX_TOPIC_OPEN | 1u << OX_TOPIC_CLOSING | 1u << OX_TOPIC_DELETING | 1u << OX_TOPIC_GONE,
        [OX_TOPIC_OPEN] = 1u << OX_TOPIC_CLOSING | 1u << OX_TOPIC_DELETING,
        [OX_TOPIC_CLOSING] = 1u << OX_TOPIC_GONE,
        [OX_TOPIC_DELETING] = 1u << OX_TOPIC_GONE,
        [OX_TOPIC_GONE] = 0,
    };
    OX_ASSERT(allowed[t->state] & 1u << to);
    ox_debug(t->shard->log, "topic.state", "topic=%s from=%s to=%s why=%s", t->name.full, ox_topic_state_name(t->state),
             ox_topic_state_name(to), why);
    t->state = to;
}

struct ox_topic *ox_topic_find(struct ox_shard *sh, const char *full_name)
{
    return CONTAINER_OR_NULL(ox_map_find_str(&sh->topics, full_name), struct ox_topic, by_name);
}

struct ox_topic *ox_topic_find_partition(struct ox_shard *sh, const struct ox_topic_name *base, uint32_t index)
{
    OX_CLEANUP(ox_free_ptr)
    char *name = ox_asprintf("%s-partition-%u", base->full, (unsigned)index);
    return ox_topic_find(sh, name);
}

static struct ox_topic *topic_new(struct ox_shard *sh, const struct ox_topic_name *name)
{
    struct ox_topic *t = ox_malloc(sizeof *t);
    t->magic = TOPIC_MAGIC;
    t->shard = sh;
    t->holds = 1;
    ox_topic_name_copy(&t->name, name);
    t->hash = ox_topic_name_hash(name);
    t->is_system = ox_topic_name_is_system(name);
    ox_list_init(&t->producers);
    ox_list_init(&t->waiters);
    ox_map_put_str(&sh->topics, &t->by_name, t->name.full);
    if (name->domain == OX_DOMAIN_NON_PERSISTENT)
        ox_list_push_back(&sh->nonpersistent, &t->in_nonpersistent);
    hooks_notify(t, HOOK(created));
    return t;
}

struct topic_impl *topic_impl_get(struct ox_topic *t)
{
    if (!t->impl) {
        t->impl = ox_malloc(sizeof *t->impl);
        t->impl->topic = t;
        ox_list_init(&t->impl->closers);
    }
    return t->impl;
}

static void topic_enter_gate(struct ox_ticket *ticket)
{
    struct topic_impl *impl = CONTAINER_OF(ticket, struct topic_impl, ticket);
    struct ox_gate *gate = &impl->topic->shard->life_cycle;
    if (!ox_gate_enter(gate, ticket))
        return;
    ox_gate_spend(gate, PASS_WORK);
    impl->is_admitted = true;
    ox_seq_wake(&impl->seq, OX_OK);
}

bool topic_pass_gate(struct topic_impl *impl)
{
    impl->ticket.admitted = topic_enter_gate;
    if (!impl->is_admitted)
        topic_enter_gate(&impl->ticket);
    bool has_passed = impl->is_admitted;
    impl->is_admitted = false;
    return has_passed;
}

void ox_topic_hold(struct ox_topic *t)
{
    OX_ASSERT(t->magic == TOPIC_MAGIC);
    t->holds++;
}

void ox_topic_put(struct ox_topic *t)
{
    OX_ASSERT(t->magic == TOPIC_MAGIC && t->holds > 0);
    if (--t->holds)
        return;
    OX_ASSERT(t->state == OX_TOPIC_GONE && ox_list_empty(&t->producers) && ox_map_count(&t->subscriptions) == 0);
    hooks_notify(t, HOOK(freed));
    ox_free(t->attachments);
    ox_topic_name_fini(&t->name);
    t->magic = 0;
    ox_free(t);
}

void topic_get_finish(struct ox_topic_get *g, struct ox_topic *t, enum ox_err err, const char *why)
{
    struct topic_impl *impl = err ? NULL : t->impl;
    g->is_created = impl && impl->open.is_created && (g->create || g->explicit_create);
    if (g->is_created)
        impl->open.is_created = false;
    if (!err)
        ox_topic_hold(t);
    g->topic = err ? NULL : t;
    g->why = why;
    ox_topic_name_fini(&g->name);
    ox_op_finish(&g->op, err);
}

static void topic_get_start(struct ox_topic_get *g);

static void topic_get_looked_up(struct ox_op *op)
{
    struct ox_topic_get *g = CONTAINER_OF(op, struct ox_topic_get, owner.op);
    enum ox_err err = op->err;
    if (!err && (g->owner.owner.state != OX_OWNER_LOCAL || ++g->lookups > LOOKUPS_MAX))
        err = OX_E_NOT_OWNER;
    ox_owner_lookup_fini(&g->owner);
    if (err)
        topic_get_finish(g, NULL, err, NULL);
    else
        topic_get_start(g);
}

// Finds or begins to load; one that is on its way in or out is waited for.
static void topic_get_start(struct ox_topic_get *g)
{
    struct ox_shard *sh = g->shard;
    if (sh->state != OX_SHARD_RUNNING) {
        topic_get_finish(g, NULL, OX_E_SHUTDOWN, NULL);
        return;
    }
    struct ox_topic *t = ox_topic_find(sh, g->name.full);
    if (t && t->state == OX_TOPIC_OPEN) {
        scope_catch_up(t);
        topic_get_finish(g, t, OX_OK, NULL);
        return;
    }
    if (!t && !ox_owner_is_local(&sh->owners, &g->name)) {
        g->owner = (struct ox_owner_lookup){0};
        ox_op_init(&g->owner.op, sh->loop, topic_get_looked_up, "topic.owner");
        ox_owner_lookup(&sh->owners, &g->owner, &g->name);
        return;
    }
    bool fresh = !t;
    if (fresh)
        t = topic_new(sh, &g->name);
    ox_list_push_back(&t->waiters, &g->link);
    if (fresh)
        topic_load(t);
    if (t->state == OX_TOPIC_LOADING) {
        struct topic_impl *impl = t->impl;
        impl->create |= g->create;
        impl->explicit_create |= g->explicit_create;
        impl->marked |= g->marked;
        impl->doomed |= fresh && g->doom;
        if (fresh && g->doom)
            t->deleter = g->deleter;
        t->handed_over |= g->handed_over;
    }
}

void ox_topic_get(struct ox_shard *sh, struct ox_topic_get *g, const struct ox_topic_name *name)
{
    ox_op_begin(&g->op);
    g->shard = sh;
    g->topic = NULL;
    g->why = NULL;
    g->lookups = 0;
    ox_topic_name_copy(&g->name, name);
    topic_get_start(g);
}

static void waiter_serve(struct ox_topic_get *g, struct ox_topic *t, enum ox_err err)
{
    const struct topic_impl *impl = t->impl;
    bool more = (g->create && !impl->tried_create) || (g->explicit_create && !impl->tried_explicit) ||
                (g->marked && !impl->tried_marked);
    bool moved = err == OX_E_NOT_OWNER && !ox_owner_is_local(&t->shard->owners, &t->name);
    if (impl->doomed && g->doom && !moved) {
        err = err ? err : impl->close_err;
        g->deleted = !err;
        topic_get_finish(g, NULL, err ? err : OX_E_TOPIC_NOT_FOUND, impl->why);
    } else if (err == OX_OK || moved || impl->doomed || g->doom ||
               ((err == OX_E_TOPIC_NOT_FOUND || err == OX_E_NAMESPACE_NOT_FOUND) && more))
        topic_get_start(g);
    else
        topic_get_finish(g, NULL, err, impl->why);
}

void topic_gone(struct ox_topic *t, enum ox_err err)
{
    struct ox_list waiters;
    ox_list_init(&waiters);
    ox_list_splice(&waiters, &t->waiters);
    hooks_notify(t, HOOK(gone));
    topic_scans_pass(t->shard, t);
    if (ox_link_linked(&t->in_nonpersistent))
        ox_list_remove(&t->shard->nonpersistent, &t->in_nonpersistent);
    ox_map_remove(&t->shard->topics, &t->by_name);
    scope_leave(t);
    struct topic_impl *impl = t->impl;
    topic_set_state(t, OX_TOPIC_GONE, ox_err_name(err));
    for (struct ox_link *l = ox_list_pop_front(&waiters); l; l = ox_list_pop_front(&waiters))
        waiter_serve(CONTAINER_OF(l, struct ox_topic_get, link), t, err);
    ox_op_finish_all(&impl->closers, impl->close_err);
    t->impl = NULL;
    ox_free(impl->kafka_id);
    ox_free(impl);
    ox_topic_put(t);
}

void ox_topic_pin(struct ox_topic *t)
{
    t->pins++;
    ox_topic_hold(t);
}

void ox_topic_unpin(struct ox_topic *t)
{
    OX_ASSERT(t->pins > 0);
    t->pins--;
    topic_quieter(t);
    ox_topic_put(t);
}

void topic_quieter(struct ox_topic *t)
{
    if (t->impl && !t->pins && !t->inflight)
        ox_seq_wake(&t->impl->seq, OX_OK);
}

void shard_work_begin(struct ox_shard *sh)
{
    sh->work++;
}

void shard_work_end(struct ox_shard *sh)
{
    OX_ASSERT(sh->work > 0);
    if (--sh->work == 0)
        ox_seq_wake(&sh->seq, OX_OK);
}
