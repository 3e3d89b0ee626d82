// positions_test.c - undoing what a request has done to subscriptions.
#include "broker/maintenance/rig_test.h"

#include "broker/subscription/expire.h"

// The subscription "s" needs m1, m3 and m5, which are in two ledgers.
static void prepare(struct world *w)
{
    world_init(w, NULL);
    world_subscribe(w, "s", OX_POS_EARLIEST);
    world_send(w, 3);
    world_send(w, 3);
    for (size_t i = 0; i < 6; i += 2)
        world_ack(w, "s", i);
}

static struct ox_subscription *subscription(struct world *w)
{
    return ox_subscription_find(w->t, "s");
}

static enum ox_err seek(struct world *w, struct ox_pos pos, bool by_consumer)
{
    struct ox_seek o = {.pos = pos, .by_consumer = by_consumer, .who = "alice"};
    rig_op(&w->rig, &o.op);
    ox_subscription_seek(subscription(w), &o);
    return rig_wait(&w->rig, &o.op);
}

static enum ox_err reset_to_end(struct world *w)
{
    return seek(w, OX_POS_LATEST, false);
}

static enum ox_err seek_to_end(struct world *w)
{
    return seek(w, OX_POS_LATEST, true);
}

static enum ox_err skip_some(struct world *w, struct ox_subscription_skip o)
{
    o.who = "alice";
    rig_op(&w->rig, &o.op);
    ox_subscription_skip(subscription(w), &o);
    return rig_wait(&w->rig, &o.op);
}

static enum ox_err skip_three(struct world *w)
{
    return skip_some(w, (struct ox_subscription_skip){.count = 3});
}

static enum ox_err clear(struct world *w)
{
    return skip_some(w, (struct ox_subscription_skip){.count = UINT64_MAX});
}

static enum ox_err expire_by_id(struct world *w)
{
    return skip_some(w, (struct ox_subscription_skip){.to_position = true, .upto = w->at[5]});
}

static enum ox_err expire_all(struct world *w)
{
    struct ox_topic_expire o = {.before_ms = UINT64_MAX, .durable = true, .who = "alice"};
    rig_op(&w->rig, &o.op);
    ox_topic_expire(w->t, &o);
    return rig_wait(&w->rig, &o.op);
}

static enum ox_err unsubscribe(struct world *w, struct ox_consumer *self)
{
    struct ox_unsubscribe o = {.who = "alice"};
    rig_op(&w->rig, &o.op);
    ox_subscription_unsubscribe(subscription(w), &o, self);
    return rig_wait(&w->rig, &o.op);
}

static enum ox_err delete(struct world *w)
{
    return unsubscribe(w, NULL);
}

static enum ox_err leave(struct world *w)
{
    struct rig_consumer c;
    assert_int_equal(rig_subscribe(&w->rig, &c, w->t, "s", true), OX_OK);
    return unsubscribe(w, c.consumer);
}

static enum ox_err truncate_topic(struct world *w)
{
    struct ox_topic_truncate o = {.who = "alice"};
    rig_op(&w->rig, &o.op);
    ox_topic_truncate(w->t, &o);
    return rig_wait(&w->rig, &o.op);
}

static enum ox_err (*const mistakes[])(struct world *w) = {
    reset_to_end, seek_to_end, skip_three, clear, expire_by_id, expire_all, delete, leave, truncate_topic,
};

static void test_each_request_is_undone_after_restarts(void **)
{
    for (size_t i = 0; i < OX_COUNT(mistakes); i++) {
        struct world w;
        prepare(&w);
        assert_int_equal(mistakes[i](&w), OX_OK);
        world_wait(&w, MINUTES(20));
        assert_int_equal(w.t->ml->total_entries, 0);
        world_restart(&w);
        assert_int_equal(world_entries(&w), 1);
        assert_int_equal(w.entry.kind, mistakes[i] == truncate_topic ? OX_UNDO_TRUNCATE : OX_UNDO_SUBSCRIPTION);
        assert_string_equal(w.entry.who, "alice");
        assert_int_equal(w.entry.records, mistakes[i] == truncate_topic ? 6 : 3);
        world_undo(&w);
        world_wait(&w, MINUTES(20));
        world_restart(&w);
        assert_string_equal(world_read(&w, "s"), "m1 m3 m5");
        assert_int_equal(world_entries(&w), 0);
        world_fini(&w);
    }
}

static bool is_undo_path(const char *path)
{
    return strncmp(path, "/oxbow/undo/", strlen("/oxbow/undo/")) == 0;
}

