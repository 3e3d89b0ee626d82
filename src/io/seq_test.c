// seq_test.c - what sequences promise.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "io/fan.h"
#include "io/loop_rig_test.h"
#include "io/seq.h"

struct work {
    struct ox_seq seq;
    struct ox_op wait, answer;
    char trace[16];
    enum ox_err err;
    int done_count;
};

static void work_note(struct work *w, char c)
{
    size_t n = strlen(w->trace);
    w->trace[n] = c;
}

static ox_step work_last(struct ox_seq *s)
{
    struct work *w = CONTAINER_OF(s, struct work, seq);
    work_note(w, 'c');
    return OX_FINISH(s, s->err);
}

static ox_step work_middle(struct ox_seq *s)
{
    struct work *w = CONTAINER_OF(s, struct work, seq);
    work_note(w, 'b');
    ox_seq_bind(s, &w->wait, "middle");
    ox_op_begin(&w->wait);
    return OX_WAIT(s, work_last);
}

static ox_step work_first(struct ox_seq *s)
{
    work_note(CONTAINER_OF(s, struct work, seq), 'a');
    return OX_GOTO(s, work_middle);
}

static void work_done(struct ox_seq *s, enum ox_err err)
{
    struct work *w = CONTAINER_OF(s, struct work, seq);
    w->done_count++;
    w->err = err;
}

static void test_seq_steps_run_in_order_and_see_the_outcome(void **state)
{
    (void)state;
    struct test_loop t;
    test_loop_init(&t);
    struct work w = {0};
    ox_seq_start(&w.seq, &t.loop, "work", work_first, work_done);
    assert_string_equal(w.trace, "");
    ox_loop_turn(&t.loop);
    assert_string_equal(w.trace, "ab");
    assert_string_equal(w.seq.step, "work_last");
    assert_true(w.seq.active);
    ox_op_finish(&w.wait, OX_E_NO_SPACE);
    ox_loop_turn(&t.loop);
    assert_string_equal(w.trace, "abc");
    assert_int_equal(w.done_count, 1);
    assert_int_equal(w.err, OX_E_NO_SPACE);
    assert_false(w.seq.active);
    ox_loop_fini(&t.loop);
}

static void work_cleanup(struct ox_seq *s)
{
    work_note(CONTAINER_OF(s, struct work, seq), s->err == OX_E_NO_SPACE ? 'd' : '?');
}

static void work_answered(struct ox_op *op)
{
    struct work *w = CONTAINER_OF(op, struct work, answer);
    work_note(w, 'e');
    w->err = op->err;
}

static void test_seq_finishes_its_operation_and_cleans_up_first(void **state)
{
    (void)state;
    struct test_loop t;
    test_loop_init(&t);
    for (int cleans = 0; cleans < 2; cleans++) {
        struct work w = {0};
        ox_op_init(&w.answer, &t.loop, work_answered, "answer");
        ox_seq_start_op(&w.seq, &t.loop, &w.answer, "work", work_first, cleans ? work_cleanup : NULL);
        assert_true(ox_op_pending(&w.answer));
        ox_loop_turn(&t.loop);
        ox_op_finish(&w.wait, OX_E_NO_SPACE);
        while (ox_op_pending(&w.answer))
            ox_loop_turn(&t.loop);
        assert_string_equal(w.trace, cleans ? "abcde" : "abce");
        assert_int_equal(w.err, OX_E_NO_SPACE);
    }
    ox_loop_fini(&t.loop);
}

static ox_step work_by_hand(struct ox_seq *s)
{
    return OX_WAIT(s, work_last);
}

static void test_seq_resume_by_hand_goes_through_the_loop(void **state)
{
    (void)state;
    struct test_loop t;
    test_loop_init(&t);
    struct work w = {0};
    ox_seq_start(&w.seq, &t.loop, "work", work_by_hand, work_done);
    ox_loop_turn(&t.loop);
    ox_seq_resume(&w.seq, OX_E_BUSY);
    assert_int_equal(w.done_count, 0);
    ox_loop_turn(&t.loop);
    assert_int_equal(w.err, OX_E_BUSY);
    assert_int_equal(w.done_count, 1);
    ox_loop_fini(&t.loop);
}

static ox_step work_then(struct ox_seq *s)
{
    return OX_THEN(s, work_middle);
}

