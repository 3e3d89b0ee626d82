// security_test.c - the region of a login with IAM. The names are only parsed.
#include "client/kafka/security.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "sim/sim.h"

static void test_iam_takes_the_region_from_the_property_or_a_name(void **state)
{
    static const char *const cases[][3] = {
        {"b-1.us-east-2.a1b2c3.c2.kafka.eu-west-1.amazonaws.com:9098", "", "eu-west-1"},
        {"boot-a1.c3.kafka-serverless.ap-southeast-2.amazonaws.com:9098", "", "ap-southeast-2"},
        {"b-1.shop.a1.c2.kafka.cn-north-1.amazonaws.com.cn:9098", "", "cn-north-1"},
        {"kafka.example:9098, b-2-public.shop.a1.c2.kafka.us-gov-west-1.amazonaws.com:9198", "", "us-gov-west-1"},
        {"b-1.shop.a1.c2.kafka.eu-west-1.amazonaws.com:9098", "eu-west-2", "eu-west-2"},
        {"ec2-192-0-2-1.compute-1.amazonaws.com:9098", "", "none"},
        {"kafka.eu-west-1.example:9098", "", "none"},
    };
    (void)state;
    struct ox_sim *sim = ox_sim_new(1, NULL);
    struct ox_net *net = ox_sim_net(ox_sim_node_new(sim, "client"));
    struct ox_kv properties = {0};
    ox_kv_set(&properties, "security.protocol", "SASL_SSL");
    ox_kv_set(&properties, "sasl.mechanism", "AWS_MSK_IAM");
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        struct ox_kafka_security *security = NULL;
        struct ox_str why = {0};
        ox_kv_set(&properties, "bootstrap.servers", cases[i][0]);
        ox_kv_set(&properties, "sasl.aws.region", cases[i][1]);
        assert_int_equal(ox_kafka_security_new(net, &properties, &security, &why), OX_OK);
        assert_string_equal(security->iam.region ? security->iam.region : "none", cases[i][2]);
        ox_kafka_security_unref(security);
    }
    ox_kv_fini(&properties);
    ox_sim_free(sim);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_iam_takes_the_region_from_the_property_or_a_name)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
