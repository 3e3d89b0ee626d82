// topic_policies_test.c - policies in force: namespaces' and topics' own, changed while topics are loaded, and after a crash.
#include "broker/policy/topic_policies.h"

#include "base/limits.h"
#include "base/mem.h"
#include "broker/compaction/compaction.h"
#include "broker/core/policy_scope.h"
#include "broker/deletion/limit.h"
#include "broker/fixture.h"
#include "broker/format/policy_event.h"
#include "wire/message_build.h"

static enum ox_err set_ttl(struct ox_topic_policies_update *u, json_t *policies)
{
    json_object_set_new(policies, "messageTTLInSeconds", json_integer(*(int *)u->ctx));
    return OX_OK;
}

static enum ox_err update(struct rig *r, const char *topic, int *ttl)
{
    struct ox_topic_name name;
    struct ox_topic_policies_update u = {.change = ttl ? set_ttl : NULL, .ctx = ttl};
    assert_int_equal(ox_topic_name_parse(&name, topic), OX_OK);
    rig_op(r, &u.op);
    ox_topic_policies_update(&r->shard, &u, &name);
    ox_topic_name_fini(&name);
    return rig_wait(r, &u.op);
}

// The topic's own TTL, -1 if it has no policies; *ret_applied: what is in force.
static int64_t own_ttl(struct rig *r, const char *topic, int64_t *ret_applied)
{
    struct ox_topic_name name;
    struct ox_topic_policies_get g = {0};
    assert_int_equal(ox_topic_name_parse(&name, topic), OX_OK);
    rig_op(r, &g.op);
    ox_topic_policies_get(&r->shard, &g, &name);
    ox_topic_name_fini(&name);
    assert_int_equal(rig_wait(r, &g.op), OX_OK);
    int64_t ttl = g.own ? json_integer_value(json_object_get(g.own, "messageTTLInSeconds")) : -1;
    if (ret_applied)
        *ret_applied = g.applied.ttl_s;
    json_decref(g.own);
    return ttl;
}

static void test_namespace_policies_reach_loaded_topics(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r);
    struct ox_topic *t = rig_topic(&r, "t");
    assert_int_equal(t->policies.ttl_s, 0);
    rig_policies(&r, "{\"message_ttl_in_seconds\":12,\"max_producers_per_topic\":3}");
    assert_int_equal(t->policies.ttl_s, 12);
    assert_int_equal(t->policies.max_producers, 3);
    ox_topic_put(t);
    rig_fini(&r);
}

static void slow_answers(struct ox_meta_memory_faults *f, bool write, const char *path, struct ox_meta_fault *fault)
{
    (void)f;
    if (!write && strcmp(path, "/admin/policies/public/default") == 0)
        fault->after_ns = OX_SEC;
}

// Two reads of a second each, the namespace and its scope: the node changes while the second answer is on its way.
static void test_namespace_policies_that_change_while_they_are_read_are_followed(void **state)
{
    (void)state;
    static const char path[] = "/admin/policies/public/default", text[] = "{\"message_ttl_in_seconds\":12}";
    struct rig r;
    struct ox_topic_name name;
    struct ox_topic_get get = {.create = true};
    struct ox_meta_put put;
    rig_init(&r);
    void (*choose)(struct ox_meta_memory_faults *, bool, const char *, struct ox_meta_fault *) = r.meta_faults.choose;
    r.meta_faults.choose = slow_answers;
    assert_int_equal(ox_topic_name_parse(&name, "t"), OX_OK);
    rig_op(&r, &get.op);
    ox_topic_get(&r.shard, &get, &name);
    ox_topic_name_fini(&name);
    ox_sim_run_for(r.sim, OX_SEC * 3 / 2);
    r.meta_faults.choose = choose;
    rig_op(&r, &put.op);
    ox_meta_put(r.meta, &put, path, ox_buf_static(text, strlen(text)), OX_META_ANY, 0);
    assert_int_equal(rig_wait(&r, &put.op), OX_OK);
    ox_free(put.path);
    assert_int_equal(rig_wait(&r, &get.op), OX_OK);
    rig_settle(&r);
    assert_int_equal(get.topic->policies.ttl_s, 12);
    ox_topic_put(get.topic);
    rig_fini(&r);
}

