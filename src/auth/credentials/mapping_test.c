// mapping_test.c - rules give the names that Kafka gives, and wrong ones are refused.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "auth/credentials/mapping.h"
#include "base/mem.h"

#define ALICE "CN=Alice,OU=ops,DC=corp"

static void test_mapping_gives_kafkas_names(void **state)
{
    (void)state;
    static const char *const cases[][3] = {
        {"DEFAULT", ALICE, ALICE},
        {"RULE:^CN=(.*?),OU=ops.*$/$1/", ALICE, "Alice"},
        {"RULE:^CN=(.*?),OU=(.*?),.*$/$1@$2/U", ALICE, "ALICE@OPS"},
        {" ,RULE:^CN=(.*),OU=dev.*/$1/ ,, RULE:CN=([^,]*),.*/$1/L , DEFAULT,", ALICE, "alice"},
        {"RULE:^CN=(.*),OU=dev.*/$1/,DEFAULT", ALICE, ALICE},
        {"RULE:^CN=(.*),OU=dev.*/$1/", ALICE, NULL},
        {"RULE:CN=Alice/x/", ALICE, NULL},
        {"RULE:CN=(?<who>\\w+).*/${who}\\/\\$\\\\/", ALICE, "Alice/$\\"},
        {"RULE:CN=(\\w+)(x)?.*/$10$2$3/", ALICE, "Alice0$3"},
        {"RULE:^CN=(.*?)/$1/", ALICE, "Alice,OU=ops,DC=corp"},
        {"RULE:.*/all/", ALICE, "allall"},
        {"RULE:.*?/-/", "C=Ä", "-C-=-Ä-"},
        {"RULE:CN=a\\/(.*)/$1/L", "CN=a/JÜRGEN", "jürgen"},
        {"RULE:CN=(.*)/$1/U", "CN=Weiß", "WEISS"},
        {"RULE:^.*$//,DEFAULT", ALICE, NULL},
        {"RULE:(.*)*(.*)*(.*)*\\d/x/,DEFAULT", ALICE ALICE ALICE, NULL},
    };
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        struct ox_str error = {0};
        struct ox_mapping *m = ox_mapping_new(cases[i][0], &error);
        assert_string_equal(ox_str_get(&error), "");
        char *user = ox_mapping_dup_user(m, cases[i][1]);
        assert_string_equal(user ? user : "(none)", cases[i][2] ? cases[i][2] : "(none)");
        ox_free(user);
        ox_mapping_free(m);
    }
}

static void test_mapping_names_the_wrong_rule(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {" , ", "rule 1 is missing"},
        {"default", "rule 1 is neither"},
        {"DEFAULT/L", "rule 1 is neither"},
        {"DEFAULT,RULE:(.*)/$1", "rule 2 is neither"},
        {"RULE:(.*)/$1\\/", "rule 1 is neither"},
        {"RULE:(.*)/$1/LU", "rule 1 is neither"},
        {"RULE:(.*/$1/", "rule 1 has an invalid pattern"},
        {"RULE:([a-z&&[^b]]*)/$1/", "rule 1 has &&"},
        {"RULE:(\\p{Alpha}*)/$1/", "rule 1 has {Alpha}"},
        {"RULE:.*/$1/", "rule 1 has an invalid replacement"},
        {"RULE:(.*)/$/", "rule 1 has an invalid replacement"},
        {"RULE:(.*)/${who}/", "rule 1 has an invalid replacement"},
    };
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        struct ox_str error = {0};
        if (ox_mapping_new(cases[i][0], &error) || !strstr(error.data, cases[i][1]))
            fail_msg("%s gets: %s", cases[i][0], ox_str_get(&error));
        ox_str_fini(&error);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_mapping_gives_kafkas_names),
        cmocka_unit_test(test_mapping_names_the_wrong_rule),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
