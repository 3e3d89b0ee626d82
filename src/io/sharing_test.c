// sharing_test.c - how much passes a gate in one loop iteration, and whom a meter charges for interleaved work.
#include "io/gate.h"
#include "io/meter.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "io/loop_rig_test.h"

// ---- gates

struct worker {
    struct ox_ticket ticket;
    struct ox_gate *gate;
    int left;
};

static void worker_run(struct ox_ticket *ticket)
{
    struct worker *w = CONTAINER_OF(ticket, struct worker, ticket);
    for (; w->left && ox_gate_enter(w->gate, ticket); w->left--)
        ox_gate_spend(w->gate, 10);
}

// Keeps the iteration going for all its passes, while the clock runs.
struct bustle {
    struct test_loop t;
    struct ox_turn_hook hook;
};

static void bustle_run(struct ox_turn_hook *hook)
{
    struct bustle *b = CONTAINER_OF(hook, struct bustle, hook);
    b->t.now_ns += OX_MS;
    ox_turn_end(&b->t.loop, hook);
}

static void test_workers_take_turns_with_one_budget_for_each_poll(void **state)
{
    (void)state;
    static const int left[][2] = {{7, 2}, {4, 2}, {3, 0}, {0, 0}};
    struct bustle b = {.hook.run = bustle_run};
    struct ox_gate gate;
    struct worker workers[] = {{.left = 10}, {.left = 2}, {.left = 1}};
    test_loop_init(&b.t);
    ox_gate_init(&gate, &b.t.loop, 30);
    for (struct worker *w = workers; w < workers + OX_COUNT(workers); w++) {
        w->ticket.admitted = worker_run;
        w->gate = &gate;
        worker_run(&w->ticket);
    }
    ox_ticket_cancel(&workers[2].ticket);
    bustle_run(&b.hook);
    for (size_t turn = 0; turn < OX_COUNT(left); turn++) {
        ox_loop_turn(&b.t.loop);
        assert_int_equal(workers[0].left, left[turn][0]);
        assert_int_equal(workers[1].left, left[turn][1]);
    }
    assert_int_equal(workers[2].left, 1);
    ox_gate_fini(&gate);
    ox_loop_fini(&b.t.loop);
}

// ---- meters

struct chain {
    struct ox_op op;
    struct ox_meter *meter;
    struct ox_payer *payer;
    uint64_t step_ns;
    int steps;
    struct chain *wakes; // in its first step
};

static void chain_step(struct ox_op *op);

static void chain_start(struct chain *c, struct ox_loop *loop)
{
    struct ox_payer *previous = ox_meter_switch(c->meter, c->payer);
    ox_op_init(&c->op, loop, chain_step, "chain");
    ox_op_complete(&c->op, OX_OK);
    ox_meter_switch(c->meter, previous);
}

static void chain_step(struct ox_op *op)
{
    struct chain *c = CONTAINER_OF(op, struct chain, op);
    if (c->wakes)
        chain_start(c->wakes, op->loop);
    c->wakes = NULL;
    CONTAINER_OF(op->loop, struct test_loop, loop)->now_ns += c->step_ns;
    if (--c->steps > 0)
        ox_op_complete(op, OX_OK);
}

static void test_each_payer_is_charged_for_its_own_chain(void **state)
{
    (void)state;
    struct test_loop t;
    test_loop_init(&t);
    struct ox_meter *meter = ox_meter_new(&t.loop);
    struct chain consumer = {.meter = meter, .payer = ox_payer_new(), .step_ns = 1, .steps = 7};
    struct chain producer = {.meter = meter, .payer = ox_payer_new(), .step_ns = 10, .steps = 3, .wakes = &consumer};
    struct chain background = {.meter = meter, .step_ns = 100, .steps = 5};
    chain_start(&producer, &t.loop);
    chain_start(&background, &t.loop);
    ox_loop_turn(&t.loop);
    t.now_ns += OX_SEC;
    assert_int_equal(ox_meter_read_ns(meter, producer.payer), 30);
    assert_int_equal(ox_meter_read_ns(meter, consumer.payer), 7);
    ox_payer_unref(producer.payer);
    ox_payer_unref(consumer.payer);
    ox_meter_free(meter);
    ox_loop_fini(&t.loop);
}

static void test_a_chain_may_outlive_its_payer_and_the_meter(void **state)
{
    (void)state;
    struct test_loop t;
    test_loop_init(&t);
    struct chain chain = {.meter = ox_meter_new(&t.loop), .payer = ox_payer_new(), .steps = 3};
    chain_start(&chain, &t.loop);
    ox_payer_unref(chain.payer);
    ox_meter_free(chain.meter);
    assert_int_equal(ox_loop_turn(&t.loop), UINT64_MAX);
    assert_int_equal(chain.steps, 0);
    ox_loop_fini(&t.loop);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_workers_take_turns_with_one_budget_for_each_poll),
        cmocka_unit_test(test_each_payer_is_charged_for_its_own_chain),
        cmocka_unit_test(test_a_chain_may_outlive_its_payer_and_the_meter),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
