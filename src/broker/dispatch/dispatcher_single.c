// dispatcher_single.c - one active consumer gets all entries in order: read a batch, write it, read the next while the former leaves. Failover has others in wait.
#include "broker/compaction/compaction.h"
#include "broker/dispatch/pump.h"
#include "broker/keys/batch_keys.h"
#include "broker/subscription/limits.h"
#include "broker/subscription/replicated.h"
#include "broker/subscription/txn_acks_int.h"

struct single {
    struct ox_dispatcher base;
    struct ox_consumer *active; // or NULL
    struct pump pump;           // its read is in flight, or has a result while at < read.count
    size_t at;                  // the next entry of the result to deliver; it waits while the converter is busy
    uint64_t held_bytes;        // of the result, counted in the shard, while nobody takes it
    bool discard;               // the cursor went back while the read was in flight: its result is not wanted
    bool changing;              // Failover: the active one changed, and gets nothing before `change` fires
    struct ox_timer change;
    struct ox_pos hidden_upto; // the tombstones of `read` up to here are not delivered
    struct ox_pos oversized;   // too large for the active consumer, so delivery stops there; or OX_POS_EARLIEST
    double mean_messages;      // of an entry, lately
    struct ox_selector *keys;  // Exclusive: the key hashes that the consumer asked for, or NULL for all
    bool is_listed;            // `listed` is valid
    struct ox_entry listed;    // with `keys`: the list of keys of the last entry, or an empty one
};

static struct single *single_of(struct ox_dispatcher *d)
{
    return CONTAINER_OF(d, struct single, base);
}

static struct ox_subscription *single_sub(const struct single *d)
{
    return d->base.subscription;
}

static struct ox_shard *single_shard(const struct single *d)
{
    return single_sub(d)->topic->shard;
}

// ---- delivering

// True if the consumer would get the entry again, although a transaction may still commit its acknowledgement. A guest
// does not wait, because there only the consumer's next transaction ends an acknowledgement that came too late.
static bool single_awaits_txn(const struct single *d, struct ox_pos pos)
{
    return txn_acks_cover(single_sub(d), pos) && !single_shard(d)->owners.guest &&
           (!d->active || ox_pos_cmp(pos, d->active->last_sent) > 0);
}

// Later entries wait too: they would be out of order, and a cumulative acknowledgement would include this one.
static bool single_stops_at(const struct single *d, struct ox_pos pos)
{
    const struct ox_subscription *s = single_sub(d);
    return single_awaits_txn(d, pos) || (ox_pos_equal(pos, d->oversized) && !ox_cursor_is_deleted(s->cursor, pos));
}

// False if the entry has to wait for the converter. The list is kept, because converting the entry may have to wait too.
static bool single_list_keys(struct single *d, const struct dispatch_view *view)
{
    if (!d->keys || (d->is_listed && ox_pos_equal(d->listed.pos, view->out.pos)))
        return true;
    struct ox_shard *sh = single_shard(d);
    ox_buf_unref(&d->listed.data);
    d->listed = (struct ox_entry){.pos = view->out.pos};
    converter_fn lister = dispatch_find_key_lister(single_sub(d)->topic, view);
    d->is_listed = !lister || converter_take(&d->pump.converter, sh, view->stored, lister, false, &d->listed.data);
    return d->is_listed;
}

// A reader gets only its messages of a listed batch. A durable subscription's consumer would acknowledge the others too.
static bool single_takes_key(const struct single *d, struct dispatch_view *view)
{
    if (!d->keys)
        return true;
    uint64_t bits[OX_BATCH_WORDS_MAX];
    size_t words = single_sub(d)->durable ? 0 : ox_batch_keys_select(d->listed.data, d->keys, bits, OX_COUNT(bits));
    if (words)
        return dispatch_narrow(view, bits, words);
    return ox_selector_find(d->keys, dispatch_first_hash(view, d->listed.data));
}

// False if the entry has to wait for the converter, or is oversized.
static bool single_deliver_one(struct single *d, const struct ox_entry *entry)
{
    struct ox_subscription *s = single_sub(d);
    struct dispatch_view view;
    if (ox_cursor_is_deleted(s->cursor, entry->pos) || ox_pos_cmp(entry->pos, d->active->last_sent) <= 0)
        return true;
    if (!dispatch_fill(s, entry, &view)) {
        subscription_pass(s, entry->pos);
        return true;
    }
    if (view.is_held)
        return true;
    if (!single_list_keys(d, &view))
        return false;
    if (!single_takes_key(d, &view)) {
        if (!s->durable) // a durable subscription's next consumer may ask for other keys
            subscription_pass(s, entry->pos);
        return true;
    }
    view.out.redelivery_count = 0;
    view.out.consumer_epoch = d->active->epoch;
    enum dispatch_outcome outcome = dispatch_send(d->active, &view, &d->pump.converter);
    if (outcome == DISPATCH_OVERSIZED)
        d->oversized = entry->pos;
    if (outcome != DISPATCH_SENT)
        return false;
    d->active->last_sent = entry->pos;
    dispatch_count(d->active, &view.out);
    d->mean_messages += (view.out.messages - d->mean_messages) / 16;
    return true;
}