static void test_seq_then_runs_its_step_only_after_a_success(void **state)
{
    (void)state;
    struct test_loop t;
    test_loop_init(&t);
    for (int fails = 0; fails < 2; fails++) {
        struct work w = {0};
        ox_seq_start(&w.seq, &t.loop, "work", work_then, work_done);
        ox_loop_turn(&t.loop);
        ox_seq_resume(&w.seq, fails ? OX_E_BUSY : OX_OK);
        ox_loop_turn(&t.loop);
        if (!fails)
            ox_op_finish(&w.wait, OX_E_IO); // the OX_WAIT that follows still delivers errors
        ox_loop_turn(&t.loop);
        assert_string_equal(w.trace, fails ? "" : "bc");
        assert_int_equal(w.err, fails ? OX_E_BUSY : OX_E_IO);
        assert_int_equal(w.done_count, 1);
    }
    ox_loop_fini(&t.loop);
}

struct nap {
    struct work w;
    struct test_loop t;
    struct ox_list waiters;
};

static ox_step nap_sleep(struct ox_seq *s)
{
    return OX_SLEEP(s, OX_SEC, work_last);
}

static ox_step nap_park(struct ox_seq *s)
{
    return OX_PARK(s, &CONTAINER_OF(s, struct nap, w.seq)->waiters, OX_SEC, work_last);
}

static void nap_cancel(struct ox_op *op)
{
    ox_op_finish(op, OX_E_CANCELED);
}

static ox_step nap_wait(struct ox_seq *s)
{
    struct ox_op *op = &CONTAINER_OF(s, struct work, seq)->wait;
    ox_seq_bind(s, op, "slow");
    ox_op_begin(op);
    op->cancel = nap_cancel;
    return OX_WAIT_WITHIN(s, op, OX_SEC, work_last);
}

// Runs a step that waits for a second, until just before that second is over.
static void nap_start(struct nap *n, ox_step_fn step)
{
    *n = (struct nap){0};
    test_loop_init(&n->t);
    ox_list_init(&n->waiters);
    ox_seq_wake(&n->w.seq, OX_E_BUSY);
    ox_seq_start(&n->w.seq, &n->t.loop, "nap", step, work_done);
    ox_loop_turn(&n->t.loop);
    n->t.now_ns = OX_SEC - 1;
    ox_loop_turn(&n->t.loop);
    assert_int_equal(n->w.done_count, 0);
}

static void nap_expect(struct nap *n, uint64_t pass_ns, enum ox_err err)
{
    n->t.now_ns += pass_ns;
    ox_loop_turn(&n->t.loop);
    assert_true(ox_loop_turn(&n->t.loop) == UINT64_MAX);
    assert_int_equal(n->w.done_count, 1);
    assert_int_equal(n->w.err, err);
    assert_true(ox_list_empty(&n->waiters));
    ox_loop_fini(&n->t.loop);
}

static void test_seq_sleep_ends_on_time_or_when_woken(void **state)
{
    (void)state;
    struct nap n;
    nap_start(&n, nap_sleep);
    nap_expect(&n, 1, OX_OK);
    nap_start(&n, nap_sleep);
    ox_seq_wake(&n.w.seq, OX_E_CANCELED);
    ox_seq_wake(&n.w.seq, OX_E_BUSY);
    nap_expect(&n, 1, OX_E_CANCELED);
}

static void test_seq_park_leaves_the_list_however_it_ends(void **state)
{
    (void)state;
    struct nap n;
    nap_start(&n, nap_park);
    nap_expect(&n, 1, OX_E_TIMEOUT);
    nap_start(&n, nap_park);
    ox_op_finish_all(&n.waiters, OX_OK);
    nap_expect(&n, 0, OX_OK);
    nap_start(&n, nap_park);
    ox_seq_wake(&n.w.seq, OX_E_SHUTDOWN);
    nap_expect(&n, 0, OX_E_SHUTDOWN);
}

static void test_seq_deadline_cancels_only_a_late_operation(void **state)
{
    (void)state;
    struct nap n;
    nap_start(&n, nap_wait);
    nap_expect(&n, 1, OX_E_TIMEOUT);
    nap_start(&n, nap_wait);
    ox_op_cancel(&n.w.wait);
    nap_expect(&n, 1, OX_E_CANCELED);
}

