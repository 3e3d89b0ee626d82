// search.c - finds a record by its timestamp. Only spans and batches whose maximum reaches the timestamp are opened.
//
// The largest timestamp is found by searching for one that nothing reaches, and then for the largest that was passed
// over. That repeats if the record turns out to have been deleted.
#include "broker/core/decoding.h"
#include "kafka/log/partition_int.h"
#include "wire/records/budget.h"

#define SEARCH_BYTES ((size_t)512 * 1024)

struct search {
    struct ox_seq seq;
    struct partition *partition;
    struct ox_partition_search *caller;
    struct ox_partition_read read;
    int64_t wanted, passed; // timestamps: the least that matches, and the largest below it so far
    int64_t from;
    struct ox_decoding decoding;
    size_t at;       // the next batch of `read` to open
    enum ox_err err; // of opening them
    bool largest;
};

static struct search *search_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct search, seq);
}

static bool search_matches(struct search *x, int64_t timestamp)
{
    if (timestamp < x->wanted)
        x->passed = OX_MAX(x->passed, timestamp);
    return timestamp >= x->wanted;
}

static enum ox_err search_batch(struct search *x, struct ox_buf bytes, size_t *budget)
{
    OX_CLEANUP(ox_inflater_fini)
    struct ox_inflater z = {0};
    struct ox_kbatch b;
    struct ox_span plain;
    if (ox_kbatch_parse(ox_span_of_buf(bytes), &b))
        return OX_E_CORRUPT;
    if (!search_matches(x, b.max_timestamp))
        return OX_OK;
    enum ox_err err = ox_kbatch_inflate_within(&b, &z, budget, &plain);
    if (err)
        return err == OX_E_LIMIT ? err : OX_E_CORRUPT;
    for (struct ox_krecord r; x->caller->offset < 0 && ox_krecord_next(&b, &plain, &r);)
        if (b.base_offset + r.offset_delta >= x->from && search_matches(x, r.timestamp)) {
            x->caller->offset = b.base_offset + r.offset_delta;
            x->caller->timestamp = r.timestamp;
        }
    return OX_OK;
}

static ox_step search_next(struct ox_seq *s);

static bool search_batches(struct ox_decoding *d, size_t *budget)
{
    struct search *x = CONTAINER_OF(d, struct search, decoding);
    for (x->err = OX_OK; x->at < x->read.count && !x->err && x->caller->offset < 0; x->at++) {
        x->err = search_batch(x, x->read.batches[x->at], budget);
        if (x->err == OX_E_LIMIT)
            return false;
    }
    return true;
}

static ox_step search_opened(struct ox_seq *s)
{
    struct search *x = search_of(s);
    enum ox_err err = s->err ? s->err : x->err;
    x->from = x->read.next;
    ox_partition_read_fini(&x->read);
    return err || x->caller->offset >= 0 ? OX_FINISH(s, err) : OX_GOTO(s, search_next);
}

static ox_step search_arrived(struct ox_seq *s)
{
    struct search *x = search_of(s);
    if (s->err) // with NO_ENTRY, the log start has moved
        return s->err == OX_E_NO_ENTRY ? OX_GOTO(s, search_next) : OX_FINISH(s, s->err);
    x->at = 0;
    x->decoding.run = search_batches;
    ox_seq_bind(s, &x->decoding.op, "partition.search.decode");
    return ox_decode(x->partition->pub.topic->shard, &x->decoding) ? OX_GOTO(s, search_opened) : OX_WAIT(s, search_opened);
}

static ox_step search_next(struct ox_seq *s)
{
    struct search *x = search_of(s);
    struct partition *p = x->partition;
    x->from = OX_MAX(x->from, p->pub.start);
    size_t n = spans_upto_offset(&p->state.spans, x->from);
    for (size_t i = n ? n - 1 : 0; i < p->state.spans.count && x->from < x->caller->limit; i++) {
        int64_t end = OX_MIN(log_state_span_offset(&p->state, i + 1), x->caller->limit);
        if (x->from < end && search_matches(x, p->state.spans.items[i].max_timestamp)) {
            x->read = (struct ox_partition_read){.offset = x->from, .limit = end, .bytes_max = SEARCH_BYTES, .cached = true};
            ox_seq_bind(s, &x->read.op, "partition.search");
            ox_partition_read(&p->pub, &x->read);
            return OX_WAIT(s, search_arrived);
        }
        x->from = end;
    }
    if (!x->largest || x->passed < 0)
        return OX_FINISH(s, OX_OK);
    x->wanted = x->passed;
    x->passed = x->from = -1;
    return OX_GOTO(s, search_next);
}

static void search_done(struct ox_seq *s)
{
    struct search *x = search_of(s);
    ox_topic_put(x->partition->pub.topic);
    ox_free(x);
}

void ox_partition_search(struct ox_partition *p, struct ox_partition_search *caller)
{
    struct search *x = ox_malloc(sizeof *x);
    x->partition = PARTITION_OF(p);
    x->caller = caller;
    x->largest = caller->timestamp == OX_PARTITION_MAX_TIMESTAMP;
    x->wanted = x->largest ? INT64_MAX : caller->timestamp;
    x->passed = caller->offset = caller->timestamp = -1;
    ox_topic_hold(p->topic);
    ox_seq_start_op(&x->seq, p->topic->shard->loop, &caller->op, "partition.search", search_next, search_done);
}
