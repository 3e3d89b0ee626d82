// anchor_test.c - the stored form of anchors.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "mledger/anchor.h"

static void test_a_record_takes_only_newer_anchors(void **state)
{
    (void)state;
    static const struct ox_anchor found[] = {{0, 0}, {7, 50}, {7, 50}, {9, 80}, {7, 50}};
    struct ox_record *r = ox_record_new();
    for (size_t i = 0; i < OX_COUNT(found); i++)
        ox_record_add_anchor(r, found[i]);
    assert_string_equal(ox_record_find_property(r, "oxbow.anchors"), "7:50,9:80");
    ox_record_free(r);
}

static void test_later_and_malformed_anchors_are_skipped(void **state)
{
    (void)state;
    static const char list[] = ",7:50,x,8,8:,8:-1,-1:3,8:1:2,8:9223372036854775807,9:80,";
    assert_int_equal(ox_anchor_find(NULL, 9).ledger, 0);
    assert_int_equal(ox_anchor_find(list, 6).ledger, 0);
    assert_int_equal(ox_anchor_find(list, 8).offset, 50);
    assert_int_equal(ox_anchor_find(list, 9).offset, 80);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_record_takes_only_newer_anchors),
        cmocka_unit_test(test_later_and_malformed_anchors_are_skipped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