struct fan {
    struct work w;
    struct ox_op ops[3];
    size_t count;
};

static ox_step fan_out(struct ox_seq *s)
{
    struct fan *f = CONTAINER_OF(s, struct fan, w.seq);
    for (size_t i = 0; i < f->count; i++) {
        ox_seq_fork(s, &f->ops[i], "part");
        ox_op_begin(&f->ops[i]);
    }
    return OX_JOIN(s, ox_seq_end);
}

static void test_seq_join_waits_for_all_and_keeps_the_first_error(void **state)
{
    (void)state;
    const enum ox_err outcomes[] = {OX_OK, OX_E_BUSY, OX_E_IO};
    struct test_loop t;
    test_loop_init(&t);
    for (size_t count = 0; count <= OX_COUNT(outcomes); count++) {
        struct fan f = {.count = count};
        ox_seq_start(&f.w.seq, &t.loop, "fan", fan_out, work_done);
        ox_loop_turn(&t.loop);
        for (size_t i = 0; i < count; i++) {
            assert_int_equal(f.w.done_count, 0);
            ox_op_finish(&f.ops[i], outcomes[i]);
            ox_loop_turn(&t.loop);
        }
        assert_int_equal(f.w.done_count, 1);
        assert_int_equal(f.w.err, count < 2 ? OX_OK : OX_E_BUSY);
    }
    ox_loop_fini(&t.loop);
}

struct items {
    struct ox_fan fan;
    size_t started, endings;
};

static void items_ended(struct ox_op *op)
{
    CONTAINER_OF(op, struct items, fan.op)->endings++;
}

// Only the first three items need an operation.
static void item_start(struct ox_fan *fan, size_t item)
{
    assert_int_equal(item, CONTAINER_OF(fan, struct items, fan)->started++);
    if (item >= 3)
        ox_fan_done(fan, OX_OK);
}

static void test_fan_keeps_its_width_and_the_first_error(void **state)
{
    (void)state;
    struct test_loop t;
    test_loop_init(&t);
    for (enum ox_fan_rule rule = OX_FAN_STOP; rule <= OX_FAN_GO_ON; rule++) {
        struct items all = {0};
        ox_op_init(&all.fan.op, &t.loop, items_ended, "items");
        ox_fan_start(&all.fan, 1000000, 2, rule, item_start);
        assert_int_equal(all.started, 2);
        ox_fan_done(&all.fan, OX_E_BUSY);
        ox_loop_turn(&t.loop);
        assert_int_equal(all.endings, 0);
        ox_fan_done(&all.fan, OX_E_IO);
        if (rule == OX_FAN_GO_ON)
            ox_fan_done(&all.fan, OX_OK);
        ox_loop_turn(&t.loop);
        assert_int_equal(all.started, rule == OX_FAN_STOP ? 2 : 1000000);
        assert_int_equal(all.endings, 1);
        assert_int_equal(all.fan.op.err, OX_E_BUSY);
    }
    ox_loop_fini(&t.loop);
}

static void test_backoff_doubles_up_to_its_limit(void **state)
{
    (void)state;
    struct test_loop t;
    test_loop_init(&t);
    struct ox_backoff b = {0};
    for (unsigned i = 0; i < 100; i++)
        assert_int_equal(ox_backoff_next(&b, &t.loop, 10, 50), i < 3 ? 10u << i : 50);
    ox_loop_fini(&t.loop);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_seq_steps_run_in_order_and_see_the_outcome),
        cmocka_unit_test(test_seq_finishes_its_operation_and_cleans_up_first),
        cmocka_unit_test(test_seq_resume_by_hand_goes_through_the_loop),
        cmocka_unit_test(test_seq_then_runs_its_step_only_after_a_success),
        cmocka_unit_test(test_seq_sleep_ends_on_time_or_when_woken),
        cmocka_unit_test(test_seq_park_leaves_the_list_however_it_ends),
        cmocka_unit_test(test_seq_deadline_cancels_only_a_late_operation),
        cmocka_unit_test(test_seq_join_waits_for_all_and_keeps_the_first_error),
        cmocka_unit_test(test_fan_keeps_its_width_and_the_first_error),
        cmocka_unit_test(test_backoff_doubles_up_to_its_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
