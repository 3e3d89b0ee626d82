// request.c - a call is one request: hash its body, get credentials, sign, send, and read the answer.
#include "bucket/cloud.h"

#include <stdatomic.h>
#include <string.h>

#include "base/encoding/base64.h"
#include "base/text.h"
#include "bucket/azure/azure.h"
#include "bucket/cloud/answer.h"
#include "bucket/cloud/credentials.h"
#include "bucket/cloud/split.h"
#include "bucket/google/google.h"

#define ERROR_BYTES_MAX ((size_t)64 * 1024)
#define XML_BYTES_MAX ((size_t)8 * 1024 * 1024) // 1,000 of the longest keys, percent-encoded
#define LOOKUP_NS (15 * OX_SEC)                 // the resolver waits 5 s for each name server that is down
#define RENEWAL_NS (2 * OX_SEC) // how long a request waits for a source that has failed; less than any attempt's limit

struct s3 {
    struct ox_bucket bucket;
    struct s3_uri uri;
    struct ox_str origin;     // "http[s]://HOST[:PORT]"
    struct ox_str trust;      // PEM, or empty
    struct ox_str encryption; // the header lines of a put
    struct ox_str warning;
    uint64_t lookup_ns; // until when the first look-up of the server's name may run, or ran; 0 before it
    struct ox_http *http;
    struct s3_credentials credentials;
    size_t requests; // pending
    struct ox_seq closing;
    struct ox_op *closed;
};

struct request {
    struct ox_seq seq;
    struct s3 *s3;
    struct ox_bucket_call *call;
    struct ox_str path, query, url, headers;
    struct ox_buf xml; // the body of a delete of several keys
    struct ox_job hash;
    uint8_t md5[S3_MD5_BYTES];
    struct ox_http_exchange exchange;
    struct s3_keys keys; // a copy of those that it was signed with
    uint64_t generation; // of those keys
    enum ox_err refusal; // of the first exchange, once it waits for other keys
    atomic_bool canceled;
};

static ox_step request_send(struct ox_seq *s);

static struct request *request_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct request, seq);
}

// ---- what is sent; keys and prefixes need no escaping in a path or in XML

static void request_describe_listing(struct request *r)
{
    if (r->call->request.token) {
        ox_str_adds(&r->query, "continuation-token=");
        ox_percent_encode(&r->query, r->call->request.token);
        ox_str_adds(&r->query, "&");
    }
    ox_str_adds(&r->query, "encoding-type=url&list-type=2&prefix="); // a foreign key may be impossible in XML
    ox_percent_encode(&r->query, r->s3->uri.prefix);
    ox_percent_encode(&r->query, r->call->key);
}

static void request_describe_azure_listing(struct request *r)
{
    ox_str_adds(&r->query, "comp=list");
    if (r->call->request.token)
        s3_form_add(&r->query, "marker", r->call->request.token);
    ox_str_addf(&r->query, "&maxresults=%u", OX_BUCKET_KEYS_MAX);
    if (*r->s3->uri.prefix || *r->call->key)
        s3_form_add(&r->query, "prefix", r->s3->uri.prefix);
    ox_percent_encode(&r->query, r->call->key);
    ox_str_adds(&r->query, "&restype=container");
}

static void request_describe_deletion(struct request *r)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str xml = {0};
    ox_str_adds(&xml, "<Delete xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"><Quiet>true</Quiet>");
    for (size_t i = 0; i < r->call->request.count; i++)
        if (!r->call->request.deleted || !r->call->request.deleted[i])
            ox_str_addf(&xml, "<Object><Key>%s%s</Key></Object>", r->s3->uri.prefix, r->call->request.keys[i]);
    ox_str_adds(&xml, "</Delete>");
    ox_str_adds(&r->query, "delete=");
    r->xml = ox_buf_copy(xml.data, xml.len);
    r->exchange.method = "POST";
    r->exchange.parts = &r->xml;
    r->exchange.part_count = 1;
}

