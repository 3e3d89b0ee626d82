// host_test.c - every spelling of a host matches its clients and no others, or is known to be invalid.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "kafka/acl/host.h"

static void test_host_covers_its_clients_only(void **state)
{
    (void)state;
    static const struct {
        const char *host, *inside, *outside;
    } rows[] = {
        {"10.0.0.1", "10.0.0.1:5", "10.0.0.10:5"},
        {"10.0.0.1", "[::ffff:10.0.0.1]:5", "[::10.0.0.1]:5"},
        {"::ffff:10.0.0.1", "10.0.0.1:5", "10.0.0.2:5"},
        {"0:0:0:0:0:FFFF:a00:1", "10.0.0.1:5", ""},
        {"10.0.0.128/25", "10.0.0.255:5", "10.0.0.127:5"},
        {"10.1.2.3/8", "[::ffff:10.9.9.9]:5", "11.1.2.3:5"},
        {"10.0.0.1/32", "10.0.0.1:5", "10.0.0.0:5"},
        {"0.0.0.0/0", "255.0.0.1:5", "[::1]:5"},
        {"::ffff:10.0.0.0/104", "10.2.0.1:5", "11.0.0.1:5"},
        {"::1", "[::1]:5", "[1::]:5"},
        {"[::1]", "[::1]:5", "[::]:5"},
        {"::1", "0:0:0:0:0:0:0:1:0", "0.0.0.1:5"}, // a group member that Kafka has described
        {"0000:0:0:0:0:0:0:0001", "[::1]:5", "[::1:0]:5"},
        {"1:2:3:4:5:6:7::", "[1:2:3:4:5:6:7:0]:5", "[::1:2:3:4:5:6:7]:5"},
        {"fe80:0:0:0:0:0:0:1%eth0", "[fe80::1]:5", "[fe80::2]:5"},
        {"[fe80::%eth0]/64", "[fe80::1%2]:5", "[fe81::1]:5"},
        {"0000:0000:0000:0000:0000:ffff:192.168.100.200", "192.168.100.200:5", "192.168.100.20:5"},
        {"2001:DB8::/33", "[2001:db8:7fff::1]:5", "[2001:db8:8000::]:5"},
        {"::/0", "[2001:db8::1]:5", "10.0.0.1:5"},
    };
    for (size_t i = 0; i < OX_COUNT(rows); i++)
        if (!ox_acl_host_is_valid(rows[i].host) || !ox_acl_host_matches(rows[i].host, rows[i].inside) ||
            ox_acl_host_matches(rows[i].host, rows[i].outside))
            fail_msg("%s", rows[i].host);
    assert_true(ox_acl_host_is_valid("*") && ox_acl_host_matches("*", ""));
}

static void test_host_that_is_no_address_matches_nothing(void **state)
{
    (void)state;
    static const char *const hosts[] = {
        "",
        "localhost",
        "10.0.0.*",
        "10.0.0",
        "10.0.0.1.",
        "10.0.0.256",
        "10.0.0.01",
        "10.0.0.1 ",
        "/10.0.0.1",
        "10.0.0.1:5",
        "10.0.0.1/33",
        "10.0.0.1/",
        "10.0.0.1,::1",
        "[10.0.0.1]",
        "::1/129",
        "[::1",
        "[::1]:5",
        ":::1",
        "::1::",
        "::00001",
        "0:0:0:0:0:0:1",
        "host:9092",
        "::1:",
        "0:0:0:0:0:0:0:1:0",
        "0:0:0:0::0:0:0:1",
        "0:0:0:0:0:0:0:10.0.0.1",
    };
    for (size_t i = 0; i < OX_COUNT(hosts); i++)
        if (ox_acl_host_is_valid(hosts[i]) || ox_acl_host_matches(hosts[i], "10.0.0.1:5") ||
            ox_acl_host_matches(hosts[i], "[::1]:5"))
            fail_msg("%s", hosts[i]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_host_covers_its_clients_only),
        cmocka_unit_test(test_host_that_is_no_address_matches_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
