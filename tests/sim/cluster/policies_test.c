// policies_test.c - a topic's retention is extended while the owner of __change_events fails or hands its bundle over.
#include "broker/policy/topic_events.h"
#include "broker/policy/topic_policies.h"
#include "scenario.h"

#define STEPS_APART 7U
#define MINUTE_MS 60000

struct world {
    struct scenario *s;
    struct ox_topic_name name;
    struct ox_topic *topic; // on the entry broker
    uint32_t events_hash;
    int minutes;
    struct ox_topic_policies_update update;
};

static struct ox_bundle half_of(uint32_t hash)
{
    return hash < 0x80000000 ? (struct ox_bundle){0, 0x80000000} : (struct ox_bundle){0x80000000, UINT32_MAX};
}

static void world_place(struct world *w, uint32_t hash, struct rig_broker *owner)
{
    if (rig_owner(w->s->rig, hash) == owner)
        return;
    rig_transfer(owner, &w->s->request, half_of(hash), owner->id);
    scenario_expect(w->s, OX_OK, NULL);
}

static void world_start(struct world *w)
{
    struct ox_topic_get get = {.create = true};
    *w = (struct world){.s = scenario_new()};
    rig_set(w->s->rig, "defaultNumberOfNamespaceBundles", "2");
    rig_set(w->s->rig, "brokerDeleteInactiveTopicsEnabled", "false");
    rig_start_all(w->s->rig);
    assert_int_equal(topic_events_name(RIG_NS, &w->name), OX_OK);
    w->events_hash = ox_topic_name_hash(&w->name);
    for (char local[] = "a"; ox_bundle_holds(half_of(w->events_hash), ox_topic_name_hash(&w->name)); local[0]++) {
        ox_topic_name_fini(&w->name);
        assert_int_equal(ox_topic_name_parse(&w->name, local), OX_OK);
    }
    world_place(w, ox_topic_name_hash(&w->name), w->s->entry);
    rig_op(w->s->entry, &get.op);
    ox_topic_get(&rig_serving(w->s->entry)->shard, &get, &w->name);
    assert_int_equal(rig_wait(w->s->rig, &get.op), OX_OK);
    w->topic = get.topic;
}

static void world_end(struct world *w)
{
    assert_int_equal(w->topic->state, OX_TOPIC_OPEN);
    ox_topic_put(w->topic);
    ox_topic_name_fini(&w->name);
    scenario_end(w->s);
}

static enum ox_err retention_extend(struct ox_topic_policies_update *u, json_t *policies)
{
    const struct world *w = u->ctx;
    json_object_set_new(policies, "retentionPolicies",
                        json_pack("{s:i, s:i}", "retentionTimeInMinutes", w->minutes, "retentionSizeInMB", -1));
    return OX_OK;
}

// Starts a change on the source and runs it for some steps. True if it has finished.
static bool world_change(struct world *w, unsigned steps)
{
    world_place(w, w->events_hash, w->s->source);
    w->minutes++;
    w->update = (struct ox_topic_policies_update){.change = retention_extend, .ctx = w};
    rig_op(w->s->source, &w->update.op);
    ox_topic_policies_update(&rig_serving(w->s->source)->shard, &w->update, &w->name);
    AWAIT(w->s, steps-- == 0 || !ox_op_pending(&w->update.op));
    if (ox_op_pending(&w->update.op))
        return false;
    assert_int_equal(w->update.op.err, OX_OK);
    assert_int_equal(w->topic->policies.retention_ms, w->minutes * MINUTE_MS);
    return true;
}

// The first change loads the log, so that all steps belong to the second. False if they are enough to finish it.
static bool world_interrupt(struct world *w, unsigned steps)
{
    assert_true(world_change(w, UINT32_MAX));
    return !world_change(w, steps);
}

// What the log says, as a broker sees it that has nothing cached.
static int64_t world_stored_ms(struct world *w)
{
    struct ox_topic_policies_get get = {0};
    struct rig_broker *fresh = rig_owner(w->s->rig, w->events_hash) == w->s->leader ? w->s->destination : w->s->leader;
    rig_op(fresh, &get.op);
    ox_topic_policies_get(&rig_serving(fresh)->shard, &get, &w->name);
    assert_int_equal(rig_wait(w->s->rig, &get.op), OX_OK);
    json_decref(get.own);
    return get.applied.retention_ms;
}

static void test_no_broker_trims_under_a_stale_policy_when_the_writer_dies(void **state)
{
    (void)state;
    struct world w;
    unsigned saved = 0; // times that only the doubt kept the topic from being trimmed too early
    world_start(&w);
    for (unsigned steps = 0; world_interrupt(&w, steps); steps += STEPS_APART) {
        rig_kill(w.s->source);
        rig_run(w.s->rig, RIG_SESSION_NS / 8);
        bool deletes = !scope_in_doubt(w.topic);
        int64_t meanwhile_ms = w.topic->policies.retention_ms;
        scenario_settle(w.s);
        AWAIT(w.s, !scope_in_doubt(w.topic) && !w.s->source->process);
        int64_t stored_ms = world_stored_ms(&w);
        assert_int_equal(w.topic->policies.retention_ms, stored_ms);
        assert_false(deletes && meanwhile_ms != stored_ms);
        saved += meanwhile_ms != stored_ms;
        rig_start_all(w.s->rig);
    }
    assert_true(saved > 0);
    world_end(&w);
}

static void test_a_change_during_a_transfer_applies_everywhere_or_nowhere(void **state)
{
    (void)state;
    struct world w;
    world_start(&w);
    // The log has just moved, so the steps include its load.
    for (unsigned steps = 0; !world_change(&w, steps); steps += STEPS_APART + steps / 8) {
        rig_transfer(w.s->source, &w.s->request, half_of(w.events_hash), steps % 2 ? w.s->entry->id : w.s->destination->id);
        bool changed = rig_wait(w.s->rig, &w.update.op) == OX_OK;
        assert_int_equal(w.topic->policies.retention_ms == (int64_t)w.minutes * MINUTE_MS, changed);
        scenario_expect(w.s, OX_OK, NULL);
        assert_int_equal(world_stored_ms(&w) == (int64_t)w.minutes * MINUTE_MS, changed);
        AWAIT(w.s, !scope_in_doubt(w.topic));
    }
    world_end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_broker_trims_under_a_stale_policy_when_the_writer_dies),
        cmocka_unit_test(test_a_change_during_a_transfer_applies_everywhere_or_nowhere),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