static void request_describe(struct request *r)
{
    const struct s3_uri *uri = &r->s3->uri;
    const struct ox_bucket_request *asked = &r->call->request;
    struct ox_http_exchange *x = &r->exchange;
    x->method = asked->verb == OX_BUCKET_LIST ? "GET" : ox_bucket_verb_name(asked->verb);
    x->trust = r->s3->trust.data;
    x->fresh = r->call->fresh;
    x->bytes_max = asked->verb == OX_BUCKET_GET && !asked->rules ? OX_MAX(asked->length, ERROR_BYTES_MAX) : XML_BYTES_MAX;
    ox_str_addf(&r->path, "%s/%s", asked->soft_delete ? "/storage/v1/b" : uri->root, uri->host_style ? "" : uri->bucket);
    if (asked->verb == OX_BUCKET_LIST && uri->scheme == OX_BUCKET_AZBLOB)
        request_describe_azure_listing(r);
    else if (asked->verb == OX_BUCKET_LIST)
        request_describe_listing(r);
    else if (asked->soft_delete)
        ox_str_adds(&r->query, "fields=name,softDeletePolicy");
    else if (asked->rules)
        ox_str_adds(&r->query, "lifecycle=");
    else if (asked->keys)
        request_describe_deletion(r);
    else
        ox_str_addf(&r->path, "%s%s%s", uri->host_style ? "" : "/", uri->prefix, r->call->key);
    if (asked->verb == OX_BUCKET_PUT) {
        x->parts = asked->parts;
        x->part_count = asked->count;
    }
}

static bool request_has_body(const struct request *r)
{
    return r->call->request.verb == OX_BUCKET_PUT || r->call->request.keys;
}

// From here on the URL is a secret, because it may end with a SAS token.
static void request_authorize(struct request *r, const struct s3_signed *canonical)
{
    const struct s3_uri *uri = &r->s3->uri;
    ox_str_fini(&r->headers);
    ox_str_fini(&r->url);
    ox_str_addf(&r->url, "%s%s%s%s", r->s3->origin.data, r->path.data, r->query.len ? "?" : "", ox_str_get(&r->query));
    if (uri->scheme == OX_BUCKET_AZBLOB)
        azure_sign(canonical, uri->account, request_has_body(r) ? r->call->request.length : 0, &r->keys, &r->url, &r->headers);
    else if (uri->scheme == OX_BUCKET_GS)
        google_sign(canonical, &r->keys, &r->headers);
    else
        s3_sign(canonical, &r->keys, &r->headers);
    r->exchange.url = r->url.data;
    r->exchange.headers = r->headers.data;
}

// The signature covers the body through Content-MD5, which unlike SHA-256 every server checks.
static void request_sign(struct request *r)
{
    const struct ox_bucket_request *asked = &r->call->request;
    OX_CLEANUP(ox_str_fini)
    struct ox_str own = {0};
    if (request_has_body(r)) {
        ox_str_adds(&own, "content-md5:");
        ox_base64_encode(&own, r->md5, sizeof r->md5);
        ox_str_adds(&own, "\n");
    }
    ox_str_addf(&own, "host:%s\n", strchr(r->s3->origin.data, '/') + 2);
    if (asked->verb == OX_BUCKET_GET && asked->suffix)
        ox_str_addf(&own, "range:bytes=-%zu\n", asked->length);
    else if (asked->verb == OX_BUCKET_GET && !asked->rules)
        ox_str_addf(&own, "range:bytes=%llu-%llu\n", (unsigned long long)asked->offset,
                    (unsigned long long)asked->offset + asked->length - 1);
    struct s3_signed canonical = {.method = r->exchange.method,
                                  .path = r->path.data,
                                  .query = ox_str_get(&r->query),
                                  .headers = own.data,
                                  .late_headers = asked->verb == OX_BUCKET_PUT ? r->s3->encryption.data : NULL,
                                  .payload = "UNSIGNED-PAYLOAD",
                                  .region = r->s3->uri.region,
                                  .now_ms = ox_wall_ms(r->seq.loop)};
    request_authorize(r, &canonical);
}

// ---- steps, last first

static ox_step request_fail(struct request *r, enum ox_err err)
{
    bool ours = err == OX_E_CANCELED || err == OX_E_SHUTDOWN;
    return OX_FINISH(&r->seq, ox_bucket_explain(r->call, err, "%s", ours ? ox_err_text(err) : r->s3->credentials.why));
}

// If the keys were refused and cannot be renewed, the renewal's failure is the cause.
static ox_step request_repeat(struct ox_seq *s)
{
    struct request *r = request_of(s);
    if (r->generation != r->s3->credentials.generation || atomic_load(&r->canceled))
        return OX_GOTO(s, request_send);
    if (s->err != OX_OK && r->refusal == OX_E_BUCKET_MISCONFIGURED)
        return request_fail(r, s->err);
    return OX_FINISH(s, r->refusal);
}

