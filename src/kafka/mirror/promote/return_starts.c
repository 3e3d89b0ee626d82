// return_starts.c - finds the records that a demotion would delete before their time, on each broker.
//
// A copy follows the source's log start. Equal configs do not show that this is harmless, because the source may have
// had a shorter retention until a moment ago. Unequal starts are normal, because each log deletes whole segments.
#include "kafka/log/partition.h"
#include "kafka/mirror/copy/seal.h"
#include "kafka/mirror/promote/driver.h"

#define SEARCHES_AT_ONCE 32u

struct start_check {
    struct ox_seq seq;
    struct promotion_request *request;
    size_t at, count;
    struct start_search {
        struct ox_partition_search search;
        const json_t *start; // an item of the request's "starts"
    } searches[SEARCHES_AT_ONCE];
};

// The source's size is estimated from its share of the offsets, so half of the limit counts as reaching it.
static bool start_is_due_to_size(const struct ox_partition *p, const json_t *start)
{
    double share = (double)(p->end - ox_json_int(start, "offset")) / (double)OX_MAX(p->end - p->start, 1);
    return p->topic->ml && share * (double)p->topic->ml->total_bytes >= (double)ox_json_int(start, "bytes") / 2;
}

static void start_search(struct start_check *c, const struct mirror *mirror, const json_t *start)
{
    const struct planned_topic *t = plan_find(&mirror->plan, ox_json_text_or(start, "topic", ""));
    struct ox_partition *p = t ? seal_find_led(mirror, t, (int32_t)ox_json_int(start, "partition")).partition : NULL;
    if (!p)
        return;
    json_array_append_new(c->request->result, json_pack("{s:o}", "checkedStart", json_sprintf("%zu", c->at)));
    int64_t limit = OX_MIN(ox_json_int(start, "offset"), p->high);
    if (limit <= p->start || start_is_due_to_size(p, start))
        return;
    struct start_search *next = &c->searches[c->count++];
    *next = (struct start_search){{.timestamp = ox_json_int(start, "sinceMs"), .limit = limit}, start};
    ox_seq_fork(&c->seq, &next->search.op, "mirror.demotion.search");
    ox_partition_search(p, &next->search);
}

static void start_refuse(struct promotion_request *q, const json_t *start)
{
    request_note_problem(
        q,
        "the source has deleted the records before offset %lld in partition %d of %.249s, so a demotion "
        "would delete them here before they expire. To keep them, add retention.ms to " OX_MIRROR_CONFIGS_EXCLUDE
        ". To give them up, run `oxbowctl topics delete-records`",
        (long long)ox_json_int(start, "offset"), (int)ox_json_int(start, "partition"), ox_json_text(start, "topic"));
}

static ox_step starts_check_next(struct ox_seq *s)
{
    struct start_check *c = CONTAINER_OF(s, struct start_check, seq);
    const struct mirror *mirror = request_mirror(c->request);
    const json_t *starts = json_object_get(c->request->args, "starts");
    if (s->err || !mirror)
        return OX_FINISH(s, s->err ? s->err : OX_E_TIMEOUT);
    for (size_t i = 0; i < c->count; i++)
        if (c->searches[i].search.offset >= 0)
            start_refuse(c->request, c->searches[i].start);
    for (c->count = 0; c->count < SEARCHES_AT_ONCE && c->at < json_array_size(starts); c->at++)
        start_search(c, mirror, json_array_get(starts, c->at));
    return c->count ? OX_JOIN(s, starts_check_next) : OX_FINISH(s, OX_OK);
}

static void starts_done(struct ox_seq *s)
{
    ox_free(CONTAINER_OF(s, struct start_check, seq));
}

ox_step return_serve_starts(struct ox_seq *s)
{
    struct start_check *c = ox_malloc(sizeof *c);
    c->request = request_of(s);
    ox_seq_bind(s, &c->request->step, "mirror.demotion.starts");
    ox_seq_start_op(&c->seq, s->loop, &c->request->step, "mirror.starts", starts_check_next, starts_done);
    return OX_THEN(s, ox_seq_end);
}
