// egress.c - counts reservations and unsent bytes, serves the queues, and closes stalled connections.
#include "io/net/egress.h"

#include "base/mem.h"
#include "io/pages.h"

#define MEMORY_MAX (UINT64_C(256) << 20)
#define CHECK_NS OX_SEC
#define STALLED_NS (3 * OX_SEC)   // for so long a client may take nothing while others wait
#define NO_STORE OX_EGRESS_STORES // the queue for memory alone
#define WAITER_SHARE 16           // a reservation that has waited gets at most this part of the budget, or its least

static uint16_t store_bit(unsigned store)
{
    return (uint16_t)(1U << store);
}

// ---- the queues

// A reservation of any size fits once only reads are left, because they may never end.
static bool egress_fits(const struct ox_egress *e, size_t bytes)
{
    return e->bytes == e->reading_bytes || e->bytes + bytes <= e->bytes_max;
}

static bool egress_store_fits(const struct ox_egress *e, unsigned store, size_t bytes)
{
    uint64_t own = e->store_bytes[store], others = OX_MIN(e->reading_bytes - own, e->bytes_max);
    return own == 0 || own + bytes <= (e->bytes_max - others) / 2;
}

// The oldest of the reservations that wait for nothing but memory, or NULL.
static struct ox_reservation *egress_next(struct ox_egress *e)
{
    struct ox_reservation *oldest = NULL;
    for (unsigned i = 0; e->waiting > 0 && i <= NO_STORE; i++) {
        struct ox_reservation *r = CONTAINER_OR_NULL(ox_list_first(&e->queues[i]), struct ox_reservation, link);
        if (r && (i == NO_STORE || egress_store_fits(e, i, r->wanted)) && (!oldest || r->turn < oldest->turn))
            oldest = r;
    }
    return oldest;
}

static void reservation_fill(struct ox_reservation *r)
{
    struct ox_egress *e = r->egress;
    uint64_t ample = ox_egress_ample_bytes(e), spare = ample - OX_MIN(e->bytes, ample);
    r->bytes = OX_MAX(r->least, OX_MIN(r->wanted, spare));
    e->bytes += r->bytes;
}

static void reservation_join(struct ox_reservation *r, unsigned store)
{
    r->egress->reading_bytes += r->stores ? 0 : r->bytes;
    r->egress->store_bytes[store] += r->bytes;
    r->stores |= store_bit(store);
}

static void reservation_dequeue(struct ox_reservation *r)
{
    ox_list_remove(&r->egress->queues[r->queue], &r->link);
    r->egress->waiting--;
}

static void egress_serve(struct ox_egress *e)
{
    for (struct ox_reservation *r; (r = egress_next(e));) {
        if (!egress_fits(e, r->least)) {
            if (!ox_timer_started(&e->check))
                ox_timer_start(&e->check, CHECK_NS);
            return;
        }
        reservation_dequeue(r);
        reservation_fill(r);
        if (r->queue != NO_STORE)
            reservation_join(r, r->queue);
        r->granted(r);
    }
}

static void reservation_enqueue(struct ox_reservation *r, unsigned queue)
{
    struct ox_egress *e = r->egress;
    r->wanted = OX_MAX(r->least, OX_MIN(r->wanted, e->bytes_max / WAITER_SHARE));
    r->queue = (uint8_t)queue;
    r->turn = ++e->turns;
    ox_list_push_back(&e->queues[queue], &r->link);
    e->waiting++;
    egress_serve(e);
}

// ---- reservations

bool ox_reservation_take(struct ox_reservation *r, struct ox_egress *e, size_t least, size_t wanted)
{
    OX_ASSERT(least > 0 && least <= wanted && r->bytes == 0 && !ox_reservation_waits(r));
    r->egress = e;
    r->least = least;
    r->wanted = wanted;
    if (egress_next(e) || !egress_fits(e, least)) {
        reservation_enqueue(r, NO_STORE);
        return false;
    }
    reservation_fill(r);
    return true;
}

// Stops counting against the stores at which no read of the reservation runs.
static void reservation_leave_idle(struct ox_reservation *r)
{
    for (unsigned i = 0; r->stores >> i; i++) {
        if (!(r->stores & store_bit(i)) || r->reads[i] > 0)
            continue;
        r->stores ^= store_bit(i);
        r->egress->store_bytes[i] -= r->bytes;
        r->egress->reading_bytes -= r->stores ? 0 : r->bytes;
    }
}

void ox_reservation_release(struct ox_reservation *r)
{
    if (ox_reservation_waits(r))
        reservation_dequeue(r);
    else if (r->bytes == 0)
        return;
    reservation_leave_idle(r);
    OX_ASSERT(r->stores == 0);
    r->egress->bytes -= r->bytes;
    r->bytes = 0;
    r->refused = false;
    egress_serve(r->egress);
}

void ox_reservation_retry(struct ox_reservation *r)
{
    OX_ASSERT(r->refused);
    ox_reservation_release(r);
    reservation_enqueue(r, r->queue);
}

static bool reservation_refuse(struct ox_reservation *r, unsigned queue)
{
    r->refused = true;
    r->queue = (uint8_t)queue;
    return false;
}