static void test_a_request_that_cannot_be_recorded_changes_nothing(void **)
{
    for (size_t i = 0; i < OX_COUNT(mistakes); i++) {
        struct world w;
        prepare(&w);
        w.rig.fails = is_undo_path;
        assert_int_not_equal(mistakes[i](&w), OX_OK);
        w.rig.fails = NULL;
        world_restart(&w);
        assert_string_equal(world_read(&w, "s"), "m1 m3 m5");
        world_fini(&w);
    }
}

static void test_the_ledgers_go_after_the_grace_period(void **)
{
    struct world w;
    prepare(&w);
    assert_int_equal(clear(&w), OX_OK);
    world_wait(&w, MINUTES(50));
    assert_true(ox_ml_hidden_bytes(w.t->ml) > 0);
    world_wait(&w, MINUTES(20));
    assert_int_equal(ox_ml_hidden_bytes(w.t->ml), 0);
    assert_int_equal(world_entries(&w), 0);
    world_fini(&w);
}

static void test_what_skips_nothing_is_not_recorded(void **)
{
    struct world w;
    prepare(&w);
    assert_int_equal(seek(&w, w.at[0], true), OX_OK);
    for (size_t i = 0; i < 6; i++)
        world_ack(&w, "s", i);
    assert_int_equal(seek_to_end(&w), OX_OK);
    assert_int_equal(reset_to_end(&w), OX_OK);
    assert_int_equal(clear(&w), OX_OK);
    assert_int_equal(expire_all(&w), OX_OK);
    assert_int_equal(leave(&w), OX_OK);
    assert_int_equal(world_entries(&w), 0);
    world_fini(&w);
}

static void test_a_reader_is_not_recorded(void **)
{
    struct world w;
    world_init(&w, "{\"retention_policies\":{\"retentionTimeInMinutes\":-1,\"retentionSizeInMB\":-1}}");
    world_send(&w, 3);
    struct rig_consumer c = {.rig = &w.rig};
    struct ox_subscribe o = rig_subscribe_op(&c, "s");
    o.durable = false;
    o.from_earliest = true;
    rig_op(&w.rig, &o.op);
    ox_subscribe(w.t, &o);
    assert_int_equal(rig_wait(&w.rig, &o.op), OX_OK);
    c.consumer = o.consumer;
    assert_int_equal(ox_cursor_backlog(subscription(&w)->cursor), 3);
    assert_int_equal(reset_to_end(&w), OX_OK);
    assert_int_equal(world_entries(&w), 0);
    world_fini(&w);
}

static void test_a_deleted_subscription_gets_its_whole_state_back(void **)
{
    struct world w;
    prepare(&w);
    uint64_t bits[] = {UINT64_C(1) << 63 | 5, 1};
    ox_cursor_set_part(subscription(&w)->cursor, w.at[3], bits, OX_COUNT(bits));
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv properties = {0};
    ox_kv_set(&properties, "team", "caf\xc3\xa9 100%");
    struct ox_subscription_properties set = {.properties = &properties};
    rig_op(&w.rig, &set.op);
    ox_subscription_set_properties(subscription(&w), &set);
    assert_int_equal(rig_wait(&w.rig, &set.op), OX_OK);
    struct ox_subscription_replicate replicate = {.replicated = true};
    rig_op(&w.rig, &replicate.op);
    ox_subscription_replicate(subscription(&w), &replicate);
    assert_int_equal(rig_wait(&w.rig, &replicate.op), OX_OK);
    assert_int_equal(delete(&w), OX_OK);
    world_send(&w, 1);
    world_wait(&w, MINUTES(20));

    world_undo(&w);
    world_restart(&w);
    const struct ox_cursor *c = subscription(&w)->cursor;
    assert_string_equal(ox_kv_find(&c->properties, "team"), "caf\xc3\xa9 100%");
    assert_true(ox_subscription_is_replicated(subscription(&w)));
    assert_int_equal(ox_cursor_part(c, w.at[3])->words, 2);
    assert_memory_equal(ox_cursor_part(c, w.at[3])->bits, bits, sizeof bits);
    assert_string_equal(world_read(&w, "s"), "m1 m3 m5 m6");
    world_fini(&w);
}

static void test_a_subscription_that_was_created_again_gets_the_old_backlog(void **)
{
    struct world w;
    prepare(&w);
    assert_int_equal(delete(&w), OX_OK);
    world_wait(&w, MINUTES(20));
    struct rig_consumer c;
    assert_int_equal(rig_subscribe(&w.rig, &c, w.t, "s", false), OX_OK);
    world_send(&w, 1);
    world_undo(&w);
    assert_int_equal(c.closed, 1);
    assert_string_equal(world_read(&w, "s"), "m1 m3 m5 m6");
    world_fini(&w);
}