// An entry in another format has no hidden tombstones, and needs the converter for its delivery.
static bool single_deliver_values(struct single *d, const struct ox_entry *entry)
{
    struct ox_entry_view view;
    if (!ox_entry_parse(entry->data, &view) || !ox_entry_is_native(&view))
        return single_deliver_one(d, entry);
    // The keys come first, because the converter holds one result, and only their list is kept while it works again.
    struct dispatch_view listed;
    if (d->keys && dispatch_fill(single_sub(d), entry, &listed) && !single_list_keys(d, &listed))
        return false;
    struct ox_entry values = {.pos = entry->pos};
    if (!converter_take(&d->pump.converter, single_shard(d), entry, ox_compaction_without_tombstones, false, &values.data))
        return false;
    if (!values.data.len && !ox_ml_ledger(single_sub(d)->topic->ml, entry->pos.ledger))
        subscription_pass(single_sub(d), entry->pos); // the cursor waits for every trimmed entry that it has read
    bool delivered = !values.data.len || single_deliver_one(d, &values);
    ox_buf_unref(&values.data);
    return delivered;
}

static bool single_reading(const struct single *d)
{
    return ox_op_pending(&d->pump.read.op);
}

// Is there a consumer that takes an entry now?
static bool single_wanted(struct single *d)
{
    struct ox_consumer *c = d->active;
    if (!c || d->changing || c->permits <= 0 || c->blocked || d->pump.stopping || converter_busy(&d->pump.converter) ||
        pump_throttled(&d->pump))
        return false;
    c->blocked = !c->events->ready(c);
    return !c->blocked;
}

static void single_hold(struct single *d, uint64_t bytes)
{
    single_shard(d)->subscription.held_bytes += bytes - d->held_bytes;
    d->held_bytes = bytes;
}

static void single_drop(struct single *d)
{
    single_hold(d, 0);
    if (!single_reading(d) && d->pump.read.entries)
        ox_cursor_read_fini(&d->pump.read);
    if (!single_reading(d)) {
        d->pump.read.entries = NULL;
        d->pump.read.count = 0;
    }
    d->at = 0;
}

static void single_deliver(struct single *d)
{
    uint64_t now = ox_wall_ms(single_shard(d)->loop);
    while (d->at < d->pump.read.count && !single_stops_at(d, d->pump.read.entries[d->at].pos) && single_wanted(d)) {
        const struct ox_entry *entry = &d->pump.read.entries[d->at];
        if (!(ox_pos_cmp(entry->pos, d->hidden_upto) <= 0 ? single_deliver_values : single_deliver_one)(d, entry))
            return;
        d->at++;
        d->active->last_consumed_ms = single_sub(d)->last_consumed_ms = now;
    }
    if (d->at == d->pump.read.count)
        single_drop(d);
}

// What nobody takes now may wait in memory, up to a bound for all topics; beyond it is read again.
static void single_keep(struct single *d)
{
    struct ox_pos next = d->pump.read.entries[d->at].pos;
    uint64_t bytes = 0;
    for (size_t i = 0; i < d->pump.read.count; i++) // the delivered entries are freed with the others
        bytes += d->pump.read.entries[i].data.len;
    single_hold(d, bytes);
    if (single_shard(d)->subscription.held_bytes <= OX_HELD_BYTES_MAX && !single_stops_at(d, next))
        return;
    single_drop(d);
    ox_cursor_unread(single_sub(d)->cursor, next);
}

// ---- reading

static void single_unread(struct single *d)
{
    single_drop(d);
    ox_cursor_rewind(single_sub(d)->cursor);
}

static void single_read_done(struct ox_op *op)
{
    struct single *d = CONTAINER_OF(op, struct single, pump.read.op);
    d->at = 0;
    if (op->err) {
        d->pump.read.entries = NULL;
        d->pump.read.count = 0;
        pump_read_failed(&d->pump, op->err);
    } else {
        d->pump.backoff = (struct ox_backoff){0};
        if (d->discard || !d->active)
            single_unread(d);
    }
    d->discard = false;
    pump_run(&d->pump);
}

