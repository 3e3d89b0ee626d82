// search_test.c - binary search and arrays of strings.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/sets/search.h"

static void test_lower_bound_finds_every_boundary(void **state)
{
    (void)state;
    for (size_t count = 0; count < 10; count++)
        for (size_t boundary = 0; boundary <= count; boundary++) {
            size_t found = OX_LOWER_BOUND(i, count, i < boundary);
            assert_int_equal(found, boundary);
        }
}

static void test_strings_are_sorted_and_found(void **state)
{
    (void)state;
    const char *names[] = {"b", "a", "B"};
    ox_strings_sort(NULL, 0);
    ox_strings_sort(names, 3);
    assert_int_equal(ox_strings_index(names, 3, "B"), 0);
    assert_int_equal(ox_strings_index(names, 3, "b"), 2);
    assert_true(ox_strings_have(names, 3, "B"));
    assert_false(ox_strings_have(names, 2, "b"));
    assert_false(ox_strings_have(names, 3, NULL));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_lower_bound_finds_every_boundary),
                                       cmocka_unit_test(test_strings_are_sorted_and_found)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
