// s3_test.c - answers and the renewal of credentials, against a scripted HTTP port in virtual time. It opens no socket.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/text.h"
#include "bucket/cloud.h"
#include "bucket/retry.h"
#include "sim/sim.h"

#define URI "s3://streams/oxbow?endpoint=http://127.0.0.1:1&region=eu-west-1"
#define SERVICE "http://127.0.0.1:2"
#define FILE_NAME "s3_test.secret"
#define LIFE_MS UINT64_C(3600000)
#define ERROR(code, more) "<Error><Code>" code "</Code>" more "</Error>"

struct reply {
    int status;
    const char *headers, *body;
};

// Keys from the service are called "key-N". The bucket accepts those from `oldest_key` on.
struct rig {
    struct ox_http http;
    struct ox_loop_body body; // leads from the loop to the rig
    struct ox_sim *sim;
    struct ox_loop *loop;
    struct ox_bucket *bucket;
    struct ox_bucket_call call;
    struct reply reply;          // of the bucket
    struct ox_str asked, served; // the last request to the bucket, and all requests to the service
    long issued, oldest_key, used_key;
    int service_status; // 0: it does not answer
};

static void assert_contains(const char *text, const char *part)
{
    if (!strstr(text, part))
        fail_msg("'%s' is not in '%s'", part, text);
}

static void rig_answer(struct ox_http_exchange *x, struct reply reply)
{
    x->status = reply.status;
    ox_str_adds(&x->answer_headers, reply.headers);
    x->body = ox_buf_copy(reply.body, strlen(reply.body));
    ox_op_finish(&x->op, OX_OK);
}

static void rig_serve_keys(struct rig *r, struct ox_http_exchange *x)
{
    char end[OX_TIME_TEXT_BYTES], text[400];
    ox_time_text(ox_wall_ms(r->loop) + LIFE_MS, end);
    if (r->service_status != 200)
        snprintf(text, sizeof text, ERROR("InvalidIdentityToken", "<Message>pod+token</Message>"));
    else if (ox_ends_with(x->url, "/api/token"))
        snprintf(text, sizeof text, "session");
    else if (ox_ends_with(x->url, "/security-credentials/"))
        snprintf(text, sizeof text, "role\n");
    else if (strcmp(x->method, "POST") == 0)
        snprintf(text, sizeof text,
                 "<R><Credentials><AccessKeyId>key-%ld</AccessKeyId><SecretAccessKey>Hidden</SecretAccessKey>"
                 "<SessionToken>a&amp;b</SessionToken><Expiration>%s</Expiration></Credentials></R>",
                 ++r->issued, end);
    else
        snprintf(text, sizeof text,
                 "{\"AccessKeyId\":\"key-%ld\",\"SecretAccessKey\":\"Hidden\",\"Token\":\"a&b\",\"Expiration\":\"%s\"}",
                 ++r->issued, end);
    rig_answer(x, (struct reply){r->service_status, "", text});
}

static void rig_cancel(struct ox_op *op)
{
    ox_op_finish(op, OX_E_CANCELED);
}

static void rig_send(struct ox_http *http, struct ox_http_exchange *x)
{
    struct rig *r = CONTAINER_OF(http, struct rig, http);
    bool to_service = ox_starts_with(x->url, SERVICE);
    struct ox_str *log = to_service ? &r->served : &r->asked;
    if (!to_service)
        ox_str_fini(log);
    ox_str_addf(log, "%s %s\n%s", x->method, x->url, x->headers ? x->headers : "");
    for (size_t i = 0; i < x->part_count; i++)
        ox_str_add(log, x->parts[i].data, x->parts[i].len);
    ox_op_begin(&x->op);
    x->op.cancel = rig_cancel;
    if (to_service && r->service_status != 0)
        rig_serve_keys(r, x);
    if (to_service)
        return;
    r->used_key = strtol(strstr(r->asked.data, "Credential=key-") + strlen("Credential=key-"), NULL, 10);
    rig_answer(x, r->used_key >= r->oldest_key ? r->reply : (struct reply){400, "", ERROR("ExpiredToken", "")});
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
    struct rig *r = ox_malloc(sizeof *r);
    r->http = (struct ox_http){.send = rig_send, .free = rig_free_http};
    r->sim = ox_sim_new(1, NULL);
    r->loop = ox_sim_loop(ox_sim_node_new(r->sim, "broker"));
    r->body = *r->loop->body;
    r->loop->body = &r->body;
    r->service_status = 200;
    r->reply = (struct reply){204, "", ""};
    r->call.key = "c/1";
    ox_op_init(&r->call.op, r->loop, ox_sim_done, "call");
    *state = r;
    return 0;
}

