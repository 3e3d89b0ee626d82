// sync_test.c - replicated subscriptions between three brokers. The test carries the entries, so it can delay any link.
#include <stdio.h>

#include "broker/fixture.h"
#include "broker/format/entry.h"
#include "broker/subscription/expire.h"
#include "broker/subscription/subscription_admin.h"
#include "mledger/load_id.h"
#include "replication/subscriptions/sync_int.h"
#include "wire/replicated_entry.h"

#define TOPIC "persistent://public/default/t"

enum { EAST, WEST, NORTH, SITES };
static const char *const names[] = {"east", "west", "north"};

struct site {
    struct rig rig;
    struct ox_topic *topic;
    struct rig_producer local, inbound;
    struct ox_pos carried[SITES], previous[SITES]; // by target
    int64_t previous_load_id[SITES];
    bool is_cut[SITES], loses[SITES];
    bool drops[SITES], has_dropped[SITES]; // unlike a loss, the source knows of that
    int64_t ledger_shift;                  // is added to the ledger ids that it sends
    struct ox_pos gap;
};

struct world {
    struct site sites[SITES];
    size_t count;
    uint64_t sent;
};

static struct ox_pos site_gap(const struct ox_topic *t, const char *cluster)
{
    (void)cluster;
    return CONTAINER_OF(t->shard, struct site, rig.shard)->gap;
}

static void site_load(struct world *w, size_t index)
{
    struct site *s = &w->sites[index];
    const char *remotes[] = {names[(index + 1) % w->count], names[(index + 2) % w->count]};
    s->topic = rig_topic(&s->rig, TOPIC);
    ox_mledger_hold_trim(s->topic->ml);
    ox_sync_set_remotes(s->topic, remotes, w->count - 1, site_gap);
    assert_int_equal(rig_produce(&s->rig, &s->local, s->topic, "p", false), OX_OK);
    assert_int_equal(rig_produce(&s->rig, &s->inbound, s->topic, "pulsar.repl.any", false), OX_OK);
}

static void site_reload(struct world *w, size_t index)
{
    struct site *s = &w->sites[index];
    struct ox_op op;
    ox_topic_put(s->topic);
    rig_op(&s->rig, &op);
    ox_topic_unload(&s->rig.shard, &op, TOPIC);
    assert_int_equal(rig_wait(&s->rig, &op), OX_OK);
    site_load(w, index);
}

static struct world *world_new(size_t count)
{
    struct world *w = ox_malloc(sizeof *w);
    w->count = count;
    for (size_t i = 0; i < count; i++) {
        struct rig *r = &w->sites[i].rig;
        rig_beside(r, i ? &w->sites[0].rig : NULL, names[i], NULL);
        r->shard.config.cluster = names[i];
        ox_sync_init(&r->shard);
        for (size_t to = 0; to < count; to++)
            w->sites[i].carried[to] = w->sites[i].previous[to] = OX_POS_EARLIEST;
        w->sites[i].gap = OX_POS_EARLIEST;
        site_load(w, i);
    }
    return w;
}

static void world_free(struct world *w)
{
    for (size_t i = w->count; i-- > 0;) {
        ox_topic_put(w->sites[i].topic);
        rig_stop_shard(&w->sites[i].rig);
        ox_sync_fini(&w->sites[i].rig.shard);
        rig_fini(&w->sites[i].rig);
    }
    ox_free(w);
}

// Does what a replicator does with an entry. Without a cluster in `origin`, the entry stays as it is.
static void site_receive(struct site *s, const struct ox_entry_origin *origin, struct ox_buf entry, bool is_trusted)
{
    struct ox_entry_view view;
    OX_CLEANUP(ox_str_fini)
    struct ox_str bytes = {0};
    assert_true(ox_entry_parse(entry, &view));
    if (origin->cluster) {
        ox_replicated_head(&bytes, &view.parts, origin);
        ox_str_add(&bytes, view.parts.payload.data, view.parts.payload.len);
    }
    struct ox_send send = {.messages = 1, .is_marker = view.meta.has_marker, .is_trusted = is_trusted, .meta = &view.meta};
    send.entry = origin->cluster ? ox_buf_copy(bytes.data, bytes.len) : ox_buf_ref(entry);
    assert_true(ox_entry_parse(send.entry, &view));
    s->inbound.receipt_count = 0;
    assert_true(ox_producer_publish(s->inbound.producer, &send));
    ox_buf_unref(&send.entry);
}

static void world_forward(struct world *w, size_t from, size_t to, const struct ox_entry *entry)
{
    struct site *s = &w->sites[from];
    struct ox_entry_view view;
    assert_true(ox_entry_parse(entry->data, &view));
    if (view.meta.replicated_from.data || !ox_message_is_for(view.parts.metadata, names[to]))
        return;
    int64_t load_id = ox_ml_load_id(s->topic->ml, entry->pos.ledger);
    struct ox_pos pos = {entry->pos.ledger + s->ledger_shift, entry->pos.entry};
    struct ox_entry_origin origin = {
        names[from], pos, -1, &s->previous[to], false, load_id, s->has_dropped[to], s->previous_load_id[to]};
    if (!s->loses[to] && !s->drops[to])
        site_receive(&w->sites[to], &origin, entry->data, true);
    if (!view.meta.has_marker) {
        s->previous[to] = pos;
        s->previous_load_id[to] = load_id;
        s->has_dropped[to] = s->drops[to];
    }
}