static void single_read(struct single *d)
{
    const struct ox_broker_config *c = &single_shard(d)->config;
    double room = dispatch_room(single_sub(d), (double)d->active->permits) / d->mean_messages;
    double most = OX_MIN(room, (double)c->dispatch_entries_max);
    uint32_t entries = (uint32_t)OX_MAX(most, 1.0);
    if (!pump_may_read_on(&d->pump, entries))
        return;
    d->pump.read = (struct ox_cursor_read){.entries_max = entries, .bytes_max = c->dispatch_bytes_max};
    d->pump.read.view = d->active->read_compacted ? ox_compaction_view(d->active->topic) : NULL;
    struct ox_subscription *s = single_sub(d);
    s->hidden_upto = ox_subscription_hidden_upto(s);
    bool hides = d->pump.read.view && ox_pos_cmp(s->cursor->read, s->hidden_upto) <= 0;
    d->hidden_upto = hides ? ox_compaction_hidden_upto(s->topic, s->hidden_upto) : OX_POS_EARLIEST;
    d->at = 0;
    d->discard = false;
    ox_op_init(&d->pump.read.op, single_shard(d)->loop, single_read_done, "dispatch.read");
    ox_cursor_read(single_sub(d)->cursor, &d->pump.read);
}

// Delivers what was read, then reads on if somebody wants it.
static void single_go(struct pump *pump)
{
    struct single *d = CONTAINER_OF(pump, struct single, pump);
    if (single_reading(d) || pump_paused(&d->pump))
        return;
    single_deliver(d);
    if (d->pump.read.count)
        single_keep(d);
    else if (single_wanted(d) && single_sub(d)->topic->state == OX_TOPIC_OPEN &&
             !single_stops_at(d, single_sub(d)->cursor->read))
        single_read(d);
}

// What was read and not delivered, or delivered and not acknowledged, is for the next one.
static void single_back(struct single *d)
{
    d->discard = single_reading(d);
    single_unread(d);
}

// ---- who is active

static void single_tell(const struct single *d, struct ox_consumer *c)
{
    c->is_active = c == d->active;
    c->events->active(c, c->is_active);
}

// What the former one acknowledges until now is not delivered again.
static void single_changed(struct ox_timer *timer)
{
    struct single *d = CONTAINER_OF(timer, struct single, change);
    d->changing = false;
    if (!d->active)
        return;
    single_back(d);
    OX_LIST_EACH_OF(&single_sub(d)->consumers, struct ox_consumer, link, consumer)
        single_tell(d, consumer);
    single_go(&d->pump);
}

// A reader does not hold back trimming, so the oversized entry may go with its ledger.
static void single_trimmed(struct ox_cursor *cursor)
{
    pump_kick(cursor->owner);
}

static void single_activate(struct single *d, struct ox_consumer *c)
{
    if (d->active == c)
        return;
    if (d->active)
        d->active->last_sent = OX_POS_EARLIEST;
    if (c)
        c->last_sent = OX_POS_EARLIEST;
    d->active = c;
    single_sub(d)->cursor->trimmed = c ? single_trimmed : NULL;
    single_sub(d)->cursor->owner = &d->pump;
    d->oversized = OX_POS_EARLIEST;
    if (!c)
        converter_reset(&d->pump.converter);
    single_back(d);
    ox_op_cancel(&d->pump.read.op);
    d->pump.backoff = (struct ox_backoff){0};
    pump_unpause(&d->pump);
    uint64_t delay_ns = single_shard(d)->config.failover_delay_ns;
    if (d->base.body->type != OX_SUB_FAILOVER || d->changing)
        return;
    d->changing = true;
    ox_timer_start(&d->change, delay_ns);
}

// ---- the body

static enum ox_err single_check_ranges(struct ox_subscribe *o, struct ox_consumer **ret_holder)
{
    struct ox_selector *empty = ox_selector_new(OX_KEY_STICKY, 0);
    enum ox_err err = ox_selector_check(empty, &o->keys, ret_holder);
    ox_selector_free(empty);
    if (err)
        o->why = "key hash ranges must lie between 0 and 65535, and must not overlap";
    return err;
}

static enum ox_err single_admit(struct ox_dispatcher *base, struct ox_subscribe *o, struct ox_consumer **ret_holder)
{
    struct single *d = single_of(base);
    if (base->body->type == OX_SUB_FAILOVER)
        return OX_OK;
    if (!d->active)
        return o->keys.range_count ? single_check_ranges(o, ret_holder) : OX_OK;
    *ret_holder = d->active;
    o->why = "Exclusive consumer is already connected";
    return OX_E_CONSUMER_BUSY;
}

