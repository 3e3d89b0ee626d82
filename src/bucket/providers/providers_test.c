// providers_test.c - what differs on Google Cloud Storage and Azure Blob Storage. It opens no socket.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/text.h"
#include "bucket/azure/azure.h"
#include "bucket/google/google.h"
#include "bucket/retry.h"
#include "bucket/s3/s3.h"
#include "bucket/scheme.h"
#include "sim/sim.h"

#define AZURE "azblob://streams/oxbow?account=shop"
#define IDENTITY "AZURE_FEDERATED_TOKEN_FILE=t", "AZURE_CLIENT_ID=c", "AZURE_TENANT_ID=tenant"
#define CONNECTION "AZURE_STORAGE_CONNECTION_STRING="
#define ERROR(code) "\xEF\xBB\xBF<Error><Code>" code "</Code></Error>"
#define MODIFIED "<Last-Modified>Wed, 01 May 2024 12:00:00 GMT</Last-Modified>"
#define BLOB(name, more) \
    "<Blob><Name>" name "</Name><Properties><Content-Length>7</Content-Length>" more "</Properties></Blob>"
#define PAGE(blobs, end) "<EnumerationResults><Blobs>" blobs "</Blobs>" end "</EnumerationResults>"
#define MAY_MS UINT64_C(1714564800000)
#define KEYS 70

static const struct cloud_provider *const providers[] = {&s3_provider, &google_provider, &azure_provider};

static void assert_says(const char *text, const char *part)
{
    if (!strstr(text, part) || strstr(text, "Hidden"))
        fail_msg("'%s' lacks '%s', or has a secret", text, part);
}

static void test_a_uri_has_a_canonical_form_and_an_origin(void **state)
{
    static const char *const cases[][3] = {
        {"gs://shop_streams/a/", "gs://shop_streams/a", "https://storage.googleapis.com"},
        {"gs://streams?endpoint=https://G.test:443/", "gs://streams?endpoint=https://g.test", "https://g.test"},
        {AZURE, AZURE, "https://shop.blob.core.windows.net"},
        {"azblob://streams/oxbow?profile=p&endpoint=http://a.test/shop/&account=shop",
         AZURE "&endpoint=http://a.test/shop&profile=p", "http://a.test"},
    };
    (void)state;
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        struct cloud_uri uri;
        struct ox_str out = {0};
        assert_int_equal(ox_cloud_uri_resolve(cases[i][0], NULL, &out, &out), OX_OK);
        assert_string_equal(out.data, cases[i][1]);
        ox_str_fini(&out);
        assert_int_equal(cloud_uri_parse(providers[ox_bucket_scheme_of(cases[i][0])], cases[i][0], NULL, &uri, &out), OX_OK);
        assert_string_equal(uri.origin, cases[i][2]);
        ox_str_fini(&out);
    }
}