static void world_carry(struct world *w, size_t from, size_t to)
{
    struct site *s = &w->sites[from];
    struct ox_mledger *ml = s->topic->ml;
    if (from == to || s->is_cut[to] || ox_ml_count(ml, s->carried[to], ml->last) == 0)
        return;
    struct ox_ml_read read = {.from = ox_ml_next(ml, s->carried[to]), .entries_max = 100, .bytes_max = 1u << 20};
    rig_op(&s->rig, &read.op);
    ox_mledger_read(ml, &read);
    assert_int_equal(rig_wait(&s->rig, &read.op), OX_OK);
    for (size_t i = 0; i < read.count; i++) {
        world_forward(w, from, to, &read.entries[i]);
        s->carried[to] = read.entries[i].pos;
    }
    ox_ml_read_fini(&read);
}

static void world_run(struct world *w, unsigned seconds)
{
    for (unsigned step = 0; step < 10 * seconds; step++) {
        for (size_t link = 0; link < w->count * w->count; link++)
            world_carry(w, link / w->count, link % w->count);
        ox_sim_run_for(w->sites[0].rig.sim, 100 * OX_MS);
    }
}

// Publishes the next of "m0", "m1" and so on, and leaves time for a snapshot.
static void world_send(struct world *w, size_t index)
{
    char payload[32];
    snprintf(payload, sizeof payload, "m%u", (unsigned)w->sent);
    w->sent++;
    rig_send(&w->sites[index].local, ox_wall_ms(w->sites[index].rig.loop) / 10, payload); // sets the publish time
    world_run(w, 3);
}

// The consumer asks for the latest position, as clients do by default.
static void world_consume(struct world *w, size_t index, struct rig_consumer *c)
{
    struct site *s = &w->sites[index];
    *c = (struct rig_consumer){.rig = &s->rig};
    struct ox_subscribe o = rig_subscribe_op(c, "s");
    o.replicated = true;
    o.from_earliest = false;
    rig_op(&s->rig, &o.op);
    ox_subscribe(s->topic, &o);
    assert_int_equal(rig_wait(&s->rig, &o.op), OX_OK);
    c->consumer = o.consumer;
    assert_int_equal(ox_consumer_flow(c->consumer, 1000), OX_OK);
    world_run(w, 3);
}

static void world_ack(struct world *w, struct rig_consumer *c, size_t index)
{
    assert_true(index < c->got_count);
    assert_int_equal(rig_ack(c, true, c->got[index].pos, 0, false), OX_OK);
    world_run(w, 3);
}

static void expect_failover(struct world *w, size_t index, const char *first, size_t count)
{
    struct rig_consumer c;
    world_consume(w, index, &c);
    assert_int_equal(c.got_count, count);
    assert_string_equal(c.got[0].payload, first);
    ox_consumer_close(c.consumer);
}

static struct ox_cursor *site_cursor(const struct site *s)
{
    return ox_subscription_find(s->topic, "s")->cursor;
}

static void test_sync_failover_before_any_snapshot(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct rig_consumer c;
    w->sites[WEST].is_cut[EAST] = true;
    world_consume(w, EAST, &c);
    world_send(w, EAST);
    expect_failover(w, WEST, "m0", 1);
    world_free(w);
}

static void test_sync_follows_a_slow_consumer_after_reloads(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct rig_consumer c;
    world_consume(w, EAST, &c);
    for (size_t i = 0; i < 60; i++)
        world_send(w, i % 2);
    world_ack(w, &c, 4);
    expect_failover(w, WEST, "m5", 55);
    site_reload(w, EAST);
    site_reload(w, WEST);
    world_consume(w, EAST, &c);
    world_ack(w, &c, 44);
    expect_failover(w, WEST, "m50", 10);
    world_free(w);
}

// North answers first and then publishes a message, which west has when it answers, and east has not.
// A restore can keep the note that an update has examined m0 and m1, but lose what that update acknowledged.
static void test_sync_examines_again_what_a_restore_has_undone(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct rig_consumer east, west;
    world_consume(w, EAST, &east);
    for (size_t i = 0; i < 3; i++)
        world_send(w, EAST);
    world_consume(w, WEST, &west);
    w->sites[EAST].is_cut[WEST] = true;
    sync_set_bookmark(ox_subscription_find(w->sites[WEST].topic, "s"), "examined", "east", west.got[1].pos);
    site_reload(w, WEST);
    world_consume(w, WEST, &west);
    assert_int_equal(rig_ack(&west, false, west.got[1].pos, 0, false), OX_OK); // which would hide the loss
    ox_consumer_close(west.consumer);
    w->sites[EAST].is_cut[WEST] = false;
    world_ack(w, &east, 1);
    expect_failover(w, WEST, "m2", 1);
    world_free(w);
}

