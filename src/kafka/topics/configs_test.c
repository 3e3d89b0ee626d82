// configs_test.c - which values without effect are refused.
#include "kafka/topics/configs.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"

static bool is_accepted(const struct ox_kv *before, const char *name, const char *value)
{
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv configs = {0};
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    ox_kv_copy(&configs, before);
    assert_true(ox_kafka_configs_edit(&configs, OX_KAFKA_EDIT_SET, name, value, &why));
    bool accepted = ox_kafka_configs_check(&configs, before, true, &why);
    assert_true(accepted || strstr(why.data, "is not supported"));
    return accepted;
}

static void test_a_record_limit_is_refused_unless_it_holds_or_is_stored(void **state)
{
    (void)state;
    static const char limit[] = "max.decompressed.message.bytes";
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv stored = {0};
    assert_false(is_accepted(&stored, limit, "33554431"));
    assert_true(is_accepted(&stored, limit, "33554432"));
    ox_kv_set(&stored, limit, "1000");
    assert_true(is_accepted(&stored, limit, "1000"));
    assert_true(is_accepted(&stored, "retention.ms", "1"));
    assert_false(is_accepted(&stored, limit, "999"));
}

static void test_a_pause_of_tiering_is_refused_on_a_tiered_topic(void **state)
{
    (void)state;
    static const char paused[] = "remote.log.copy.disable", tiered[] = "remote.storage.enable";
    OX_CLEANUP(ox_kv_fini)
    struct ox_kv stored = {0};
    assert_true(is_accepted(&stored, paused, "true"));
    ox_kv_set(&stored, paused, "true");
    assert_false(is_accepted(&stored, tiered, "true"));
    ox_kv_set(&stored, tiered, "true");
    assert_true(is_accepted(&stored, paused, "true"));
    ox_kv_set(&stored, paused, "false");
    assert_false(is_accepted(&stored, paused, "true"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_record_limit_is_refused_unless_it_holds_or_is_stored),
        cmocka_unit_test(test_a_pause_of_tiering_is_refused_on_a_tiered_topic),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