// Each case gives the URL of the token service or the cause. Nothing is sent.
static void test_a_source_is_selected_or_the_mistake_is_named(void **state)
{
    static const struct {
        const char *uri, *setting, *environment[5], *expected;
    } cases[] = {
        {"azblob://streams", NULL, {0}, "needs ?account="},
        {"azblob://shop.blob.test/streams", NULL, {0}, "belongs in ?account="},
        {AZURE "&sig=Hidden", NULL, {0}, "unknown parameter sig"},
        {AZURE "&endpoint=https://a.test/?sig=Hidden", NULL, {0}, "without a container or a token"},
        {"gs://streams?region=r", NULL, {0}, "unknown parameter region"},
        {"s3://streams?region=r&account=shop", NULL, {0}, "unknown parameter account"},
        {"gs://streams", "auto", {"GCE_METADATA_HOST=g.test"}, "bucketCredentialsSource=instance"},
        {"gs://streams", "instance", {0}, "http://metadata.google.internal/computeMetadata/v1/"},
        {"gs://streams?endpoint=http://g.test", "instance", {0}, "needs an endpoint with https://"},
        {"gs://streams", NULL, {"GOOGLE_APPLICATION_CREDENTIALS={Hidden}"}, "not its content"},
        {AZURE, "instance", {0}, "set AZURE_STORAGE_KEY"},
        {AZURE, NULL, {IDENTITY}, "https://login.microsoftonline.com/tenant/oauth2/v2.0/token"},
        {AZURE, NULL, {IDENTITY, "AZURE_AUTHORITY_HOST=http://a.test"}, "must use https://"},
        {AZURE, NULL, {IDENTITY, "AZURE_STORAGE_KEY=Hidden!"}, "not in base64"},
        {AZURE, NULL, {"AZURE_STORAGE_SAS_TOKEN=sv=Hidden"}, "with sig="},
        {AZURE, NULL, {CONNECTION "AccountName=other;AccountKey=Hidden"}, "another account"},
        {AZURE, NULL, {CONNECTION "AccountKey=Hidden;EndpointSuffix=a.test"}, "another endpoint"},
        {AZURE, NULL, {CONNECTION "AccountName=shop;AccountKey=Hidden;EndpointSuffix=core.windows.net"}, "selected"},
        {AZURE, NULL, {CONNECTION "BlobEndpoint=https://shop.blob.core.windows.net/;SharedAccessSignature=sig=a"}, "selected"},
    };
    (void)state;
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        struct ox_s3_options options = {.credentials = cases[i].setting, .environment = cases[i].environment};
        struct cloud_uri uri;
        struct cloud_source source = {0};
        struct cloud_keys keys = {0};
        struct ox_str out = {0};
        if (cloud_uri_parse(providers[ox_bucket_scheme_of(cases[i].uri)], cases[i].uri, NULL, &uri, &out) == OX_OK &&
            cloud_source_select(&options, &uri, &source, &keys, &out) == OX_OK)
            ox_str_addf(&out, "selected %s", ox_str_get(&source.url));
        assert_says(out.data, cases[i].expected);
        cloud_source_fini(&source);
        cloud_keys_fini(&keys);
        ox_str_fini(&out);
    }
}

// SharedKeyCredentialPolicy of Python's azure-storage-blob 12.31.1 computed these signatures.
static void test_a_shared_key_signs_as_azures_library_does(void **state)
{
    static const char *const cases[][5] = {
        {"PUT", "/streams/oxbow/c/1", "", "content-md5:kAFQmDzST7DWlj99KOF/cg==\n",
         "shop:PHK4LvY8tVCu7+nSyA/BHDlnbESh8pNyy2x5tJG9PKY=\n"},
        {"PUT", "/shop/streams/c", "", "", "shop:kT/t6X2ROVm1drvH36pAWimnI+ruF9WcfFG1PYrQKoY=\n"},
        {"DELETE", "/streams/oxbow/c/1", "", "", "shop:j8N7Qua8yVqIVCBB5vaQULqo2h9XGKEq3JFopitvjbc=\n"},
        {"GET", "/streams", "comp=list&marker=2%21a%2Bb%3D&maxresults=1000&prefix=oxbow%2Fc&restype=container", "",
         "shop:a9S8E+gbYWHoKjrWLRUGtbjC/36h08O/H2DyMg/grgA=\n"},
    };
    (void)state;
    struct cloud_keys keys = {0};
    ox_str_adds(&keys.secret, "SGlkZGVu");
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        struct cloud_signed request = {.method = cases[i][0],
                                       .path = cases[i][1],
                                       .query = cases[i][2],
                                       .headers = cases[i][3],
                                       .uri = &(struct cloud_uri){.account = "shop"},
                                       .body_bytes = i == 0 ? 3 : 0,
                                       .now_ms = MAY_MS};
        struct ox_str url = {0}, headers = {0};
        azure_provider.sign(&request, &keys, &url, &headers);
        assert_says(headers.data, cases[i][4]);
        ox_str_fini(&headers);
    }
    cloud_keys_fini(&keys);
}

// ---- a scripted Azure

struct reply {
    int status; // 0: no answer
    const char *headers, *body;
};

struct rig {
    struct ox_http http;
    struct ox_loop_body body; // leads from the loop to the rig
    struct ox_sim *sim;
    struct ox_bucket *bucket;
    struct ox_bucket_call call;
    struct reply reply, other; // the second is for the requests that contain `other_for`
    const char *other_for;
    struct ox_str asked;
    size_t requests;
    char names[KEYS][8];
    const char *keys[KEYS];
};

static void rig_cancel(struct ox_op *op)
{
    ox_op_finish(op, OX_E_CANCELED);
}