static void test_namespace_policies_reach_many_topics_in_portions(void **state)
{
    (void)state;
    struct rig r;
    struct ox_topic *t[300];
    rig_init(&r);
    for (size_t i = 0; i < OX_COUNT(t); i++) {
        OX_CLEANUP(ox_free_ptr)
        char *name = ox_asprintf("t%zu", i);
        t[i] = rig_topic(&r, name);
    }
    json_t *policies = json_loads("{\"message_ttl_in_seconds\":12}", 0, NULL);
    struct policy_scope *scope = scope_find(&r.shard, "public/default");
    size_t changed = 0;
    scope_take(scope, policies, INT64_MAX - 1);
    for (size_t i = 0; i < OX_COUNT(t); i++)
        changed += t[i]->policies.ttl_s == 12;
    assert_int_equal(changed, 128); // one turn
    struct ox_op op;
    rig_op(&r, &op);
    ox_topic_put(t[200]);
    ox_topic_unload(&r.shard, &op, "persistent://public/default/t200");
    assert_int_equal(rig_wait(&r, &op), OX_OK);
    json_decref(policies);
    policies = json_loads("{\"message_ttl_in_seconds\":13}", 0, NULL);
    scope_take(scope, policies, INT64_MAX); // begins anew
    rig_settle(&r);
    for (size_t i = 0; i < OX_COUNT(t); i++) {
        if (i == 200)
            continue;
        assert_int_equal(t[i]->policies.ttl_s, 13);
        ox_topic_put(t[i]);
    }
    json_decref(policies);
    rig_fini(&r);
}

static void test_a_grant_refreshes_no_topic(void **)
{
    struct rig r;
    rig_init(&r);
    struct ox_topic *t = rig_topic(&r, "t");
    t->policies.ttl_s = 1; // a refresh would undo that
    rig_policies(&r, "{\"auth_policies\":{\"namespace_auth\":{\"alice\":[\"consume\"]}}}");
    assert_int_equal(t->policies.ttl_s, 1);
    assert_non_null(json_object_get(json_object_get(json_object_get(t->scope->policies, "auth_policies"), "namespace_auth"), "alice"));
    ox_topic_put(t);
    rig_fini(&r);
}

// ---- topics' own

static void test_topic_policies_are_in_force_at_once_and_after_a_crash(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r);
    int ttl = 5;
    int64_t applied;
    struct ox_topic *t = rig_topic(&r, "t"), *other = rig_topic(&r, "t2");
    assert_int_equal(own_ttl(&r, "t", NULL), -1);
    assert_int_equal(update(&r, "t", &ttl), OX_OK);
    assert_int_equal(t->policies.ttl_s, 5);
    assert_int_equal(other->policies.ttl_s, 0);
    ttl = 6;
    assert_int_equal(update(&r, "t", &ttl), OX_OK);
    assert_int_equal(t->policies.ttl_s, 6);
    ox_topic_put(t);
    ox_topic_put(other);
    rig_crash(&r);
    assert_int_equal(own_ttl(&r, "t", &applied), 6);
    assert_int_equal(applied, 6);
    t = rig_topic(&r, "t");
    assert_int_equal(t->policies.ttl_s, 6);
    assert_int_equal(update(&r, "t", NULL), OX_OK);
    assert_int_equal(t->policies.ttl_s, 0);
    ox_topic_put(t);
    rig_restart(&r);
    assert_int_equal(own_ttl(&r, "t", NULL), -1);
    rig_fini(&r);
}

