// ahead.c - reads that start before a consumer asks for them, and that the matching ox_partition_read takes over.
//
// They end at the last stable offset, so their lists of aborted transactions stay complete however long they wait.
#include "kafka/log/partition/partition_int.h"

struct ahead {
    struct ox_link link; // in reads.ahead, until it is claimed
    struct partition *partition;
    struct ox_partition_read read;
    uint64_t charged; // in ahead_bytes: the read's limit while it runs, and then the memory that it holds
    uint64_t splits;  // aligned.splits at the start
    int32_t consumer;
    size_t then_bytes; // the limit of the read that is to follow this one, or 0
    bool running;
    struct ox_partition_read *claimant; // or NULL
    struct ox_timer expiry;
};

// False if that is more than all reads ahead may have.
static bool ahead_charge(struct ahead *a, uint64_t bytes)
{
    struct partition_feature *f = partition_feature_of(a->partition->pub.topic->shard);
    f->ahead_bytes = f->ahead_bytes - a->charged + bytes;
    a->charged = bytes;
    return f->ahead_bytes <= f->ahead_bytes_max;
}

// The first batch may exceed the read's limit, and each batch keeps the whole buffer into which storage read it.
static uint64_t ahead_held_bytes(const struct ox_partition_read *r)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < r->count; i++)
        if (r->batches[i].slab && (i == 0 || r->batches[i].slab != r->batches[i - 1].slab))
            bytes += r->batches[i].slab->size;
    return bytes;
}

static void ahead_free(struct ahead *a)
{
    if (ox_link_linked(&a->link))
        ox_list_remove(&a->partition->reads.ahead, &a->link);
    ahead_charge(a, 0);
    ox_timer_stop(&a->expiry);
    ox_partition_read_fini(&a->read);
    ox_free(a);
}

static void ahead_expire(struct ox_timer *timer)
{
    ahead_free(CONTAINER_OF(timer, struct ahead, expiry));
}

// A read is done again if it failed, if it ended at a limit which has risen since, or if a new gap may have moved it.
static void ahead_deliver(struct ahead *a)
{
    struct ox_partition_read *c = a->claimant, *r = &a->read;
    bool is_short = r->next >= r->limit && r->limit < c->limit;
    bool is_stale = a->splits != a->partition->aligned.splits;
    if (r->op.err || is_short || is_stale || c->offset < a->partition->pub.start) {
        partition_read_start(a->partition, c);
    } else {
        c->batches = r->batches;
        c->count = r->count;
        c->bytes = r->bytes;
        c->records = r->records;
        c->next = r->next;
        c->next_pos = r->next_pos;
        c->aborted = r->aborted;
        *r = (struct ox_partition_read){0};
        ox_op_finish(&c->op, OX_OK);
    }
    ahead_free(a);
}

static struct ahead *ahead_find(const struct partition *p, int32_t consumer, int64_t offset)
{
    struct ahead *newest = NULL;
    OX_LIST_EACH_OF(&p->reads.ahead, struct ahead, link, a)
        if (a->consumer == consumer && a->read.offset == offset)
            newest = a;
    return newest;
}

static void ahead_start(struct partition *p, struct ox_partition_ahead wanted);

static void ahead_continue(const struct ahead *a)
{
    if (!a->then_bytes || a->running || a->read.op.err || !partition_is_open(a->partition))
        return;
    struct ox_partition_ahead next = {
        .consumer = a->consumer, .offset = a->read.next, .bytes_max = a->then_bytes, .is_far = true};
    ahead_start(a->partition, next);
}

