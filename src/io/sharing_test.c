// sharing_test.c - how clients share the loop: gates, meters, and the memory for outgoing messages.
#include "io/gate.h"
#include "io/meter.h"
#include "io/net/egress.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "io/loop_rig_test.h"
#include "io/pages.h"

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

// ---- the memory for messages on their way to consumers

#define A 1U
#define B 2U

struct world {
    struct test_loop t;
    struct ox_loop_body body;
    struct ox_egress egress; // of 1,200 bytes
    struct ox_reservation r[8];
};

static uint64_t total_memory(struct ox_loop *loop)
{
    (void)loop;
    return 1600 * 8;
}

static void granted(struct ox_reservation *r)
{
    assert_true(r->bytes > 0);
}

static int world_setup(void **state)
{
    static const struct ox_pages_body pages = {.total = total_memory};
    struct world *w = *state = ox_malloc(sizeof *w);
    w->body = test_loop_body;
    w->body.pages = &pages;
    ox_loop_init(&w->t.loop, &w->body, NULL);
    ox_egress_init(&w->egress, &w->t.loop);
    for (size_t i = 0; i < OX_COUNT(w->r); i++)
        w->r[i].granted = granted;
    return 0;
}

static int world_teardown(void **state)
{
    struct world *w = *state;
    for (size_t i = 0; i < OX_COUNT(w->r); i++)
        ox_reservation_release(&w->r[i]);
    ox_egress_fini(&w->egress);
    ox_loop_fini(&w->t.loop);
    ox_free(w);
    return 0;
}

// Takes a reservation that then counts against a store, or waits in its queue. Returns whether it entered.
static bool enter(struct world *w, size_t i, size_t bytes, unsigned store)
{
    assert_true(ox_reservation_take(&w->r[i], &w->egress, bytes, bytes));
    bool entered = ox_reservation_enter(&w->r[i], store);
    if (entered)
        ox_reservation_leave(&w->r[i], store);
    else
        ox_reservation_retry(&w->r[i]);
    return entered;
}

static void test_each_store_leaves_memory_for_the_others(void **state)
{
    struct world *w = *state;
    assert_true(enter(w, 0, 500, A));
    assert_false(enter(w, 1, 200, A));
    assert_false(enter(w, 2, 100, A)); // it would fit, but may not pass
    assert_true(enter(w, 3, 300, B));
    assert_false(enter(w, 4, 100, B));
    assert_true(ox_reservation_take(&w->r[5], &w->egress, 900, 900)); // too large, but the reads may never end
    assert_false(ox_reservation_take(&w->r[6], &w->egress, 1, 1));
    ox_reservation_release(&w->r[5]);
    assert_int_equal(w->egress.waiting, 3);
    ox_reservation_release(&w->r[0]);
    assert_int_equal(w->r[1].bytes + w->r[2].bytes + w->r[4].bytes, 400);
}

static void test_a_reservation_that_hangs_at_one_store_frees_the_other(void **state)
{
    struct world *w = *state;
    assert_true(ox_reservation_take(&w->r[0], &w->egress, 600, 600));
    assert_true(ox_reservation_enter(&w->r[0], A));
    assert_true(ox_reservation_enter(&w->r[0], B));
    assert_false(enter(w, 1, 100, A));
    ox_reservation_leave(&w->r[0], A);
    assert_int_equal(w->r[1].bytes, 100);
    ox_reservation_leave(&w->r[0], B);
}

static void test_only_a_shorter_queue_is_progress(void **state)
{
    struct world *w = *state;
    struct ox_stream stream = {0};
    struct ox_outlet o;
    ox_outlet_init(&o, &w->egress, &stream);
    for (w->t.now_ns = 1; w->t.now_ns < 4; w->t.now_ns++) {
        ox_stream_queued(&stream, OX_OUTLET_BYTES + w->t.now_ns);
        ox_outlet_count(&o, 0);
    }
    assert_int_equal(o.sent_ns, 1);
    (void)ox_stream_drained(&stream, OX_OUTLET_BYTES);
    ox_outlet_count(&o, 0);
    assert_int_equal(o.sent_ns, 4);
    ox_outlet_fini(&o);
}

static void test_new_messages_do_not_hide_progress(void **state)
{
    struct world *w = *state;
    struct ox_stream stream = {0};
    struct ox_outlet o;
    ox_outlet_init(&o, &w->egress, &stream);
    ox_stream_queued(&stream, OX_OUTLET_BYTES + 100);
    ox_outlet_count(&o, 0);
    w->t.now_ns = 1;
    (void)ox_stream_drained(&stream, OX_OUTLET_BYTES);
    ox_outlet_count(&o, 100);
    ox_outlet_fini(&o);
    assert_int_equal(o.sent_ns, 1);
}

struct client {
    struct ox_stream stream;
    size_t kernel_bytes;
    bool aborted;
};

static size_t client_kernel_bytes(struct ox_stream *s)
{
    return CONTAINER_OF(s, struct client, stream)->kernel_bytes;
}

static void client_abort(struct ox_stream *s, enum ox_err err)
{
    CONTAINER_OF(s, struct client, stream)->aborted = err == OX_E_TIMEOUT;
}

static void test_a_client_that_reads_from_the_kernels_buffer_is_not_stalled(void **state)
{
    static const struct ox_stream_body body = {.abort = client_abort, .kernel_bytes = client_kernel_bytes};
    struct world *w = *state;
    struct client c = {.stream.body = &body, .kernel_bytes = 4 << 20};
    struct ox_outlet o;
    ox_outlet_init(&o, &w->egress, &c.stream);
    ox_stream_queued(&c.stream, OX_OUTLET_BYTES + 1);
    ox_outlet_count(&o, 0);
    assert_false(ox_reservation_take(&w->r[0], &w->egress, 1, 1));
    while (!c.aborted && w->t.now_ns < 20 * OX_SEC) {
        c.kernel_bytes -= w->t.now_ns < 10 * OX_SEC ? 100000 : 0;
        w->t.now_ns += OX_SEC;
        w->egress.check.fire(&w->egress.check);
    }
    ox_outlet_fini(&o);
    assert_int_equal(w->t.now_ns / OX_SEC, 13);
}

#define BUDGET_TEST(test) cmocka_unit_test_setup_teardown(test, world_setup, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_workers_take_turns_with_one_budget_for_each_poll),
        cmocka_unit_test(test_each_payer_is_charged_for_its_own_chain),
        cmocka_unit_test(test_a_chain_may_outlive_its_payer_and_the_meter),
        BUDGET_TEST(test_each_store_leaves_memory_for_the_others),
        BUDGET_TEST(test_a_reservation_that_hangs_at_one_store_frees_the_other),
        BUDGET_TEST(test_only_a_shorter_queue_is_progress),
        BUDGET_TEST(test_new_messages_do_not_hide_progress),
        BUDGET_TEST(test_a_client_that_reads_from_the_kernels_buffer_is_not_stalled),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