// Keys may have been rotated or revoked early, so a refused request is sent once more if there are newer ones.
static ox_step request_answered(struct ox_seq *s)
{
    struct request *r = request_of(s);
    struct s3_credentials *credentials = &r->s3->credentials;
    struct s3_answer answer = {.exchange = &r->exchange, .uri = &r->s3->uri, .keys = &r->keys, .now_ms = ox_wall_ms(s->loop)};
    *r->call->why = 0;
    if (s->err != OX_E_CANCELED)
        r->s3->lookup_ns = OX_MIN(r->s3->lookup_ns, ox_now_ns(s->loop));
    enum ox_err err = s3_answer_read(&answer, r->call);
    ox_buf_unref(&r->exchange.body);
    ox_str_fini(&r->exchange.answer_headers);
    if ((err != OX_E_BUCKET_MISCONFIGURED && err != OX_E_BUCKET_DENIED) || r->refusal != OX_OK || atomic_load(&r->canceled))
        return OX_FINISH(s, err);
    r->refusal = err;
    if (r->generation != credentials->generation)
        return OX_GOTO(s, request_send);
    if (s3_credentials_refused(credentials))
        return OX_PARK(s, &credentials->waiters, OX_FOREVER, request_repeat);
    return OX_FINISH(s, err);
}

// If the attempt ran out of time instead, its cause would blame the bucket.
static ox_step request_awaited_retry(struct ox_seq *s)
{
    struct request *r = request_of(s);
    bool failing = r->s3->credentials.err != OX_OK && !atomic_load(&r->canceled);
    return failing ? request_fail(r, r->s3->credentials.err) : OX_GOTO(s, request_send);
}

static ox_step request_send(struct ox_seq *s)
{
    struct request *r = request_of(s);
    struct s3_credentials *credentials = &r->s3->credentials;
    enum ox_err err = atomic_load(&r->canceled) ? OX_E_CANCELED : s3_credentials_prepare(credentials);
    if (err == OX_E_BUSY && credentials->err != OX_OK)
        return OX_PARK(s, &credentials->waiters, RENEWAL_NS, request_awaited_retry);
    if (err == OX_E_BUSY)
        return OX_PARK(s, &credentials->waiters, OX_FOREVER, request_send);
    if (err != OX_OK)
        return request_fail(r, err);
    s3_keys_fini(&r->keys);
    ox_str_adds(&r->keys.id, ox_str_get(&credentials->keys.id));
    ox_str_adds(&r->keys.secret, ox_str_get(&credentials->keys.secret));
    ox_str_adds(&r->keys.token, ox_str_get(&credentials->keys.token));
    r->generation = credentials->generation;
    request_sign(r);
    if (!r->s3->lookup_ns && s3_uri_has_host_name(&r->s3->uri))
        r->s3->lookup_ns = ox_now_ns(s->loop) + LOOKUP_NS;
    ox_seq_bind(s, &r->exchange.op, "ask the bucket");
    r->s3->http->send(r->s3->http, &r->exchange);
    return OX_WAIT(s, request_answered);
}

static void request_hash_job(struct ox_job *job)
{
    struct request *r = CONTAINER_OF(job, struct request, hash);
    if (!atomic_load(&r->canceled))
        s3_md5(r->exchange.parts, r->exchange.part_count, r->md5);
}

static ox_step request_hash(struct ox_seq *s)
{
    struct request *r = request_of(s);
    if (!request_has_body(r))
        return OX_GOTO(s, request_send);
    r->hash.run = request_hash_job;
    r->hash.lane = r->call->traffic == OX_BUCKET_APPEND ? OX_LANE_UPLOAD : OX_LANE_BULK;
    ox_seq_bind(s, &r->hash.op, "hash an upload");
    ox_job_submit(s->loop, &r->hash);
    return OX_THEN(s, request_send);
}

static void request_done(struct ox_seq *s, enum ox_err err)
{
    struct request *r = request_of(s);
    r->s3->requests--;
    ox_op_finish(&r->call->op, err);
    ox_str_fini(&r->path);
    ox_str_fini(&r->query);
    ox_str_fini(&r->url);
    ox_str_fini(&r->headers);
    ox_buf_unref(&r->xml);
    s3_keys_fini(&r->keys);
    ox_free(r);
}

static void request_cancel(struct ox_op *op)
{
    struct request *r = CONTAINER_OF(op, struct ox_bucket_call, op)->state;
    atomic_store(&r->canceled, true);
    ox_op_cancel(&r->exchange.op);
    ox_seq_wake(&r->seq, OX_E_CANCELED);
}

