// formats_test.c - URIs, signatures and the choice of credentials, all without any I/O.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>
#include <openssl/evp.h>

#include "bucket/azure/azure.h"
#include "bucket/google/google.h"
#include "bucket/s3/s3.h"
#include "bucket/scheme.h"

static const struct cloud_provider *const providers[] = {&s3_provider, &google_provider, &azure_provider};

static void assert_contains(const char *text, const char *part)
{
    if (!strstr(text, part))
        fail_msg("'%s' is not in '%s'", part, text);
}

static void test_uri_has_one_canonical_form(void **state)
{
    static const char *const cases[][3] = {
        {"s3://streams/?region=eu-west-1", "s3://streams?region=eu-west-1", "https://streams.s3.eu-west-1.amazonaws.com"},
        {"s3://a.b/x?region=cn-north-1", "s3://a.b/x?region=cn-north-1", "https://s3.cn-north-1.amazonaws.com.cn"},
        {"s3://abc/A/b/?addressing=path&endpoint=HTTPS%3A%2F%2FLocalhost:443/",
         "s3://abc/A/b?endpoint=https://localhost&region=us-east-1", "https://localhost"},
        {"s3://abc?profile=p&addressing=host&endpoint=http://localhost:9000",
         "s3://abc?endpoint=http://localhost:9000&region=us-east-1&addressing=host&profile=p", "http://abc.localhost:9000"},
        {"s3://abc?endpoint=http://[::1]:81&region=r", "s3://abc?endpoint=http://[::1]:81&region=r", "http://[::1]:81"},
        {"s3://a_b?region=r", "s3://a_b?region=r", "https://s3.r.amazonaws.com"},
        {"s3://abc?region=eusc-de-east-1", "s3://abc?region=eusc-de-east-1", "https://abc.s3.eusc-de-east-1.amazonaws.eu"},
        {"s3://abc?kmsKey=alias%2Fk&region=r", "s3://abc?region=r&encryption=aws:kms&kmsKey=alias/k",
         "https://abc.s3.r.amazonaws.com"},
    };
    (void)state;
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        struct ox_str canonical = {0};
        struct cloud_uri uri;
        assert_int_equal(ox_cloud_uri_resolve(cases[i][0], NULL, &canonical, NULL), OX_OK);
        assert_string_equal(canonical.data, cases[i][1]);
        assert_int_equal(cloud_uri_parse(&s3_provider, cases[i][0], NULL, &uri, NULL), OX_OK);
        assert_string_equal(uri.origin, cases[i][2]);
        ox_str_fini(&canonical);
    }
}

static void test_uri_refusals_name_the_cause_and_no_secret(void **state)
{
    static const char *const cases[][2] = {
        {"s3://id:Hidden/x@abc?region=r", "user or a password"},
        {"s3://abc?endpoint=https://id:Hidden@localhost", "user or a password"},
        {"s3://abc?endpoint=https://id:Hidden%40localhost", "without a user"},
        {"s3://abc?region=r&secretKey=Hidden", "unknown parameter secretKey"},
        {"s3://abc?region=r&Hidden", "unknown parameter;"},
        {"s3://abc?region=r&region=Hidden", "once"},
        {"s3://abc?region=", "with a value"},
        {"s3://abc?region=a%00", "percent-encoding"},
        {"s3://abc?region=Hidden%0a", "the region may have"},
        {"s3://abc/x", "needs ?region="},
        {"s3://Hidden?region=r", "bucket's name"},
        {"s3://localhost:9000/abc", "belongs in ?endpoint="},
        {"s3://abc/a//b?region=r", "prefix"},
        {"s3://abc/a/..?region=r", "prefix"},
        {"s3://abc?endpoint=localhost", "must begin with"},
        {"s3://abc?endpoint=http://", "HOST[:PORT]"},
        {"s3://abc?endpoint=http://localhost/abc", "or a path"},
        {"s3://abc?endpoint=http://localhost:65536", "HOST[:PORT]"},
        {"s3://abc?endpoint=http://127.0.0.1:9000&addressing=host", "not an IP address"},
        {"s3://abc?region=r&addressing=virtual", "path or host"},
        {"s3://abc--usw2-az1--x-s3?region=us-west-2", "S3 Express"},
        {"s3://abc?region=r&encryption=Hidden", "encryption must be"},
        {"s3://abc?region=r&kmsKey=Hidden%0a", "kmsKey must be"},
        {"s3://abc?region=r&encryption=AES256&kmsKey=k", "kmsKey needs"},
        {"s3:abc", "s3://BUCKET"},
    };
    (void)state;
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        struct ox_str why = {0};
        assert_int_equal(ox_cloud_uri_resolve(cases[i][0], NULL, NULL, &why), OX_E_INVALID);
        assert_contains(why.data, cases[i][1]);
        assert_null(strcasestr(why.data, "hidden"));
        ox_str_fini(&why);
    }
}