static void test_sync_second_round_waits_for_a_third_cluster(void **state)
{
    (void)state;
    struct world *w = world_new(3);
    struct rig_consumer c;
    world_consume(w, EAST, &c);
    w->sites[EAST].is_cut[WEST] = true;
    world_send(w, EAST);
    w->sites[NORTH].is_cut[EAST] = true;
    world_send(w, NORTH);
    w->sites[EAST].is_cut[WEST] = false;
    world_ack(w, &c, 0);
    expect_failover(w, WEST, "m1", 2);
    w->sites[NORTH].is_cut[EAST] = false;
    world_run(w, 40);
    world_ack(w, &c, 1);
    for (size_t i = 0; i < w->count; i++)
        assert_int_equal(ox_cursor_backlog(site_cursor(&w->sites[i])), 0);
    world_free(w);
}

static void expect_idle(struct world *w)
{
    world_run(w, 70);
    uint64_t entries = w->sites[EAST].topic->in.entries;
    world_run(w, 70);
    assert_int_equal(w->sites[EAST].topic->in.entries, entries);
    for (size_t i = 0; i < w->count; i++) {
        const struct sync *y = sync_find(w->sites[i].topic);
        assert_false(ox_timer_started(&y->tick));
        assert_int_equal(y->metrics->pending.value, 0);
    }
}

static void test_sync_idle_topic_stops_and_late_answers_count(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct rig_consumer east, west;
    world_consume(w, EAST, &east);
    world_consume(w, WEST, &west);
    w->sites[WEST].is_cut[EAST] = true;
    world_send(w, EAST);
    world_ack(w, &east, 0);
    expect_idle(w);
    assert_int_equal(sync_find(w->sites[EAST].topic)->metrics->timed_out.value, 3);
    assert_int_equal(ox_cursor_backlog(site_cursor(&w->sites[WEST])), 1);
    w->sites[WEST].is_cut[EAST] = false;
    expect_idle(w);
    assert_int_equal(ox_cursor_backlog(site_cursor(&w->sites[WEST])), 0);
    world_free(w);
}

// Expiry and eviction move the cursor in the same way.
static void test_sync_standby_does_not_acknowledge_for_the_consumer(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct rig_consumer c;
    world_consume(w, EAST, &c);
    world_send(w, EAST);
    ox_cursor_mark_delete(site_cursor(&w->sites[WEST]), NULL, w->sites[WEST].topic->ml->last);
    world_send(w, EAST);
    assert_int_equal(ox_cursor_backlog(site_cursor(&w->sites[EAST])), 2);
    world_free(w);
}

static void site_expire(struct site *s)
{
    struct ox_topic_expire expire = {.before_ms = INT64_MAX};
    rig_op(&s->rig, &expire.op);
    ox_topic_expire(s->topic, &expire);
    assert_int_equal(rig_wait(&s->rig, &expire.op), OX_OK);
}

static void test_sync_keeps_what_expired_in_the_other_cluster(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct site *west = &w->sites[WEST];
    struct rig_consumer c;
    world_consume(w, EAST, &c);
    ox_consumer_close(c.consumer);
    world_send(w, EAST);
    site_expire(west);
    site_reload(w, WEST);
    world_consume(w, WEST, &c);
    site_reload(w, EAST);
    world_send(w, EAST);
    world_ack(w, &c, 0);
    expect_failover(w, EAST, "m0", 1);
    world_free(w);
}

// West's gap has only a message from east, and so holds nothing back.
static void test_sync_keeps_what_was_never_sent(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct site *east = &w->sites[EAST], *west = &w->sites[WEST];
    struct rig_consumer c;
    world_consume(w, WEST, &c);
    east->is_cut[WEST] = true;
    world_send(w, EAST);
    east->gap = east->carried[WEST] = east->topic->ml->last;
    east->is_cut[WEST] = false;
    world_send(w, EAST);
    world_ack(w, &c, 0);
    expect_failover(w, EAST, "m0", 1);
    world_send(w, EAST);
    west->gap = west->topic->ml->last;
    struct rig_consumer back;
    world_consume(w, EAST, &back);
    world_ack(w, &back, 1);
    assert_int_equal(ox_cursor_backlog(site_cursor(west)), 0);
    world_free(w);
}

static void test_sync_keeps_what_came_from_an_unknown_cluster(void **state)
{
    (void)state;
    struct world *w = world_new(3);
    struct rig_consumer c;
    ox_sync_set_remotes(w->sites[EAST].topic, &names[WEST], 1, site_gap);
    w->sites[EAST].is_cut[NORTH] = w->sites[NORTH].is_cut[EAST] = true;
    world_consume(w, EAST, &c);
    world_send(w, EAST);
    world_send(w, NORTH);
    world_send(w, EAST);
    world_ack(w, &c, 1);
    expect_failover(w, WEST, "m1", 2);
    world_free(w);
}

