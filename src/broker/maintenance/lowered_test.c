// lowered_test.c - noticing and undoing Pulsar's lowered limits.
#include "broker/maintenance/rig_test.h"

#include "broker/compaction/compaction.h"
#include "broker/core/policy_scope.h"
#include "broker/deletion/limit.h"
#include "mledger/format/routine.h"

#define RETENTION(minutes) "{\"retention_policies\":{\"retentionTimeInMinutes\":" #minutes ",\"retentionSizeInMB\":-1}}"
#define TTL(seconds) "{\"message_ttl_in_seconds\":" #seconds "}"
#define QUOTA(type, member) \
    "{\"backlog_quota_map\":{\"" type "\":{" member ",\"policy\":\"consumer_backlog_eviction\"}}}"
#define THRESHOLD "{\"compaction_threshold\":1}"
#define EXPIRY(minutes) "{\"subscription_expiration_time_minutes\":" #minutes "}"

// The subscription "s" needs m1 to m3.
static void prepare(struct world *w, const char *policies)
{
    world_init(w, policies);
    world_subscribe(w, "s", OX_POS_EARLIEST);
    world_send(w, 2);
    world_send(w, 2);
    world_ack(w, "s", 0);
}

static uint64_t backlog(struct world *w)
{
    return ox_cursor_backlog(ox_subscription_find(w->t, "s")->cursor);
}

static void note_author(struct world *w, const char *scope, enum ox_limit limit, const char *who)
{
    struct ox_op op;
    rig_op(&w->rig, &op);
    ox_limits_note_author(&w->rig.shard, &op, scope, 1U << limit, who);
    assert_int_equal(rig_wait(&w->rig, &op), OX_OK);
}

// ---- retention

static void test_a_lowered_retention_is_undone(void **)
{
    struct world w;
    world_init(&w, RETENTION(1440));
    world_send(&w, 2);
    note_author(&w, "public/default", OX_LIMIT_RETENTION, "alice");
    note_author(&w, TOPIC, OX_LIMIT_TTL, "bob");
    note_author(&w, "public/other", OX_LIMIT_RETENTION, "carol");
    rig_policies(&w.rig, RETENTION(1));
    world_wait(&w, MINUTES(10));
    assert_int_equal(w.t->ml->total_entries, 0);
    world_restart(&w);
    world_send(&w, 1);
    world_wait(&w, MINUTES(10));
    assert_int_equal(world_entries(&w), 1);
    assert_int_equal(w.entry.kind, OX_UNDO_RETENTION_POLICY);
    assert_string_equal(w.entry.what, "the retention changed from 1 d to 1 min");
    assert_string_equal(w.entry.who, "alice");
    assert_int_equal(w.entry.records, 3);

    world_undo(&w);
    assert_non_null(strstr(w.message, "retention is 1 d again"));
    world_restart(&w);
    world_wait(&w, MINUTES(180));
    assert_int_equal(w.t->policies.retention_level, OX_LEVEL_TOPIC);
    assert_string_equal(world_read(&w, "new"), "m0 m1 m2");
    assert_int_equal(world_entries(&w), 0);
    world_fini(&w);
}

static void test_a_default_that_falls_in_a_restart_is_noticed(void **)
{
    struct world w;
    world_init(&w, NULL);
    w.rig.settings.retention_ms = w.rig.settings.retention_bytes = -1;
    world_restart(&w);
    world_send(&w, 2);
    w.rig.settings.retention_bytes = 0;
    world_restart(&w);
    world_wait(&w, MINUTES(10));
    assert_int_equal(w.t->ml->total_entries, 0);
    world_undo(&w);
    assert_string_equal(w.entry.who, "the brokers' defaults");
    assert_string_equal(world_read(&w, "new"), "m0 m1");
    world_fini(&w);
}

static void test_what_the_old_retention_deletes_too_is_not_kept(void **)
{
    struct world w;
    world_init(&w, RETENTION(60));
    world_send(&w, 2);
    world_restart_unloaded(&w);
    world_wait(&w, MINUTES(90));
    rig_policies(&w.rig, RETENTION(30));
    w.t = rig_topic(&w.rig, w.name);
    world_wait(&w, MINUTES(10));
    assert_int_equal(w.t->ml->total_entries + ox_ml_hidden_bytes(w.t->ml), 0);
    assert_int_equal(world_entries(&w), 0);
    world_fini(&w);
}

