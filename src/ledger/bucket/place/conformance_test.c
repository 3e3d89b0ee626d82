// conformance_test.c - the suite for places on a simulated bucket, from journal objects and while they are repacked.
#include "ledger/conformance.h"

#include "ledger/bucket/rig.h"

static enum ox_err conformance_wait(struct ox_conformance *c, struct ox_op *op)
{
    return ox_sim_wait(((struct rig *)c->ctx)->sim, op);
}

static enum ox_err conformance_wait_leading(struct ox_conformance *c, struct ox_op *op)
{
    ox_place_upkeep(c->place);
    return conformance_wait(c, op);
}

static void conformance_reopen(struct ox_conformance *c)
{
    rig_disconnect(c->ctx, 0);
    c->place = rig_place(c->ctx, 0);
}

static void conformance_run(void **state)
{
    const struct ox_conformance_test *test = *state;
    struct rig rig;
    rig_init(&rig, 1);
    test->run(&(struct ox_conformance){rig_place(&rig, 0), conformance_wait, conformance_reopen, &rig, .brief = false});
    rig_fini(&rig);

    // The second run's ids cross from one parent node to the next.
    rig_init(&rig, 2);
    rig.params.config.window_ns = 1;
    rig.params.config.object_bytes = 200;
    rig.params.config.chunk_bytes = 500;
    rig.params.config.block_bytes = 100;
    test->run(&(struct ox_conformance){rig_place(&rig, 0), conformance_wait_leading, conformance_reopen, &rig,
                                       .id_base = 9950, .brief = true});
    rig_fini(&rig);

    rig_init(&rig, 3);
    rig_use_rows(&rig);
    test->run(&(struct ox_conformance){rig_place(&rig, 0), conformance_wait, conformance_reopen, &rig, .brief = false});
    rig_fini(&rig);
}

int main(void)
{
    struct CMUnitTest tests[32] = {{0}};
    size_t n = 0;
    for (const struct ox_conformance_test *t = ox_conformance_tests; t->name; t++)
        tests[n++] = (struct CMUnitTest){.name = t->name, .test_func = conformance_run, .initial_state = (void *)t};
    return _cmocka_run_group_tests("test_scenario_01_conformance", tests, n, NULL, NULL);
}