static enum ox_err rig_wait(struct rig *r)
{
    return ox_sim_wait(r->sim, &r->call.op);
}

static int rig_teardown(void **state)
{
    struct rig *r = *state;
    uint64_t start_ns = ox_sim_now(r->sim);
    ox_bucket_call_fini(&r->call);
    ox_bucket_close(r->bucket, &r->call.op);
    assert_int_equal(rig_wait(r), OX_OK);
    assert_true(ox_sim_now(r->sim) - start_ns < 100 * OX_MS);
    ox_sim_free(r->sim);
    ox_str_fini(&r->asked);
    ox_str_fini(&r->served);
    ox_free(r);
    (void)remove(FILE_NAME);
    return 0;
}

static void rig_open(struct rig *r, const char *uri, const char *source, const char *const *environment)
{
    struct ox_s3_options options = {.http_new = rig_new_http, .credentials = source, .environment = environment};
    assert_int_equal(ox_cloud_open(r->loop, uri, &options, NULL, &r->bucket), OX_OK);
}

static void rig_open_static(struct rig *r)
{
    rig_open(r, URI, NULL, (const char *[]){"AWS_ACCESS_KEY_ID=key-1", "AWS_SECRET_ACCESS_KEY=Hidden", NULL});
}

static void rig_write_file(const char *text)
{
    FILE *file = fopen(FILE_NAME, "w");
    assert_true(file && fputs(text, file) >= 0 && fclose(file) == 0);
}

