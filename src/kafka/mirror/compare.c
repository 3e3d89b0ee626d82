// compare.c - walks two logs side by side.
#include "kafka/mirror/compare.h"

#include <string.h>

#include "base/mem.h"

struct side {
    struct ox_span rest; // starts with `batch`
    struct ox_kbatch batch;
    struct ox_inflater inflater;
    struct ox_span plain; // the records after `record`
    struct ox_krecord record;
};

static bool span_equal(struct ox_span a, struct ox_span b)
{
    return a.len == b.len && !a.data == !b.data && (!a.data || !b.data || memcmp(a.data, b.data, a.len) == 0);
}

static struct ox_span side_bytes(const struct side *s)
{
    return (struct ox_span){s->rest.data, OX_KBATCH_HEADER_BYTES + s->batch.records.len};
}

// Moves to the first batch that ends after `offset`. False if there is none.
static bool side_seek(struct side *s, int64_t offset)
{
    while (ox_kbatch_parse(s->rest, &s->batch) == OX_OK) {
        if (ox_kbatch_end(&s->batch) > offset)
            return true;
        size_t len = side_bytes(s).len;
        s->rest = (struct ox_span){s->rest.data + len, s->rest.len - len};
    }
    return false;
}

static bool side_next_record(struct side *s)
{
    return ox_krecord_next(&s->batch, &s->plain, &s->record);
}

// True if the records that are left in both versions of a batch are equal.
static bool compare_records(struct side *a, struct side *b)
{
    if (a->batch.base_offset != b->batch.base_offset || ox_kbatch_inflate(&a->batch, &a->inflater, &a->plain) ||
        ox_kbatch_inflate(&b->batch, &b->inflater, &b->plain))
        return false;
    const struct ox_krecord *x = &a->record, *y = &b->record;
    for (bool more = side_next_record(a) && side_next_record(b); more;) {
        if (x->offset_delta == y->offset_delta && !(x->timestamp == y->timestamp && span_equal(x->key, y->key) &&
                                                    span_equal(x->value, y->value) && span_equal(x->headers, y->headers)))
            return false;
        more = side_next_record(x->offset_delta < y->offset_delta ? a : b);
    }
    return true;
}

// Judges `first`, the batch that ends first. A batch without records only stands for a gap.
static const char *compare_batch(struct ox_mirror_comparison *c, struct side *first, struct side *other, bool local)
{
    bool alone = other->batch.count == 0 || other->batch.base_offset >= ox_kbatch_end(&first->batch);
    if (span_equal(side_bytes(first), side_bytes(other))) {
        c->identical++;
        c->bytes += (int64_t)side_bytes(first).len;
    } else if (first->batch.count == 0) {
        return NULL;
    } else if (c->compacted && (alone || compare_records(first, other))) {
        c->cleaned++;
    } else {
        return !alone ? "the batches differ" : local ? "the source lacks a batch" : "the copy lacks a batch";
    }
    return NULL;
}

void ox_mirror_compare(struct ox_mirror_comparison *c, struct ox_span local, struct ox_span source)
{
    struct side ours = {.rest = local}, theirs = {.rest = source};
    while (!c->difference && c->next < c->limit && side_seek(&ours, c->next) && side_seek(&theirs, c->next)) {
        int64_t our_end = ox_kbatch_end(&ours.batch), their_end = ox_kbatch_end(&theirs.batch);
        bool ours_first = our_end < their_end || (our_end == their_end && ours.batch.count > 0);
        struct side *first = ours_first ? &ours : &theirs;
        if (OX_MIN(ours.batch.base_offset, theirs.batch.base_offset) < c->limit)
            c->difference = compare_batch(c, first, ours_first ? &theirs : &ours, ours_first);
        c->next = c->difference ? first->batch.base_offset : OX_MIN(ox_kbatch_end(&first->batch), c->limit);
    }
    ox_inflater_fini(&ours.inflater);
    ox_inflater_fini(&theirs.inflater);
}