static void test_an_undo_skips_nothing_that_the_subscription_needs_by_now(void **)
{
    for (int is_deleted = 0; is_deleted < 2; is_deleted++) {
        struct world w;
        prepare(&w);
        world_subscribe(&w, "other", OX_POS_EARLIEST);
        assert_int_equal((is_deleted ? delete : clear)(&w), OX_OK);
        if (is_deleted)
            world_subscribe(&w, "s", w.at[3]);
        else
            assert_int_equal(seek(&w, w.at[3], true), OX_OK);
        world_undo(&w);
        assert_string_equal(world_read(&w, "s"), "m1 m3 m4 m5");
        world_fini(&w);
    }
}

static void test_a_reset_backwards_is_undone(void **)
{
    struct world w;
    prepare(&w);
    assert_int_equal(seek(&w, OX_POS_EARLIEST, false), OX_OK);
    assert_string_equal(world_read(&w, "s"), "m0 m1 m2 m3 m4 m5");
    world_undo(&w);
    assert_string_equal(world_read(&w, "s"), "m1 m3 m5");
    world_fini(&w);
}

static void test_too_many_ranges_are_delivered_again(void **)
{
    enum { ENTRIES = 10000, RANGES_SAVED = 4000 };
    struct world w;
    world_init(&w, NULL);
    world_subscribe(&w, "s", OX_POS_EARLIEST);
    struct ox_ml_append *appends = ox_calloc(ENTRIES, sizeof *appends);
    struct ox_buf entry = rig_entry("p", 0, "m", 0);
    for (size_t i = 0; i < ENTRIES; i++) {
        appends[i] = (struct ox_ml_append){.body = entry, .messages = 1};
        rig_op(&w.rig, &appends[i].op);
        ox_mledger_append(w.t->ml, &appends[i]);
    }
    assert_int_equal(rig_wait(&w.rig, &appends[ENTRIES - 1].op), OX_OK);
    for (size_t i = 1; i < ENTRIES; i += 2)
        ox_cursor_delete(subscription(&w)->cursor, NULL, &appends[i].pos, 1);
    assert_int_equal(clear(&w), OX_OK);
    world_undo(&w);
    assert_int_equal(ox_cursor_backlog(subscription(&w)->cursor), ENTRIES - RANGES_SAVED);
    assert_non_null(strstr(w.message, "too many gaps"));
    for (size_t i = 0; i < ENTRIES; i += 2)
        assert_false(ox_cursor_is_deleted(subscription(&w)->cursor, appends[i].pos));
    ox_buf_unref(&entry);
    ox_free(appends);
    world_fini(&w);
}

static void test_a_delayed_message_waits_again(void **)
{
    struct world w;
    world_init(&w, NULL);
    world_subscribe(&w, "s", OX_POS_EARLIEST);
    struct rig_producer p;
    assert_int_equal(rig_produce(&w.rig, &p, w.t, NULL, false), OX_OK);
    rig_send_keyed(&p, 0, "late", NULL, ox_wall_ms(w.rig.loop) + 600000);
    rig_settle(&w.rig);
    assert_int_equal(clear(&w), OX_OK);
    world_undo(&w);
    struct rig_consumer c = {.rig = &w.rig};
    struct ox_subscribe o = rig_subscribe_op(&c, "s");
    o.type = OX_SUB_SHARED;
    rig_op(&w.rig, &o.op);
    ox_subscribe(w.t, &o);
    assert_int_equal(rig_wait(&w.rig, &o.op), OX_OK);
    c.consumer = o.consumer;
    assert_int_equal(ox_consumer_flow(c.consumer, 10), OX_OK);
    world_wait(&w, MINUTES(9));
    assert_int_equal(c.got_count, 0);
    world_wait(&w, MINUTES(2));
    assert_int_equal(c.got_count, 1);
    world_fini(&w);
}

static void test_a_truncation_gives_all_subscriptions_their_backlog_back(void **)
{
    struct world w;
    prepare(&w);
    world_subscribe(&w, "later", w.at[4]);
    world_subscribe(&w, "done", OX_POS_LATEST);
    assert_int_equal(truncate_topic(&w), OX_OK);
    world_send(&w, 1);
    world_ack(&w, "done", 6);
    world_wait(&w, MINUTES(20));
    assert_int_equal(world_entries(&w), 1);
    world_undo(&w);
    assert_string_equal(world_read(&w, "s"), "m1 m3 m5 m6");
    assert_string_equal(world_read(&w, "later"), "m4 m5 m6");
    assert_string_equal(world_read(&w, "done"), "");
    world_fini(&w);
}