static void test_variables_supply_only_what_the_uri_lacks(void **state)
{
    static const struct {
        const char *uri, *environment[3], *query;
        bool warns;
    } cases[] = {
        {"s3://abc", {"AWS_DEFAULT_REGION=d", "AWS_REGION=r"}, "region=r", false},
        {"s3://abc?region=r", {"AWS_DEFAULT_REGION=d"}, "region=r", true},
        {"s3://abc?region=r", {"AWS_ENDPOINT_URL=http://a", "AWS_ENDPOINT_URL_S3=http://B:80/"}, "endpoint=http://b&region=r", false},
        {"s3://abc?endpoint=http://b", {"AWS_ENDPOINT_URL=nonsense"}, "endpoint=http://b&region=us-east-1", true},
        {"s3://abc?region=r", {"AWS_ENDPOINT_URL=http://a", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=true"}, "region=r", false},
        {"s3://abc?region=r",
         {"AWS_USE_FIPS_ENDPOINT=True", "AWS_USE_DUALSTACK_ENDPOINT=false"},
         "endpoint=https://s3-fips.r.amazonaws.com&region=r&addressing=host",
         false},
        {"s3://a.c?region=r", {"AWS_USE_DUALSTACK_ENDPOINT=true"}, "endpoint=https://s3.dualstack.r.amazonaws.com&region=r", false},
    };
    (void)state;
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        struct ox_str resolved = {0}, warning = {0};
        struct cloud_uri uri;
        assert_int_equal(ox_cloud_uri_resolve(cases[i].uri, cases[i].environment, &resolved, NULL), OX_OK);
        assert_string_equal(strchr(resolved.data, '?') + 1, cases[i].query);
        assert_int_equal(cloud_uri_parse(&s3_provider, resolved.data, NULL, &uri, NULL), OX_OK);
        s3_uri_compare(&uri, cases[i].environment, &warning);
        assert_int_equal(warning.len > 0, cases[i].warns);
        ox_str_fini(&resolved);
        ox_str_fini(&warning);
    }
}

#define EXAMPLE_HOST "host:examplebucket.s3.amazonaws.com\n"

// The examples of the S3 API reference for Signature Version 4, with its example keys.
static void test_sign_matches_the_published_examples(void **state)
{
    static const char *const cases[][4] = {
        {"/test.txt", "", (EXAMPLE_HOST "range:bytes=0-9\n"),
         "Signature=f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41\n"},
        {"/", "lifecycle=", EXAMPLE_HOST, "Signature=fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543\n"},
        {"/", "max-keys=2&prefix=J", EXAMPLE_HOST,
         "Signature=34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7\n"},
    };
    (void)state;
    struct cloud_keys keys = {0};
    ox_str_adds(&keys.id, "AKIAIOSFODNN7EXAMPLE");
    ox_str_adds(&keys.secret, "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY");
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        struct cloud_signed request = {.method = "GET",
                                       .path = cases[i][0],
                                       .query = cases[i][1],
                                       .headers = cases[i][2],
                                       .payload = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855",
                                       .uri = &(struct cloud_uri){.region = "us-east-1"}};
        assert_true(cloud_time_parse("2013-05-24T02:00:00.5+02:00", &request.now_ms));
        struct ox_str headers = {0};
        s3_sign(&request, &keys, NULL, &headers);
        assert_contains(headers.data, cases[i][3]);
        ox_str_fini(&headers);
    }
    cloud_keys_fini(&keys);
}