static void test_topic_policies_are_those_of_all_partitions(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r);
    int ttl = 5;
    struct ox_topic *t = rig_topic(&r, "t-partition-1");
    assert_int_equal(update(&r, "t-partition-3", &ttl), OX_OK);
    assert_int_equal(t->policies.ttl_s, 5);
    assert_int_equal(own_ttl(&r, "t", NULL), 5);
    ox_topic_put(t);
    rig_fini(&r);
}

static void partitions_load(struct rig *r, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *name = ox_asprintf("t-partition-%zu", i);
        ox_topic_put(rig_topic(r, name));
    }
}

static size_t topics_with_ttl(struct rig *r, int64_t ttl_s)
{
    size_t count = 0;
    OX_MAP_EACH_OF(&r->shard.topics, struct ox_topic, by_name, t)
        count += t->policies.ttl_s == ttl_s;
    return count;
}

// Returns how many partitions have followed at once.
static size_t partitions_set(struct rig *r, int ttl_s, const char *cluster)
{
    json_auto_t *policies = json_pack("{s:i, s:[s*]}", "messageTTLInSeconds", ttl_s, "replicationClusters", cluster);
    scope_set_own(scope_find(&r->shard, "public/default"), "persistent://public/default/t", policies);
    return topics_with_ttl(r, ttl_s);
}

static void test_topic_policies_reach_many_partitions_in_portions(void **)
{
    for (size_t count = 300; count <= 900; count *= 3) {
        struct rig r;
        struct ox_op unload;
        rig_init(&r);
        partitions_load(&r, count);
        ox_topic_put(rig_topic(&r, "other"));
        assert_int_equal(partitions_set(&r, 5, NULL), 128);
        rig_op(&r, &unload);
        ox_topic_unload(&r.shard, &unload, "persistent://public/default/t-partition-128"); // the next in turn
        assert_int_equal(partitions_set(&r, 6, NULL), 128);
        struct ox_topic *asked = rig_topic(&r, "t-partition-299");
        assert_int_equal(asked->policies.ttl_s, 6);
        assert_in_range(topics_with_ttl(&r, 6), 128, 129);
        ox_topic_put(asked);
        rig_settle(&r);
        assert_int_equal(topics_with_ttl(&r, 6), count - 1);
        assert_int_equal(partitions_set(&r, 7, "west"), count - 1);
        assert_int_equal(partitions_set(&r, 8, NULL), count - 1);
        rig_fini(&r);
    }
}

static void test_a_partition_that_loads_during_a_change_opens_with_the_new_policies(void **)
{
    struct rig r;
    struct ox_topic_get get = {.create = true, .explicit_create = true};
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name = {};
    rig_init(&r);
    partitions_load(&r, 900);
    assert_int_equal(ox_topic_name_parse(&name, "t-partition-900"), OX_OK);
    rig_op(&r, &get.op);
    ox_topic_get(&r.shard, &get, &name);
    struct ox_topic *t = ox_topic_find(&r.shard, name.full);
    while (!t->loaded_ns)
        assert_true(ox_sim_step(r.sim));
    assert_int_equal(t->state, OX_TOPIC_LOADING);
    assert_int_equal(partitions_set(&r, 5, NULL), 128);
    assert_int_equal(rig_wait(&r, &get.op), OX_OK);
    assert_int_equal(t->policies.ttl_s, 5);
    ox_topic_put(t);
    rig_fini(&r);
}