static void test_a_lowered_retention_becomes_the_ordinary_one(void **)
{
    for (int purges = 0; purges < 2; purges++) {
        struct world w;
        world_init(&w, RETENTION(1440));
        world_send(&w, 2);
        rig_policies(&w.rig, RETENTION(1));
        world_wait(&w, MINUTES(10));
        assert_true(ox_ml_hidden_bytes(w.t->ml) > 0);
        if (purges)
            assert_int_equal(world_end(&w, true), OX_OK);
        else
            world_wait(&w, MINUTES(70));
        world_restart(&w);
        world_send(&w, 2);
        world_wait(&w, MINUTES(10));
        assert_int_equal(w.t->ml->total_entries + ox_ml_hidden_bytes(w.t->ml), 0);
        assert_int_equal(world_entries(&w), 0);
        world_fini(&w);
    }
}

// Leaves the topic idle, with two messages in its open ledger and the deletion of inactive topics switched on.
static void leave_idle(struct world *w, const char *policies)
{
    world_init(w, policies);
    w->rig.config.policies.inactive_delete = true;
    world_restart(w);
    world_append(w, 2);
    ox_topic_put(w->t);
}

static void test_a_lowered_retention_is_recorded_before_an_idle_topic_is_deleted(void **)
{
    struct world w;
    leave_idle(&w, RETENTION(1440));
    rig_policies(&w.rig, RETENTION(1));
    world_wait(&w, MINUTES(9));
    assert_int_equal(world_entries(&w), 1);
    assert_string_equal(w.entry.what, "the retention changed from 1 d to 1 min");
    world_wait(&w, MINUTES(40));
    assert_int_equal(world_entries(&w), 1);
    assert_int_equal(w.entry.records, 2);
    world_undo(&w);
    world_wait(&w, MINUTES(180));
    w.t = rig_topic(&w.rig, w.name);
    assert_string_equal(world_read(&w, "new"), "m0 m1");
    world_fini(&w);
}

static void test_an_idle_topic_goes_for_good_under_its_ordinary_retention(void **)
{
    for (int is_lowered = 0; is_lowered < 2; is_lowered++) {
        struct world w;
        leave_idle(&w, is_lowered ? RETENTION(1440) : RETENTION(1));
        rig_policies(&w.rig, RETENTION(1));
        world_wait(&w, MINUTES(is_lowered ? 80 : 5));
        assert_null(ox_topic_find(&w.rig.shard, TOPIC));
        assert_int_equal(world_entries(&w), 0);
        w.t = rig_topic(&w.rig, w.name);
        world_fini(&w);
    }
}

static void test_switching_the_deletion_of_inactive_topics_on_is_undone(void **)
{
    struct world w;
    world_init(&w, NULL);
    world_append(&w, 2);
    world_wait(&w, MINUTES(2));
    w.rig.config.policies.inactive_delete = true;
    world_restart(&w);
    ox_topic_put(w.t);
    world_wait(&w, MINUTES(5));
    assert_null(ox_topic_find(&w.rig.shard, TOPIC));
    assert_int_equal(world_entries(&w), 1);
    assert_string_equal(w.entry.who, "the deletion of inactive topics");
    world_undo(&w);
    w.t = rig_topic(&w.rig, w.name);
    assert_string_equal(world_read(&w, "new"), "m0 m1");
    world_fini(&w);
}

static bool is_undo_path(const char *path)
{
    return strncmp(path, "/oxbow/undo/", strlen("/oxbow/undo/")) == 0;
}

static void test_nothing_is_deleted_until_it_is_recorded(void **)
{
    static const char *const changes[] = {RETENTION(1), TTL(10), QUOTA("destination_storage", "\"limitSize\":1")};
    for (size_t i = 0; i < OX_COUNT(changes); i++) {
        struct world w;
        prepare(&w, RETENTION(1440));
        world_ack(&w, "s", 1);
        w.rig.fails = is_undo_path;
        rig_policies(&w.rig, changes[i]);
        world_wait(&w, MINUTES(20));
        assert_int_equal(w.t->ml->total_entries + backlog(&w), 4 + 2);
        w.rig.fails = NULL;
        world_wait(&w, MINUTES(20));
        assert_int_equal(w.t->ml->total_entries + backlog(&w), 4);
        assert_int_equal(world_entries(&w), 1);
        world_fini(&w);
    }
}