static void rig_send(struct ox_http *http, struct ox_http_exchange *x)
{
    struct rig *r = CONTAINER_OF(http, struct rig, http);
    size_t start = r->asked.len;
    ox_str_addf(&r->asked, "%s %s\n%s", x->method, x->url, x->headers);
    struct reply reply = r->other_for && strstr(r->asked.data + start, r->other_for) ? r->other : r->reply;
    r->requests++;
    ox_op_begin(&x->op);
    x->op.cancel = rig_cancel;
    if (reply.status == 0)
        return;
    x->status = reply.status;
    ox_str_adds(&x->answer_headers, reply.headers);
    x->body = ox_buf_copy(reply.body, strlen(reply.body));
    ox_op_finish(&x->op, OX_OK);
}

static void rig_free_http(struct ox_http *http)
{
    (void)http;
}

static struct ox_http *rig_new_http(struct ox_loop *loop)
{
    return &CONTAINER_OF(loop->body, struct rig, body)->http;
}

static int rig_setup(void **state)
{
    struct rig *r = *state = ox_malloc(sizeof *r);
    r->http = (struct ox_http){.send = rig_send, .free = rig_free_http};
    r->sim = ox_sim_new(1, NULL);
    struct ox_loop *loop = ox_sim_loop(ox_sim_node_new(r->sim, "broker"));
    r->body = *loop->body;
    loop->body = &r->body;
    r->call.key = "c";
    ox_op_init(&r->call.op, loop, ox_sim_done, "call");
    for (int i = 0; i < KEYS; i++) {
        snprintf(r->names[i], sizeof r->names[i], "k%02d-z", i);
        r->keys[i] = r->names[i];
    }
    struct ox_s3_options options = {.http_new = rig_new_http,
                                    .environment = (const char *[]){"AZURE_STORAGE_SAS_TOKEN=sv=1&sig=Hidden%2B", NULL}};
    return ox_cloud_open(loop, AZURE "&endpoint=http://127.0.0.1:1", &options, NULL, &r->bucket) != OX_OK;
}

static enum ox_err rig_wait(struct rig *r)
{
    return ox_sim_wait(r->sim, &r->call.op);
}

static int rig_teardown(void **state)
{
    struct rig *r = *state;
    ox_bucket_call_fini(&r->call);
    ox_bucket_close(r->bucket, &r->call.op);
    assert_int_equal(rig_wait(r), OX_OK);
    ox_sim_free(r->sim);
    ox_str_fini(&r->asked);
    ox_free(r);
    return 0;
}

static void test_an_answer_must_prove_its_outcome(void **state)
{
    static const struct {
        enum ox_bucket_verb verb;
        enum ox_err err;
        struct reply reply;
    } cases[] = {
        {OX_BUCKET_PUT, OX_OK, {201, "ETag: 1\n", ""}},
        {OX_BUCKET_PUT, OX_E_BUCKET_UNAVAILABLE, {200, "ETag: 1\n", ""}},
        {OX_BUCKET_PUT, OX_E_BUCKET_UNAVAILABLE, {201, "", ""}},
        {OX_BUCKET_PUT, OX_E_BUCKET_UNAVAILABLE, {400, "", ERROR("Md5Mismatch")}},
        {OX_BUCKET_GET, OX_E_NOT_FOUND, {404, "", ERROR("BlobNotFound")}},
        {OX_BUCKET_GET, OX_E_NO_BUCKET, {404, "", ERROR("ContainerNotFound")}},
        {OX_BUCKET_GET, OX_E_BUCKET_MISCONFIGURED, {404, "", ERROR("ResourceNotFound")}},
        {OX_BUCKET_GET, OX_E_BUCKET_DENIED, {409, "", ERROR("BlobArchived")}},
        {OX_BUCKET_GET, OX_E_BUCKET_DENIED, {403, "", "<Error><Message>Hidden+</Message></Error>"}},
        {OX_BUCKET_GET, OX_E_BUCKET_DENIED, {403, "", "<Error><Message>sig=Hidden%2B</Message></Error>"}},
        {OX_BUCKET_DELETE, OX_OK, {404, "", ERROR("BlobNotFound")}},
        {OX_BUCKET_DELETE, OX_E_BUCKET_UNAVAILABLE, {200, "", ""}},
        {OX_BUCKET_DELETE, OX_E_BUCKET_DENIED, {409, "", ERROR("SnapshotsPresent")}},
        {OX_BUCKET_LIST, OX_OK, {200, "", PAGE("", "<NextMarker/>")}},
        {OX_BUCKET_LIST, OX_E_BUCKET_UNAVAILABLE, {200, "", PAGE("", "")}},
        {OX_BUCKET_LIST, OX_E_BUCKET_UNAVAILABLE, {200, "", PAGE(BLOB("oxbow/c/1", ""), "<NextMarker/>")}},
        {OX_BUCKET_LIST, OX_E_BUCKET_UNAVAILABLE, {200, "", PAGE(BLOB("other/c/1", MODIFIED), "<NextMarker/>")}},
    };
    struct rig *r = *state;
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        r->reply = cases[i].reply;
        ox_bucket_start(r->bucket, &r->call,
                        (struct ox_bucket_request){.verb = cases[i].verb, .length = cases[i].verb == OX_BUCKET_GET});
        if (rig_wait(r) != cases[i].err || strstr(r->call.why, "Hidden"))
            fail_msg("case %zu: %s", i, r->call.why);
    }
}