static void test_sync_keeps_what_was_lost_with_a_subscription(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct site *east = &w->sites[EAST];
    struct rig_consumer c;
    east->loses[WEST] = true;
    world_consume(w, EAST, &c);
    ox_consumer_close(c.consumer);
    world_send(w, EAST);
    east->loses[WEST] = false;
    ox_sync_connected(east->topic, true);
    world_run(w, 3);
    world_consume(w, WEST, &c);
    expect_failover(w, EAST, "m0", 1);
    world_free(w);
}

static void test_sync_keeps_what_a_third_cluster_dropped(void **state)
{
    (void)state;
    struct world *w = world_new(3);
    struct rig_consumer c;
    world_consume(w, EAST, &c);
    w->sites[NORTH].loses[EAST] = true;
    world_send(w, NORTH);
    w->sites[NORTH].loses[EAST] = false;
    world_send(w, NORTH);
    world_send(w, WEST);
    world_ack(w, &c, 1);
    expect_failover(w, WEST, "m0", 1);
    assert_true(sync_find(w->sites[WEST].topic)->warnings > 0);
    world_free(w);
}

// West's consumer starts at the latest position while the announcement still waits behind the backlog.
static void test_sync_keeps_what_precedes_a_subscription_of_the_same_name(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct site *east = &w->sites[EAST];
    struct rig_consumer c;
    east->loses[WEST] = true;
    world_consume(w, EAST, &c);
    ox_consumer_close(c.consumer);
    east->loses[WEST] = false;
    w->sites[WEST].is_cut[EAST] = true;
    world_send(w, EAST);
    world_send(w, WEST);
    world_consume(w, WEST, &c);
    assert_int_equal(c.got_count, 0);
    w->sites[WEST].is_cut[EAST] = false;
    world_send(w, EAST);
    world_ack(w, &c, 0);
    expect_failover(w, EAST, "m0", 2);
    world_free(w);
}

static void test_sync_copy_starts_where_its_founder_does(void **state)
{
    (void)state;
    struct world *w = world_new(3);
    struct rig_consumer c;
    for (size_t i = 0; i < w->count; i++)
        world_send(w, i);
    world_consume(w, EAST, &c);
    world_send(w, EAST);
    expect_failover(w, WEST, "m3", 1);
    assert_int_equal(sync_find(w->sites[WEST].topic)->warnings, 0);
    world_free(w);
}

static void test_sync_keeps_what_expired_while_it_was_disabled(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct site *east = &w->sites[EAST];
    struct rig_consumer c;
    world_consume(w, EAST, &c);
    world_send(w, EAST);
    east->rig.shard.config.replication.subscriptions = false;
    site_reload(w, EAST);
    site_expire(east);
    east->rig.shard.config.replication.subscriptions = true;
    site_reload(w, EAST);
    world_consume(w, EAST, &c);
    world_send(w, EAST);
    world_ack(w, &c, 0);
    expect_failover(w, WEST, "m0", 1);
    world_free(w);
}

static void test_sync_keeps_the_first_messages_that_a_founder_lost(void **state)
{
    (void)state;
    struct world *w = world_new(3);
    struct rig_consumer c;
    w->sites[WEST].loses[EAST] = w->sites[NORTH].loses[EAST] = true;
    world_consume(w, EAST, &c);
    world_send(w, WEST);
    world_send(w, NORTH);
    w->sites[WEST].loses[EAST] = w->sites[NORTH].loses[EAST] = false;
    world_send(w, EAST);
    world_run(w, 40);
    world_ack(w, &c, 0);
    expect_failover(w, WEST, "m0", 2);
    world_free(w);
}

// The messages are older than the copies, because the announcement arrives late.
static void test_sync_keeps_what_was_lost_before_the_copy_was_created(void **state)
{
    (void)state;
    struct world *w = world_new(3);
    struct rig_consumer c;
    w->sites[EAST].is_cut[WEST] = w->sites[EAST].is_cut[NORTH] = true;
    w->sites[WEST].loses[EAST] = w->sites[NORTH].loses[EAST] = true;
    world_consume(w, EAST, &c);
    world_send(w, WEST);
    world_send(w, NORTH);
    w->sites[EAST].is_cut[WEST] = w->sites[EAST].is_cut[NORTH] = false;
    w->sites[WEST].loses[EAST] = w->sites[NORTH].loses[EAST] = false;
    world_send(w, EAST);
    world_run(w, 40);
    world_ack(w, &c, 0);
    expect_failover(w, WEST, "m0", 2);
    world_free(w);
}

// North publishes m2, which reaches only west, and then continues as it would from a backup that ends with m0.
static void world_restore_north(struct world *w)
{
    struct site *north = &w->sites[NORTH];
    struct ox_pos saved = north->previous[EAST];
    north->loses[EAST] = true;
    world_send(w, NORTH);
    site_reload(w, NORTH);
    north->loses[EAST] = false;
    north->previous[EAST] = north->previous[WEST] = saved;
    north->carried[EAST] = north->carried[WEST] = north->topic->ml->last;
}

