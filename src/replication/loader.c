// loader.c - a walk over all logs, and one small job for each topic that may have to be loaded.
#include "replication/loader.h"

#include "base/mem.h"
#include "base/text.h"
#include "broker/producer/producer.h"
#include "mledger/format/hosted_name.h"
#include "mledger/places.h"

#define LOADS_MAX 16U               // at once, during a walk
#define SCAN_DELAY_NS (200 * OX_MS) // bundles tend to arrive together
#define RETRY_NS_MIN OX_SEC
#define RETRY_NS_MAX (15 * OX_SEC)

struct loader {
    struct ox_shard *shard;
    struct ox_seq seq;
    struct ox_ml_walk walk;
    uint64_t began_ns, took_ns; // of the last walk
    bool wants_scan, is_closing;
    struct ox_list waiter; // `seq`, while it waits for a request or for loads
    struct ox_map loads;   // of struct load
    unsigned running;      // those of them that are not pausing
};

struct load {
    struct loader *loader;
    struct ox_topic_name name;
    struct ox_map_node by_name;
    struct ox_seq seq;
    struct ox_backoff backoff;
    struct ox_meta_children cursors;
    struct ox_topic_get get;
};

// ---- one topic

static ox_step load_check(struct ox_seq *s);

static struct load *load_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct load, seq);
}

static void loader_note_idle(struct loader *l)
{
    l->running--;
    ox_op_finish_all(&l->waiter, OX_OK);
}

static ox_step load_resume(struct ox_seq *s)
{
    load_of(s)->loader->running++;
    return OX_GOTO(s, load_check);
}

static ox_step load_pause(struct ox_seq *s)
{
    struct load *load = load_of(s);
    bool is_missing = s->err == OX_E_NOT_FOUND || s->err == OX_E_TOPIC_NOT_FOUND || s->err == OX_E_NAMESPACE_NOT_FOUND;
    if (is_missing || s->err == OX_E_UNSUPPORTED || load->loader->is_closing || s->loop->dead)
        return OX_FINISH(s, s->err);
    loader_note_idle(load->loader);
    return OX_SLEEP(s, ox_backoff_next(&load->backoff, s->loop, RETRY_NS_MIN, RETRY_NS_MAX), load_resume);
}

static ox_step load_got(struct ox_seq *s)
{
    if (s->err)
        return OX_GOTO(s, load_pause);
    bool is_open = load_of(s)->get.topic->state == OX_TOPIC_OPEN;
    ox_topic_put(load_of(s)->get.topic);
    return is_open ? OX_FINISH(s, OX_OK) : OX_GOTO(s, load_pause);
}

// If the bundle has no owner, this assigns one. Another broker that gets it then scans for itself.
static ox_step load_listed(struct ox_seq *s)
{
    struct load *load = load_of(s);
    if (s->err)
        return OX_GOTO(s, load_pause);
    bool is_replicated = false;
    for (size_t i = 0; i < load->cursors.count; i++)
        is_replicated |= ox_starts_with(load->cursors.names[i], OX_REPLICATOR_PREFIX);
    ox_meta_names_free(load->cursors.names, load->cursors.count);
    if (!is_replicated)
        return OX_FINISH(s, OX_OK);
    load->get = (struct ox_topic_get){0};
    ox_seq_bind(s, &load->get.op, "replication.load.topic");
    ox_topic_get(load->loader->shard, &load->get, &load->name);
    return OX_WAIT(s, load_got);
}

static ox_step load_check(struct ox_seq *s)
{
    struct load *load = load_of(s);
    struct ox_shard *sh = load->loader->shard;
    if (load->loader->is_closing || ox_owner_check(&sh->owners, &load->name).state == OX_OWNER_REMOTE)
        return OX_FINISH(s, OX_OK);
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_topic_name_log_path(&load->name);
    ox_seq_bind(s, &load->cursors.op, "replication.load.cursors");
    ox_meta_children(sh->meta, &load->cursors, path);
    return OX_WAIT(s, load_listed);
}

static void load_free(struct ox_seq *s, enum ox_err err)
{
    struct load *load = load_of(s);
    (void)err; // the topic's load has logged it
    ox_map_remove(&load->loader->loads, &load->by_name);
    loader_note_idle(load->loader);
    ox_topic_name_fini(&load->name);
    ox_free(load);
}

