// shared_read.c - reads: what must come again first, by position; then new entries, while somebody has permits.
#include "broker/dispatch/shared.h"
#include "broker/subscription/limits.h"
#include "mledger/replaced.h"

struct shared_again {
    struct shared *dispatcher;
    struct ox_ml_read read;
    struct ox_reservation reservation;
    bool reload; // for the delayed index, not for delivery
};

#define AGAIN_GAP_MAX 16 // entries between two wanted ones that are read along

static struct ox_loop *shared_loop(const struct shared *d)
{
    return shared_sub(d)->topic->shard->loop;
}

// How many entries those that are ready will take.
static uint32_t shared_room(const struct shared *d)
{
    uint32_t most = shared_sub(d)->topic->shard->config.dispatch_entries_max;
    double messages = 0;
    OX_LIST_EACH_OF(&d->ready, struct shared_consumer, ready, consumer) {
        messages += (double)consumer->consumer->permits;
        if (messages >= most * d->mean_messages)
            break;
    }
    double entries = OX_MIN(dispatch_room(shared_sub(d), messages) / d->mean_messages, (double)most);
    return entries < 1 ? 1 : (uint32_t)entries;
}

// ---- what must come again

// The log has passed over a gap: its entries count as acknowledged here too.
static void again_lost(struct shared *d, const struct ox_ml_read *r)
{
    struct ox_pos p = r->from, upto = r->count ? r->entries[0].pos : r->next;
    for (; ox_pos_set_at_or_after(&d->replay, p, &p) && ox_pos_cmp(p, upto) < 0; p.entry++) {
        shared_forget(d, pending_find(&d->known, p));
        ox_cursor_delete(shared_sub(d)->cursor, NULL, &p, 1);
    }
}

static void again_done(struct ox_op *op)
{
    struct shared_again *again = CONTAINER_OF(op, struct shared_again, read.op);
    struct shared *d = again->dispatcher;
    if (again->reservation.refused) {
        ox_reservation_retry(&again->reservation);
        if (d->pump.stopping)
            shared_again_cancel(d);
        return;
    }
    d->pump.rereading = false;
    if (again->reload && (op->err == OX_OK || op->err == OX_E_NO_ENTRY)) {
        shared_delay_reload(d, &again->read);
    } else if (op->err) {
        pump_read_failed(&d->pump, op->err);
    } else {
        d->pump.backoff = (struct ox_backoff){0};
        shared_deliver_again(d, again->read.entries, again->read.count);
        again_lost(d, &again->read);
    }
    ox_ml_read_fini(&again->read);
    ox_reservation_release(&again->reservation);
    ox_free(again);
    pump_run(&d->pump);
}

static void again_start(struct ox_reservation *reservation)
{
    struct shared_again *again = CONTAINER_OF(reservation, struct shared_again, reservation);
    const struct ox_topic *t = shared_sub(again->dispatcher)->topic;
    again->read.bytes_max = OX_MIN(t->shard->config.dispatch_bytes_max, reservation->bytes);
    ox_ml_read_for_client(t->ml, &again->read);
}

void shared_again_cancel(struct shared *d)
{
    if (!shared_rereading(d) || !ox_reservation_waits(&d->again->reservation))
        return;
    ox_reservation_release(&d->again->reservation);
    ox_op_complete(&d->again->read.op, OX_E_CANCELED);
}

// True if reading a waiting entry can get it further. `earlier` collects the keys of those that stay, and may be NULL.
static bool again_wants(struct shared *d, const struct pending *p, struct waiting_keys *earlier)
{
    if (!p->examined || shared_lacks_keys(d, p))
        return true;
    bool goes = !(earlier && waiting_keys_block(earlier, p)) && shared_might_go(d, p);
    if (!goes && earlier)
        waiting_keys_add(earlier, p);
    return goes;
}

// Chooses a run of neighbours that can go now; 0: there is none. Those that were acknowledged meanwhile are forgotten.
static uint32_t again_choose(struct shared *d, struct ox_pos *ret_from)
{
    struct waiting_keys keys, *earlier = d->mixed.entries > 0 ? &keys : NULL;
    if (earlier)
        keys = (struct waiting_keys){0};
    struct ox_pos p = d->changes == d->again_changes && !earlier ? d->again_from : OX_POS_EARLIEST, last = OX_POS_EARLIEST;
    uint32_t count = 0, most = shared_room(d);
    for (; count < most && ox_pos_set_at_or_after(&d->replay, p, &p); p.entry++) {
        struct pending *entry = pending_find(&d->known, p);
        if (ox_cursor_is_deleted(shared_sub(d)->cursor, p)) {
            shared_forget(d, entry);
        } else if (again_wants(d, entry, earlier)) {
            if (count && (p.ledger != last.ledger || p.entry - last.entry > AGAIN_GAP_MAX))
                break;
            if (!count)
                *ret_from = p;
            last = p;
            count = (uint32_t)(last.entry - ret_from->entry + 1);
        }
    }
    return count;
}