// A herd reserves for average entries, and then each of them copies the same huge one out of the cache.
bool ox_reservation_check(struct ox_reservation *r)
{
    if (!r)
        return true;
    const struct ox_egress *e = r->egress;
    return e->bytes - e->reading_bytes - (r->stores ? 0 : r->bytes) <= e->bytes_max || reservation_refuse(r, NO_STORE);
}

void ox_reservation_cover(struct ox_reservation *r, size_t bytes)
{
    if (!r || bytes <= r->bytes)
        return;
    size_t more = bytes - r->bytes;
    for (unsigned i = 0; r->stores >> i; i++)
        r->egress->store_bytes[i] += r->stores & store_bit(i) ? more : 0;
    r->egress->reading_bytes += r->stores ? more : 0;
    r->egress->bytes += more;
    r->bytes = bytes;
}

bool ox_reservation_may_enter(const struct ox_reservation *r, unsigned store)
{
    return !r || r->stores & store_bit(store) ||
           (ox_list_empty(&r->egress->queues[store]) && egress_store_fits(r->egress, store, r->bytes));
}

// A reservation keeps its turn at a store between two reads, but not while it waits for another store, which may hang.
bool ox_reservation_enter(struct ox_reservation *r, unsigned store)
{
    if (!r)
        return true;
    OX_ASSERT(r->bytes > 0 && r->reads[store] < UINT8_MAX);
    if (!ox_reservation_may_enter(r, store))
        return reservation_refuse(r, store);
    if (!(r->stores & store_bit(store)))
        reservation_join(r, store);
    r->reads[store]++;
    reservation_leave_idle(r);
    egress_serve(r->egress);
    return true;
}

void ox_reservation_leave(struct ox_reservation *r, unsigned store)
{
    if (!r || --r->reads[store] > 0 || r->stores == store_bit(store))
        return;
    reservation_leave_idle(r);
    egress_serve(r->egress);
}

// ---- outlets

void ox_outlet_init(struct ox_outlet *o, struct ox_egress *e, struct ox_stream *stream)
{
    *o = (struct ox_outlet){.egress = e, .stream = stream};
    stream->high_bytes = stream->low_bytes = OX_OUTLET_BYTES;
}

void ox_outlet_fini(struct ox_outlet *o)
{
    o->stream = NULL;
    ox_outlet_count(o, 0);
}

// More bytes, such as a ping, are no sign that the client takes any.
void ox_outlet_count(struct ox_outlet *o, size_t gathered_bytes)
{
    struct ox_egress *e = o->egress;
    size_t before = o->bytes, queued = o->stream && o->stream->above_high ? o->stream->queued_bytes : 0;
    o->bytes = queued > 0 || gathered_bytes > OX_OUTLET_BYTES ? queued + gathered_bytes : 0;
    if (o->bytes > 0 && (before == 0 || queued < o->queued_bytes))
        o->sent_ns = ox_now_ns(e->check.loop);
    o->queued_bytes = queued;
    if (o->bytes == before)
        return;
    e->bytes = e->bytes - before + o->bytes;
    e->unsent_bytes = e->unsent_bytes - before + o->bytes;
    if (before == 0)
        ox_list_push_back(&e->outlets, &o->link);
    if (o->bytes == 0)
        ox_list_remove(&e->outlets, &o->link);
    if (o->bytes < before)
        egress_serve(e);
}

// Linux takes more only when a third of the socket's buffer is free, so a slow client can read a megabyte before the queue
// gets shorter.
static bool outlet_is_stalled(struct ox_outlet *o)
{
    uint64_t now_ns = ox_now_ns(o->egress->check.loop);
    size_t kernel_bytes = ox_stream_kernel_bytes(o->stream);
    if (kernel_bytes != o->kernel_bytes)
        o->sent_ns = now_ns;
    o->kernel_bytes = kernel_bytes;
    return now_ns - o->sent_ns >= STALLED_NS;
}

static void egress_close_stalled(struct ox_timer *timer)
{
    struct ox_egress *e = CONTAINER_OF(timer, struct ox_egress, check);
    OX_LIST_EACH_OF(&e->outlets, struct ox_outlet, link, o) {
        ox_outlet_count(o, 0);
        if (o->bytes == 0 || !outlet_is_stalled(o) || !egress_next(e))
            continue;
        ox_log_limit(timer->loop->log, "stalledSeconds", STALLED_NS / OX_SEC, "peer=%s", o->stream->peer);
        ox_stream_abort(o->stream, OX_E_TIMEOUT);
    }
    if (egress_next(e))
        ox_log_limit(timer->loop->log, "unsentBytes", e->bytes_max, "waiting=%zu", e->waiting);
    egress_serve(e); // starts the timer again if memory is still used up
}

// ---- the budget

uint64_t ox_egress_memory(struct ox_loop *loop)
{
    return OX_MIN(loop->body->pages->total(loop) / 8, MEMORY_MAX);
}

void ox_egress_init(struct ox_egress *e, struct ox_loop *loop)
{
    *e = (struct ox_egress){.bytes_max = ox_egress_memory(loop) / 4 * 3};
    for (unsigned i = 0; i <= NO_STORE; i++)
        ox_list_init(&e->queues[i]);
    ox_list_init(&e->outlets);
    ox_timer_init(&e->check, loop, egress_close_stalled);
}

void ox_egress_fini(struct ox_egress *e)
{
    OX_ASSERT(e->bytes == 0 && e->waiting == 0);
    ox_timer_stop(&e->check);
}