static void load_start(struct loader *l, const struct ox_topic_name *name, ox_step_fn first)
{
    if (ox_map_find_str(&l->loads, name->full))
        return;
    struct load *load = ox_malloc(sizeof *load);
    load->loader = l;
    ox_topic_name_copy(&load->name, name);
    ox_map_put_str(&l->loads, &load->by_name, load->name.full);
    l->running++;
    ox_seq_start(&load->seq, l->shard->loop, "replication.load", first, load_free);
}

void loader_add(struct loader *l, const struct ox_topic_name *name)
{
    load_start(l, name, load_pause);
}

// ---- the walk

static ox_step scan_idle(struct ox_seq *s);
static ox_step scan_next(struct ox_seq *s);

static struct loader *loader_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct loader, seq);
}

static ox_step scan_end(struct ox_seq *s)
{
    struct loader *l = loader_of(s);
    ox_ml_walk_end(&l->walk);
    l->took_ns = ox_now_ns(s->loop) - l->began_ns;
    return OX_GOTO(s, scan_idle);
}

static ox_step scan_found(struct ox_seq *s)
{
    struct loader *l = loader_of(s);
    if (l->is_closing || s->loop->dead || (!s->err && !l->walk.log))
        return OX_GOTO(s, scan_end);
    if (s->err)
        return OX_SLEEP(s, RETRY_NS_MIN, scan_next);
    struct ox_topic_name name;
    if (!ox_ml_is_hosted(l->walk.log) && ox_topic_name_from_storage(&name, l->walk.log) == OX_OK) {
        const struct ox_topic *t = ox_topic_find(l->shard, name.full);
        if (!t || t->state != OX_TOPIC_OPEN)
            load_start(l, &name, load_check);
        ox_topic_name_fini(&name);
    }
    return OX_GOTO(s, scan_next);
}

static ox_step scan_next(struct ox_seq *s)
{
    struct loader *l = loader_of(s);
    if (l->is_closing)
        return OX_GOTO(s, scan_end);
    if (l->running >= LOADS_MAX)
        return OX_PARK(s, &l->waiter, OX_FOREVER, scan_next);
    ox_seq_bind(s, &l->walk.op, "replication.scan");
    ox_ml_walk_next(&l->walk);
    return OX_WAIT(s, scan_found);
}

static ox_step scan_begin(struct ox_seq *s)
{
    struct loader *l = loader_of(s);
    l->wants_scan = false;
    l->began_ns = ox_now_ns(s->loop);
    ox_ml_walk_begin(l->shard->mledgers, &l->walk, false);
    ox_ml_walk_restrict(&l->walk, NULL);
    return OX_GOTO(s, scan_next);
}

// The pause grows with the last walk, so that a large cluster that rebalances is not walked all the time.
static ox_step scan_idle(struct ox_seq *s)
{
    struct loader *l = loader_of(s);
    if (l->is_closing && ox_map_count(&l->loads) == 0)
        return OX_FINISH(s, OX_OK);
    if (l->is_closing || !l->wants_scan)
        return OX_PARK(s, &l->waiter, OX_FOREVER, scan_idle);
    return OX_SLEEP(s, SCAN_DELAY_NS + OX_MIN(l->took_ns, RETRY_NS_MAX), scan_begin);
}

static void loader_free(struct ox_seq *s, enum ox_err err)
{
    (void)err;
    shard_work_end(loader_of(s)->shard);
    ox_free(loader_of(s));
}

struct loader *loader_new(struct ox_shard *sh)
{
    struct loader *l = ox_malloc(sizeof *l);
    l->shard = sh;
    ox_list_init(&l->waiter);
    shard_work_begin(sh);
    ox_seq_start(&l->seq, sh->loop, "replication.loader", scan_idle, loader_free);
    return l;
}

void loader_scan(struct loader *l)
{
    l->wants_scan = true;
    ox_op_finish_all(&l->waiter, OX_OK);
}

void loader_close(struct loader *l)
{
    l->is_closing = true;
    ox_seq_wake(&l->seq, OX_OK);
    OX_MAP_EACH_OF(&l->loads, struct load, by_name, load)
        ox_seq_wake(&load->seq, OX_OK);
}
