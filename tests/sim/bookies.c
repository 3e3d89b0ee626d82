// bookies.c - whole brokers on simulated BookKeeper clusters.
#include "bookies.h"

#include <stdio.h>
#include <string.h>

#include "sim/bookie/sim_bookie.h"
#include "sim/sim_net.h"

#define CLUSTERS 3

struct cluster {
    struct world *world;
    const char *name;
    char uri[80];
    struct ox_sim_cluster *sim;
    struct ox_meta_memory_faults faults;
    bool zookeeper_away;
};

struct world_bookies {
    struct world *world;
    struct cluster clusters[CLUSTERS];
    size_t count;
    bool breaks;
};

// A cluster's ZooKeeper has the faults of the broker's metadata store, and outages of its own.
static void cluster_meta_fault(struct ox_meta_memory_faults *f, bool write, const char *path, struct ox_meta_fault *fault)
{
    struct cluster *c = CONTAINER_OF(f, struct cluster, faults);
    c->world->meta_faults.choose(&c->world->meta_faults, write, path, fault);
    if (c->zookeeper_away)
        fault->outcome = OX_META_FAIL_BEFORE;
}

static void bookies_add(struct world_bookies *b, const char *name)
{
    struct world *w = b->world;
    struct cluster *c = &b->clusters[b->count++];
    *c = (struct cluster){.world = w, .name = name, .faults = {.choose = cluster_meta_fault}};
    c->sim = ox_sim_cluster_new(w->sim, name, world_chance(w, 500) ? 3 : 4);
    snprintf(c->uri, sizeof c->uri, "zk+hierarchical://%s:2181" OX_SIM_LEDGER_ROOT, name);
    for (size_t i = 0; i < c->sim->count; i++)
        if (world_chance(w, 200))
            c->sim->bookies[i].faults = (struct ox_sim_bookie_faults){.slow = 50000, .error = 10000, .lose_reply = 2000};
}

struct world_bookies *bookies_new(struct world *w)
{
    struct world_bookies *b = ox_malloc(sizeof *b);
    b->world = w;
    b->breaks = world_chance(w, 750);
    if (!w->plan.moves || world_chance(w, 700)) {
        bookies_add(b, "default");
        world_set(&w->config, "bookkeeperMetadataServiceUri", b->clusters[0].uri);
    }
    if (w->plan.moves)
        bookies_add(b, "two");
    if (w->plan.moves && world_chance(w, 500))
        bookies_add(b, "three");
    bool wide = world_chance(w, 700);
    world_set(&w->config, "managedLedgerDefaultEnsembleSize", wide ? "3" : "2");
    world_set(&w->config, "managedLedgerDefaultWriteQuorum", wide && world_chance(w, 600) ? "3" : "2");
    world_set(&w->config, "bookkeeperClientTimeoutInSeconds", "2");
    return b;
}

void bookies_free(struct world_bookies *b)
{
    for (size_t i = 0; i < b->count; i++)
        ox_sim_cluster_free(b->clusters[i].sim);
    ox_free(b);
}

const char *bookies_uri(const struct world_bookies *b, const char *name)
{
    for (size_t i = 0; b && i < b->count; i++)
        if (strcmp(b->clusters[i].name, name) == 0)
            return b->clusters[i].uri;
    return NULL;
}

struct ox_meta *bookies_connect(void *ctx, struct ox_loop *loop, const char *servers)
{
    struct world_bookies *b = ctx;
    for (size_t i = 0; i < b->count; i++)
        if (strstr(b->clusters[i].uri, servers))
            return ox_meta_memory_new(loop, b->clusters[i].sim->tree, &b->clusters[i].faults);
    OX_UNREACHABLE("no cluster has this ZooKeeper");
}

static void cluster_repair(struct cluster *c)
{
    c->zookeeper_away = false;
    for (size_t i = 0; i < c->sim->count; i++) {
        ox_sim_bookie_start(&c->sim->bookies[i], false);
        ox_sim_bookie_freeze(&c->sim->bookies[i], false);
    }
}

static void cluster_break(struct cluster *c)
{
    struct ox_sim_bookie *bookie = &c->sim->bookies[ox_random_below(&c->world->random, c->sim->count)];
    switch (ox_random_below(&c->world->random, 8)) {
    case 0: ox_sim_bookie_freeze(bookie, true); break;
    case 1: ox_sim_bookie_start(bookie, true); break;
    case 2: ox_sim_bookie_unregister(bookie); break;
    case 3: ox_sim_net_reset(bookie->node, NULL); break;
    case 4: c->zookeeper_away = true; break;
    case 5:
        for (size_t i = 0; i < c->sim->count; i++)
            ox_sim_bookie_kill(&c->sim->bookies[i]);
        break;
    default: ox_sim_bookie_kill(bookie);
    }
}

void bookies_tick(struct world_bookies *b)
{
    for (size_t i = 0; b->breaks && i < b->count; i++) {
        if (world_chance(b->world, 25))
            cluster_break(&b->clusters[i]);
        else if (world_chance(b->world, 20))
            cluster_repair(&b->clusters[i]);
    }
}

void bookies_heal(struct world_bookies *b)
{
    b->breaks = false;
    for (struct cluster *c = b->clusters; c < b->clusters + b->count; c++) {
        cluster_repair(c);
        for (size_t i = 0; i < c->sim->count; i++)
            c->sim->bookies[i].faults = (struct ox_sim_bookie_faults){0};
    }
}
