// lineage.c - DescribeMirrors, and then LastMirroredOffsets for each of the source's mirrors that copied from here.
#include "kafka/mirror/sync/lineage.h"

#include <stdio.h>
#include <string.h>

#include "kafka/mirror/state/registry.h"

struct inquiry {
    struct ox_seq seq;
    struct ox_kafka *server;
    struct ox_mirror_lineage *lineage;
    struct ox_map topics; // those of the lineage, by name
    struct ox_source_call describe, offsets;
    struct oxk_last_mirrored_offsets_request request;
    struct ox_arena arena;
    size_t at; // among the described mirrors
};

static struct inquiry *inquiry_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct inquiry, seq);
}

static struct ox_mirror_lineage_topic *inquiry_find(const struct inquiry *q, const char *name)
{
    return CONTAINER_OR_NULL(ox_map_find_str(&q->topics, name), struct ox_mirror_lineage_topic, node);
}

static void inquiry_note(struct inquiry *q, const struct oxk_describe_mirrors_response_topic *described, bool from_here)
{
    struct ox_mirror_lineage_topic *topic = inquiry_find(q, described->topic_name);
    bool stopped = true;
    if (!topic)
        return;
    for (size_t i = 0; i < described->n_partitions; i++)
        stopped &= strcmp(described->partitions[i].state, ox_mirror_state_name(OX_MIRROR_STOPPED)) == 0;
    topic->mirrored |= !stopped;
    if (from_here && !stopped) {
        topic->item->err = OX_E_CONFLICT;
        snprintf(topic->item->why, sizeof topic->item->why,
                 "this would be a loop: the source's mirror '%.150s' still copies topic '%.200s' from this cluster; "
                 "remove the topic from that mirror first",
                 q->request.mirror_name, topic->item->name);
    } else if (from_here) {
        struct oxk_last_mirrored_offsets_request_topic *asked = OX_KAFKA_APPEND(&q->arena, &q->request, topics);
        asked->name = described->topic_name;
        for (size_t i = 0; i < described->n_partitions; i++)
            OX_KAFKA_APPEND(&q->arena, asked, partitions)->partition_index = described->partitions[i].partition_index;
    }
}

static enum ox_err inquiry_error(int16_t code)
{
    return code == OX_KAFKA_CLUSTER_AUTHORIZATION_FAILED ? OX_E_ACCESS : code ? OX_E_TIMEOUT : OX_OK;
}

static ox_step inquiry_next(struct ox_seq *s);

static ox_step inquiry_take_offsets(struct ox_seq *s)
{
    struct inquiry *q = inquiry_of(s);
    const struct oxk_last_mirrored_offsets_response *response = q->offsets.call.response;
    if (s->err || response->error_code)
        return OX_FINISH(s, s->err ? s->err : inquiry_error(response->error_code));
    for (size_t t = 0; t < response->n_topics; t++) {
        const struct ox_mirror_lineage_topic *topic = inquiry_find(q, response->topics[t].name);
        for (size_t i = 0; topic && i < response->topics[t].n_partitions; i++) {
            const struct oxk_last_mirrored_offsets_response_partition *p = &response->topics[t].partitions[i];
            if (!p->error_code && p->partition_index >= 0 && p->partition_index < topic->n_partitions)
                topic->offsets[p->partition_index] = OX_MAX(topic->offsets[p->partition_index], p->last_mirrored_offset);
        }
    }
    return OX_GOTO(s, inquiry_next);
}

static ox_step inquiry_next(struct ox_seq *s)
{
    struct inquiry *q = inquiry_of(s);
    const struct oxk_describe_mirrors_response *response = q->describe.call.response;
    if (s->err || q->at == response->n_mirrors)
        return OX_FINISH(s, s->err == OX_E_UNSUPPORTED ? OX_OK : s->err);
    const struct oxk_describe_mirrors_response_mirror *mirror = &response->mirrors[q->at++];
    if (mirror->error_code && mirror->error_code != OX_KAFKA_CLUSTER_AUTHORIZATION_FAILED)
        return OX_FINISH(s, inquiry_error(mirror->error_code));
    bool from_here = strcmp(mirror->source_cluster_id, q->server->mirrors->cluster_id.text) == 0;
    q->request = (struct oxk_last_mirrored_offsets_request){.mirror_name = mirror->mirror_name};
    for (size_t i = 0; i < mirror->n_topics; i++)
        inquiry_note(q, &mirror->topics[i], from_here);
    if (q->request.n_topics == 0)
        return OX_GOTO(s, inquiry_next);
    ox_seq_bind(s, &q->offsets.op, "mirror.lineage.offsets");
    ox_source_call(q->lineage->source, &q->offsets, &q->request);
    return OX_WAIT(s, inquiry_take_offsets);
}

static ox_step inquiry_describe(struct ox_seq *s)
{
    struct inquiry *q = inquiry_of(s);
    ox_seq_bind(s, &q->describe.op, "mirror.lineage.describe");
    ox_source_call(q->lineage->source, &q->describe, &OX_KAFKA_DEFAULTS(oxk_describe_mirrors_request));
    return OX_WAIT(s, inquiry_next);
}

static void inquiry_done(struct ox_seq *s)
{
    struct inquiry *q = inquiry_of(s);
    ox_kafka_call_fini(&q->describe.call);
    ox_kafka_call_fini(&q->offsets.call);
    ox_arena_fini(&q->arena);
    OX_MAP_EACH(&q->topics, n)
        ox_map_remove(&q->topics, n);
    ox_free(q);
}

void ox_kafka_mirror_lineage(struct ox_kafka *k, struct ox_mirror_lineage *lineage)
{
    struct inquiry *q = ox_malloc_raw(sizeof *q);
    *q = (struct inquiry){
        .server = k,
        .lineage = lineage,
        .describe = {.key = OX_KAFKA_API_DESCRIBE_MIRRORS, .node = OX_SOURCE_ANY},
        .offsets = {.key = OX_KAFKA_API_LAST_MIRRORED_OFFSETS, .node = OX_SOURCE_ANY},
    };
    for (size_t i = lineage->n_topics; i-- > 0;)
        if (!inquiry_find(q, lineage->topics[i].item->name))
            ox_map_put_str(&q->topics, &lineage->topics[i].node, lineage->topics[i].item->name);
    ox_arena_init(&q->arena, SIZE_MAX);
    ox_seq_start_op(&q->seq, q->server->shard->loop, &lineage->op, "mirror.lineage", inquiry_describe, inquiry_done);
}
