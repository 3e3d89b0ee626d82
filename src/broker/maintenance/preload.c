// preload.c - walks over all managed ledgers and loads those with a subscription, a few at a time.
#include "broker/maintenance/preload.h"

#include "broker/subscription/subscription_int.h"
#include "mledger/format/hosted_name.h"
#include "mledger/places.h"

#define PRELOAD_TOPICS_MAX 16u // at once
#define PRELOAD_WAIT_NS (3 * OX_SEC)
#define PRELOAD_RETRY_NS (5 * OX_SEC)

struct preload {
    struct ox_shard *shard;
    struct ox_ml_walk walk;
    struct ox_timer pause; // before the first step of the walk, and after a failed one
    uint64_t began_ns;
    bool began, ending;
    bool repeat; // it follows a change of owner, not the start
    bool again;  // another one is due afterwards
    unsigned running;
    size_t loaded, failed;
};

struct preload_topic {
    struct preload *preload;
    struct ox_topic_name name;
    struct ox_meta_children cursors;
    struct ox_topic_get get;
};

// Takes the next step of the walk if there is room, or frees the preload if it is over.
static void preload_advance(struct preload *p)
{
    struct ox_shard *sh = p->shard;
    if (ox_op_pending(&p->walk.op))
        return;
    if (!p->ending && p->running < PRELOAD_TOPICS_MAX && !ox_timer_started(&p->pause))
        ox_ml_walk_next(&p->walk);
    if (!p->ending || p->running)
        return;
    if (p->loaded || p->failed)
        ox_info(sh->log, "topics.preloaded", "loaded=%zu failed=%zu", p->loaded, p->failed);
    ox_timer_stop(&p->pause);
    ox_ml_walk_end(&p->walk);
    sh->maintenance.preload = NULL;
    ox_op_finish_all(&sh->maintenance.preloaded, OX_OK);
    if (p->again)
        ox_preload_again(sh);
    ox_free(p);
    shard_work_end(sh);
}

static void preload_topic_done(struct preload_topic *t, enum ox_err err)
{
    struct preload *p = t->preload;
    p->failed += err != OX_OK && err != OX_E_NOT_FOUND && err != OX_E_TOPIC_NOT_FOUND && err != OX_E_NOT_OWNER;
    p->running--;
    ox_topic_name_fini(&t->name);
    ox_free(t);
    preload_advance(p);
}

static void preload_topic_loaded(struct ox_op *op)
{
    struct preload_topic *t = CONTAINER_OF(op, struct preload_topic, get.op);
    if (op->err == OX_OK) {
        t->preload->loaded++;
        ox_topic_put(t->get.topic);
    }
    preload_topic_done(t, op->err);
}

static void preload_topic_listed(struct ox_op *op)
{
    struct preload_topic *t = CONTAINER_OF(op, struct preload_topic, cursors.op);
    bool subscribed = false;
    if (op->err == OX_OK) {
        for (size_t i = 0; i < t->cursors.count; i++)
            subscribed |= !cursor_is_internal(t->cursors.names[i]);
        ox_meta_names_free(t->cursors.names, t->cursors.count);
    }
    if (!subscribed) {
        preload_topic_done(t, op->err);
        return;
    }
    ox_op_init(&t->get.op, t->preload->shard->loop, preload_topic_loaded, "preload.topic");
    ox_topic_get(t->preload->shard, &t->get, &t->name);
}

// A preload follows each change of owner, so it must not read the nodes of the whole cluster.
static bool preload_wants(struct ox_ml_walk *walk, const char *log)
{
    const struct preload *p = CONTAINER_OF(walk, struct preload, walk);
    struct ox_topic_name name;
    if (ox_ml_is_hosted(log) || ox_topic_name_from_storage(&name, log) != OX_OK)
        return false;
    const struct ox_topic *t = ox_topic_find(p->shard, name.full);
    enum ox_owner_state owner = ox_owner_check(&p->shard->owners, &name).state;
    ox_topic_name_fini(&name);
    if (t && t->state == OX_TOPIC_OPEN)
        return false;
    return p->repeat || p->shard->owners.guest ? owner == OX_OWNER_LOCAL : owner != OX_OWNER_REMOTE;
}

static void preload_topic(struct preload *p, const char *log)
{
    struct ox_topic_name name;
    if (!preload_wants(&p->walk, log) || ox_topic_name_from_storage(&name, log) != OX_OK)
        return;
    if (p->walk.observed && p->shard->extension)
        p->shard->extension->load_later(p->shard, &name);
    struct preload_topic *t = ox_malloc(sizeof *t);
    t->preload = p;
    t->name = name;
    p->running++;
    ox_op_init(&t->cursors.op, p->shard->loop, preload_topic_listed, "preload.cursors");
    ox_meta_childrenf(p->shard->meta, &t->cursors, "/managed-ledgers/%s", log);
}

static void preload_walked(struct ox_op *op)
{
    struct preload *p = CONTAINER_OF(op, struct preload, walk.op);
    if (op->err != OX_OK)
        ox_timer_start(&p->pause, PRELOAD_RETRY_NS);
    else if (!p->walk.log)
        p->ending = true;
    else if (!p->walk.loaded && !p->walk.continues && !p->ending)
        preload_topic(p, p->walk.log);
    preload_advance(p);
}

static void preload_resume(struct ox_timer *timer)
{
    struct preload *p = CONTAINER_OF(timer, struct preload, pause);
    if (!p->began)
        p->began_ns = ox_now_ns(p->shard->loop);
    p->began = true;
    preload_advance(p);
}

void preload_start(struct ox_shard *sh)
{
    if (!sh->config.preload)
        return;
    struct preload *p = sh->maintenance.preload = ox_malloc(sizeof *p);
    shard_work_begin(sh);
    p->shard = sh;
    ox_op_init(&p->walk.op, sh->loop, preload_walked, "preload.walk");
    ox_ml_walk_begin(sh->mledgers, &p->walk, false);
    ox_ml_walk_restrict(&p->walk, preload_wants);
    ox_timer_init(&p->pause, sh->loop, preload_resume);
    ox_timer_start(&p->pause, sh->config.preload_delay_ns);
}

void ox_preload_again(struct ox_shard *sh)
{
    struct preload *p = sh->maintenance.preload;
    if (p) {
        p->again = p->began;
    } else if (sh->state == OX_SHARD_RUNNING && sh->config.preload) {
        preload_start(sh);
        sh->maintenance.preload->repeat = true;
    }
}

void preload_stop(struct ox_shard *sh)
{
    if (!sh->maintenance.preload)
        return;
    sh->maintenance.preload->ending = true;
    preload_advance(sh->maintenance.preload);
}

uint64_t ox_preload_hurry(struct ox_shard *sh)
{
    struct preload *p = sh->maintenance.preload;
    if (!p || p->repeat)
        return 0;
    if (!p->began)
        ox_timer_start(&p->pause, 0);
    uint64_t spent_ns = p->began ? ox_now_ns(sh->loop) - p->began_ns : 0;
    return PRELOAD_WAIT_NS - OX_MIN(spent_ns, PRELOAD_WAIT_NS);
}