static void test_a_truncation_brings_no_deleted_subscription_back(void **)
{
    struct world w;
    prepare(&w);
    world_subscribe(&w, "other", OX_POS_EARLIEST);
    assert_int_equal(truncate_topic(&w), OX_OK);
    assert_int_equal(leave(&w), OX_OK);
    world_undo(&w);
    assert_null(subscription(&w));
    assert_non_null(strstr(w.message, "not created again"));
    assert_string_equal(world_read(&w, "other"), "m0 m1 m2 m3 m4 m5");
    world_fini(&w);
}

// The consumer has left no backlog, so its leaving has no entry.
static void test_a_cleared_backlog_comes_back_after_its_consumer_has_left(void **)
{
    struct world w;
    prepare(&w);
    assert_int_equal(clear(&w), OX_OK);
    assert_int_equal(leave(&w), OX_OK);
    world_undo(&w);
    assert_non_null(subscription(&w));
    assert_true(ox_cursor_backlog(subscription(&w)->cursor) > 0);
    world_fini(&w);
}

static void use_partition(struct world *w, int partition)
{
    ox_topic_put(w->t);
    w->t = rig_topic(&w->rig, partition ? "p-partition-1" : "p-partition-0");
}

// Eleven moves make a series whose entries are shared.
static void test_a_deletion_does_not_join_the_entry_of_a_move(void **)
{
    for (int moves = 1; moves <= 11; moves += 10) {
        struct world w;
        world_init(&w, NULL);
        for (int i = 0; i < 2; i++) {
            use_partition(&w, i);
            world_subscribe(&w, "s", OX_POS_EARLIEST);
        }
        for (int i = 0; i < moves; i++) {
            world_append(&w, 1);
            assert_int_equal(clear(&w), OX_OK);
        }
        world_wait(&w, OX_SEC);
        for (int i = 0; i < 2; i++) {
            use_partition(&w, i);
            assert_int_equal(delete(&w), OX_OK);
        }
        world_undo(&w);
        assert_string_equal(w.entry.what, "the subscription was deleted");
        for (int i = 0; i < 2; i++) {
            use_partition(&w, i);
            assert_non_null(subscription(&w));
        }
        world_fini(&w);
    }
}

static void test_a_truncation_without_subscriptions_needs_a_retention(void **)
{
    struct world w;
    world_init(&w, NULL);
    world_append(&w, 2);
    assert_int_equal(truncate_topic(&w), OX_OK);
    world_wait(&w, MINUTES(20));
    assert_int_equal(world_end(&w, false), OX_E_CONFLICT);
    assert_non_null(strstr(w.message, "Set a retention"));
    rig_policies(&w.rig, "{\"retention_policies\":{\"retentionTimeInMinutes\":-1,\"retentionSizeInMB\":-1}}");
    world_undo(&w);
    assert_string_equal(world_read(&w, "new"), "m0 m1");
    world_fini(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_request_is_undone_after_restarts),
        cmocka_unit_test(test_a_request_that_cannot_be_recorded_changes_nothing),
        cmocka_unit_test(test_the_ledgers_go_after_the_grace_period),
        cmocka_unit_test(test_what_skips_nothing_is_not_recorded),
        cmocka_unit_test(test_a_reader_is_not_recorded),
        cmocka_unit_test(test_a_deleted_subscription_gets_its_whole_state_back),
        cmocka_unit_test(test_a_subscription_that_was_created_again_gets_the_old_backlog),
        cmocka_unit_test(test_an_undo_skips_nothing_that_the_subscription_needs_by_now),
        cmocka_unit_test(test_a_reset_backwards_is_undone),
        cmocka_unit_test(test_too_many_ranges_are_delivered_again),
        cmocka_unit_test(test_a_delayed_message_waits_again),
        cmocka_unit_test(test_a_truncation_gives_all_subscriptions_their_backlog_back),
        cmocka_unit_test(test_a_cleared_backlog_comes_back_after_its_consumer_has_left),
        cmocka_unit_test(test_a_truncation_brings_no_deleted_subscription_back),
        cmocka_unit_test(test_a_deletion_does_not_join_the_entry_of_a_move),
        cmocka_unit_test(test_a_truncation_without_subscriptions_needs_a_retention),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
