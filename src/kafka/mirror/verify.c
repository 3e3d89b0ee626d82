// verify.c - reads one slice of a partition here and at the source.
#include "kafka/mirror/verify.h"

#include <limits.h>
#include <string.h>

#include "kafka/data/target.h"
#include "kafka/mirror/compare.h"
#include "kafka/mirror/survey.h"

#define SLICE_BYTES (2 << 20)
#define LANE UINT_MAX // a connection of its own, so that the sync of group offsets does not wait behind the slices

struct slice {
    struct ox_seq seq;
    struct ox_mirror_task *task;
    struct ox_source *source;
    struct ox_kafka_target target;
    struct ox_partition_read read;
    struct ox_arena arena;
    struct oxk_metadata_request topics;
    struct oxk_fetch_request request;
    struct ox_source_call metadata, fetch;
    int64_t from;
    struct ox_mirror_comparison comparison;
};

static struct slice *slice_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct slice, seq);
}

static ox_step slice_end(struct slice *v, const char *error)
{
    const struct ox_mirror_comparison *c = &v->comparison;
    v->task->result =
        json_pack("{s:I, s:I, s:I, s:I, s:I, s:I, s:s*, s:s*}", "from", (json_int_t)v->from, "next", (json_int_t)c->next,
                  "to", (json_int_t)c->limit, "identicalBatches", (json_int_t)c->identical, "compactedBatches",
                  (json_int_t)c->cleaned, "bytes", (json_int_t)c->bytes, "difference", c->difference, "error", error);
    return OX_FINISH(&v->seq, v->task->result ? OX_OK : OX_E_MALFORMED);
}

static ox_step slice_fetch(struct ox_seq *s);

static ox_step slice_compare(struct ox_seq *s)
{
    struct slice *v = slice_of(s);
    const struct oxk_fetch_response *response = v->fetch.call.response;
    if (s->err)
        return slice_end(v, v->fetch.why);
    if (response->n_responses != 1 || response->responses[0].n_partitions != 1) {
        if (response->throttle_time_ms > 0) // the source delays the next request by itself
            return OX_GOTO(s, slice_fetch);
        return slice_end(v, "the source did not answer for this partition");
    }
    const struct oxk_fetch_response_partition *p = response->responses[0].partitions;
    if (p->error_code)
        return slice_end(v, ox_kafka_error_name(p->error_code));
    struct ox_buf local = ox_buf_join(v->read.batches, v->read.count);
    if (p->high_watermark <= v->from)
        v->comparison.difference = "the source's log ends before the copy";
    else if (p->records.n_parts)
        ox_mirror_compare(&v->comparison, ox_span_of_buf(local), ox_span_of_buf(p->records.parts[0]));
    ox_buf_unref(&local);
    bool stuck = !v->comparison.difference && v->comparison.next == v->from;
    return slice_end(v, stuck ? "the source sent no readable batch" : NULL);
}

static ox_step slice_fetch(struct ox_seq *s)
{
    struct slice *v = slice_of(s);
    ox_seq_bind(s, &v->fetch.op, "mirror.verify.fetch");
    ox_source_call(v->source, &v->fetch, &v->request);
    return OX_WAIT(s, slice_compare);
}

static ox_step slice_prepare_fetch(struct ox_seq *s)
{
    struct slice *v = slice_of(s);
    const struct oxk_metadata_response *metadata = v->metadata.call.response;
    if (s->err)
        return slice_end(v, v->metadata.why);
    v->fetch = (struct ox_source_call){.key = OX_KAFKA_API_FETCH, .version_min = 4, .version_max = 12, .node = -1};
    for (size_t i = 0; metadata->n_topics == 1 && i < metadata->topics[0].n_partitions; i++)
        if (metadata->topics[0].partitions[i].partition_index == v->target.index)
            v->fetch.node = metadata->topics[0].partitions[i].leader_id;
    if (v->fetch.node < 0)
        return slice_end(v, "the partition has no leader at the source");
    v->fetch.lane = LANE;
    v->request = OX_KAFKA_DEFAULTS(oxk_fetch_request);
    OX_KAFKA_ARRAY(&v->arena, &v->request, topics, 1)->topic = v->target.name;
    struct oxk_fetch_request_partition *p = OX_KAFKA_ARRAY(&v->arena, v->request.topics, partitions, 1);
    p->partition = v->target.index;
    p->fetch_offset = v->from;
    p->partition_max_bytes = SLICE_BYTES;
    return OX_GOTO(s, slice_fetch);
}