// A topic's policy overrides Kafka's retention.ms, and a namespace's with the same values does not.
static void test_a_partition_deletes_nothing_while_its_retention_changes_level(void **)
{
    struct rig r;
    rig_init(&r);
    rig_policies(&r, "{\"retention_policies\":{\"retentionTimeInMinutes\":-1,\"retentionSizeInMB\":-1}}");
    partitions_load(&r, 200);
    struct ox_topic *t = rig_topic(&r, "t-partition-199");
    json_auto_t *same =
        json_pack("{s:{s:i, s:i}}", "retentionPolicies", "retentionTimeInMinutes", -1, "retentionSizeInMB", -1);
    scope_set_own(t->scope, "persistent://public/default/t", same);
    assert_int_equal(t->policies.retention_level, OX_LEVEL_NAMESPACE);
    assert_false(ox_deletion_is_free(t, OX_DELETION_AGE));
    rig_settle(&r);
    assert_true(ox_deletion_is_free(t, OX_DELETION_AGE));
    ox_topic_put(t);
    rig_fini(&r);
}

static void test_a_partition_that_waits_for_a_compaction_threshold_trims_nothing(void **)
{
    struct rig r;
    rig_init(&r);
    partitions_load(&r, 200);
    struct ox_topic *t = rig_topic(&r, "t-partition-199");
    json_auto_t *threshold = json_pack("{s:i}", "compactionThreshold", 1000);
    scope_set_own(t->scope, "persistent://public/default/t", threshold);
    assert_int_equal(t->policies.compaction_threshold, 0);
    assert_false(ox_deletion_is_free(t, OX_DELETION_TRIM));
    ox_topic_put(t);
    rig_fini(&r);
}

static void test_those_who_wait_for_the_policies_are_served_in_portions(void **)
{
    for (size_t count = 300; count <= 900; count *= 3) {
        struct rig r;
        rig_init(&r);
        struct scope_get *gets = ox_calloc(count, sizeof *gets);
        for (size_t i = 0; i < count; i++) {
            rig_op(&r, &gets[i].op);
            scope_get(&r.shard, &gets[i], "public/default");
        }
        for (const struct ox_list *waiters = &gets->scope->waiters; waiters->count;) {
            size_t before = waiters->count;
            assert_true(ox_sim_step(r.sim));
            assert_in_range(before - waiters->count, 0, 128);
        }
        for (size_t i = 0; i < count; i++) {
            assert_int_equal(rig_wait(&r, &gets[i].op), OX_OK);
            scope_put(gets[i].scope);
        }
        ox_free(gets);
        rig_fini(&r);
    }
}

static void test_topic_policies_in_one_namespace_do_not_wait_for_or_disturb_each_other(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r);
    enum { N = 20 };
    static struct ox_topic_policies_update u[N];
    int ttl[N];
    struct ox_topic_name name;
    for (int i = 0; i < N; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *text = ox_asprintf("persistent://public/default/t%d", i % 7);
        ttl[i] = 100 + i;
        u[i] = (struct ox_topic_policies_update){.change = set_ttl, .ctx = &ttl[i]};
        assert_int_equal(ox_topic_name_parse(&name, text), OX_OK);
        rig_op(&r, &u[i].op);
        ox_topic_policies_update(&r.shard, &u[i], &name);
        ox_topic_name_fini(&name);
    }
    for (int i = 0; i < N; i++)
        assert_int_equal(rig_wait(&r, &u[i].op), OX_OK);
    assert_int_equal(own_ttl(&r, "t5", NULL), 119);
    assert_int_equal(own_ttl(&r, "t6", NULL), 113);
    rig_fini(&r);
}

static void test_topic_policies_go_with_their_topic(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r);
    int ttl = 5;
    struct ox_topic_name name;
    struct ox_topic_delete d = {0};
    ox_topic_put(rig_topic(&r, "t"));
    assert_int_equal(update(&r, "t", &ttl), OX_OK);
    assert_int_equal(ox_topic_name_parse(&name, "t"), OX_OK);
    rig_op(&r, &d.op);
    ox_topic_delete(&r.shard, &d, &name);
    assert_int_equal(rig_wait(&r, &d.op), OX_OK);
    ox_topic_name_fini(&name);
    assert_int_equal(own_ttl(&r, "t", NULL), -1);
    rig_crash(&r);
    assert_int_equal(own_ttl(&r, "t", NULL), -1);
    rig_fini(&r);
}