static void single_attached(struct ox_dispatcher *base, struct ox_consumer *c, const struct ox_subscribe *o)
{
    struct single *d = single_of(base);
    if (base->body->type == OX_SUB_EXCLUSIVE) {
        OX_ASSERT(!d->active);
        if (o->keys.range_count) {
            d->keys = ox_selector_new(OX_KEY_STICKY, 0);
            ox_selector_add(d->keys, c, &o->keys);
        }
        single_activate(d, c);
        return;
    }
    const struct ox_consumer *before = d->active;
    single_activate(d, failover_choose(single_sub(d), d->active, NULL));
    if (d->active == before)
        single_tell(d, c);
}

static void single_detached(struct ox_dispatcher *base, struct ox_consumer *c)
{
    struct single *d = single_of(base);
    if (base->body->type == OX_SUB_EXCLUSIVE)
        OX_ASSERT(d->active == c);
    ox_selector_free(d->keys);
    d->keys = NULL;
    single_activate(d, failover_choose(single_sub(d), d->active, c));
}

static void single_more(struct ox_dispatcher *base, struct ox_consumer *c)
{
    struct single *d = single_of(base);
    if (c && c == d->active && !single_reading(d) && !pump_paused(&d->pump))
        pump_kick(&d->pump);
}

// Only the active one has anything.
static void single_redeliver(struct ox_dispatcher *base, struct ox_consumer *c, const struct ox_pos *positions, size_t count)
{
    (void)positions;
    (void)count;
    struct single *d = single_of(base);
    if (c != d->active)
        return;
    c->last_sent = OX_POS_EARLIEST;
    single_back(d);
    pump_kick(&d->pump);
}

// All unacknowledged entries come again, to keep their order.
static void single_aborted(struct ox_dispatcher *base, struct ox_pos pos)
{
    struct single *d = single_of(base);
    if (d->active && !ox_cursor_is_deleted(single_sub(d)->cursor, pos))
        single_redeliver(base, d->active, NULL, 0);
}

// The oversized entry may be among those that were skipped.
static void single_skipped(struct ox_dispatcher *base)
{
    single_more(base, single_of(base)->active);
}

// A client that knows the id of the oversized entry can acknowledge it.
static void single_acked(struct ox_dispatcher *base, struct ox_pos pos, bool whole, uint32_t left)
{
    (void)pos;
    (void)whole;
    (void)left;
    if (!ox_pos_equal(single_of(base)->oversized, OX_POS_EARLIEST))
        single_skipped(base);
}

static void single_restart(struct ox_dispatcher *base)
{
    struct single *d = single_of(base);
    OX_ASSERT(!single_reading(d));
    single_drop(d);
    pump_unpause(&d->pump);
}

static void single_body_kick(struct ox_dispatcher *base)
{
    pump_follow(&single_of(base)->pump);
}

static void single_stop(struct ox_dispatcher *base, struct ox_op *op)
{
    struct single *d = single_of(base);
    OX_ASSERT(!d->active);
    pump_stop(&d->pump, op);
}

static void single_free(struct ox_dispatcher *base)
{
    struct single *d = single_of(base);
    OX_ASSERT(!d->active);
    pump_fini(&d->pump);
    single_drop(d);
    ox_buf_unref(&d->listed.data);
    ox_timer_stop(&d->change);
    ox_free(d);
}

#define SINGLE_BODY(TYPE)                                                                                        \
    {                                                                                                            \
        .type = TYPE, .admit = single_admit, .attached = single_attached, .detached = single_detached,           \
        .more = single_more, .redeliver = single_redeliver, .restart = single_restart, .kick = single_body_kick, \
        .stop = single_stop, .free = single_free, .skipped = single_skipped, .acked = single_acked,              \
        .aborted = single_aborted,                                                                               \
    }
static const struct ox_dispatcher_body exclusive_body = SINGLE_BODY(OX_SUB_EXCLUSIVE);
static const struct ox_dispatcher_body failover_body = SINGLE_BODY(OX_SUB_FAILOVER);

struct ox_dispatcher *ox_dispatcher_single_new(struct ox_subscription *s, enum ox_sub_type type)
{
    struct single *d = ox_malloc(sizeof *d);
    d->base = (struct ox_dispatcher){type == OX_SUB_FAILOVER ? &failover_body : &exclusive_body, s};
    d->mean_messages = 1;
    d->oversized = OX_POS_EARLIEST;
    pump_init(&d->pump, s, single_go);
    ox_timer_init(&d->change, s->topic->shard->loop, single_changed);
    return &d->base;
}
