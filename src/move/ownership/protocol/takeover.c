// takeover.c - loads the topics of the bundles that this broker has got from a dead one, before clients ask for them.
//
// A Kafka producer has only five requests in flight, so loads on demand would run in waves, one after another. Loads
// that run together share their reads and writes. One that fails or is left out is repeated when a client needs it.
#include "broker/catalog/topic_list.h"
#include "broker/core/topic.h"
#include "move/ownership/protocol/protocol.h"

#define TAKEOVER_LOADS_MAX 2048U  // at once
#define TAKEOVER_QUEUED_MAX 4096U // a longer queue would mostly load idle topics, and delay those that are in use

struct listing {
    struct ox_ownership *ownership;
    struct ox_topics_list topics;
    size_t count;
    struct ox_bundle ranges[];
};

struct load {
    struct ox_ownership *ownership;
    struct ox_link link;
    struct ox_topic_name name;
    struct ox_topic_get get;
};

static void loads_advance(struct ox_ownership *o);

static void load_free(struct load *load)
{
    ox_topic_name_fini(&load->name);
    ox_free(load);
}

static void load_done(struct ox_op *op)
{
    struct load *load = CONTAINER_OF(op, struct load, get.op);
    struct ox_ownership *o = load->ownership;
    if (op->err == OX_OK)
        ox_topic_put(load->get.topic);
    load_free(load);
    o->takeover.loading--;
    loads_advance(o);
    shard_work_end(o->shard);
}

static void loads_advance(struct ox_ownership *o)
{
    while (o->takeover.loading < TAKEOVER_LOADS_MAX && !ox_list_empty(&o->takeover.queue)) {
        struct load *load = CONTAINER_OF(ox_list_pop_front(&o->takeover.queue), struct load, link);
        if (o->phase != OWNERSHIP_SERVING || !ox_owner_is_local(&o->shard->owners, &load->name)) {
            load_free(load);
            continue;
        }
        o->takeover.loading++;
        shard_work_begin(o->shard);
        ox_op_init(&load->get.op, o->loop, load_done, "ownership.takeover.load");
        ox_topic_get(o->shard, &load->get, &load->name);
    }
}

static bool listing_holds(const struct listing *listing, uint32_t hash)
{
    for (size_t i = 0; i < listing->count; i++)
        if (ox_bundle_holds(listing->ranges[i], hash))
            return true;
    return false;
}

static void listing_queue(const struct listing *listing, const char *topic)
{
    struct load *load = ox_malloc(sizeof *load);
    load->ownership = listing->ownership;
    if (ox_topic_name_parse(&load->name, topic) == OX_OK && listing_holds(listing, ox_topic_name_hash(&load->name)))
        ox_list_push_back(&listing->ownership->takeover.queue, &load->link);
    else
        load_free(load);
}

static void listing_done(struct ox_op *op)
{
    struct listing *listing = CONTAINER_OF(op, struct listing, topics.op);
    struct ox_ownership *o = listing->ownership;
    for (size_t i = 0; op->err == OX_OK && i < listing->topics.count && o->takeover.queue.count < TAKEOVER_QUEUED_MAX; i++)
        listing_queue(listing, listing->topics.names[i]);
    ox_topics_list_fini(&listing->topics);
    ox_free(listing);
    loads_advance(o);
    shard_work_end(o->shard);
}

void takeover_load(struct channel_ns *ns)
{
    struct ox_ownership *o = ns->ownership;
    struct listing *listing = ox_malloc(sizeof *listing + ns->bundles.count * sizeof *listing->ranges);
    listing->ownership = o;
    OX_LIST_EACH_OF(&ns->bundles, struct channel_bundle, link, b) {
        if (b->taken_over)
            listing->ranges[listing->count++] = b->range;
        b->taken_over = false;
    }
    OX_ASSERT(listing->count > 0);
    shard_work_begin(o->shard);
    listing->topics.with_system = true;
    ox_op_init(&listing->topics.op, o->loop, listing_done, "ownership.takeover.list");
    ox_topics_list(o->shard, &listing->topics, ns->name);
}
