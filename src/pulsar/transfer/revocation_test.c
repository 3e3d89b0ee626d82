// revocation_test.c - a revoked permission takes effect during a transfer, and after an outage of the metadata store.
#include <string.h>

#include "auth/service.h"
#include "pulsar/fixture.h"
#include "pulsar/transfer/transfer.h"

#define TYPE(name) OXPB__BASE_COMMAND__TYPE__##name
#define TOPIC "persistent://public/default/t"

struct world {
    struct door door;
    struct ox_meta *meta; // from which the permissions are read
    struct peer producer;
};

static void world_store(struct world *w, const char *policies)
{
    struct rig *r = &w->door.rig;
    struct ox_meta_put put = {0};
    rig_op(r, &put.op);
    ox_meta_put(r->shard.meta, &put, "/admin/policies/public/default", ox_buf_static(policies, strlen(policies)),
                OX_META_ANY, 0);
    assert_int_equal(rig_wait(r, &put.op), OX_OK);
    ox_free(put.path);
}

static int setup(void **state)
{
    struct world *w = *state = ox_malloc(sizeof *w);
    struct rig *r = &w->door.rig;
    struct ox_op op = {0};
    door_init(&w->door);
    ox_pulsar_transfers_enable(&w->door.pulsar);
    world_store(w, "{\"auth_policies\":{\"namespace_auth\":{\"guest\":[\"produce\"]}}}");
    w->meta = ox_meta_memory_new(r->shard.loop, r->tree, NULL);
    r->shard.auth =
        ox_auth_new(r->shard.loop, &(struct ox_auth_config){.anonymous_role = ox_strdup("guest"), .authorize = true});
    ox_auth_listen(r->shard.auth, &w->door.pulsar.permissions);
    rig_op(r, &op);
    ox_auth_start(r->shard.auth, w->meta, &op);
    assert_int_equal(rig_wait(r, &op), OX_OK);
    peer_connect(&w->door, &w->producer);
    peer_open_producer(&w->producer, 1, TOPIC);
    return 0;
}

static int teardown(void **state)
{
    struct world *w = *state;
    struct rig *r = &w->door.rig;
    struct ox_op op = {0};
    peer_fini(&w->producer);
    ox_auth_unlisten(r->shard.auth, &w->door.pulsar.permissions);
    rig_op(r, &op);
    ox_auth_close(r->shard.auth, &op);
    r->shard.auth = NULL;
    assert_int_equal(rig_wait(r, &op), OX_OK);
    ox_meta_close(w->meta, &op);
    assert_int_equal(rig_wait(r, &op), OX_OK);
    door_fini(&w->door);
    ox_free(w);
    return 0;
}

static void test_a_parked_producer_is_cut_off(void **state)
{
    struct world *w = *state;
    struct rig *r = &w->door.rig;
    struct ox_handover h = {.shard = &r->shard, .ns = "public/default", .bundle = OX_BUNDLE_ALL};
    rig_op(r, &h.op);
    ox_pulsar_handover.release(&h);
    assert_int_equal(rig_wait(r, &h.op), OX_OK);
    ox_auth_changed(r->shard.auth);
    peer_expect_nothing(&w->producer);
    assert_non_null(w->producer.stream);
    world_store(w, "{}");
    peer_expect_end(&w->producer);
    ox_pulsar_handover.resume(&h);
    assert_int_equal(rig_wait(r, &h.op), OX_OK);
}

static void test_the_last_known_permissions_apply_until_the_store_is_back(void **state)
{
    struct world *w = *state;
    ox_meta_memory_disconnect(w->meta);
    world_store(w, "{}");
    for (int second = 0; second < 15; second++)
        peer_expect_nothing(&w->producer);
    ox_meta_memory_reconnect(w->meta);
    peer_next(&w->producer, TYPE(CLOSE_PRODUCER));
}

static void test_damaged_policies_grant_nothing(void **state)
{
    struct world *w = *state;
    world_store(w, "{\"auth_policies\":");
    peer_next(&w->producer, TYPE(CLOSE_PRODUCER));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_parked_producer_is_cut_off, setup, teardown),
        cmocka_unit_test_setup_teardown(test_the_last_known_permissions_apply_until_the_store_is_back, setup, teardown),
        cmocka_unit_test_setup_teardown(test_damaged_policies_grant_nothing, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
