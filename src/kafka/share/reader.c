// reader.c - reserves memory, reads, and leaves out markers, empty batches and aborted transactions.
#include "kafka/share/reader.h"

#include "base/sets/search.h"

#define READ_BYTES_MIN ((size_t)64 << 10)
#define READ_BYTES ((size_t)1 << 20)
#define LARGE_RECORD_BYTES 512 // from this size on, reads are four times as large, so that they fill several responses

static struct share_reader *reader_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct share_reader, seq);
}

uint64_t share_record_bytes(const struct ox_partition *p)
{
    return 1 + p->topic->ml->total_bytes / (uint64_t)OX_MAX(p->end - p->start, 1);
}

// Call it for each batch in order: a marker strikes its transaction from the list.
static bool batch_is_aborted(struct ox_partition_read *read, const struct ox_kbatch *b)
{
    for (size_t i = 0; b->attributes & OX_KBATCH_TRANSACTIONAL && i < read->aborted.count; i++) {
        struct ox_aborted *a = &read->aborted.items[i];
        if (a->producer_id != b->producer_id || a->first_offset >= ox_kbatch_end(b))
            continue;
        if (b->attributes & OX_KBATCH_CONTROL)
            *a = read->aborted.items[--read->aborted.count];
        return true;
    }
    return false;
}

static ox_step reader_read(struct ox_seq *s);

static ox_step reader_await_memory(struct ox_seq *s)
{
    return ox_reservation_waits(&reader_of(s)->reservation) ? OX_SLEEP(s, OX_FOREVER, reader_read) : OX_GOTO(s, reader_read);
}

static ox_step reader_sift(struct ox_seq *s)
{
    struct share_reader *r = reader_of(s);
    struct ox_partition_read *read = &r->read;
    if (r->partition->topic->state != OX_TOPIC_OPEN)
        return OX_FINISH(s, OX_E_TOPIC_FENCED);
    if (s->err == OX_E_BUSY && r->reservation.refused) {
        ox_reservation_retry(&r->reservation);
        return OX_GOTO(s, reader_await_memory);
    }
    if (s->err)
        return OX_FINISH(s, s->err);
    r->batches = ox_calloc(read->count, sizeof *r->batches);
    for (size_t i = 0; i < read->count; i++) {
        struct ox_kbatch b;
        if (ox_kbatch_parse(ox_span_of_buf(read->batches[i]), &b) != OX_OK)
            return OX_FINISH(s, OX_E_CORRUPT);
        bool is_hidden = r->is_committed && batch_is_aborted(read, &b);
        if (!is_hidden && b.count > 0 && !(b.attributes & OX_KBATCH_CONTROL))
            r->batches[r->count++] = (struct share_batch){b.base_offset, ox_kbatch_end(&b), read->batches[i]};
    }
    r->first = read->offset;
    r->end = read->next;
    read->records = read->bytes = 0; // only the cache is told; records count when they are delivered
    ox_partition_count_sent(r->partition, read);
    if (r->is_quick && read->next < read->limit && read->bytes_max >= READ_BYTES)
        ox_partition_read_ahead(
            r->partition, (struct ox_partition_ahead){.consumer = -1, .offset = read->next, .bytes_max = read->bytes_max});
    return OX_FINISH(s, OX_OK);
}

static ox_step reader_read(struct ox_seq *s)
{
    struct share_reader *r = reader_of(s);
    if (r->reservation.bytes == 0 || r->partition->topic->state != OX_TOPIC_OPEN)
        return OX_FINISH(s, OX_E_CANCELED);
    r->read.limit = r->is_committed ? r->partition->stable : r->partition->high;
    r->read.bytes_max = r->reservation.bytes;
    r->read.until_ns = ox_now_ns(s->loop) + OX_PARTITION_PATIENCE_NS;
    ox_seq_bind(s, &r->read.op, "share.read");
    ox_partition_read(r->partition, &r->read);
    return OX_WAIT(s, reader_sift);
}

static void reader_granted(struct ox_reservation *reservation)
{
    ox_seq_wake(&CONTAINER_OF(reservation, struct share_reader, reservation)->seq, OX_OK);
}

static void reader_clear(struct share_reader *r)
{
    ox_partition_read_fini(&r->read);
    ox_reservation_release(&r->reservation);
    ox_free(r->batches);
    r->batches = NULL;
    r->first = r->end = 0;
    r->count = 0;
}

static void reader_done(struct ox_seq *s)
{
    struct share_reader *r = reader_of(s);
    if (s->err)
        reader_clear(r);
    ox_topic_put(r->partition->topic);
}

void share_reader_start(struct share_reader *r, struct ox_partition *p, int64_t offset, bool is_committed)
{
    const struct ox_mledger *ml = p->topic->ml;
    uint64_t now_ns = ox_now_ns(r->op.loop);
    reader_clear(r);
    ox_topic_hold(p->topic);
    r->partition = p;
    r->is_committed = is_committed;
    r->is_quick = offset == r->read.next && now_ns - r->started_ns < OX_PARTITION_AHEAD_NS;
    r->started_ns = now_ns;
    r->read =
        (struct ox_partition_read){.offset = offset, .covers_tail = true, .cached = true, .reservation = &r->reservation};
    r->reservation.granted = reader_granted;
    size_t least = OX_MAX(READ_BYTES_MIN, ml->total_bytes / OX_MAX(ml->total_entries, 1));
    size_t wanted = share_record_bytes(p) < LARGE_RECORD_BYTES ? READ_BYTES : 4 * READ_BYTES;
    if ((uint64_t)(p->end - offset) < READ_BYTES_MIN / 2 / share_record_bytes(p))
        wanted = least;
    (void)ox_reservation_take(&r->reservation, &ml->factory->egress, least, OX_MAX(least, wanted));
    ox_seq_start_op(&r->seq, r->op.loop, &r->op, "share.reader", reader_await_memory, reader_done);
}

const struct share_batch *share_reader_find(const struct share_reader *r, int64_t offset)
{
    size_t at = OX_LOWER_BOUND(i, r->count, r->batches[i].end <= offset);
    return at < r->count ? &r->batches[at] : NULL;
}

void share_reader_drop(struct share_reader *r)
{
    if (!r->seq.active || ox_reservation_waits(&r->reservation))
        reader_clear(r);
    ox_seq_wake(&r->seq, OX_OK);
}