static void ahead_done(struct ox_op *op)
{
    struct ahead *a = CONTAINER_OF(op, struct ahead, read.op);
    struct ox_topic *topic = a->partition->pub.topic;
    a->running = false;
    if (a->claimant) {
        ahead_continue(a);
        ox_reservation_leave(a->claimant->reservation, OX_EGRESS_ANY_STORE);
        ahead_deliver(a);
    } else if (op->err || !partition_is_open(a->partition) || !ahead_charge(a, ahead_held_bytes(&a->read))) {
        ahead_free(a);
    } else {
        ahead_continue(a);
        ox_timer_start(&a->expiry, OX_PARTITION_AHEAD_NS);
    }
    ox_topic_unpin(topic);
}

static void ahead_start(struct partition *p, struct ox_partition_ahead wanted)
{
    struct ox_partition *pub = &p->pub;
    struct ahead *a = ahead_find(p, wanted.consumer, wanted.offset);
    if (a && a->read.bytes_max == wanted.bytes_max) {
        if (!a->running)
            ox_timer_start(&a->expiry, OX_PARTITION_AHEAD_NS);
        return;
    }
    struct partition_feature *f = partition_feature_of(pub->topic->shard);
    if (!f->ahead_bytes_max)
        f->ahead_bytes_max = ox_egress_memory(partition_loop(p)) / 4;
    uint64_t limit_bytes = wanted.is_far ? f->ahead_bytes_max / 2 : f->ahead_bytes_max;
    if (wanted.offset < pub->start || wanted.offset >= pub->stable || f->ahead_bytes + wanted.bytes_max > limit_bytes)
        return;
    a = ox_malloc(sizeof *a);
    a->consumer = wanted.consumer;
    a->partition = p;
    a->running = true;
    a->splits = p->aligned.splits;
    a->read = (struct ox_partition_read){
        .offset = wanted.offset, .limit = pub->stable, .bytes_max = wanted.bytes_max, .covers_tail = true, .cached = true};
    a->read.until_ns = ox_now_ns(partition_loop(p)) + OX_PARTITION_PATIENCE_NS;
    ahead_charge(a, wanted.bytes_max);
    ox_list_push_back(&p->reads.ahead, &a->link);
    ox_timer_init(&a->expiry, partition_loop(p), ahead_expire);
    ox_topic_pin(pub->topic);
    ox_op_init(&a->read.op, partition_loop(p), ahead_done, "partition.ahead");
    ox_op_begin(&a->read.op);
    partition_read_start(p, &a->read);
}

void ox_partition_read_ahead(struct ox_partition *pub, struct ox_partition_ahead wanted)
{
    if (!wanted.follows) {
        ahead_start(PARTITION_OF(pub), wanted);
        return;
    }
    struct ahead *before = ahead_find(PARTITION_OF(pub), wanted.consumer, wanted.offset);
    if (!before)
        return;
    before->then_bytes = wanted.bytes_max;
    ahead_continue(before);
}

// True if a read with this limit would return the same batches.
static bool ahead_fits(const struct ahead *a, size_t bytes_max)
{
    if (a->running || bytes_max >= a->read.bytes_max)
        return bytes_max == a->read.bytes_max;
    return a->read.bytes <= bytes_max;
}

bool ahead_claim(struct partition *p, struct ox_partition_read *c)
{
    OX_LIST_EACH_OF(&p->reads.ahead, struct ahead, link, a) {
        if (a->read.offset != c->offset || !ahead_fits(a, c->bytes_max) || a->read.limit > c->limit ||
            !c->covers_tail || !c->cached)
            continue;
        if (a->running && !ox_reservation_may_enter(c->reservation, OX_EGRESS_ANY_STORE))
            return false; // the caller's own read waits for the store that it needs, and for no other
        ox_list_remove(&p->reads.ahead, &a->link);
        a->claimant = c;
        if (a->running)
            (void)ox_reservation_enter(c->reservation, OX_EGRESS_ANY_STORE);
        else
            ahead_deliver(a);
        return true;
    }
    return false;
}

void ahead_drop(struct partition *p)
{
    OX_LIST_DRAIN(&p->reads.ahead, struct ahead, link, a) {
        if (!a->running)
            ahead_free(a);
    }
}
