// fetch.c - one Fetch without a session, repeated while its answer is empty.
#include "kafka/mirror/source/fetch.h"

#include <stdio.h>

#define REPEAT_NS (100 * OX_MS)
#define PATIENCE_NS (15 * OX_SEC) // with one more wait, it is below the 30 s of a request between brokers

static ox_step fetch_ask(struct ox_seq *s);

static struct source_fetch *fetch_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct source_fetch, seq);
}

static ox_step fetch_fail(struct source_fetch *f, enum ox_err err, const char *why)
{
    snprintf(f->call.why, sizeof f->call.why, "%s", why);
    return OX_FINISH(&f->seq, err);
}

static bool fetch_is_withheld(const struct source_fetch *f)
{
    const struct oxk_fetch_response_partition *p = f->answer;
    bool is_empty = p->records.n_parts == 0 || p->records.parts[0].len == 0;
    return !p->error_code && is_empty && f->offset < (f->is_committed ? p->last_stable_offset : p->high_watermark);
}

static ox_step fetch_judge(struct ox_seq *s)
{
    struct source_fetch *f = fetch_of(s);
    const struct oxk_fetch_response *r = f->call.call.response;
    f->answer = r->n_responses == 1 && r->responses->n_partitions == 1 ? r->responses->partitions : NULL;
    f->throttle_ms = r->throttle_time_ms;
    if (!f->answer && f->throttle_ms <= 0)
        return fetch_fail(f, OX_E_MALFORMED, "the source did not answer for this partition");
    if (!f->answer || !fetch_is_withheld(f))
        return OX_FINISH(s, OX_OK);
    if (ox_now_ns(s->loop) < f->deadline_ns)
        return OX_SLEEP(s, REPEAT_NS, fetch_ask);
    return fetch_fail(
        f, OX_E_TIMEOUT, "the source keeps answering without its records. If they are in tiered storage, raise remote.fetch.max.wait.ms there");
}

static ox_step fetch_ask(struct ox_seq *s)
{
    struct source_fetch *f = fetch_of(s);
    ox_kafka_call_fini(&f->call.call);
    f->call = (struct ox_source_call){
        .key = OX_KAFKA_API_FETCH, .version_min = 4, .version_max = 12, .node = f->leader, .lane = LANE_AUDIT};
    ox_seq_bind(s, &f->call.op, "mirror.source.fetch");
    ox_source_call(f->source, &f->call, &f->request);
    return OX_THEN(s, fetch_judge);
}

static void fetch_done(struct ox_seq *s)
{
    ox_source_unref(fetch_of(s)->source);
}

void source_fetch_start(struct source_fetch *f, struct ox_source *source)
{
    f->source = ox_source_ref(source);
    f->deadline_ns = ox_now_ns(f->op.loop) + PATIENCE_NS;
    f->request_partition = OX_KAFKA_DEFAULTS(oxk_fetch_request_partition);
    f->request_partition.partition = f->partition;
    f->request_partition.fetch_offset = f->offset;
    f->request_partition.partition_max_bytes = f->bytes_max;
    f->request_topic =
        (struct oxk_fetch_request_topic){.topic = f->topic, .partitions = &f->request_partition, .n_partitions = 1};
    f->request = OX_KAFKA_DEFAULTS(oxk_fetch_request);
    f->request.max_wait_ms = FETCH_REMOTE_WAIT_MS;
    f->request.isolation_level = (int8_t)f->is_committed;
    f->request.topics = &f->request_topic;
    f->request.n_topics = 1;
    ox_seq_start_op(&f->seq, f->op.loop, &f->op, "mirror.source.partition", fetch_ask, fetch_done);
}
