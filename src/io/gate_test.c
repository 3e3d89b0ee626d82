// gate_test.c - how much passes a gate in one loop iteration, and in which order.
#include "io/gate.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "io/loop_rig_test.h"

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

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_workers_take_turns_with_one_budget_for_each_poll)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