// ---- TTL and quotas

static void test_each_limit_on_a_backlog_is_undone(void **)
{
    static const struct {
        const char *policies, *what;
        enum ox_undo_kind kind;
    } cases[] = {
        {TTL(10), "the message TTL changed from unlimited to 10 s", OX_UNDO_TTL},
        {QUOTA("destination_storage", "\"limitSize\":1"), "from unlimited to 1 bytes", OX_UNDO_QUOTA},
        {QUOTA("message_age", "\"limitTime\":60"), "from unlimited to 1 min", OX_UNDO_QUOTA},
    };
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        struct world w;
        prepare(&w, NULL);
        world_subscribe(&w, "later", OX_POS_LATEST);
        world_restart_unloaded(&w);
        rig_policies(&w.rig, cases[i].policies);
        w.t = rig_topic(&w.rig, w.name);
        world_wait(&w, MINUTES(15));
        world_restart(&w);
        world_send(&w, 1);
        world_wait(&w, MINUTES(20));
        assert_int_equal(w.t->ml->total_entries, 0);
        assert_int_equal(world_entries(&w), 1);
        assert_int_equal(w.entry.kind, cases[i].kind);
        assert_non_null(strstr(w.entry.what, cases[i].what));
        assert_int_equal(w.entry.records, 4);
        world_undo(&w);
        world_restart(&w);
        world_wait(&w, MINUTES(180));
        assert_string_equal(world_read(&w, "s"), "m1 m2 m3 m4");
        assert_string_equal(world_read(&w, "later"), "m4");
        world_fini(&w);
    }
}

static void test_a_ttl_that_is_raised_is_compared_with_the_first_value(void **)
{
    struct world w;
    prepare(&w, NULL);
    rig_policies(&w.rig, TTL(10));
    world_wait(&w, MINUTES(10));
    rig_policies(&w.rig, TTL(20));
    world_send(&w, 1);
    world_wait(&w, MINUTES(10));
    assert_int_equal(backlog(&w), 0);
    assert_int_equal(world_entries(&w), 1);
    world_undo(&w);
    assert_int_equal(w.t->policies.ttl_s, 0);
    assert_string_equal(world_read(&w, "s"), "m1 m2 m3 m4");
    world_fini(&w);
}

static void test_a_ttl_that_falls_again_gets_a_new_grace_period(void **)
{
    struct world w;
    prepare(&w, NULL);
    rig_policies(&w.rig, TTL(600));
    world_wait(&w, MINUTES(60));
    world_send(&w, 1);
    rig_policies(&w.rig, TTL(1));
    world_wait(&w, MINUTES(45));
    assert_int_equal(world_entries(&w), 1);
    world_undo(&w);
    assert_string_equal(world_read(&w, "s"), "m4");
    world_fini(&w);
}

static void test_only_a_new_log_adopts_a_ttl_while_it_is_empty(void **)
{
    for (size_t is_drained = 0; is_drained < 2; is_drained++) {
        struct world w;
        world_init(&w, NULL);
        if (is_drained)
            world_send(&w, 1);
        world_wait(&w, MINUTES(10));
        assert_int_equal(w.t->ml->total_entries, 0);
        rig_policies(&w.rig, TTL(10));
        world_subscribe(&w, "s", OX_POS_EARLIEST);
        world_send(&w, 1);
        world_wait(&w, MINUTES(10));
        assert_int_equal(backlog(&w), 0);
        assert_int_equal(world_entries(&w), is_drained);
        world_fini(&w);
    }
}