static void test_topic_policies_survive_the_unloading_of_their_log(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r);
    int ttl = 5;
    struct ox_op op;
    struct ox_topic *t = rig_topic(&r, "t");
    assert_int_equal(update(&r, "t", &ttl), OX_OK);
    rig_op(&r, &op);
    ox_topic_unload(&r.shard, &op, "persistent://public/default/" POLICY_EVENTS_LOCAL);
    assert_int_equal(rig_wait(&r, &op), OX_OK);
    assert_int_equal(t->policies.ttl_s, 5);
    ttl = 7;
    assert_int_equal(update(&r, "t", &ttl), OX_OK);
    assert_int_equal(t->policies.ttl_s, 7);
    ox_topic_put(t);
    rig_fini(&r);
}

static void test_topic_policies_published_by_a_client_are_followed(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r);
    int ttl = 5;
    struct ox_topic *t = rig_topic(&r, "t"), *events = rig_topic(&r, POLICY_EVENTS_LOCAL);
    assert_int_equal(update(&r, "t2", &ttl), OX_OK);
    json_t *policies = json_pack("{s:i}", "messageTTLInSeconds", 33);
    struct policy_event_from from = {.producer = "p", .cluster = "standalone"};
    struct ox_buf entry;
    assert_int_equal(policy_event_build(&t->name, policies, &from, &entry), OX_OK);
    struct ox_ml_append append = {.messages = 1, .body = entry};
    json_decref(policies);
    rig_op(&r, &append.op);
    ox_mledger_append(events->ml, &append);
    assert_int_equal(rig_wait(&r, &append.op), OX_OK);
    ox_buf_unref(&entry);
    rig_settle(&r);
    assert_int_equal(t->policies.ttl_s, 33);
    ox_topic_put(t);
    ox_topic_put(events);
    rig_fini(&r);
}

static void fail_reads(struct rig *r, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                       struct ox_sim_place_fault *fault)
{
    (void)r;
    (void)ledger;
    (void)entry;
    if (call == OX_SIM_CALL_READ)
        fault->err = OX_E_IO;
}

static void test_topic_policies_that_cannot_be_read_keep_topics_from_loading(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r);
    int ttl = 5;
    assert_int_equal(update(&r, "t", &ttl), OX_OK);
    rig_restart(&r);
    r.on_place = fail_reads;
    assert_int_not_equal(rig_topic_err(&r, "t", true), OX_OK);
    r.on_place = NULL;
    struct ox_topic *t = rig_topic(&r, "t");
    assert_int_equal(t->policies.ttl_s, 5);
    ox_topic_put(t);
    rig_fini(&r);
}

// Whether the topic, which has no subscription and no retention, keeps a closed ledger.
static bool keeps_data(struct rig *r, struct ox_topic *t)
{
    struct ox_ml_append append = {.messages = 1, .body = rig_entry("p", 0, "m", 0)};
    struct ox_buf entry = append.body;
    struct ox_op op;
    rig_op(r, &append.op);
    ox_mledger_append(t->ml, &append);
    assert_int_equal(rig_wait(r, &append.op), OX_OK);
    ox_buf_unref(&entry);
    rig_op(r, &op);
    ox_mledger_roll(t->ml, &op);
    assert_int_equal(rig_wait(r, &op), OX_OK);
    ox_mledger_trim(t->ml);
    rig_settle(r);
    return t->ml->ledgers[0]->where.id <= append.pos.ledger;
}

static void publish_event(struct rig *r, struct ox_buf give_entry)
{
    struct ox_topic *events = rig_topic(r, POLICY_EVENTS_LOCAL);
    struct ox_ml_append append = {.messages = 1, .body = give_entry};
    rig_op(r, &append.op);
    ox_mledger_append(events->ml, &append);
    assert_int_equal(rig_wait(r, &append.op), OX_OK);
    ox_buf_unref(&give_entry);
    ox_topic_put(events);
    rig_settle(r);
}

