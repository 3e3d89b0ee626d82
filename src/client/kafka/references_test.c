// references_test.c - references to files of secrets, and the errors for those that cannot be used.
#include "client/kafka/references.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"

#define SASL "security.protocol=SASL_SSL\n"
#define PASSWORD SASL "sasl.password="
#define ALIAS \
    "config.providers=env, f\nconfig.providers.f.class=org.apache.kafka.common.config.provider.FileConfigProvider\n"
#define FOUR "${file:/s/p:user}${file:/s/p:user}${file:/s/p:user}${file:/s/p:user}"

static enum ox_err read_sample(void *context, const char *path, struct ox_str *contents, struct ox_str *why)
{
    static const struct {
        const char *path, *contents;
        size_t len;
    } files[] = {
#define FILE_WITH(path, contents) {path, contents, sizeof(contents) - 1}
        FILE_WITH("/s/p", "\xEF\xBB\xBFuser: me\r\npass = hunter2 \r\nempty=\r\nnested=${file:/s/p:pass}"),
        FILE_WITH("/s/word", "\xEF\xBB\xBFhunter2\r\n"),
        FILE_WITH("/s/utf8", "pass=é"),
        FILE_WITH("/s/latin1", "pass=hunter2\xE9"),
        FILE_WITH("/s/empty", "\n"),
        FILE_WITH("/s/store", "0\0\n"),
        FILE_WITH("/s/encoded", "MAAK\n"),
    };
    (void)context;
    for (size_t i = 0; i < OX_COUNT(files); i++)
        if (strcmp(path, files[i].path) == 0) {
            ox_str_add(contents, files[i].contents, files[i].len);
            return OX_OK;
        }
    ox_str_addf(why, "cannot read %s", path);
    return OX_E_INVALID;
}

static struct ox_kv properties_of(const char *text)
{
    struct ox_kv properties = {0};
    struct ox_str why = {0};
    assert_int_equal(ox_kafka_properties_parse(text, strlen(text), &properties, &why), OX_OK);
    return properties;
}

static void test_references_are_replaced(void **state)
{
    static const char *const cases[][2] = {
        // the value of the last property
        {PASSWORD "${file:/s/p:pass}", "hunter2"},
        {PASSWORD "${file:/s/utf8:pass}", "é"},
        {PASSWORD "${directory:/s/:word}", "hunter2"},
        {ALIAS SASL "sasl.jaas.config=M required a=\"${f:/s/p:user}\" b=\"${f:/s/p:pass}\";",
         "M required a=\"me\" b=\"hunter2\";"},
        {PASSWORD "${file:/s/p:nested}", "${file:/s/p:pass}"},
        {PASSWORD "$${${other:/s/p:pass}${", "$${${other:/s/p:pass}${"},
        {SASL "ssl.keystore.base64=${directory:/s:store}", "MAAK"},
        {SASL "ssl.keystore.base64=${directory:/s:encoded}", "MAAK"},
        {SASL "client.id=${file:/s/p:pass}", "${file:/s/p:pass}"},
        {SASL "sasl.mechanism=${file:/s/p:pass}", "${file:/s/p:pass}"},
        {"sasl.password=${file:/unused:pass}", "${file:/unused:pass}"},
    };
    (void)state;
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        struct ox_kv properties = properties_of(cases[i][0]);
        assert_int_equal(ox_kafka_references_resolve(&properties, read_sample, NULL, &(struct ox_str){0}), OX_OK);
        assert_string_equal(properties.pairs[properties.count - 1].value, cases[i][1]);
        ox_kv_fini(&properties);
    }
}

static void test_errors_name_the_cause_and_no_secret(void **state)
{
    static const char *const cases[][2] = {
        {PASSWORD "${file:/s/none:pass}", "sasl.password: cannot read /s/none"},
        {PASSWORD "${file:/s/p:other}", "no value for the key other"},
        {PASSWORD "${file:/s/p:empty}", "no value for the key empty"},
        {PASSWORD "${file:/s/word:pass}", "no value for the key pass"},
        {PASSWORD "${file:/s/store:pass}", "not a properties file"},
        {PASSWORD "${directory:/s:empty}", "/s/empty is empty"},
        {PASSWORD "${directory:/s:store}", "zero byte"},
        {PASSWORD "${file:/s/latin1:pass}", "iconv"},
        {PASSWORD "${file:hunter2}", "must have the form"},
        {PASSWORD "${file:/hunter2}", "must have the form"},
        {PASSWORD "${file:/hunter2:", "must have the form"},
        {PASSWORD "${file:hunter2:pass}", "must have the form"},
        {ALIAS PASSWORD "${env:hunter2}", "only FileConfigProvider and"},
        {PASSWORD FOUR FOUR FOUR FOUR FOUR, "more than 16"},
    };
    (void)state;
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        struct ox_kv properties = properties_of(cases[i][0]);
        struct ox_str why = {0};
        assert_true(ox_kafka_references_exist(&properties));
        assert_int_equal(ox_kafka_references_resolve(&properties, read_sample, NULL, &why), OX_E_INVALID);
        if (!strstr(why.data, cases[i][1]) || strstr(why.data, "hunter2"))
            fail_msg("%s", why.data);
        ox_str_fini(&why);
        ox_kv_fini(&properties);
    }
}

static void test_secrets_in_the_clear_are_listed(void **state)
{
    static const char *const cases[][2] = {
        {"sasl.username=me\nssl.truststore.base64=x\nssl.key.password=\nsasl.password=${file:/s/p:pass}", ""},
        {"sasl.jaas.config=${file:/s/p:jaas}", ""},
        {"sasl.jaas.config=M required username=me password=\"${file:/s/p:pass}\";", ""},
        {"sasl.jaas.config=M required username=\"${file:/s/p:user}\" password=x;", "sasl.jaas.config"},
        {"ssl.keystore.base64=x\nbasic.auth.user.info=a:b", "ssl.keystore.base64, basic.auth.user.info"},
    };
    (void)state;
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        struct ox_kv properties = properties_of(cases[i][0]);
        struct ox_str names = {0};
        ox_kafka_list_clear_secrets(&properties, &names);
        assert_string_equal(ox_str_get(&names), cases[i][1]);
        ox_str_fini(&names);
        ox_kv_fini(&properties);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_references_are_replaced),
                                       cmocka_unit_test(test_errors_name_the_cause_and_no_secret),
                                       cmocka_unit_test(test_secrets_in_the_clear_are_listed)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