static void test_ordinary_expiry_keeps_and_writes_nothing(void **)
{
    struct world w;
    prepare(&w, TTL(10));
    world_restart(&w);
    world_wait(&w, OX_SEC); // the load notes that this broker deletes no inactive topic
    assert_int_equal(backlog(&w), 3);
    char stored[200];
    snprintf(stored, sizeof stored, "%s", ox_kv_find(&w.t->ml->properties, OX_PROPERTY_LIMITS));
    world_wait(&w, MINUTES(20));
    assert_int_equal(backlog(&w) + w.t->ml->total_entries + ox_ml_hidden_bytes(w.t->ml), 0);
    assert_int_equal(world_entries(&w), 0);
    assert_string_equal(ox_kv_find(&w.t->ml->properties, OX_PROPERTY_LIMITS), stored);
    world_fini(&w);
}

static void test_a_load_with_the_defaults_writes_the_record_once(void **)
{
    struct world w;
    world_init(&w, NULL);
    int64_t version = w.t->ml->node_version;
    rig_settle(&w.rig);
    assert_int_equal(w.t->ml->node_version, version);
    world_restart(&w);
    rig_settle(&w.rig);
    assert_int_equal(w.t->ml->node_version, version + 1);
    assert_string_equal(ox_kv_find(&w.t->ml->properties, OX_PROPERTY_LIMITS), "{}");
    world_fini(&w);
}

static void forget_limits(struct world *w)
{
    struct ox_ml_property property;
    rig_op(&w->rig, &property.op);
    ox_mledger_set_property(w->t->ml, &property, OX_PROPERTY_LIMITS, NULL);
    assert_int_equal(rig_wait(&w->rig, &property.op), OX_OK);
}

static void test_a_limit_that_was_changed_before_the_first_load_counts_as_lowered(void **)
{
    struct world w;
    world_init(&w, RETENTION(1440));
    world_send(&w, 2);
    forget_limits(&w);
    world_restart_unloaded(&w);
    note_author(&w, "public/default", OX_LIMIT_RETENTION, "alice");
    rig_policies(&w.rig, RETENTION(1));
    w.t = rig_topic(&w.rig, w.name);
    world_restart(&w);
    world_wait(&w, MINUTES(10));
    assert_int_equal(w.t->ml->total_entries, 0);
    world_undo(&w);
    assert_string_equal(w.entry.who, "alice");
    world_wait(&w, MINUTES(180));
    assert_string_equal(world_read(&w, "new"), "m0 m1");
    world_fini(&w);
}

static void test_a_log_without_stored_limits_adopts_its_policies(void **)
{
    struct world w;
    prepare(&w, TTL(10));
    forget_limits(&w);
    note_author(&w, "public/other", OX_LIMIT_TTL, "alice");
    note_author(&w, TOPIC, OX_LIMIT_QUOTA, "alice");
    rig_policies(&w.rig, "{\"message_ttl_in_seconds\":10,\"retention_policies\":"
                         "{\"retentionTimeInMinutes\":0,\"retentionSizeInMB\":0}}");
    world_restart(&w);
    world_wait(&w, MINUTES(10));
    assert_int_equal(backlog(&w), 0);
    assert_int_equal(world_entries(&w), 0);
    world_fini(&w);
}

static void test_a_ttl_that_falls_in_the_upgrade_is_undone(void **)
{
    struct world w;
    prepare(&w, RETENTION(1440));
    forget_limits(&w);
    w.rig.config.policies.ttl_s = 600;
    for (int i = 0; i < 2; i++) { // the second load reads what the first has assumed
        world_restart(&w);
        rig_settle(&w.rig);
    }
    world_wait(&w, MINUTES(30));
    assert_int_equal(backlog(&w), 0);
    world_undo(&w);
    assert_string_equal(w.entry.what, "the message TTL is 10 min, and its value before the upgrade is not known");
    world_wait(&w, MINUTES(30));
    assert_int_equal(backlog(&w), 3);
    world_fini(&w);
}

static void upgrade_without_retention(struct world *w)
{
    world_init(w, NULL);
    w->rig.settings.retention_ms = w->rig.settings.retention_bytes = -1;
    world_restart(w);
    world_send(w, 2);
    forget_limits(w);
    w->rig.settings.retention_ms = w->rig.settings.retention_bytes = 0;
    world_restart(w);
    world_wait(w, MINUTES(10));
    assert_int_equal(w->t->ml->total_entries, 0);
}