static void fail_policy_reads(struct ox_meta_memory_faults *f, bool write, const char *path, struct ox_meta_fault *fault)
{
    if (!write && CONTAINER_OF(f, struct rig, meta_faults)->ctx && strstr(path, "/admin/policies/"))
        fault->outcome = OX_META_FAIL_BEFORE;
}

static void put_node(struct rig *r, const char *path, const char *text)
{
    struct ox_meta_put put;
    rig_op(r, &put.op);
    ox_meta_put(r->meta, &put, path, ox_buf_static(text, strlen(text)), OX_META_ANY, 0);
    assert_int_equal(rig_wait(r, &put.op), OX_OK);
    ox_free(put.path);
}

static void test_damaged_namespace_policies_suspend_deletion_until_they_are_repaired(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r);
    struct ox_topic *t = rig_topic(&r, "t");
    put_node(&r, "/admin/policies/public/default", "{");
    assert_true(keeps_data(&r, t));
    put_node(&r, "/admin/policies/public/default/child", ""); // causes a read that finds the node unchanged
    ox_sim_run_for(r.sim, 5 * OX_SEC);
    assert_true(keeps_data(&r, t));
    put_node(&r, "/admin/policies/public/default", "{}");
    assert_false(keeps_data(&r, t));
    ox_topic_put(t);
    rig_fini(&r);
}

static void test_unread_namespace_policies_suspend_deletion_and_are_read_again(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r);
    struct ox_topic *t = rig_topic(&r, "t");
    r.meta_faults.choose = fail_policy_reads;
    r.ctx = &r;
    put_node(&r, "/admin/policies/public/default", "{\"message_ttl_in_seconds\":12}");
    assert_true(keeps_data(&r, t));
    r.ctx = NULL;
    ox_sim_run_for(r.sim, 5 * OX_SEC);
    assert_int_equal(t->policies.ttl_s, 12);
    assert_false(keeps_data(&r, t));
    ox_topic_put(t);
    rig_fini(&r);
}

static void test_unread_events_suspend_deletion_and_are_read_again(void **state)
{
    (void)state;
    struct rig r;
    struct ox_buf entry;
    int ttl = 5;
    rig_init(&r);
    struct ox_topic *t = rig_topic(&r, "t");
    assert_int_equal(update(&r, "t", &ttl), OX_OK);
    assert_int_equal(policy_event_build(&t->name, NULL, &(struct policy_event_from){.producer = "p"}, &entry), OX_OK);
    r.on_place = fail_reads;
    ox_cache_limit(&r.factory.cache, 0);
    publish_event(&r, entry);
    assert_true(keeps_data(&r, t));
    r.on_place = NULL;
    ox_sim_run_for(r.sim, 5 * OX_SEC);
    assert_int_equal(t->policies.ttl_s, 0);
    assert_false(keeps_data(&r, t));
    ox_topic_put(t);
    rig_fini(&r);
}

static void test_undecodable_event_suspends_deletion_for_its_topic(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r);
    struct ox_topic *t = rig_topic(&r, "t"), *other = rig_topic(&r, "other");
    Oxpb__MessageMetadata meta = OXPB__MESSAGE_METADATA__INIT;
    meta.producer_name = meta.partition_key = t->name.full;
    publish_event(&r, ox_entry_build(&meta, "no event", 8));
    assert_true(keeps_data(&r, t));
    assert_false(keeps_data(&r, other));
    assert_int_equal(update(&r, "t", NULL), OX_OK);
    assert_false(keeps_data(&r, t));
    ox_topic_put(t);
    ox_topic_put(other);
    rig_fini(&r);
}

// Only one topic is local, and lookups wait until the test answers them.
struct moving_owners {
    struct ox_owners_ops ops;
    uint32_t local_hash;
    struct ox_list lookups;
};

