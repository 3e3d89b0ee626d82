// metadata_url_test.c - the kinds of metadata store, and that no text about a URL shows its password.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "metastore/url/metadata_url.h"

static void test_metadata_url_names_its_kind(void **state)
{
    (void)state;
    static const struct {
        const char *url;
        enum metadata_kind kind;
        bool shared;
    } cases[] = {
        {"", METADATA_EMBEDDED, false},
        {"lmdb:a", METADATA_EMBEDDED, false},
        {"memory:", METADATA_MEMORY, false},
        {"zk:a:1/b", METADATA_ZOOKEEPER, true},
        {"postgres://a/b", METADATA_POSTGRES, true},
        {"postgresql://ann@a:1,b:2/c?schema=d", METADATA_POSTGRES, true},
        {"lmdb:", METADATA_UNKNOWN, false},
        {"jdbc:postgresql://a/b", METADATA_UNKNOWN, false},
    };
    assert_false(metadata_url_is_shared(NULL));
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        struct ox_str why = {0};
        char *shown = metadata_url_dup_public(cases[i].url);
        assert_string_equal(shown, cases[i].url);
        assert_int_equal(metadata_url_kind(shown), cases[i].kind);
        assert_int_equal(metadata_url_is_shared(shown), cases[i].shared);
        assert_int_equal(metadata_url_check_shared(shown, &why), cases[i].shared);
        assert_int_equal(why.len == 0, cases[i].shared);
        ox_str_fini(&why);
        ox_free(shown);
    }
}

static void test_metadata_url_shows_no_password(void **state)
{
    (void)state;
    static const char *const urls[] = {
        "postgresql://ann:hunter@a/b",        "postgresql://ann:x@hunter@a/b",
        "postgresql://ann:1/hunter@a/b",      "postgresql://ann:x?hunter@a/b",
        "postgresql://ann:x hunter@a/b",      "postgresql://a/b?password=hunter",
        "postgresql://a/b?pass%77ord=hunter", "postgresql://a/b?password=x&hunter",
        "postgresql://a?password=x@hunter",   "jdbc:postgresql://a/b?password=hunter",
        "postgre://ann:hunter@a/b",           "host=a password=hunter",
    };
    for (size_t i = 0; i < OX_COUNT(urls); i++) {
        struct ox_str why = {0};
        char *shown = metadata_url_dup_public(urls[i]);
        if (strstr(shown, "hunter") || (!metadata_url_check_shared(urls[i], &why) && strstr(why.data, "hunter")))
            fail_msg("%s gives %s: %s", urls[i], shown, ox_str_get(&why));
        ox_str_fini(&why);
        ox_free(shown);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_metadata_url_names_its_kind),
        cmocka_unit_test(test_metadata_url_shows_no_password),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