static void test_a_listing_leaves_out_directories_and_foreign_names(void **state)
{
    struct rig *r = *state;
    r->reply = (struct reply){200, "",
                              PAGE(BLOB("oxbow/c", MODIFIED "<ResourceType>directory</ResourceType>")
                                       BLOB("oxbow%2Fc%2F2", MODIFIED) BLOB("oxbow/c/1", MODIFIED),
                                   "<NextMarker>n</NextMarker>")};
    ox_bucket_list(r->bucket, &r->call, "2!m");
    assert_int_equal(rig_wait(r), OX_OK);
    assert_non_null(
        strstr(r->asked.data, "?comp=list&marker=2%21m&maxresults=1000&prefix=oxbow%2Fc&restype=container&sv=1&"));
    assert_true(r->call.object_count == 1 && r->call.objects[0].bytes == 7 && r->call.objects[0].modified_ms == MAY_MS);
    assert_string_equal(r->call.objects[0].key, "c/1");
    assert_string_equal(r->call.next, "n");
}

static void test_a_suffix_is_read_after_the_size(void **state)
{
    struct rig *r = *state;
    r->reply = (struct reply){206, "Content-Range: bytes 0-1/5\n", "ab"};
    r->other = (struct reply){206, "Content-Range: bytes 3-4/5\n", "de"};
    r->other_for = "bytes=3-4";
    ox_bucket_get_suffix(r->bucket, &r->call, 2);
    assert_int_equal(rig_wait(r), OX_OK);
    assert_true(ox_buf_equal(r->call.data, ox_buf_static("de", 2)) && r->call.object_bytes == 5);
    r->other.headers = "Content-Range: bytes 3-4/6\n";
    ox_bucket_get_suffix(r->bucket, &r->call, 2);
    assert_int_equal(rig_wait(r), OX_E_BUCKET_UNAVAILABLE);
    r->reply.headers = "Content-Range: bytes 0-1/2\n";
    ox_bucket_get_suffix(r->bucket, &r->call, 9);
    assert_int_equal(rig_wait(r), OX_OK);
    assert_true(r->call.data.len == 2 && r->requests == 2 + 2 + 1);
}

static void test_a_delete_of_many_keys_succeeds_only_if_each_does(void **state)
{
    struct rig *r = *state;
    r->reply = (struct reply){202, "", ""};
    ox_bucket_delete_many(r->bucket, &r->call, r->keys, KEYS);
    assert_int_equal(rig_wait(r), OX_OK);
    assert_int_equal(r->requests, KEYS);
    for (size_t i = 0; i < KEYS; i++)
        assert_non_null(strstr(r->asked.data, r->keys[i]));
    r->other = (struct reply){503, "", ERROR("ServerBusy")};
    for (size_t i = 0; i < KEYS; i++) {
        r->other_for = r->keys[i];
        ox_bucket_delete_many(r->bucket, &r->call, r->keys, KEYS);
        assert_int_equal(rig_wait(r), OX_E_BUCKET_UNAVAILABLE);
        assert_says(r->call.why, "throttling");
    }
}