static void rig_open_container(struct rig *r)
{
    rig_write_file("pod+token\n");
    rig_open(r, URI, NULL,
             (const char *[]){("AWS_CONTAINER_CREDENTIALS_FULL_URI=" SERVICE "/keys"),
                              ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=" FILE_NAME), NULL});
}

// Any request, after a pause. It returns once a renewal that it has started is over too.
static enum ox_err rig_request(struct rig *r, uint64_t after_s)
{
    ox_sim_run_for(r->sim, after_s * OX_SEC);
    ox_bucket_delete(r->bucket, &r->call);
    enum ox_err err = rig_wait(r);
    ox_sim_run_for(r->sim, 100 * OX_MS);
    return err;
}

struct answer_case {
    struct reply reply;
    enum ox_err err;
    const char *cause;
};

static void rig_expect(struct rig *r, const struct answer_case *expected)
{
    r->reply = expected->reply;
    assert_string_equal(ox_err_name(rig_wait(r)), ox_err_name(expected->err));
    assert_contains(r->call.why, expected->cause);
    assert_null(strstr(r->call.why, "Hidden"));
    assert_null(strstr(r->call.why, "key-1"));
}

static void test_s3_get_names_each_cause(void **state)
{
    static const struct answer_case cases[] = {
        {{404, "", ERROR("NoSuchKey", "")}, OX_E_NOT_FOUND, "no object oxbow/c/1"},
        {{404, "", ERROR("NoSuchBucket", "")}, OX_E_NO_BUCKET, "streams does not exist"},
        {{404, "", "<html>Not Found</html>"}, OX_E_BUCKET_MISCONFIGURED, "S3 API"},
        {{404, "", "<Error><Code>NoSuchKey</Code>"}, OX_E_BUCKET_MISCONFIGURED, "HTTP 404"},
        {{500, "", ERROR("NoSuchKey", "")}, OX_E_BUCKET_UNAVAILABLE, "HTTP 500"},
        {{502, "", "<html>Bad Gateway</html>"}, OX_E_BUCKET_UNAVAILABLE, "HTTP 502"},
        {{403, "", ""}, OX_E_BUCKET_DENIED, "s3:ListBucket"},
        {{403, "", ERROR("InvalidAccessKeyId", "<Message>key-1</Message>")}, OX_E_BUCKET_MISCONFIGURED, "access key ID"},
        {{403, "", ERROR("SignatureDoesNotMatch", "<Message>Hidden</Message>")}, OX_E_BUCKET_MISCONFIGURED, "secret"},
        {{403, "Date: Thu, 01 Jan 2026 01:00:00 GMT\n", ERROR("RequestTimeTooSkewed", "")},
         OX_E_BUCKET_MISCONFIGURED,
         "clock is 3600 s behind"},
        {{301, "X-Amz-Bucket-Region: us-west-2\n", ERROR("PermanentRedirect", "")}, OX_E_BUCKET_MISCONFIGURED, "use region=us-west-2"},
        {{403, "", ERROR("InvalidObjectState", "")}, OX_E_BUCKET_DENIED, "archived"},
        {{503, "", ERROR("SlowDown", "<Message>a\nb</Message>")},
         OX_E_BUCKET_UNAVAILABLE,
         "throttling requests (HTTP 503 SlowDown: a\\nb)"},
        {{416, "", ""}, OX_E_END_OF_FILE, "ends before"},
        {{206, "Content-Range: bytes 2-4/9\n", "ab"}, OX_E_BUCKET_UNAVAILABLE, "incomplete"},
        {{206, "Content-Range: bytes 2-3/9\n", "ab"}, OX_E_BUCKET_UNAVAILABLE, "incomplete"},
        {{206, "Content-Range: bytes 1-3/9\n", "abc"}, OX_E_BUCKET_UNAVAILABLE, "incomplete"},
        {{206, "Content-Range: bytes 0-18446744073709551615/0\n", ""}, OX_E_END_OF_FILE, "ends before"},
        {{200, "ETag: x\nContent-Length: 3\n", "abc"}, OX_E_BUCKET_UNAVAILABLE, "incomplete"},
        {{200, "Content-Length: 0\n", ""}, OX_E_BUCKET_UNAVAILABLE, "not from an S3 server"},
        {{206, "Content-Range: bytes 2-3/4\n", "ab"}, OX_OK, ""},
    };
    struct rig *r = *state;
    rig_open_static(r);
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        ox_bucket_get(r->bucket, &r->call, 2, 3);
        rig_expect(r, &cases[i]);
    }
    assert_contains(r->asked.data, "range:bytes=2-4\n");
    assert_int_equal(r->call.data.len, 2);
    assert_int_equal(r->call.object_bytes, 4);
}

static void test_s3_put_has_a_signed_md5_and_needs_an_etag(void **state)
{
    static const struct answer_case cases[] = {
        {{200, "", ""}, OX_E_BUCKET_UNAVAILABLE, "not from an S3 server"},
        {{200, "ETag: x\n", ERROR("InternalError", "")}, OX_E_BUCKET_UNAVAILABLE, "incomplete"},
        {{400, "", ERROR("BadDigest", "")}, OX_E_BUCKET_UNAVAILABLE, "BadDigest"},
        {{403, "", ERROR("AccessDenied", "")}, OX_E_BUCKET_DENIED, "s3:PutObject"},
        {{200, "ETag: x\n", ""}, OX_OK, ""},
    };
    struct rig *r = *state;
    struct ox_buf parts[] = {ox_buf_static("a", 1), ox_buf_empty(), ox_buf_static("bc", 2)};
    rig_open_static(r);
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        ox_bucket_put(r->bucket, &r->call, parts, OX_COUNT(parts));
        rig_expect(r, &cases[i]);
    }
    assert_contains(r->asked.data, "PUT http://127.0.0.1:1/streams/oxbow/c/1\ncontent-md5:kAFQmDzST7DWlj99KOF/cg==\n");
    assert_contains(r->asked.data, "SignedHeaders=content-md5;host;");
}

#define LONG_DENIAL                                                                                       \
    "User: arn:aws:sts::000000000000:assumed-role/streaming-brokers/oxbow is not authorized to perform: " \
    "s3:PutObject on resource: arn:aws:s3:::streams/oxbow/probe/0123456789abcdef with an explicit deny in a policy"

static void test_s3_denial_has_the_whole_reason(void **state)
{
    struct rig *r = *state;
    rig_open_static(r);
    ox_bucket_put(r->bucket, &r->call, NULL, 0);
    rig_expect(r, &(struct answer_case){{403, "", ERROR("AccessDenied", "<Message>" LONG_DENIAL "</Message>")},
                                        OX_E_BUCKET_DENIED,
                                        LONG_DENIAL});
}