static void test_times_need_a_zone_and_are_whole_seconds(void **state)
{
    uint64_t ms = 0;
    (void)state;
    assert_true(cloud_time_parse("2024-05-01T12:00:00.2500000Z", &ms));
    assert_int_equal(ms, 1714564800000);
    assert_false(cloud_time_parse("2024-05-01T12:00:00", &ms));
    assert_false(cloud_time_parse("2024-02-31T12:00:00Z", &ms));
}

// The example is from RFC 1321.
static void test_md5_works_where_openssl_allows_only_fips_algorithms(void **state)
{
    const struct ox_buf parts[] = {ox_buf_static("a", 1), ox_buf_empty(), ox_buf_static("bc", 2)};
    uint8_t md5[CLOUD_MD5_BYTES];
    (void)state;
    assert_true(EVP_default_properties_enable_fips(NULL, 1));
    cloud_md5(parts, OX_COUNT(parts), md5);
    assert_true(EVP_default_properties_enable_fips(NULL, 0));
    assert_memory_equal(md5, "\x90\x01\x50\x98\x3c\xd2\x4f\xb0\xd6\x96\x3f\x7d\x28\xe1\x7f\x72", sizeof md5);
}

#define STATIC "AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=secret"
#define FULL_URI "AWS_CONTAINER_CREDENTIALS_FULL_URI="

static void test_source_is_the_one_that_is_configured(void **state)
{
    static const struct {
        const char *setting, *environment[4];
        const char *kind; // -1: refused
        const char *text; // in its URL, or in the refusal
    } cases[] = {
        {"auto", {STATIC, "AWS_WEB_IDENTITY_TOKEN_FILE=t"}, "", ""},
        {"file", {STATIC, "AWS_SHARED_CREDENTIALS_FILE=f"}, "the credentials file", ""},
        {NULL, {"AWS_WEB_IDENTITY_TOKEN_FILE=t", "AWS_ROLE_ARN=r"}, "the token service (STS)", "https://sts.eu-west-1."},
        {"", {"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=/v2/x"}, "the container endpoint", "/v2/x"},
        {"", {FULL_URI "http://[::1]:1/x"}, "the container endpoint", "http://[::1]:1/x"},
        {"instance", {"AWS_EC2_METADATA_SERVICE_ENDPOINT=http://127.0.0.1:1/"}, "the instance metadata service", "127.0.0.1:1"},
        {"auto", {"AWS_EC2_METADATA_SERVICE_ENDPOINT=http://127.0.0.1:1"}, "refused", "set AWS_ACCESS_KEY_ID"},
        {"instance", {"AWS_EC2_METADATA_DISABLED=TRUE"}, "refused", "conflicts"},
        {"auto", {"AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY="}, "refused", "set both"},
        {"auto", {STATIC, "AWS_SESSION_TOKEN=t\n"}, "refused", "line break"},
        {"auto", {"AWS_WEB_IDENTITY_TOKEN_FILE=t"}, "refused", "AWS_ROLE_ARN"},
        {"auto", {FULL_URI "http://127.0.0.1.invalid/x"}, "refused", "loopback"},
        {"auto", {FULL_URI "http://localhost:1@host.invalid/x"}, "refused", "loopback"},
        {"auto", {"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=.invalid/x"}, "refused", "to a path"},
        {"imds", {STATIC}, "refused", "must be auto"},
    };
    (void)state;
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        struct ox_s3_options options = {.credentials = cases[i].setting, .environment = cases[i].environment};
        struct cloud_uri uri = {.provider = &s3_provider, .bucket = "streams", .region = "eu-west-1"};
        struct cloud_source source = {0};
        struct cloud_keys keys = {0};
        struct ox_str why = {0};
        bool selected = cloud_source_select(&options, &uri, &source, &keys, &why) == OX_OK;
        assert_string_equal(selected ? cloud_text_or(source.kind.name, "") : "refused", cases[i].kind);
        assert_contains(ox_str_get(selected ? &source.url : &why), cases[i].text);
        cloud_source_fini(&source);
        cloud_keys_fini(&keys);
        ox_str_fini(&why);
    }
}

