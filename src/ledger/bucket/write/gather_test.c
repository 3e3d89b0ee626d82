// gather_test.c - the rows of a model journal, with clients that wait for their answers and with clients that do not.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include "ledger/bucket/write/gather.h"

#include <cmocka.h>

#define ROWS 4000U
#define COMMIT_TICKS 30U
#define IN_FLIGHT_MAX 64U

struct client {
    unsigned window;      // 0: it sends without regard to answers
    unsigned delay, pace; // in ticks: from an answer to the next append, and between two appends
    uint64_t bytes;       // of an append; 0: 16,000
};

struct outcome {
    unsigned appends, delayed_rows;
};

static struct outcome run(struct client c)
{
    struct bp_gather g = {0};
    struct outcome o = {0};
    uint64_t free_at[IN_FLIGHT_MAX] = {0}, next_send = 0, commit_at = 0;
    unsigned sent = 0, in_row = 0;
    bool is_delayed = false;
    for (uint64_t now = 0, rows = 0; rows < ROWS; now++) {
        if (in_row > 0 && now == commit_at) {
            bp_gather_answered(&g, in_row, COMMIT_TICKS, now);
            for (rows++; in_row > 0; in_row--)
                free_at[(o.appends++ + c.window) % IN_FLIGHT_MAX] = now + c.delay;
        }
        if (now >= next_send && (!c.window || (sent < o.appends + c.window && now >= free_at[sent % IN_FLIGHT_MAX]))) {
            sent++;
            next_send = now + c.pace;
            bp_gather_arrived(&g);
        }
        if (in_row > 0 || sent == o.appends)
            continue;
        bool was_delayed = is_delayed;
        is_delayed = bp_gather_wait_ns(&g, (sent - o.appends) * (c.bytes ? c.bytes : 16000), now) > 0;
        o.delayed_rows += is_delayed && !was_delayed;
        in_row = is_delayed ? 0 : sent - o.appends;
        commit_at = now + COMMIT_TICKS;
    }
    return o;
}

static void test_a_whole_window_shares_one_row(void **state)
{
    (void)state;
    assert_int_equal(run((struct client){.window = 5, .delay = 3, .pace = 1}).appends, 1 + 5 * (ROWS - 1));
}

static void test_single_small_and_large_appends_never_wait(void **state)
{
    (void)state;
    assert_int_equal(run((struct client){.window = 1, .delay = 3}).delayed_rows, 0);
    assert_int_equal(run((struct client){.pace = 4, .bytes = 1000}).delayed_rows, 0);
    assert_int_equal(run((struct client){.pace = 40}).delayed_rows, 0);
    assert_int_equal(run((struct client){.window = 5, .delay = 3, .pace = 1, .bytes = 1 << 20}).delayed_rows, 0);
}

static void test_waits_that_are_in_vain_become_rare(void **state)
{
    (void)state;
    assert_in_range(run((struct client){.pace = 4}).delayed_rows, 1, ROWS / 100);
    assert_in_range(run((struct client){.window = 5, .delay = 26, .pace = 1}).delayed_rows, 1, ROWS / 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_whole_window_shares_one_row),
        cmocka_unit_test(test_single_small_and_large_appends_never_wait),
        cmocka_unit_test(test_waits_that_are_in_vain_become_rare),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