#define LISTING(text) "<ListBucketResult>" text "</ListBucketResult>"
#define LAST "<IsTruncated>false</IsTruncated>"
#define MORE(token) "<IsTruncated>true</IsTruncated><NextContinuationToken>" token "</NextContinuationToken>"
#define OBJECT(key) \
    "<Contents><Key>" key "</Key><Size>7</Size><LastModified>1970-01-02T00:00:00.1Z</LastModified></Contents>"

static void test_s3_only_a_complete_listing_counts(void **state)
{
    static const char *const wrong[] = {
        "",
        "<html/>",
        "<ListBucketResult>" LAST,
        LISTING(""),
        LISTING(MORE("")),
        LISTING(MORE("a/b")),
        LISTING(LAST OBJECT("other/c/1")),
        LISTING(LAST "<Contents><Key>oxbow/c/1</Key><Size>7</Size></Contents>"),
        "<!DOCTYPE a [<!ENTITY b 'c'>]>" LISTING(LAST),
    };
    struct rig *r = *state;
    rig_open_static(r);
    r->call.key = "c/";
    for (size_t i = 0; i < OX_COUNT(wrong); i++) {
        ox_bucket_list(r->bucket, &r->call, "a/b");
        rig_expect(r, &(struct answer_case){{200, "", wrong[i]}, OX_E_BUCKET_UNAVAILABLE, "incomplete"});
        assert_int_equal(r->call.object_count, 0);
    }
    assert_contains(r->asked.data,
                    "/streams?continuation-token=a%2Fb&encoding-type=url&list-type=2&prefix=oxbow%2Fc%2F\n");
    ox_bucket_list(r->bucket, &r->call, NULL);
    r->reply.body = LISTING(OBJECT("oxbow/c/Foreign") OBJECT("oxbow/c/%00") OBJECT("oxbow%2Fc%2F1") MORE("n"));
    assert_int_equal(rig_wait(r), OX_OK);
    assert_int_equal(r->call.object_count, 1);
    assert_string_equal(r->call.objects[0].key, "c/1");
    assert_int_equal(r->call.objects[0].bytes, 7);
    assert_int_equal(r->call.objects[0].modified_ms, 86400000);
    assert_string_equal(r->call.next, "n");
}

#define DELETED(text) "<DeleteResult>" text "</DeleteResult>"

static void test_s3_delete_reads_the_errors_in_a_200(void **state)
{
    static const struct answer_case cases[] = {
        {{200, "", DELETED(ERROR("NoSuchKey", "") ERROR("AccessDenied", ""))}, OX_E_BUCKET_DENIED, "s3:DeleteObject"},
        {{200, "", DELETED(ERROR("Other", ""))}, OX_E_BUCKET_UNAVAILABLE, "Other"},
        {{200, "", ERROR("InternalError", "")}, OX_E_BUCKET_UNAVAILABLE, "InternalError"},
        {{200, "", "<DeleteResult>"}, OX_E_BUCKET_UNAVAILABLE, "incomplete"},
        {{200, "", DELETED(ERROR("NoSuchKey", ""))}, OX_OK, ""},
    };
    static const char *const keys[] = {"a", "b"};
    struct rig *r = *state;
    rig_open_static(r);
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        ox_bucket_delete_many(r->bucket, &r->call, keys, OX_COUNT(keys));
        rig_expect(r, &cases[i]);
    }
    assert_contains(r->asked.data, "<Key>oxbow/a</Key></Object><Object><Key>oxbow/b</Key>");
}

#define BUSY(key) ERROR("SlowDown", "<Key>" key "</Key>")