static void test_sync_keeps_what_a_third_cluster_lost_in_a_restore(void **state)
{
    (void)state;
    for (int is_cut = 0; is_cut < 2; is_cut++) { // if so, nothing in west's log shows the restore at first
        struct world *w = world_new(3);
        struct rig_consumer c;
        world_consume(w, EAST, &c);
        world_send(w, NORTH);
        world_ack(w, &c, 0);
        world_send(w, WEST);
        world_restore_north(w);
        w->sites[NORTH].is_cut[WEST] = is_cut;
        world_send(w, NORTH);
        world_ack(w, &c, 2);
        w->sites[NORTH].is_cut[WEST] = false;
        world_send(w, EAST);
        world_ack(w, &c, 3);
        expect_failover(w, WEST, "m2", 1);
        world_free(w);
    }
}

static void test_sync_keeps_what_a_rebuilt_cluster_dropped_at_an_old_position(void **state)
{
    (void)state;
    struct world *w = world_new(3);
    struct site *north = &w->sites[NORTH];
    struct rig_consumer c;
    north->ledger_shift = 100;
    world_consume(w, EAST, &c);
    site_reload(w, NORTH);
    north->ledger_shift = 0;
    north->drops[EAST] = true;
    world_send(w, NORTH);
    north->drops[EAST] = false;
    world_send(w, NORTH);
    world_ack(w, &c, 0);
    expect_failover(w, WEST, "m0", 1);
    world_free(w);
}

// A backup of north, taken when it had sent everything.
struct backup {
    struct ox_pos sent;
    int64_t load_id;
};

static struct backup north_save(const struct world *w)
{
    return (struct backup){w->sites[NORTH].previous[EAST], w->sites[NORTH].previous_load_id[EAST]};
}

// North continues from a backup with a new load, in a ledger of this id.
static void north_continue(struct world *w, struct backup backup, int64_t ledger)
{
    struct site *north = &w->sites[NORTH];
    site_reload(w, NORTH);
    const struct ox_mledger *ml = north->topic->ml;
    north->ledger_shift = ledger - ml->ledgers[ml->ledger_count - 1]->where.id;
    for (size_t to = EAST; to <= WEST; to++) {
        north->previous[to] = backup.sent;
        north->previous_load_id[to] = backup.load_id;
        north->carried[to] = ml->last;
    }
}

// East lacks the message afterwards, as if it had been restored.
static void north_send_past_east(struct world *w)
{
    w->sites[NORTH].loses[EAST] = true;
    world_send(w, NORTH);
    w->sites[NORTH].loses[EAST] = false;
}

// Both m0 and m1 are north's 100:0. East has only m0, and m2 names 100:0 as its predecessor.
static void test_sync_keeps_a_lost_message_whose_position_was_used_before(void **state)
{
    (void)state;
    for (int reloads = 0; reloads < 2; reloads++) {
        struct world *w = world_new(3);
        struct rig_consumer c;
        world_consume(w, EAST, &c);
        struct backup empty = north_save(w);
        north_continue(w, empty, 100);
        world_send(w, NORTH);
        world_ack(w, &c, 0);
        north_continue(w, empty, 100);
        north_send_past_east(w);
        if (reloads)
            north_continue(w, north_save(w), 101);
        world_send(w, NORTH);
        world_ack(w, &c, 1);
        expect_failover(w, WEST, "m1", 1);
        world_free(w);
    }
}

// North goes back to before m0, and then forward to a backup that has m0 instead of m1. East lacks one of the two.
static void test_sync_keeps_a_lost_message_if_its_source_is_restored_twice(void **state)
{
    (void)state;
    for (int lost = 0; lost < 2; lost++) {
        struct world *w = world_new(3);
        struct rig_consumer east, west;
        struct backup empty = north_save(w), after[2];
        world_consume(w, EAST, &east);
        for (int i = 0; i < 2; i++) {
            north_continue(w, empty, 100);
            if (i == lost)
                north_send_past_east(w);
            else
                world_send(w, NORTH);
            after[i] = north_save(w);
        }
        north_continue(w, after[0], 101);
        world_send(w, NORTH);
        world_ack(w, &east, 1);
        world_consume(w, WEST, &west);
        assert_int_equal(west.got_count, 2);
        assert_string_equal(west.got[lost].payload, lost ? "m1" : "m0");
        world_free(w);
    }
}

static void test_sync_keeps_a_lost_message_without_a_load_id(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct site *west = &w->sites[WEST];
    struct rig_consumer c;
    world_consume(w, EAST, &c);
    west->loses[EAST] = true;
    world_send(w, WEST);
    west->loses[EAST] = false;
    west->previous_load_id[EAST] = 0;
    world_send(w, WEST);
    world_ack(w, &c, 0);
    expect_failover(w, WEST, "m0", 1);
    world_free(w);
}