// ---- the port

static void s3_start(struct ox_bucket *bucket, struct ox_bucket_call *call)
{
    struct s3 *s3 = CONTAINER_OF(bucket, struct s3, bucket);
    if ((call->request.keys && s3->uri.scheme != OX_BUCKET_S3) ||
        (call->request.suffix && s3->uri.scheme == OX_BUCKET_AZBLOB)) {
        s3_split_start(bucket, call);
        return;
    }
    struct request *r = ox_malloc(sizeof *r);
    r->s3 = s3;
    r->s3->requests++;
    r->call = call;
    call->state = r;
    call->op.cancel = request_cancel;
    request_describe(r);
    ox_seq_start(&r->seq, bucket->loop, "S3 request", request_hash, request_done);
}

static uint64_t s3_setup_ns(const struct ox_bucket *bucket)
{
    const struct s3 *s3 = CONTAINER_OF(bucket, struct s3, bucket);
    uint64_t lookup_ns = OX_MIN(s3->lookup_ns, ox_now_ns(bucket->loop));
    return OX_MAX(lookup_ns, s3_credentials_awaited_ns(&s3->credentials));
}

static void s3_free(struct s3 *s3)
{
    s3_credentials_fini(&s3->credentials);
    if (s3->http)
        s3->http->free(s3->http);
    ox_str_fini(&s3->origin);
    ox_str_fini(&s3->trust);
    ox_str_fini(&s3->encryption);
    ox_str_fini(&s3->warning);
    ox_free(s3);
}

static ox_step s3_end_renewal(struct ox_seq *s)
{
    struct s3 *s3 = CONTAINER_OF(s, struct s3, closing);
    if (s3_credentials_cancel(&s3->credentials))
        return OX_PARK(s, &s3->credentials.waiters, OX_FOREVER, ox_seq_end);
    return OX_FINISH(s, OX_OK);
}

static void s3_closed(struct ox_seq *s, enum ox_err err)
{
    struct s3 *s3 = CONTAINER_OF(s, struct s3, closing);
    (void)err;
    ox_op_finish(s3->closed, OX_OK);
    s3_free(s3);
}

static void s3_close(struct ox_bucket *bucket, struct ox_op *op)
{
    struct s3 *s3 = CONTAINER_OF(bucket, struct s3, bucket);
    OX_ASSERT(s3->requests == 0);
    s3->closed = op;
    ox_seq_start(&s3->closing, bucket->loop, "close a bucket", s3_end_renewal, s3_closed);
}

enum ox_err ox_s3_open(struct ox_loop *loop, const char *uri, const struct ox_s3_options *options, struct ox_str *why,
                       struct ox_bucket **ret_bucket)
{
    static const struct ox_bucket_body body = {.start = s3_start, .close = s3_close, .setup_ns = s3_setup_ns};
    struct s3 *s3 = ox_malloc(sizeof *s3);
    enum ox_err err = s3_uri_parse(uri, &s3->uri, why);
    if (err == OX_OK)
        err = s3_source_select(options, &s3->uri, &s3->credentials.source, &s3->credentials.keys, why);
    if (err == OX_OK)
        err = s3_trust_read(options, &s3->uri, &s3->trust, why);
    if (err != OX_OK) {
        s3_free(s3);
        return err;
    }
    if (*s3->uri.encryption)
        ox_str_addf(&s3->encryption, "x-amz-server-side-encryption:%s\n", s3->uri.encryption);
    if (*s3->uri.kms_key)
        ox_str_addf(&s3->encryption, "x-amz-server-side-encryption-aws-kms-key-id:%s\n", s3->uri.kms_key);
    if (s3->uri.scheme == OX_BUCKET_S3)
        s3_uri_compare(&s3->uri, options->environment, &s3->warning);
    s3->bucket = (struct ox_bucket){.body = &body,
                                    .loop = loop,
                                    .is_external = true,
                                    .shows_expiry = s3->uri.scheme != OX_BUCKET_AZBLOB,
                                    .has_rules = s3->uri.scheme != OX_BUCKET_AZBLOB,
                                    .shows_soft_delete = s3->uri.scheme == OX_BUCKET_GS,
                                    .warning = s3->warning.data};
    s3->http = options->http_new(loop);
    s3_uri_origin(&s3->uri, &s3->origin);
    s3_credentials_init(&s3->credentials, loop, s3->http, s3->trust.data);
    *ret_bucket = &s3->bucket;
    return OX_OK;
}
