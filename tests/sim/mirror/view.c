// view.c - reads a partition, and decides its transactions as a read_committed consumer does.
#include <stdlib.h>
#include <string.h>

#include "pair.h"

static int32_t record_serial(const struct ox_krecord *r)
{
    struct ox_span headers = r->headers, key, value;
    char text[32] = {0};
    OX_ASSERT(ox_krecord_next_header(&headers, &key, &value) && value.len < sizeof text);
    memcpy(text, value.data, value.len);
    return (int32_t)strtol(strchr(text, '-') + 1, NULL, 10);
}

static enum outcome batch_outcome(const struct ox_kbatch *b, struct ox_partition_read *read, int64_t stable)
{
    if (!(b->attributes & OX_KBATCH_TRANSACTIONAL))
        return COMMITTED;
    for (struct ox_aborted *a = read->aborted.items; a < read->aborted.items + read->aborted.count; a++)
        if (a->producer_id == b->producer_id && a->first_offset <= b->base_offset) {
            if (b->attributes & OX_KBATCH_CONTROL)
                a->producer_id = -1;
            return ABORTED;
        }
    return ox_kbatch_end(b) <= stable ? COMMITTED : UNDECIDED;
}

static void view_add(struct view *v, struct ox_partition_read *read, int64_t stable)
{
    for (size_t i = 0; i < read->count; i++) {
        struct ox_kbatch b;
        OX_ASSERT(ox_kbatch_parse(ox_span_of_buf(read->batches[i]), &b) == OX_OK);
        enum outcome outcome = batch_outcome(&b, read, stable);
        struct ox_span plain = b.records;
        for (struct ox_krecord r; ox_krecord_next(&b, &plain, &r);) {
            int64_t offset = b.base_offset + r.offset_delta;
            if (offset < PAIR_OFFSETS_MAX)
                v->has[offset] = true;
            if (offset >= v->start && !(b.attributes & OX_KBATCH_CONTROL))
                v->records[v->count++] = (struct seen_record){offset, b.producer_id, record_serial(&r), outcome};
        }
    }
}

bool view_read(struct view *ret, struct site *s, const char *topic, int32_t index)
{
    struct ox_partition *partition = site_partition(s, topic, index);
    if (!partition)
        return false;
    enum ox_err err = partition->topic->state == OX_TOPIC_OPEN ? OX_OK : OX_E_TOPIC_FENCED;
    int64_t stable = partition->stable;
    ret->start = partition->start;
    ret->end = partition->end;
    ret->count = 0;
    memset(ret->has, 0, sizeof ret->has);
    for (int64_t next = ret->start; !err && next < ret->end;) {
        struct ox_partition_read read = {.offset = next, .limit = ret->end, .bytes_max = INT32_MAX};
        ox_op_init(&read.op, partition->topic->shard->loop, ox_sim_done, "pair.read");
        ox_partition_read(partition, &read);
        err = pair_wait(s->pair, &read.op);
        view_add(ret, &read, stable);
        next = read.next;
        ox_partition_read_fini(&read);
    }
    bool unchanged = partition->topic->state == OX_TOPIC_OPEN && partition->end >= ret->end;
    ox_topic_put(partition->topic);
    return !err && unchanged && site_serving(s);
}

const struct seen_record *view_seek(const struct view *v, int32_t serial)
{
    for (size_t i = 0; i < v->count; i++)
        if (v->records[i].serial == serial)
            return &v->records[i];
    return NULL;
}