static ox_step slice_find_leader(struct ox_seq *s)
{
    struct slice *v = slice_of(s);
    ox_kafka_target_release(&v->target); // a slow source must not delay a transfer
    if (s->err)
        return OX_FINISH(s, s->err);
    OX_KAFKA_ARRAY(&v->arena, &v->topics, topics, 1)->name = v->target.name;
    ox_seq_bind(s, &v->metadata.op, "mirror.verify.leader");
    ox_source_call(v->source, &v->metadata, &v->topics);
    return OX_WAIT(s, slice_prepare_fetch);
}

static ox_step slice_read(struct ox_seq *s)
{
    struct slice *v = slice_of(s);
    struct ox_mirror_comparison *c = &v->comparison;
    struct ox_partition *p = v->target.partition;
    const struct ox_kafka_topic *topic = ox_kafka_target_topic(&v->target);
    if (!p || !topic)
        return OX_FINISH(s, OX_E_NOT_OWNER);
    const char *policy = ox_kv_find(&topic->configs, "cleanup.policy");
    c->compacted = policy && strstr(policy, "compact");
    c->limit = c->limit < 0 ? p->end : OX_MIN(c->limit, p->end);
    c->next = OX_MAX(c->next, p->start);
    v->from = c->next = OX_MIN(c->next, c->limit);
    if (c->next == c->limit)
        return slice_end(v, NULL);
    v->read = (struct ox_partition_read){.offset = c->next, .limit = c->limit, .bytes_max = SLICE_BYTES};
    ox_seq_bind(s, &v->read.op, "mirror.verify.read");
    ox_partition_read(p, &v->read);
    return OX_WAIT(s, slice_find_leader);
}

static void slice_opened(struct ox_kafka_target *target)
{
    ox_seq_resume(&CONTAINER_OF(target, struct slice, target)->seq, OX_OK);
}

static ox_step slice_open(struct ox_seq *s)
{
    struct slice *v = slice_of(s);
    const char *mirror;
    json_int_t next, to;
    if (json_unpack(v->task->args, "{s:s, s:s, s:i, s:I, s:I}", "mirror", &mirror, "topic", &v->target.name,
                    "partition", &v->target.index, "next", &next, "to", &to))
        return OX_FINISH(s, OX_E_INVALID);
    v->comparison = (struct ox_mirror_comparison){.next = next, .limit = to};
    v->source = ox_mirror_source(v->task->server->mirrors, mirror);
    if (!v->source)
        return OX_FINISH(s, OX_E_NOT_FOUND);
    ox_kafka_target_open(&v->target);
    return OX_WAIT(s, slice_read);
}

static void slice_done(struct ox_seq *s, enum ox_err err)
{
    struct slice *v = slice_of(s);
    ox_op_finish(&v->task->op, err);
    ox_kafka_target_release(&v->target);
    ox_partition_read_fini(&v->read);
    ox_kafka_call_fini(&v->metadata.call);
    ox_kafka_call_fini(&v->fetch.call);
    ox_source_unref(v->source);
    ox_arena_fini(&v->arena);
    ox_free(v);
}

static void slice_start(struct ox_mirror_task *task)
{
    struct slice *v = ox_malloc_raw(sizeof *v);
    *v = (struct slice){.task = task, .metadata = OX_MIRROR_METADATA_CALL};
    v->target = (struct ox_kafka_target){.server = task->server, .ready = slice_opened};
    ox_arena_init(&v->arena, SIZE_MAX);
    ox_seq_start(&v->seq, task->server->shard->loop, "mirror.verify", slice_open, slice_done);
}

const struct ox_mirror_task_kind ox_mirror_verify_slice = {"mirror-verify", slice_start};