// A broker that ignores load ids has audited m0, so they are not stored.
static void test_sync_finds_no_gap_after_an_audit_without_load_ids(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct rig_consumer c;
    world_consume(w, EAST, &c);
    world_send(w, WEST);
    world_ack(w, &c, 0);
    struct ox_subscription *s = ox_subscription_find(w->sites[EAST].topic, "s");
    sync_set_bookmark(s, "load0", "west", OX_POS_EARLIEST);
    sync_set_bookmark(s, "loads_head", "west", OX_POS_EARLIEST);
    world_send(w, WEST);
    world_ack(w, &c, 1);
    assert_int_equal(sync_bookmark(s, OX_BOOKMARK_GAP, "west").ledger, -1);
    world_free(w);
}

static void test_sync_passes_the_messages_of_a_third_cluster_that_only_reloaded(void **state)
{
    (void)state;
    struct world *w = world_new(3);
    struct rig_consumer c;
    world_consume(w, EAST, &c);
    for (size_t i = 0; i < 3; i++) {
        world_send(w, NORTH);
        site_reload(w, NORTH);
    }
    world_send(w, EAST);
    world_ack(w, &c, 3);
    assert_int_equal(ox_cursor_backlog(site_cursor(&w->sites[WEST])), 0);
    assert_int_equal(sync_find(w->sites[WEST].topic)->warnings, 0);
    world_free(w);
}

// Until an entry of north's new load arrives, west cannot tell the reload from a restore.
static void test_sync_next_update_passes_a_third_cluster_whose_new_load_was_late(void **state)
{
    (void)state;
    struct world *w = world_new(3);
    struct rig_consumer c;
    world_consume(w, EAST, &c);
    world_send(w, NORTH);
    w->sites[NORTH].is_cut[WEST] = true;
    site_reload(w, NORTH);
    world_send(w, EAST);
    world_ack(w, &c, 1);
    expect_failover(w, WEST, "m0", 1);
    w->sites[NORTH].is_cut[WEST] = false;
    world_send(w, EAST);
    world_ack(w, &c, 2);
    assert_int_equal(ox_cursor_backlog(site_cursor(&w->sites[WEST])), 0);
    world_free(w);
}

static void test_sync_copy_drops_a_late_message_from_before_its_founder(void **state)
{
    (void)state;
    struct world *w = world_new(3);
    struct rig_consumer c;
    w->sites[NORTH].is_cut[WEST] = true;
    world_send(w, NORTH);
    world_consume(w, EAST, &c);
    w->sites[NORTH].is_cut[WEST] = false;
    world_send(w, EAST);
    world_ack(w, &c, 0);
    assert_int_equal(ox_cursor_backlog(site_cursor(&w->sites[WEST])), 0);
    world_free(w);
}

// In a compacted log, the earliest position is -1:-1.
static void test_sync_copy_in_a_compacted_log_reports_its_start(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct site *east = &w->sites[EAST];
    struct rig_consumer c;
    w->sites[WEST].topic->ml->compacted = east->loses[WEST] = true;
    world_consume(w, EAST, &c);
    ox_consumer_close(c.consumer);
    world_send(w, EAST);
    east->loses[WEST] = false;
    ox_sync_connected(east->topic, true);
    world_run(w, 3);
    w->sites[WEST].topic->ml->compacted = false;
    world_consume(w, WEST, &c);
    expect_failover(w, EAST, "m0", 1);
    world_free(w);
}

// West keeps m0, and so acknowledges the later entries one by one.
static void test_sync_lost_entries_do_not_extend_an_update(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct site *west = &w->sites[WEST];
    struct rig_consumer c;
    world_consume(w, EAST, &c);
    world_send(w, WEST);
    struct ox_pos last = west->gap = west->topic->ml->last;
    for (size_t i = 0; i < 3; i++)
        world_send(w, EAST);
    ox_gaps_add(&west->topic->ml->lost, (struct ox_gap){last.ledger, last.entry + 1, last.entry + 1});
    world_ack(w, &c, 2);
    expect_failover(w, WEST, "m0", 2);
    world_free(w);
}

static void damage_reads(struct rig *r, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                         struct ox_sim_place_fault *fault)
{
    (void)entry;
    if (call == OX_SIM_CALL_READ && ledger == *(const int64_t *)r->ctx)
        fault->err = OX_E_CORRUPT;
}

static void test_sync_passes_a_damaged_ledger_that_was_skipped(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct site *east = &w->sites[EAST];
    struct rig_consumer c;
    world_consume(w, EAST, &c);
    world_send(w, EAST);
    struct ox_pos last = east->topic->ml->last;
    ox_cache_limit(&east->rig.factory.cache, 0);
    site_reload(w, EAST);
    east->rig.ctx = &last.ledger;
    east->rig.on_place = damage_reads;
    ox_cursor_mark_delete(site_cursor(east), NULL, last);
    world_consume(w, EAST, &c);
    world_send(w, EAST);
    world_ack(w, &c, 0);
    assert_true(audit_has_reached(ox_subscription_find(east->topic, "s"), last));
    expect_failover(w, WEST, "m0", 1);
    world_free(w);
}

