// link_report_test.c - the verdict on link reports, and the marks of a registration.
#include "move/ownership/records/link_report.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "base/version.h"
#include "move/ownership/records/registration.h"

#define BROKERS_MAX 5U

// `states` has a character for each of the brokers a, b, ...: 's' lacks the storage, 'd' drains, 'n' has started last.
// Each pair of letters in `cuts` is a link that its first broker reports. Every rotation must agree.
static void expect_unfit(const char *states, const char *cuts, const char *unfit)
{
    static const char *const ids[BROKERS_MAX] = {"a", "b", "c", "d", "e"};
    size_t count = strlen(states);
    for (size_t first = 0; first < count; first++) {
        struct link_broker brokers[BROKERS_MAX] = {0};
        for (size_t i = 0; i < count; i++) {
            struct link_report report = {.storage = states[i] == 's' ? "x" : NULL, .cut = json_array()};
            for (size_t at = 0; at < strlen(cuts); at += 3)
                if (cuts[at] == *ids[i])
                    json_array_append_new(report.cut, json_stringn(cuts + at + 1, 1));
            brokers[(first + i) % count] = (struct link_broker){
                .id = ids[i], .report = report, .started_ms = states[i] == 'n', .draining = states[i] == 'd'};
        }
        link_brokers_judge(brokers, count);
        for (size_t i = 0; i < count; i++) {
            assert_int_equal(brokers[i].unfit, strstr(unfit, brokers[i].id) != NULL);
            json_decref(brokers[i].report.cut);
        }
    }
}

static void test_the_smaller_side_is_unfit(void **state)
{
    (void)state;
    expect_unfit("...", "", "");
    expect_unfit("...", "ab ac", "a");
    expect_unfit("...", "ba ca", "a");
    expect_unfit(".....", "ac ad ae bc bd be", "ab");
}

static void test_a_tie_makes_one_side_unfit(void **state)
{
    (void)state;
    expect_unfit("..", "ab ba", "b");
    expect_unfit("n.", "ba", "a");
    expect_unfit("n..", "ca", "a");
    expect_unfit("nd.", "ab", "b");
    expect_unfit("d..", "ab", "a");
    expect_unfit("....", "ac ad bc bd", "cd");
}

static void test_the_storage_counts_before_the_peers(void **state)
{
    (void)state;
    expect_unfit(".ss", "ab ac ba ca", "bc");
    expect_unfit("s..", "ab ac bc", "ac");
}

static void test_a_minority_does_not_get_everything(void **state)
{
    (void)state;
    expect_unfit("...", "ab ac bc", "");
    expect_unfit("...s", "ab ac bc", "d");
}

static void expect_marks(json_t **json, struct ox_buf value, bool drained, bool yielding)
{
    struct ox_broker_view view;
    json_decref(*json);
    *json = ox_json_parse_take(&value);
    assert_true(registration_decode("a:1", *json, &view));
    assert_true(view.drained == drained && view.yielding == yielding);
    assert_int_equal(ox_json_true(json_object_get(*json, "oxbow"), "draining"), drained || yielding);
}

static void test_a_drain_and_a_yield_end_separately(void **state)
{
    (void)state;
    struct ox_broker_info info = {.service_url = "pulsar://a:2", .web_url = "http://a:1"};
    json_auto_t *json = NULL, *report = json_object();
    expect_marks(&json, registration_encode(&info, "", 1, NULL), false, false);
    expect_marks(&json, registration_with_links(json, report, true), false, true);
    expect_marks(&json, registration_with_draining(json, true), true, true);
    expect_marks(&json, registration_with_links(json, report, false), true, false);
    expect_marks(&json, registration_with_links(json, report, true), true, true);
    expect_marks(&json, registration_with_draining(json, false), false, true);
    expect_marks(&json, registration_with_links(json, report, false), false, false);
}

// Release 0.6.0 reads these members.
static void test_a_registration_suits_the_oldest_release(void **state)
{
    (void)state;
    struct ox_broker_info info = {.service_url = "pulsar://a:2", .web_url = "http://a:1"};
    struct ox_buf value = registration_encode(&info, "", 1, NULL);
    json_auto_t *json = ox_json_parse_take(&value);
    const json_t *own = json_object_get(json, "oxbow");
    assert_true(ox_json_true(own, "knowsOrigins") && json_is_object(json_object_get(own, "links")));
    assert_false(ox_version_is_too_old(ox_json_text(json, "brokerVersionString")));
}

static void test_only_an_oxbow_before_the_oldest_release_is_too_old(void **state)
{
    (void)state;
    assert_true(ox_version_is_too_old("Oxbow 0.5.0"));
    assert_true(ox_version_is_too_old("Oxbow 0.1.0"));
    assert_false(ox_version_is_too_old("Oxbow " OX_OLDEST_RELEASE));
    assert_false(ox_version_is_too_old("Oxbow 0.10.0"));
    assert_false(ox_version_is_too_old("4.0.7")); // Pulsar
    assert_false(ox_version_is_too_old(""));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_smaller_side_is_unfit),
        cmocka_unit_test(test_a_tie_makes_one_side_unfit),
        cmocka_unit_test(test_the_storage_counts_before_the_peers),
        cmocka_unit_test(test_a_minority_does_not_get_everything),
        cmocka_unit_test(test_a_registration_suits_the_oldest_release),
        cmocka_unit_test(test_only_an_oxbow_before_the_oldest_release_is_too_old),
        cmocka_unit_test(test_a_drain_and_a_yield_end_separately),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
