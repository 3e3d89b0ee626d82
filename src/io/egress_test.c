// egress_test.c - the shares of stores, the order of the queues, and what counts as a client's progress.
#include "io/egress.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "io/loop_rig_test.h"
#include "io/pages.h"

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
        BUDGET_TEST(test_each_store_leaves_memory_for_the_others),
        BUDGET_TEST(test_a_reservation_that_hangs_at_one_store_frees_the_other),
        BUDGET_TEST(test_only_a_shorter_queue_is_progress),
        BUDGET_TEST(test_new_messages_do_not_hide_progress),
        BUDGET_TEST(test_a_client_that_reads_from_the_kernels_buffer_is_not_stalled),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