// West's new subscription starts after a snapshot, and has passed no entry from east.
static void test_sync_keeps_what_precedes_a_recreated_subscription(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct site *west = &w->sites[WEST];
    struct rig_consumer c;
    world_consume(w, EAST, &c);
    ox_consumer_close(c.consumer);
    world_send(w, EAST);
    struct ox_unsubscribe removal = {0};
    rig_op(&west->rig, &removal.op);
    ox_subscription_unsubscribe(ox_subscription_find(west->topic, "s"), &removal, NULL);
    assert_int_equal(rig_wait(&west->rig, &removal.op), OX_OK);
    world_consume(w, WEST, &c);
    expect_failover(w, EAST, "m0", 1);
    world_free(w);
}

static void test_sync_keeps_what_was_cleared_in_the_other_cluster(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct site *west = &w->sites[WEST];
    struct rig_consumer c;
    world_consume(w, EAST, &c);
    ox_consumer_close(c.consumer);
    world_send(w, EAST);
    struct ox_subscription_skip skip = {.count = UINT64_MAX};
    rig_op(&west->rig, &skip.op);
    ox_subscription_skip(ox_subscription_find(west->topic, "s"), &skip);
    assert_int_equal(rig_wait(&west->rig, &skip.op), OX_OK);
    world_send(w, EAST);
    expect_failover(w, EAST, "m0", 2);
    world_free(w);
}

static void test_sync_update_does_not_undo_a_seek(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct site *east = &w->sites[EAST];
    struct rig_consumer c;
    world_consume(w, EAST, &c);
    world_send(w, EAST);
    world_ack(w, &c, 0);
    struct ox_seek seek = {.pos = c.got[0].pos};
    rig_op(&east->rig, &seek.op);
    ox_subscription_seek(ox_subscription_find(east->topic, "s"), &seek);
    assert_int_equal(rig_wait(&east->rig, &seek.op), OX_OK);
    world_consume(w, WEST, &c);
    world_send(w, EAST);
    world_ack(w, &c, 0);
    expect_failover(w, EAST, "m0", 1);
    world_free(w);
}

static void test_sync_leaves_a_local_subscription_alone(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct site *west = &w->sites[WEST];
    struct rig_consumer c;
    world_consume(w, EAST, &c);
    struct ox_subscription_replicate off = {0};
    rig_op(&west->rig, &off.op);
    ox_subscription_replicate(ox_subscription_find(west->topic, "s"), &off);
    assert_int_equal(rig_wait(&west->rig, &off.op), OX_OK);
    world_send(w, EAST);
    world_ack(w, &c, 0);
    expect_failover(w, WEST, "m0", 1);
    assert_true(sync_find(west->topic)->warnings > 0);
    world_free(w);
}

static void test_sync_announces_after_a_reconnection(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct site *east = &w->sites[EAST];
    struct rig_consumer c;
    east->is_cut[WEST] = true;
    world_consume(w, EAST, &c);
    east->carried[WEST] = east->topic->ml->last;
    site_reload(w, EAST);
    east->is_cut[WEST] = false;
    ox_sync_connected(east->topic, false);
    world_run(w, 3);
    assert_int_equal(east->topic->in.entries, 0);
    world_send(w, EAST);
    assert_non_null(ox_subscription_find(w->sites[WEST].topic, "s"));
    world_run(w, 3);
    uint64_t entries = east->topic->in.entries;
    ox_sync_connected(east->topic, true);
    world_run(w, 3);
    assert_int_equal(east->topic->in.entries, entries);
    world_free(w);
}

static struct ox_pos site_last_id(struct site *s)
{
    struct ox_last_id last = {0};
    rig_op(&s->rig, &last.op);
    ox_topic_last_id(s->topic, &last);
    assert_int_equal(rig_wait(&s->rig, &last.op), OX_OK);
    return last.pos;
}

static void test_sync_last_id_is_not_a_marker(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct rig_consumer c;
    world_consume(w, EAST, &c);
    assert_true(ox_pos_equal(site_last_id(&w->sites[EAST]), OX_POS_EARLIEST));
    world_send(w, EAST);
    site_reload(w, EAST);
    world_consume(w, EAST, &c);
    assert_true(ox_pos_equal(site_last_id(&w->sites[EAST]), c.got[0].pos));
    world_free(w);
}

// True if west acknowledges anything after this update.
static bool update_moves(struct world *w, const char *from, struct ox_pos pos, char *id, bool is_trusted)
{
    char name[] = "s";
    struct site *west = &w->sites[WEST];
    struct ox_pos before = site_cursor(west)->mark_delete;
    Markerpb__Update update = MARKERPB__UPDATE__INIT;
    update.subscription = name;
    update.id = id;
    update.n_remotes = 1;
    update.remotes = snapshot_positions_new(sync_find(w->sites[EAST].topic));
    *update.remotes[0]->position = ox_marker_position(pos);
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf entry = ox_marker_encode(&update.base, NULL, 1);
    ox_free(update.remotes);
    site_receive(west, &(struct ox_entry_origin){from, {0, 0}, -1, NULL, false, 0, false, 0}, entry, is_trusted);
    rig_settle(&west->rig);
    assert_int_equal(west->inbound.receipt_count, 1);
    assert_int_equal(west->inbound.receipts[0].pos.ledger >= 0, from && is_trusted);
    return !ox_pos_equal(before, site_cursor(west)->mark_delete);
}

