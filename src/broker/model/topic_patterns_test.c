// topic_patterns_test.c - which lists are accepted, and what they cover.
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/mem.h"
#include "broker/model/topic_patterns.h"

static bool matches(const char *list, const char *topic)
{
    OX_CLEANUP(ox_topic_name_fini)
    struct ox_topic_name name = {0};
    assert_int_equal(ox_topic_name_parse(&name, topic), OX_OK);
    assert_true(ox_topic_patterns_valid(list));
    return ox_topic_patterns_match(list, &name);
}

static void test_a_pattern_covers_partitions_in_its_namespace(void **state)
{
    (void)state;
    assert_true(matches("a, logs", "logs-partition-3"));
    assert_true(matches("logs.*,", "persistent://public/default/logs.web"));
    assert_true(matches("t/n/*", "t/n/clicks"));
    assert_false(matches("logs", "logs2"));
    assert_false(matches("*", "t/n/clicks"));
    assert_false(matches("*", "__consumer_offsets-partition-0"));
    assert_false(matches(NULL, "logs"));
}

static void test_patterns_that_would_match_nothing_are_refused(void **state)
{
    (void)state;
    static const char *const lists[] = {"a,t/n", "*/n/a", "logs\\..*",     ".*",
                                        "a|b",   "a;b",   "a-partition-0", "__change_events"};
    for (size_t i = 0; i < OX_COUNT(lists); i++)
        assert_false(ox_topic_patterns_valid(lists[i]));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_pattern_covers_partitions_in_its_namespace),
        cmocka_unit_test(test_patterns_that_would_match_nothing_are_refused),
    };
    return cmocka_run_group_tests_name("broker.topic_patterns", tests, NULL, NULL);
}