static struct ox_owner moving_check(const struct ox_owners *o, const char *ns, uint32_t hash)
{
    (void)ns;
    const struct moving_owners *m = o->ctx;
    return (struct ox_owner){.state = hash == m->local_hash ? OX_OWNER_LOCAL : OX_OWNER_MOVING};
}

static void moving_lookup(struct ox_owners *o, struct ox_owner_lookup *lookup, const char *ns, uint32_t hash)
{
    (void)ns;
    (void)hash;
    struct moving_owners *m = o->ctx;
    ox_list_push_back(&m->lookups, &lookup->op.link);
}

static void test_deletion_that_waits_for_the_policy_log_gives_way_to_a_transfer(void **state)
{
    (void)state;
    struct rig r;
    struct ox_op unload;
    struct ox_topic_delete deletion = {0};
    int ttl = 5;
    rig_init(&r);
    struct ox_topic *t = rig_topic(&r, "t");
    assert_int_equal(update(&r, "t", &ttl), OX_OK);
    rig_op(&r, &unload);
    ox_topic_unload(&r.shard, &unload, "persistent://public/default/__change_events");
    assert_int_equal(rig_wait(&r, &unload), OX_OK);

    const struct ox_owners_ops *alone = r.shard.owners.ops;
    struct moving_owners m = {.ops = *alone, .local_hash = t->hash};
    m.ops.check = moving_check;
    m.ops.lookup = moving_lookup;
    ox_list_init(&m.lookups);
    r.shard.owners.ops = &m.ops;
    r.shard.owners.ctx = &m;
    rig_op(&r, &deletion.op);
    ox_topic_delete(&r.shard, &deletion, &t->name);
    rig_settle(&r);
    assert_int_equal(t->state, OX_TOPIC_DELETING);

    m.local_hash = 0;
    ox_shard_notify(&r.shard);
    rig_settle(&r);
    assert_int_equal(t->state, OX_TOPIC_GONE);

    r.shard.owners.ops = alone;
    ox_op_finish_all(&m.lookups, OX_E_TIMEOUT);
    assert_int_equal(rig_wait(&r, &deletion.op), OX_E_TIMEOUT);
    ox_topic_put(t);
    rig_fini(&r);
}

static void test_topic_policies_of_system_topics_are_refused(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r);
    int ttl = 5;
    assert_int_equal(update(&r, "__change_events", &ttl), OX_E_UNSUPPORTED);
    assert_int_equal(update(&r, "t", NULL), OX_OK);
    assert_int_equal(rig_topic_err(&r, "__change_events", false), OX_E_TOPIC_NOT_FOUND); // nothing was there to remove
    assert_int_equal(update(&r, "public/none/t", &ttl), OX_E_NAMESPACE_NOT_FOUND);
    r.shard.config.topic_policies = false;
    assert_int_equal(update(&r, "t", &ttl), OX_E_UNSUPPORTED);
    rig_fini(&r);
}

static struct {
    int64_t ledger, bad;
    unsigned log_reads, failures;
} reads;

// Counts reads of the log.
static void count_reads(struct rig *r, enum ox_sim_place_call call, int64_t ledger, int64_t entry,
                        struct ox_sim_place_fault *fault)
{
    (void)r;
    (void)entry;
    if (call != OX_SIM_CALL_READ)
        return;
    reads.log_reads += ledger == reads.ledger;
    if (ledger == reads.bad) {
        fault->err = OX_E_PLACE_FAILED;
        reads.failures++;
    }
}