static void test_s3_retry_leaves_out_only_the_keys_that_are_known_to_be_gone(void **state)
{
    static const char *const keys[] = {"a", "b"};
    static const struct {
        const char *answer;
        bool repeats_a;
    } cases[] = {
        {DELETED(BUSY("oxbow/b")), false},
        {DELETED(BUSY("oxbow/b") BUSY("oxbow/a")), true},
        {DELETED(BUSY("oxbow/b") BUSY("oxbow%2Fa")), true},
        {DELETED(BUSY("oxbow/b") ERROR("SlowDown", "")), true},
        {"<DeleteResult>" BUSY("oxbow/b"), true},
    };
    struct rig *r = *state;
    rig_open_static(r);
    r->bucket = ox_bucket_retry_new(r->bucket, "cloud", NULL);
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        r->reply = (struct reply){200, "", cases[i].answer};
        ox_bucket_delete_many(r->bucket, &r->call, keys, OX_COUNT(keys));
        ox_sim_run_for(r->sim, 200 * OX_MS);
        r->reply.body = DELETED("");
        assert_int_equal(rig_wait(r), OX_OK);
        assert_contains(r->asked.data, "<Key>oxbow/b</Key>");
        assert_int_equal(strstr(r->asked.data, "<Key>oxbow/a</Key>") != NULL, cases[i].repeats_a);
    }
}

static void test_s3_delete_succeeds_on_a_404_only_for_a_missing_key(void **state)
{
    static const struct answer_case cases[] = {
        {{404, "", ERROR("NoSuchBucket", "")}, OX_E_NO_BUCKET, "streams does not exist"},
        {{404, "", "<html>Not Found</html>"}, OX_E_BUCKET_MISCONFIGURED, "S3 API"},
        {{404, "", ERROR("NoSuchKey", "")}, OX_OK, ""},
    };
    struct rig *r = *state;
    rig_open_static(r);
    for (size_t i = 0; i < OX_COUNT(cases); i++) {
        ox_bucket_delete(r->bucket, &r->call);
        rig_expect(r, &cases[i]);
    }
}

static void test_credentials_rotate_before_they_expire(void **state)
{
    struct rig *r = *state;
    rig_open_container(r);
    assert_int_equal(rig_request(r, 0), OX_OK);
    assert_contains(r->served.data, "GET " SERVICE "/keys\nAuthorization: pod+token\n");
    assert_contains(r->asked.data, "x-amz-security-token:a&b\n");
    assert_int_equal(rig_request(r, 2690), OX_OK);
    assert_int_equal(r->issued, 1);
    rig_write_file("next");
    assert_int_equal(rig_request(r, 20), OX_OK); // it does not wait for the renewal
    assert_true(r->issued == 2 && r->used_key == 1);
    assert_contains(r->served.data, "Authorization: next\n");
    assert_int_equal(rig_request(r, 0), OX_OK);
    assert_int_equal(r->used_key, 2);
    assert_int_equal(rig_request(r, 4000), OX_OK); // they have expired while it was idle
    assert_int_equal(r->used_key, 3);
}

static void test_credentials_outlast_their_service(void **state)
{
    struct rig *r = *state;
    rig_open_container(r);
    assert_int_equal(rig_request(r, 0), OX_OK);
    r->service_status = 503;
    for (int i = 0; i < 35; i++)
        assert_int_equal(rig_request(r, 100), OX_OK);
    assert_int_equal(rig_request(r, 100), OX_E_BUCKET_UNAVAILABLE);
    assert_contains(r->call.why, "the container endpoint: it answered HTTP 503");
    r->service_status = 200;
    assert_int_equal(rig_request(r, 1), OX_OK);
}

static void test_credentials_that_are_revoked_cost_no_call(void **state)
{
    struct rig *r = *state;
    rig_open_container(r);
    assert_int_equal(rig_request(r, 0), OX_OK);
    r->oldest_key = 2;
    assert_int_equal(rig_request(r, 5), OX_OK);
    assert_string_equal(r->call.why, "");
    r->oldest_key = 1000;
    ox_sim_run_for(r->sim, OX_SEC);
    for (int i = 0; i < 5; i++)
        assert_int_equal(rig_request(r, 0), OX_E_BUCKET_MISCONFIGURED);
    assert_int_equal(r->issued, 3); // at most one renewal in a second
}

static void test_credentials_of_a_silent_service_block_nothing(void **state)
{
    struct rig *r = *state;
    rig_open_container(r);
    r->service_status = 0;
    assert_int_equal(rig_request(r, 0), OX_E_BUCKET_UNAVAILABLE);
    assert_contains(r->call.why, "it does not answer");
    ox_sim_run_for(r->sim, OX_SEC);
    ox_bucket_delete(r->bucket, &r->call);
    ox_sim_run_for(r->sim, OX_SEC);
    ox_op_cancel(&r->call.op);
    ox_sim_run_for(r->sim, OX_MS);
    assert_false(ox_op_pending(&r->call.op));
    assert_int_equal(r->call.op.err, OX_E_CANCELED); // the close must then end the renewal
}