// False if there is nothing to read again.
static bool shared_read_again(struct shared *d)
{
    struct ox_pos from;
    uint32_t count = d->look ? again_choose(d, &from) : 0;
    d->look = count > 0;
    if (d->look) {
        d->again_changes = d->changes;
        d->again_from = from;
    } else {
        count = shared_delay_reload_next(d, &from);
    }
    if (!count)
        return false;
    if (!pump_may_read(&d->pump, count))
        return true;
    struct shared_again *again = d->again = ox_malloc(sizeof *again);
    d->pump.rereading = true;
    again->dispatcher = d;
    again->read =
        (struct ox_ml_read){.from = from, .entries_max = count, .cached = true, .reservation = &again->reservation};
    again->reservation.granted = again_start;
    again->reload = !d->look;
    ox_op_init(&again->read.op, shared_loop(d), again_done, "dispatch.again");
    const struct ox_topic *t = shared_sub(d)->topic;
    if (ox_mledger_reserve(t->ml, &again->reservation, t->shard->config.dispatch_bytes_max))
        again_start(&again->reservation);
    return true;
}

// ---- what comes new

static void shared_unread(struct shared *d)
{
    if (d->discard)
        ox_cursor_rewind(shared_sub(d)->cursor);
    d->discard = false;
}

static void read_done(struct ox_op *op)
{
    struct shared *d = CONTAINER_OF(op, struct shared, pump.read.op);
    if (op->err) {
        pump_read_failed(&d->pump, op->err);
    } else {
        d->pump.backoff = (struct ox_backoff){0};
        size_t delayed = d->delayed.count;
        if (!d->discard)
            shared_deliver_new(d, d->pump.read.entries, d->pump.read.count);
        d->skipping = d->delayed.count == delayed + d->pump.read.count;
        ox_cursor_read_fini(&d->pump.read);
    }
    shared_unread(d);
    pump_run(&d->pump);
}

static void shared_read_new(struct shared *d)
{
    uint32_t entries = d->skipping ? SHARED_SKIP_ENTRIES : shared_room(d);
    if (!pump_may_read_on(&d->pump, entries))
        return;
    d->pump.read = (struct ox_cursor_read){.entries_max = entries,
                                           .bytes_max = shared_sub(d)->topic->shard->config.dispatch_bytes_max};
    d->discard = false;
    ox_op_init(&d->pump.read.op, shared_loop(d), read_done, "dispatch.read");
    ox_cursor_read(shared_sub(d)->cursor, &d->pump.read);
}

static size_t shared_look_ahead_max(const struct shared *d)
{
    return OX_MIN(OX_LOOK_AHEAD_PER_CONSUMER * shared_sub(d)->consumers.count, (size_t)OX_LOOK_AHEAD_PER_SUBSCRIPTION);
}

bool shared_may_look_ahead(const struct shared *d)
{
    return d->replay.count + (size_t)d->mixed.waiting_keys < shared_look_ahead_max(d) && d->known.count < OX_PENDING_ENTRIES_MAX;
}

// ---- going on

void shared_go(struct pump *pump)
{
    struct shared *d = CONTAINER_OF(pump, struct shared, pump);
    const struct ox_subscription *s = shared_sub(d);
    if (pump_paused(&d->pump) || d->pump.stopping || s->held_back || ox_list_empty(&d->ready) ||
        s->topic->state != OX_TOPIC_OPEN || converter_busy(&d->pump.converter) || pump_throttled(&d->pump))
        return;
    shared_take_due(d);
    if (shared_rereading(d) || shared_read_again(d))
        return;
    if (shared_reading(d))
        return;
    if (shared_may_look_ahead(d))
        shared_read_new(d);
    else if (d->known.count >= OX_PENDING_ENTRIES_MAX)
        shared_log_limit(d, "pendingEntries", OX_PENDING_ENTRIES_MAX);
    else
        shared_log_limit(d, "lookAheadEntries", shared_look_ahead_max(d));
}

void shared_read_discard(struct shared *d)
{
    d->discard = shared_reading(d);
    ox_cursor_rewind(shared_sub(d)->cursor);
    ox_op_cancel(&d->pump.read.op);
}