static void test_sync_update_needs_evidence_and_permission(void **state)
{
    (void)state;
    struct world *w = world_new(2);
    struct rig_consumer c;
    world_consume(w, EAST, &c);
    world_send(w, EAST);
    OX_CLEANUP(ox_marker_fini)
    struct ox_marker marker = {0};
    const struct snapshot *latest =
        CONTAINER_OF(ox_list_last(&sync_find(w->sites[EAST].topic)->recent), struct snapshot, link);
    assert_true(ox_marker_decode(&marker, latest->entry));
    struct ox_pos request = ox_marker_pos(marker.snapshot->remotes[0]->position);
    char other_id[] = "of an earlier topic";
    assert_false(update_moves(w, "east", OX_POS_LATEST, NULL, true));
    assert_false(update_moves(w, "east", (struct ox_pos){request.ledger, 1000}, NULL, true));
    assert_false(update_moves(w, "east", site_last_id(&w->sites[WEST]), NULL, true));
    assert_false(update_moves(w, "east", request, other_id, true));
    assert_false(update_moves(w, "east", request, NULL, false));
    assert_false(update_moves(w, "north", request, NULL, true));
    assert_false(update_moves(w, NULL, request, NULL, true));
    assert_true(update_moves(w, "east", request, NULL, true));
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_sync_failover_before_any_snapshot),
        cmocka_unit_test(test_sync_follows_a_slow_consumer_after_reloads),
        cmocka_unit_test(test_sync_examines_again_what_a_restore_has_undone),
        cmocka_unit_test(test_sync_second_round_waits_for_a_third_cluster),
        cmocka_unit_test(test_sync_idle_topic_stops_and_late_answers_count),
        cmocka_unit_test(test_sync_standby_does_not_acknowledge_for_the_consumer),
        cmocka_unit_test(test_sync_keeps_what_expired_in_the_other_cluster),
        cmocka_unit_test(test_sync_keeps_what_was_never_sent),
        cmocka_unit_test(test_sync_keeps_what_came_from_an_unknown_cluster),
        cmocka_unit_test(test_sync_keeps_what_was_lost_with_a_subscription),
        cmocka_unit_test(test_sync_keeps_what_a_third_cluster_dropped),
        cmocka_unit_test(test_sync_keeps_what_precedes_a_subscription_of_the_same_name),
        cmocka_unit_test(test_sync_copy_starts_where_its_founder_does),
        cmocka_unit_test(test_sync_keeps_what_expired_while_it_was_disabled),
        cmocka_unit_test(test_sync_keeps_the_first_messages_that_a_founder_lost),
        cmocka_unit_test(test_sync_keeps_what_was_lost_before_the_copy_was_created),
        cmocka_unit_test(test_sync_keeps_what_a_third_cluster_lost_in_a_restore),
        cmocka_unit_test(test_sync_keeps_what_a_rebuilt_cluster_dropped_at_an_old_position),
        cmocka_unit_test(test_sync_keeps_a_lost_message_whose_position_was_used_before),
        cmocka_unit_test(test_sync_keeps_a_lost_message_if_its_source_is_restored_twice),
        cmocka_unit_test(test_sync_keeps_a_lost_message_without_a_load_id),
        cmocka_unit_test(test_sync_finds_no_gap_after_an_audit_without_load_ids),
        cmocka_unit_test(test_sync_passes_the_messages_of_a_third_cluster_that_only_reloaded),
        cmocka_unit_test(test_sync_next_update_passes_a_third_cluster_whose_new_load_was_late),
        cmocka_unit_test(test_sync_copy_drops_a_late_message_from_before_its_founder),
        cmocka_unit_test(test_sync_copy_in_a_compacted_log_reports_its_start),
        cmocka_unit_test(test_sync_lost_entries_do_not_extend_an_update),
        cmocka_unit_test(test_sync_passes_a_damaged_ledger_that_was_skipped),
        cmocka_unit_test(test_sync_keeps_what_precedes_a_recreated_subscription),
        cmocka_unit_test(test_sync_keeps_what_was_cleared_in_the_other_cluster),
        cmocka_unit_test(test_sync_update_does_not_undo_a_seek),
        cmocka_unit_test(test_sync_leaves_a_local_subscription_alone),
        cmocka_unit_test(test_sync_announces_after_a_reconnection),
        cmocka_unit_test(test_sync_last_id_is_not_a_marker),
        cmocka_unit_test(test_sync_update_needs_evidence_and_permission),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