static void test_a_retention_that_falls_in_the_upgrade_is_undone(void **)
{
    struct world w;
    upgrade_without_retention(&w);
    world_undo(&w);
    assert_string_equal(w.entry.who, "the brokers' defaults");
    assert_string_equal(world_read(&w, "new"), "m0 m1");
    world_fini(&w);
}

static void test_only_the_first_deletion_after_the_upgrade_is_kept(void **)
{
    struct world w;
    upgrade_without_retention(&w);
    assert_int_equal(world_entries(&w), 1);
    world_wait(&w, MINUTES(180));
    world_send(&w, 2);
    world_restart(&w);
    world_wait(&w, MINUTES(10));
    assert_int_equal(w.t->ml->total_entries + ox_ml_hidden_bytes(w.t->ml) + world_entries(&w), 0);
    world_fini(&w);
}

static void test_a_partition_that_waits_for_a_raised_retention_trims_nothing(void **)
{
    struct world w;
    world_init(&w, RETENTION(60));
    for (size_t i = 0; i < 200; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *name = ox_asprintf("p-partition-%zu", i);
        ox_topic_put(w.t);
        w.t = rig_topic(&w.rig, name);
    }
    world_send(&w, 2);
    ox_mledger_hold_trim(w.t->ml);
    world_wait(&w, MINUTES(61));
    json_auto_t *raised =
        json_pack("{s:{s:i, s:i}}", "retentionPolicies", "retentionTimeInMinutes", 1440, "retentionSizeInMB", -1);
    scope_set_own(w.t->scope, "persistent://public/default/p", raised);
    assert_true(w.t->awaits_policies);
    ox_mledger_release_trim(w.t->ml);
    world_wait(&w, MINUTES(1));
    assert_string_equal(world_read(&w, "new"), "m0 m1");
    world_fini(&w);
}

static void test_all_partitions_share_one_entry(void **)
{
    struct world w;
    world_init(&w, NULL);
    static const char *const names[] = {"p-partition-0", "p-partition-1"};
    for (size_t i = 0; i < OX_COUNT(names); i++) {
        ox_topic_put(w.t);
        w.t = rig_topic(&w.rig, names[i]);
        world_subscribe(&w, "s", OX_POS_EARLIEST);
        world_send(&w, 1);
    }
    rig_policies(&w.rig, TTL(10));
    world_wait(&w, MINUTES(10));
    assert_int_equal(world_entries(&w), 1);
    assert_int_equal(w.entry.records, 2);
    world_undo(&w);
    assert_string_equal(world_read(&w, "s"), "m1");
    ox_topic_put(w.t);
    w.t = rig_topic(&w.rig, names[0]);
    assert_string_equal(world_read(&w, "s"), "m0");
    world_fini(&w);
}

static void test_without_topic_policies_the_cause_must_be_removed_first(void **)
{
    struct world w;
    prepare(&w, NULL);
    w.rig.config.topic_policies = false;
    world_restart(&w);
    rig_policies(&w.rig, TTL(10));
    world_wait(&w, MINUTES(10));
    assert_int_equal(world_end(&w, false), OX_E_CONFLICT);
    assert_non_null(strstr(w.message, "topicLevelPoliciesEnabled"));
    assert_int_equal(backlog(&w), 0);
    rig_policies(&w.rig, TTL(0));
    world_undo(&w);
    assert_string_equal(world_read(&w, "s"), "m1 m2 m3");
    world_fini(&w);
}

// ---- subscription expiry

static void test_only_a_lowered_expiration_time_is_recorded(void **)
{
    struct world w;
    prepare(&w, EXPIRY(600));
    rig_policies(&w.rig, EXPIRY(1));
    world_wait(&w, MINUTES(20));
    assert_null(ox_subscription_find(w.t, "s"));
    assert_int_equal(world_end(&w, false), OX_E_CONFLICT);
    assert_non_null(strstr(w.message, "Set it back to 10 h"));
    rig_policies(&w.rig, EXPIRY(600));
    world_undo(&w);
    assert_string_equal(world_read(&w, "s"), "m1 m2 m3");
    world_wait(&w, MINUTES(620));
    assert_null(ox_subscription_find(w.t, "s"));
    assert_int_equal(world_entries(&w), 0);
    world_fini(&w);
}