// The URL of the service for credentials, or else the refusal, contains `text`.
static void assert_source(const char *address, const char *const *environment, const char *text)
{
    struct cloud_uri uri = {.provider = &s3_provider, .region = "us-east-2"}; // without an address, as for MSK
    struct cloud_source source = {0};
    struct cloud_keys keys = {0};
    struct ox_str why = {0};
    assert_true(!address || cloud_uri_parse(providers[ox_bucket_scheme_of(address)], address, NULL, &uri, &why) == OX_OK);
    enum ox_err err = cloud_source_select(&(struct ox_s3_options){.environment = environment}, &uri, &source, &keys, &why);
    assert_int_equal(err, why.len ? OX_E_BUCKET_MISCONFIGURED : OX_OK);
    assert_contains(why.len ? why.data : source.url.len ? source.url.data : "no URL", text);
    cloud_source_fini(&source);
    ox_str_fini(&why);
}

static void test_sts_uses_fips_unless_the_bucket_does_not(void **state)
{
    const char *fips[] = {"AWS_USE_FIPS_ENDPOINT=true", "AWS_WEB_IDENTITY_TOKEN_FILE=t", "AWS_ROLE_ARN=r", NULL};
    (void)state;
    assert_source(NULL, fips, "//sts-fips.us-east-2.amazonaws.com");
    assert_source(NULL, fips + 1, "//sts.us-east-2.");
    assert_source("s3://abc?endpoint=https://s3-fips.r.amazonaws.com&region=r", fips, "//sts-fips.r.");
    assert_source("s3://abc?endpoint=https://s3-fips.us-gov-r.amazonaws.com&region=us-gov-r", fips, "//sts.us-gov-r.");
    assert_source("s3://abc?region=r", fips, "//sts.r.");
}

static void test_a_bearer_token_is_only_for_its_provider(void **state)
{
    const char *both[] = {"GOOGLE_APPLICATION_CREDENTIALS=f", "AZURE_FEDERATED_TOKEN_FILE=f", "AZURE_CLIENT_ID=c",
                          "AZURE_TENANT_ID=t", NULL};
    (void)state;
    assert_source("gs://abc?endpoint=https://storage-shop.p.googleapis.com", both, "no URL");
    assert_source("gs://abc?endpoint=https://127.0.0.1:1", both, "no URL");
    assert_source("gs://abc?endpoint=https://storage.googleapis.com.invalid", both, "bearer token");
    assert_source("gs://abc?endpoint=http://storage.googleapis.com", both, "bearer token");
    assert_source("azblob://abc?account=shop&endpoint=https://shop.blob.core.usgovcloudapi.net", both, "/oauth2/");
    assert_source("azblob://abc?account=shop&endpoint=https://storage.googleapis.com", both, "bearer token");
}

static void test_scheme_tells_buckets_apart_by_their_location(void **state)
{
    (void)state;
    assert_true(ox_bucket_uri_is_same("s3://b/p?endpoint=http://a&region=x", "s3://b/p?endpoint=http://a&region=y"));
    assert_false(ox_bucket_uri_is_same("s3://b/p?endpoint=http://a", "s3://b/p?endpoint=http://b"));
    assert_false(ox_bucket_uri_is_same("s3://b/p?endpoint=http://a", "s3://b/p"));
    assert_false(ox_bucket_uri_is_same("azblob://b/p?account=a", "azblob://b/p?account=b"));
    assert_false(ox_bucket_uri_is_same("s3://b/p", "s3://b/p2"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_uri_has_one_canonical_form),
        cmocka_unit_test(test_uri_refusals_name_the_cause_and_no_secret),
        cmocka_unit_test(test_variables_supply_only_what_the_uri_lacks),
        cmocka_unit_test(test_scheme_tells_buckets_apart_by_their_location),
        cmocka_unit_test(test_sign_matches_the_published_examples),
        cmocka_unit_test(test_times_need_a_zone_and_are_whole_seconds),
        cmocka_unit_test(test_md5_works_where_openssl_allows_only_fips_algorithms),
        cmocka_unit_test(test_source_is_the_one_that_is_configured),
        cmocka_unit_test(test_sts_uses_fips_unless_the_bucket_does_not),
        cmocka_unit_test(test_a_bearer_token_is_only_for_its_provider),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
