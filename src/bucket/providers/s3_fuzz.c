// s3_fuzz.c - the input as a URI, as a document of credentials, and as an answer "STATUS\nHEADERS\n\nBODY" to each call.
#include <stdlib.h>
#include <string.h>

#include "bucket/azure/azure.h"
#include "bucket/cloud/answer.h"
#include "bucket/google/google.h"
#include "bucket/s3/s3.h"
#include "bucket/scheme.h"
#include "fuzz.h"

static const struct cloud_provider *const providers[] = {&s3_provider, &google_provider, &azure_provider};

// A canonical URI is its own canonical form.
static void fuzz_uri(const char *text)
{
    struct ox_str first = {0}, second = {0}, why = {0};
    if (ox_cloud_uri_resolve(text, NULL, &first, &why) == OX_OK)
        OX_ASSERT(ox_cloud_uri_resolve(first.data, NULL, &second, &why) == OX_OK && strcmp(first.data, second.data) == 0);
    ox_str_fini(&first);
    ox_str_fini(&second);
    ox_str_fini(&why);
}

static void fuzz_keys(struct ox_buf document)
{
    for (int is_sts = 0; is_sts < 2; is_sts++) {
        struct cloud_keys keys = {0};
        if (s3_keys_parse(document, is_sts, &keys))
            OX_ASSERT(!strchr(keys.id.data, '\n') && !strchr(ox_str_get(&keys.token), '\n'));
        cloud_keys_fini(&keys);
    }
}

// Whatever is accepted as Azure's credentials can sign a request.
static void fuzz_azure(const char *text)
{
    static const char *const names[] = {"CONNECTION_STRING", "KEY", "SAS_TOKEN"};
    struct cloud_source source = {.uri.account = "shop"};
    struct cloud_signed request = {.uri = &source.uri, .method = "GET", .path = "/", .query = "", .headers = ""};
    for (size_t i = 0; i < OX_COUNT(names); i++) {
        struct ox_str url = {0}, headers = {0};
        struct cloud_keys keys = {0};
        char *variable = ox_asprintf("AZURE_STORAGE_%s=%s", names[i], text);
        struct ox_s3_options options = {.environment = (const char *[]){variable, NULL}};
        if (!azure_provider.select(&options, &source, &keys))
            azure_provider.sign(&request, &keys, &url, &headers);
        OX_ASSERT(!strpbrk(ox_str_get(&url), " #\r\n"));
        cloud_keys_fini(&keys);
        ox_free(variable);
        ox_str_fini(&url);
        ox_str_fini(&headers);
    }
}

static void fuzz_tokens(const char *text)
{
    struct ox_buf document = ox_buf_static(text, strlen(text));
    json_t *login = NULL;
    struct cloud_keys keys = {0};
    struct ox_str out = {0};
    if (!google_login_parse(text, 1000, &login, &out))
        OX_ASSERT(cloud_is_header_value(out.data, out.len));
    if (cloud_source_parse_token(document, 1000, &keys))
        OX_ASSERT(!strchr(keys.token.data, '\n'));
    cloud_source_parse_refusal(document, &out);
    cloud_section_find(text, "default", "aws_access_key_id", &out);
    json_decref(login);
    cloud_keys_fini(&keys);
    ox_str_fini(&out);
}

static void fuzz_answer(const struct ox_http_exchange *exchange, enum ox_bucket_scheme scheme, struct ox_bucket_request request)
{
    struct cloud_uri uri = {.provider = providers[scheme], .bucket = "streams", .prefix = "oxbow/", .region = "eu-west-1"};
    struct cloud_keys keys = {0};
    struct cloud_answer answer = {.exchange = exchange, .uri = &uri, .keys = &keys, .now_ms = 1000};
    struct ox_bucket_call call = {.key = "c", .request = request};
    enum ox_err err = cloud_answer_read(&answer, &call);
    OX_ASSERT((err == OX_OK) == !*call.why);
    OX_ASSERT(err != OX_E_NOT_FOUND || exchange->status == 404);
    OX_ASSERT(call.data.len <= request.length && call.data.len <= call.object_bytes);
    for (size_t i = 0; i < call.object_count; i++)
        OX_ASSERT(ox_bucket_key_valid(call.objects[i].key) && call.objects[i].modified_ms > 0);
    ox_bucket_call_fini(&call);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const keys[] = {"c"};
    static const struct ox_bucket_request requests[] = {
        {.verb = OX_BUCKET_PUT},
        {.verb = OX_BUCKET_GET, .offset = 2, .length = 3},
        {.verb = OX_BUCKET_GET, .suffix = true, .length = 8},
        {.verb = OX_BUCKET_GET, .rules = "c/ identity"},
        {.verb = OX_BUCKET_GET, .rules = "", .soft_delete = true},
        {.verb = OX_BUCKET_GET, .rules = "", .versioning = true},
        {.verb = OX_BUCKET_DELETE},
        {.verb = OX_BUCKET_DELETE, .keys = keys, .count = 1},
        {.verb = OX_BUCKET_LIST, .token = "t"},
    };
    OX_CLEANUP(ox_free_ptr)
    char *text = ox_strndup((const char *)data, size);
    fuzz_uri(text);
    fuzz_azure(text);
    fuzz_tokens(text);
    fuzz_keys(ox_buf_static(data, size));
    const char *gap = strstr(text, "\n\n");
    if (!gap)
        return 0;
    size_t head = (size_t)(gap - text) + 2;
    struct ox_http_exchange exchange = {.status = (int)(strtoul(text, NULL, 10) % 1000),
                                        .body = ox_buf_static(data + head, size - head)};
    ox_str_add(&exchange.answer_headers, text, head);
    for (size_t i = 0; i < OX_COUNT(requests); i++)
        for (enum ox_bucket_scheme scheme = 0; scheme < OX_BUCKET_SCHEMES; scheme++)
            fuzz_answer(&exchange, scheme, requests[i]);
    ox_str_fini(&exchange.answer_headers);
    return 0;
}
