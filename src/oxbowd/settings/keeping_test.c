// keeping_test.c - which of two brokers' defaults applies.
#include "oxbowd/settings/keeping.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/encoding/json.h"
#include "base/mem.h"

#define EVICTS "consumer_backlog_eviction"

static const struct {
    const char *name, *less, *more;
} cases[] = {
    {"kafkaLogRetentionMs", "0", "5"},
    {"kafkaLogRetentionMs", "9223372036854775807", "-1"},
    {"kafkaLogRetentionBytes", "1000000000", "-1"},
    {"kafkaLogCleanupPolicy", "delete,compact", "compact"},
    {"kafkaLogCleanupPolicy", "compact,delete", "delete"},
    {"kafkaOffsetsRetentionMinutes", "1", "2"},
    {"kafkaTransactionalIdExpirationMs", "1", "2"},
    {"defaultRetentionTimeInMinutes", "0", "60"},
    {"defaultRetentionSizeInMB", "10", "-1"},
    {"ttlDurationDefaultInSeconds", "60", "0"},
    {"ttlDurationDefaultInSeconds", "60", "61"},
    {"subscriptionExpirationTimeMinutes", "60", "0"},
    {"topicCompactionRetainNullKey", "false", "true"},
    {"brokerDeleteInactiveTopicsEnabled", "true", "false"},
    {"brokerDeleteInactiveTopicsMode", "delete_when_subscriptions_caught_up", "delete_when_no_subscriptions"},
    {"brokerDeleteInactiveTopicsMaxInactiveDurationSeconds", "0", "61"}, // 0 stands for the frequency, which is 60
    {"brokerDeleteInactivePartitionedTopicMetadataEnabled", "true", "false"},
    {"backlogQuotaCheckEnabled", "true", "false"},
    {"backlogQuotaDefaultRetentionPolicy", EVICTS, "producer_exception"},
    {"backlogQuotaDefaultLimitBytes", "0", "-1"},
    {"backlogQuotaDefaultLimitSecond", "5", "-1"},
};

static void set(struct ox_config *c, const char *name, const char *value)
{
    assert_int_equal(ox_config_set(c, name, value, NULL), OX_OK);
}

// The other broker's values take the way through their stored form.
static void expect(const char *policy, const char *name, const char *own_value, const char *other_value, const char *applies)
{
    struct ox_config own, other;
    ox_config_init(&own);
    ox_config_init(&other);
    set(&own, "backlogQuotaDefaultRetentionPolicy", policy);
    set(&other, "backlogQuotaDefaultRetentionPolicy", policy);
    set(&own, name, own_value);
    set(&other, name, other_value);
    struct keeping most = keeping_of(&own), theirs = keeping_of(&other), decoded;
    json_auto_t *stored = keeping_encode(&theirs);
    assert_true(keeping_decode(stored, &decoded));
    keeping_merge(&most, &decoded);
    struct ox_config applied = keeping_apply(&most, &own);
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    ox_config_text(&applied, ox_config_find(name), &text);
    if (strcmp(ox_str_get(&text), applies) != 0)
        fail_msg("%s: of %s and %s, %s applies", name, own_value, other_value, ox_str_get(&text));
    ox_config_fini(&own);
    ox_config_fini(&other);
}

static void test_the_value_that_keeps_more_applies_on_both_brokers(void **state)
{
    (void)state;
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        expect(EVICTS, cases[i].name, cases[i].less, cases[i].more, cases[i].more);
        expect(EVICTS, cases[i].name, cases[i].more, cases[i].less, cases[i].more);
    }
    expect(EVICTS, "kafkaLogCleanupPolicy", "delete", "compact", "");
}

static void test_a_quota_that_holds_producers_is_not_lifted(void **state)
{
    (void)state;
    expect("producer_request_hold", "backlogQuotaDefaultLimitBytes", "5", "-1", "5");
}

static void test_values_that_cannot_be_read_are_unknown(void **state)
{
    (void)state;
    static const char *const texts[] = {"[]", "{\"kafkaLogRetentionMs\":5}", "{\"kafkaLogRetentionMs\":\"-2\"}",
                                        "{\"brokerDeleteInactiveTopicsMode\":\"later\"}"};
    for (size_t i = 0; i < OX_COUNT(texts); i++) {
        json_auto_t *settings = json_loads(texts[i], 0, NULL);
        assert_false(keeping_decode(settings, &(struct keeping){0}));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_value_that_keeps_more_applies_on_both_brokers),
        cmocka_unit_test(test_a_quota_that_holds_producers_is_not_lifted),
        cmocka_unit_test(test_values_that_cannot_be_read_are_unknown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