static size_t rig_count(const struct rig *r, const char *key)
{
    size_t count = 0;
    for (const char *at = r->asked.data; (at = strstr(at, key)); at++)
        count++;
    return count;
}

// Every tenth key is throttled or gets no answer for a second. Without an answer, the whole attempt times out.
static void test_a_retry_repeats_only_the_keys_that_failed(void **state)
{
    static const struct reply failures[] = {{503, "", ERROR("ServerBusy")}, {0}};
    struct rig *r = *state;
    r->bucket = ox_bucket_retry_new(r->bucket, "cloud", NULL);
    r->reply = (struct reply){202, "", ""};
    for (size_t f = 0; f < OX_COUNT(failures); f++) {
        r->other = failures[f];
        r->other_for = "5-z";
        ox_bucket_delete_many(r->bucket, &r->call, r->keys, KEYS);
        ox_sim_run_for(r->sim, OX_SEC);
        assert_int_equal(rig_count(r, r->keys[KEYS - 1]), failures[f].status != 0);
        r->other_for = NULL;
        assert_int_equal(rig_wait(r), OX_OK);
        assert_true(rig_count(r, r->keys[5]) > 1);
        for (size_t i = 0; i < KEYS; i++)
            assert_in_range(rig_count(r, r->keys[i]), 1, i % 10 == 5 ? 10 : 1);
        ox_str_fini(&r->asked);
    }
}

static void test_a_server_that_throttles_all_deletes_gets_one_batch(void **state)
{
    struct rig *r = *state;
    r->reply = (struct reply){503, "", ERROR("ServerBusy")};
    ox_bucket_delete_many(r->bucket, &r->call, r->keys, KEYS);
    assert_int_equal(rig_wait(r), OX_E_BUCKET_UNAVAILABLE);
    assert_int_equal(r->requests, 32);
}

static void test_soft_delete_is_known_until_a_deletion_is_permanent(void **state)
{
    static const struct {
        struct reply reply;
        enum ox_bucket_deletion seen;
    } cases[] = {
        {{202, "", ""}, OX_DELETION_UNKNOWN},
        {{202, "x-ms-delete-type-permanent: false\n", ""}, OX_DELETION_SOFT},
        {{404, "", ERROR("BlobNotFound")}, OX_DELETION_SOFT},
        {{202, "x-ms-delete-type-permanent: true\n", ""}, OX_DELETION_PERMANENT},
    };
    struct rig *r = *state;
    r->bucket = ox_bucket_retry_new(r->bucket, "cloud", NULL);
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        r->reply = cases[i].reply;
        ox_bucket_delete_many(r->bucket, &r->call, r->keys, KEYS);
        assert_int_equal(rig_wait(r), OX_OK);
        assert_int_equal(ox_bucket_retry_seen(r->bucket)->deletion, cases[i].seen);
    }
}

static void test_a_canceled_delete_sends_no_more_requests(void **state)
{
    struct rig *r = *state;
    for (uint64_t seconds = 0; seconds <= 1; seconds++) {
        ox_bucket_delete_many(r->bucket, &r->call, r->keys, KEYS);
        if (seconds > 0)
            ox_sim_run_for(r->sim, seconds * OX_SEC);
        ox_op_cancel(&r->call.op);
        assert_int_equal(rig_wait(r), OX_E_CANCELED);
        assert_int_equal(r->requests, 32 * seconds);
    }
}

#define RIG_TEST(name) cmocka_unit_test_setup_teardown(name, rig_setup, rig_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_uri_has_a_canonical_form_and_an_origin),
        cmocka_unit_test(test_a_source_is_selected_or_the_mistake_is_named),
        cmocka_unit_test(test_a_shared_key_signs_as_azures_library_does),
        RIG_TEST(test_an_answer_must_prove_its_outcome),
        RIG_TEST(test_a_listing_leaves_out_directories_and_foreign_names),
        RIG_TEST(test_a_suffix_is_read_after_the_size),
        RIG_TEST(test_a_delete_of_many_keys_succeeds_only_if_each_does),
        RIG_TEST(test_a_retry_repeats_only_the_keys_that_failed),
        RIG_TEST(test_a_server_that_throttles_all_deletes_gets_one_batch),
        RIG_TEST(test_soft_delete_is_known_until_a_deletion_is_permanent),
        RIG_TEST(test_a_canceled_delete_sends_no_more_requests),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
