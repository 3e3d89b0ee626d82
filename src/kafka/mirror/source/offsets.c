// offsets.c - one Metadata call to find the leaders, and then one ListOffsets call to each of them.
#include "kafka/mirror/source/offsets.h"

#include <stdio.h>

enum { TIMESTAMP_LATEST = -1, TIMESTAMP_EARLIEST = -2 };

struct listing {
    struct ox_seq seq;
    struct source_offsets *offsets;
    struct ox_source *source;
    struct ox_arena arena;
    struct oxk_list_offsets_request request;
    struct ox_source_call call;
    size_t broker;
};

static struct listing *listing_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct listing, seq);
}

// NULL if the source has not listed the partition.
static struct source_leader *leader_find(const struct source_offsets *o, const char *topic, int32_t partition)
{
    const struct source_topic *t = source_metadata_find(&o->metadata, topic);
    return t && partition >= 0 && partition < t->n_partitions ? &t->leaders[partition] : NULL;
}

int64_t source_offsets_find(const struct source_offsets *o, const char *topic, int32_t partition)
{
    const struct source_leader *leader = leader_find(o, topic, partition);
    return leader ? leader->offset : -1;
}

static ox_step listing_ask_leader(struct ox_seq *s);

static ox_step listing_take_offsets(struct ox_seq *s)
{
    struct listing *l = listing_of(s);
    const struct oxk_list_offsets_response *response = l->call.call.response;
    if (s->err)
        snprintf(l->offsets->why, sizeof l->offsets->why, "%s", l->call.why);
    for (size_t t = 0; !s->err && t < response->n_topics; t++)
        for (size_t i = 0; i < response->topics[t].n_partitions; i++) {
            const struct oxk_list_offsets_response_partition *p = &response->topics[t].partitions[i];
            struct source_leader *leader = leader_find(l->offsets, response->topics[t].name, p->partition_index);
            if (leader && !p->error_code && p->offset >= 0)
                leader->offset = p->offset;
        }
    return OX_GOTO(s, listing_ask_leader);
}

static void listing_add_topic(struct listing *l, const struct source_topic *topic)
{
    struct oxk_list_offsets_request_topic asked = {.name = topic->name};
    for (int32_t i = 0; i < topic->n_partitions; i++) {
        if (topic->leaders[i].node != l->call.node)
            continue;
        struct oxk_list_offsets_request_partition *p = OX_KAFKA_APPEND(&l->arena, &asked, partitions);
        p->partition_index = i;
        p->timestamp = l->offsets->starts ? TIMESTAMP_EARLIEST : TIMESTAMP_LATEST;
    }
    if (asked.n_partitions)
        *OX_KAFKA_APPEND(&l->arena, &l->request, topics) = asked;
}

static ox_step listing_ask_leader(struct ox_seq *s)
{
    struct listing *l = listing_of(s);
    const struct source_metadata *metadata = &l->offsets->metadata;
    if (l->broker == metadata->listing->n_brokers)
        return OX_FINISH(s, OX_OK);
    l->call.node = metadata->listing->brokers[l->broker++].node_id;
    l->request = (struct oxk_list_offsets_request){.replica_id = -1};
    OX_MAP_EACH_OF(&metadata->topics, struct source_topic, node, topic)
        listing_add_topic(l, topic);
    if (l->request.n_topics == 0)
        return OX_GOTO(s, listing_ask_leader);
    ox_seq_bind(s, &l->call.op, "mirror.offsets.list");
    ox_source_call(l->source, &l->call, &l->request);
    return OX_WAIT(s, listing_take_offsets);
}

static ox_step listing_fail(struct listing *l, enum ox_err err, const char *why)
{
    snprintf(l->offsets->why, sizeof l->offsets->why, "%s", why);
    return OX_FINISH(&l->seq, err);
}

static ox_step listing_take_metadata(struct ox_seq *s)
{
    struct listing *l = listing_of(s);
    return s->err ? listing_fail(l, s->err, l->offsets->metadata.why) : OX_GOTO(s, listing_ask_leader);
}

static ox_step listing_ask_metadata(struct ox_seq *s)
{
    struct listing *l = listing_of(s);
    if (!l->source)
        return listing_fail(l, OX_E_NOT_FOUND, "this broker has no connection to the source yet");
    ox_seq_bind(s, &l->offsets->metadata.op, "mirror.offsets.leaders");
    source_metadata_start(&l->offsets->metadata, l->source);
    return OX_WAIT(s, listing_take_metadata);
}

static void listing_done(struct ox_seq *s)
{
    struct listing *l = listing_of(s);
    ox_kafka_call_fini(&l->call.call);
    ox_arena_fini(&l->arena);
    ox_source_unref(l->source);
    ox_free(l);
}

void source_offsets_start(struct source_offsets *o, struct ox_source *give_source)
{
    struct listing *l = ox_malloc_raw(sizeof *l);
    *l = (struct listing){
        .offsets = o,
        .source = give_source,
        .call = {.key = OX_KAFKA_API_LIST_OFFSETS, .version_min = 1, .version_max = 7},
    };
    ox_arena_init(&l->arena, SIZE_MAX);
    ox_seq_start_op(&l->seq, o->op.loop, &o->op, "mirror.offsets", listing_ask_metadata, listing_done);
}