static void test_topic_policies_are_compacted_and_then_read_from_what_is_left(void **state)
{
    (void)state;
    struct rig r;
    struct ox_compaction_info info;
    int gone = 3, ttl = 0;
    rig_init(&r);
    assert_int_equal(update(&r, "gone", &gone), OX_OK);
    assert_int_equal(update(&r, "gone", NULL), OX_OK);
    for (ttl = 1; ttl < (int)OX_POLICY_EVENTS_MORE_MAX + 10; ttl++)
        assert_int_equal(update(&r, ttl % 2 ? "odd" : "even", &ttl), OX_OK);
    ox_sim_run_for(r.sim, r.shard.config.compaction_check_ns + OX_SEC);
    struct ox_topic *t = rig_topic(&r, "__change_events");
    ox_compaction_info(t, &info);
    assert_true(info.ledger >= 0);
    assert_int_equal(info.entries, 2);
    reads.ledger = t->ml->ledgers[0]->where.id;
    assert_true(ox_pos_equal(info.horizon, t->ml->last));
    assert_int_equal(t->ml->total_entries, OX_POLICY_EVENTS_MORE_MAX + 11); // the log keeps them all
    ox_topic_put(t);
    assert_int_equal(update(&r, "even", NULL), OX_OK); // behind the horizon
    for (unsigned round = 0; round < 2; round++) {
        reads.log_reads = reads.failures = 0;
        reads.bad = round == 1 ? info.ledger : -1; // where the compacted ledger cannot be read the log is
        r.on_place = NULL;
        r.config.resend_ns = 0; // else the log is looked through for what may be sent again
        rig_crash(&r);
        r.on_place = count_reads;
        assert_int_equal(own_ttl(&r, "odd", NULL), OX_POLICY_EVENTS_MORE_MAX + 9);
        assert_int_equal(own_ttl(&r, "even", NULL), -1);
        assert_int_equal(own_ttl(&r, "gone", NULL), -1);
        assert_int_equal(reads.log_reads > 1, round == 1); // one is what lies behind the horizon
        assert_int_equal(reads.failures > 0, round == 1);
    }
    r.on_place = NULL;
    rig_fini(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_namespace_policies_reach_loaded_topics),
        cmocka_unit_test(test_namespace_policies_reach_many_topics_in_portions),
        cmocka_unit_test(test_topic_policies_are_compacted_and_then_read_from_what_is_left),
        cmocka_unit_test(test_namespace_policies_that_change_while_they_are_read_are_followed),
        cmocka_unit_test(test_topic_policies_are_in_force_at_once_and_after_a_crash),
        cmocka_unit_test(test_a_grant_refreshes_no_topic),
        cmocka_unit_test(test_topic_policies_are_those_of_all_partitions),
        cmocka_unit_test(test_those_who_wait_for_the_policies_are_served_in_portions),
        cmocka_unit_test(test_topic_policies_reach_many_partitions_in_portions),
        cmocka_unit_test(test_a_partition_that_waits_for_a_compaction_threshold_trims_nothing),
        cmocka_unit_test(test_a_partition_that_loads_during_a_change_opens_with_the_new_policies),
        cmocka_unit_test(test_a_partition_deletes_nothing_while_its_retention_changes_level),
        cmocka_unit_test(test_topic_policies_in_one_namespace_do_not_wait_for_or_disturb_each_other),
        cmocka_unit_test(test_topic_policies_go_with_their_topic),
        cmocka_unit_test(test_topic_policies_survive_the_unloading_of_their_log),
        cmocka_unit_test(test_topic_policies_published_by_a_client_are_followed),
        cmocka_unit_test(test_topic_policies_that_cannot_be_read_keep_topics_from_loading),
        cmocka_unit_test(test_damaged_namespace_policies_suspend_deletion_until_they_are_repaired),
        cmocka_unit_test(test_unread_namespace_policies_suspend_deletion_and_are_read_again),
        cmocka_unit_test(test_unread_events_suspend_deletion_and_are_read_again),
        cmocka_unit_test(test_undecodable_event_suspends_deletion_for_its_topic),
        cmocka_unit_test(test_deletion_that_waits_for_the_policy_log_gives_way_to_a_transfer),
        cmocka_unit_test(test_topic_policies_of_system_topics_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