static void test_credentials_from_web_identity(void **state)
{
    struct rig *r = *state;
    rig_write_file("pod+token");
    rig_open(r, URI, NULL,
             (const char *[]){("AWS_WEB_IDENTITY_TOKEN_FILE=" FILE_NAME), "AWS_ROLE_ARN=arn:role/a",
                              ("AWS_ENDPOINT_URL_STS=" SERVICE), NULL});
    r->service_status = 400;
    assert_int_equal(rig_request(r, 0), OX_E_BUCKET_MISCONFIGURED);
    assert_string_equal(r->call.why,
                        "no credentials from the token service (STS): it answered HTTP 400 InvalidIdentityToken");
    r->service_status = 200;
    assert_int_equal(rig_request(r, 1), OX_OK);
    assert_contains(r->served.data, "&RoleArn=arn%3Arole%2Fa&RoleSessionName=oxbow&WebIdentityToken=pod%2Btoken");
    assert_contains(r->asked.data, "x-amz-security-token:a&b\n");
}

static void test_credentials_from_the_instance_service(void **state)
{
    struct rig *r = *state;
    rig_open(r, URI, "instance", (const char *[]){("AWS_EC2_METADATA_SERVICE_ENDPOINT=" SERVICE "/"), NULL});
    assert_int_equal(rig_request(r, 0), OX_OK);
    assert_contains(r->served.data, "PUT " SERVICE "/latest/api/token\n");
    assert_contains(r->served.data, "/iam/security-credentials/role\nX-aws-ec2-metadata-token: session\n");
}

#define PROFILE(name, key) "[" name "]\r\naws_access_key_id = " key "\r\naws_secret_access_key=Hidden\r\n"

static void test_credentials_follow_their_file(void **state)
{
    struct rig *r = *state;
    rig_open(r, URI "&profile=cold", "environment", (const char *[]){("AWS_SHARED_CREDENTIALS_FILE=" FILE_NAME), NULL});
    assert_int_equal(rig_request(r, 0), OX_E_BUCKET_MISCONFIGURED);
    assert_contains(r->call.why, FILE_NAME " cannot be read: No such file");
    rig_write_file(PROFILE("default", "key-9"));
    assert_int_equal(rig_request(r, 1), OX_E_BUCKET_MISCONFIGURED);
    assert_contains(r->call.why, "no section [cold]");
    rig_write_file(PROFILE("cold", "key-1") PROFILE("default", "key-9"));
    assert_int_equal(rig_request(r, 1), OX_OK);
    rig_write_file("[cold]\n"); // half written
    assert_true(rig_request(r, 11) == OX_OK && rig_request(r, 0) == OX_OK && r->used_key == 1);
    rig_write_file(PROFILE("cold", "key-2"));
    assert_true(rig_request(r, 11) == OX_OK && rig_request(r, 0) == OX_OK && r->used_key == 2);
    rig_write_file(PROFILE("cold", "key-3"));
    r->oldest_key = 3;
    assert_int_equal(rig_request(r, 0), OX_OK);
}

#define RIG_TEST(name) cmocka_unit_test_setup_teardown(name, rig_setup, rig_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(test_s3_get_names_each_cause),
        RIG_TEST(test_s3_put_has_a_signed_md5_and_needs_an_etag),
        RIG_TEST(test_s3_denial_has_the_whole_reason),
        RIG_TEST(test_s3_only_a_complete_listing_counts),
        RIG_TEST(test_s3_delete_reads_the_errors_in_a_200),
        RIG_TEST(test_s3_retry_leaves_out_only_the_keys_that_are_known_to_be_gone),
        RIG_TEST(test_s3_delete_succeeds_on_a_404_only_for_a_missing_key),
        RIG_TEST(test_credentials_rotate_before_they_expire),
        RIG_TEST(test_credentials_outlast_their_service),
        RIG_TEST(test_credentials_that_are_revoked_cost_no_call),
        RIG_TEST(test_credentials_of_a_silent_service_block_nothing),
        RIG_TEST(test_credentials_from_web_identity),
        RIG_TEST(test_credentials_from_the_instance_service),
        RIG_TEST(test_credentials_follow_their_file),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