// ---- compaction

static void test_the_first_compaction_waits_for_the_grace_period(void **)
{
    struct world w;
    prepare(&w, NULL);
    rig_policies(&w.rig, THRESHOLD);
    world_wait(&w, MINUTES(25));
    world_restart(&w);
    world_wait(&w, MINUTES(25));
    assert_null(ox_compaction_view(w.t));
    assert_int_equal(ox_deletion_limit(w.t, OX_DELETION_THRESHOLD).reason, OX_KEEP_UNDO);
    assert_int_equal(world_entries(&w), 1);
    assert_string_equal(w.entry.what, "compaction changed from off to on");
    world_wait(&w, MINUTES(20));
    assert_non_null(ox_compaction_view(w.t));
    assert_int_equal(world_entries(&w), 0);
    world_fini(&w);
}

static void test_an_undo_switches_compaction_off(void **)
{
    struct world w;
    prepare(&w, NULL);
    rig_policies(&w.rig, THRESHOLD);
    world_wait(&w, MINUTES(5));
    world_undo(&w);
    world_wait(&w, MINUTES(180));
    assert_null(ox_compaction_view(w.t));
    assert_null(ox_cursor_find(w.t->ml, "__compaction"));
    world_fini(&w);
}

static void test_a_threshold_from_the_beginning_does_not_wait(void **)
{
    struct world w;
    world_init(&w, NULL);
    rig_policies(&w.rig, THRESHOLD);
    world_send(&w, 2);
    world_wait(&w, MINUTES(3));
    assert_non_null(ox_compaction_view(w.t));
    assert_int_equal(world_entries(&w), 0);
    world_fini(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_lowered_retention_is_undone),
        cmocka_unit_test(test_a_default_that_falls_in_a_restart_is_noticed),
        cmocka_unit_test(test_what_the_old_retention_deletes_too_is_not_kept),
        cmocka_unit_test(test_a_lowered_retention_becomes_the_ordinary_one),
        cmocka_unit_test(test_a_lowered_retention_is_recorded_before_an_idle_topic_is_deleted),
        cmocka_unit_test(test_an_idle_topic_goes_for_good_under_its_ordinary_retention),
        cmocka_unit_test(test_switching_the_deletion_of_inactive_topics_on_is_undone),
        cmocka_unit_test(test_nothing_is_deleted_until_it_is_recorded),
        cmocka_unit_test(test_each_limit_on_a_backlog_is_undone),
        cmocka_unit_test(test_a_ttl_that_is_raised_is_compared_with_the_first_value),
        cmocka_unit_test(test_a_ttl_that_falls_again_gets_a_new_grace_period),
        cmocka_unit_test(test_only_a_new_log_adopts_a_ttl_while_it_is_empty),
        cmocka_unit_test(test_ordinary_expiry_keeps_and_writes_nothing),
        cmocka_unit_test(test_a_load_with_the_defaults_writes_the_record_once),
        cmocka_unit_test(test_a_limit_that_was_changed_before_the_first_load_counts_as_lowered),
        cmocka_unit_test(test_a_log_without_stored_limits_adopts_its_policies),
        cmocka_unit_test(test_a_ttl_that_falls_in_the_upgrade_is_undone),
        cmocka_unit_test(test_a_retention_that_falls_in_the_upgrade_is_undone),
        cmocka_unit_test(test_only_the_first_deletion_after_the_upgrade_is_kept),
        cmocka_unit_test(test_a_partition_that_waits_for_a_raised_retention_trims_nothing),
        cmocka_unit_test(test_all_partitions_share_one_entry),
        cmocka_unit_test(test_without_topic_policies_the_cause_must_be_removed_first),
        cmocka_unit_test(test_only_a_lowered_expiration_time_is_recorded),
        cmocka_unit_test(test_the_first_compaction_waits_for_the_grace_period),
        cmocka_unit_test(test_an_undo_switches_compaction_off),
        cmocka_unit_test(test_a_threshold_from_the_beginning_does_not_wait),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
