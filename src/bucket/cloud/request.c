// request.c - a call is one request: hash its body, get credentials, sign, send, and read the answer.
#include <stdatomic.h>
#include <string.h>

#define OPENSSL_SUPPRESS_DEPRECATED // for cloud_md5
#include <openssl/md5.h>

#include "base/encoding/base64.h"
#include "bucket/cloud/provider.h"

#define ERROR_BYTES_MAX ((size_t)64 * 1024)
#define XML_BYTES_MAX ((size_t)8 * 1024 * 1024) // 1,000 of the longest keys, percent-encoded
#define LOOKUP_NS (15 * OX_SEC)                 // the resolver waits 5 s for each name server that is down
#define RENEWAL_NS (2 * OX_SEC) // how long a request waits for a source that has failed; less than any attempt's limit

struct cloud {
    struct ox_bucket bucket;
    struct cloud_uri uri;
    struct ox_str warning;
    uint64_t lookup_ns; // until when the first look-up of the server's name may run, or ran; 0 before it
    struct cloud_credentials credentials;
    size_t requests;      // pending
    struct ox_op closing; // waits for the end of a renewal
    struct ox_op *closed;
};

struct request {
    struct ox_seq seq;
    struct cloud *cloud;
    struct ox_bucket_call *call;
    struct cloud_target target;
    struct ox_str url, headers;
    struct ox_buf body; // borrows the target's
    struct ox_job hash;
    uint8_t md5[CLOUD_MD5_BYTES];
    struct ox_http_exchange exchange;
    struct cloud_keys keys; // a copy of those that it was signed with
    uint64_t generation;    // of those keys
    enum ox_err refusal;    // of the first exchange, once it waits for other keys
    atomic_bool canceled;
};

static ox_step request_send(struct ox_seq *s);

static struct request *request_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct request, seq);
}

// ---- what is sent

static void request_describe(struct request *r)
{
    const struct cloud_uri *uri = &r->cloud->uri;
    const struct ox_bucket_request *asked = &r->call->request;
    struct ox_http_exchange *x = &r->exchange;
    x->method = asked->verb == OX_BUCKET_LIST ? "GET" : ox_bucket_verb_name(asked->verb);
    x->trust = r->cloud->credentials.trust.data;
    x->fresh = r->call->fresh;
    x->bytes_max = asked->verb == OX_BUCKET_GET && !asked->rules ? OX_MAX(asked->length, ERROR_BYTES_MAX) : XML_BYTES_MAX;
    ox_str_addf(&r->target.path, "%s/%s", uri->root, uri->host_style ? "" : uri->bucket);
    if (asked->verb == OX_BUCKET_LIST || asked->rules || asked->keys)
        uri->provider->describe(uri, r->call, &r->target);
    else
        ox_str_addf(&r->target.path, "%s%s%s", uri->host_style ? "" : "/", uri->prefix, r->call->key);
    if (asked->verb == OX_BUCKET_PUT) {
        x->parts = asked->parts;
        x->part_count = asked->count;
    } else if (r->target.body.len > 0) {
        r->body = ox_buf_static(r->target.body.data, r->target.body.len);
        x->method = "POST";
        x->parts = &r->body;
        x->part_count = 1;
    }
}

static bool request_has_body(const struct request *r)
{
    return r->call->request.verb == OX_BUCKET_PUT || r->call->request.keys;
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
    ox_str_addf(&own, "host:%s\n", strchr(r->cloud->uri.origin, '/') + 2);
    if (asked->verb == OX_BUCKET_GET && asked->suffix)
        ox_str_addf(&own, "range:bytes=-%zu\n", asked->length);
    else if (asked->verb == OX_BUCKET_GET && !asked->rules)
        ox_str_addf(&own, "range:bytes=%llu-%llu\n", (unsigned long long)asked->offset,
                    (unsigned long long)asked->offset + asked->length - 1);
    struct cloud_signed canonical = {.method = r->exchange.method,
                                     .path = r->target.path.data,
                                     .query = ox_str_get(&r->target.query),
                                     .headers = own.data,
                                     .uri = &r->cloud->uri,
                                     .body_bytes = request_has_body(r) ? asked->length : 0,
                                     .now_ms = ox_wall_ms(r->seq.loop)};
    ox_str_fini(&r->headers);
    ox_str_fini(&r->url);
    ox_str_addf(&r->url, "%s%s%s%s", canonical.uri->origin, canonical.path, *canonical.query ? "?" : "", canonical.query);
    canonical.uri->provider->sign(&canonical, &r->keys, &r->url, &r->headers); // from here on the URL is a secret
    r->exchange.url = r->url.data;
    r->exchange.headers = r->headers.data;
}

// ---- steps, last first

static ox_step request_fail(struct request *r, enum ox_err err)
{
    bool ours = err == OX_E_CANCELED || err == OX_E_SHUTDOWN;
    return OX_FINISH(&r->seq, ox_bucket_explain(r->call, err, "%s", ours ? ox_err_text(err) : r->cloud->credentials.why));
}

// If the keys were refused and cannot be renewed, the renewal's failure is the cause.
static ox_step request_repeat(struct ox_seq *s)
{
    struct request *r = request_of(s);
    if (r->generation != r->cloud->credentials.generation || atomic_load(&r->canceled))
        return OX_GOTO(s, request_send);
    if (s->err != OX_OK && r->refusal == OX_E_BUCKET_MISCONFIGURED)
        return request_fail(r, s->err);
    return OX_FINISH(s, r->refusal);
}

// Keys may have been rotated or revoked early, so a refused request is sent once more if there are newer ones.
static ox_step request_answered(struct ox_seq *s)
{
    struct request *r = request_of(s);
    struct cloud_credentials *credentials = &r->cloud->credentials;
    struct cloud_answer answer = {
        .exchange = &r->exchange, .uri = &r->cloud->uri, .keys = &r->keys, .now_ms = ox_wall_ms(s->loop)};
    *r->call->why = 0;
    if (s->err != OX_E_CANCELED)
        r->cloud->lookup_ns = OX_MIN(r->cloud->lookup_ns, ox_now_ns(s->loop));
    enum ox_err err = cloud_answer_read(&answer, r->call);
    ox_buf_unref(&r->exchange.body);
    ox_str_fini(&r->exchange.answer_headers);
    if ((err != OX_E_BUCKET_MISCONFIGURED && err != OX_E_BUCKET_DENIED) || r->refusal != OX_OK || atomic_load(&r->canceled))
        return OX_FINISH(s, err);
    r->refusal = err;
    if (r->generation != credentials->generation)
        return OX_GOTO(s, request_send);
    if (cloud_credentials_refused(credentials))
        return OX_PARK(s, &credentials->waiters, OX_FOREVER, request_repeat);
    return OX_FINISH(s, err);
}

// If the attempt ran out of time instead, its cause would blame the bucket.
static ox_step request_awaited_retry(struct ox_seq *s)
{
    struct request *r = request_of(s);
    bool failing = r->cloud->credentials.err != OX_OK && !atomic_load(&r->canceled);
    return failing ? request_fail(r, r->cloud->credentials.err) : OX_GOTO(s, request_send);
}

static ox_step request_send(struct ox_seq *s)
{
    struct request *r = request_of(s);
    struct cloud_credentials *credentials = &r->cloud->credentials;
    enum ox_err err = atomic_load(&r->canceled) ? OX_E_CANCELED : cloud_credentials_prepare(credentials);
    if (err == OX_E_BUSY && credentials->err != OX_OK)
        return OX_PARK(s, &credentials->waiters, RENEWAL_NS, request_awaited_retry);
    if (err == OX_E_BUSY)
        return OX_PARK(s, &credentials->waiters, OX_FOREVER, request_send);
    if (err != OX_OK)
        return request_fail(r, err);
    cloud_keys_fini(&r->keys);
    ox_str_adds(&r->keys.id, ox_str_get(&credentials->keys.id));
    ox_str_adds(&r->keys.secret, ox_str_get(&credentials->keys.secret));
    ox_str_adds(&r->keys.token, ox_str_get(&credentials->keys.token));
    r->generation = credentials->generation;
    request_sign(r);
    if (!r->cloud->lookup_ns && cloud_uri_has_host_name(&r->cloud->uri))
        r->cloud->lookup_ns = ox_now_ns(s->loop) + LOOKUP_NS;
    ox_seq_bind(s, &r->exchange.op, "ask the bucket");
    credentials->http->send(credentials->http, &r->exchange);
    return OX_WAIT(s, request_answered);
}

// This is a checksum against damage in transit. EVP has no MD5 where OpenSSL allows only FIPS algorithms.
void cloud_md5(const struct ox_buf *parts, size_t count, uint8_t ret[CLOUD_MD5_BYTES])
{
    MD5_CTX md5;
    MD5_Init(&md5);
    for (size_t i = 0; i < count; i++)
        MD5_Update(&md5, parts[i].data, parts[i].len);
    MD5_Final(ret, &md5);
}

static void request_hash_job(struct ox_job *job)
{
    struct request *r = CONTAINER_OF(job, struct request, hash);
    if (!atomic_load(&r->canceled))
        cloud_md5(r->exchange.parts, r->exchange.part_count, r->md5);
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
    r->cloud->requests--;
    ox_op_finish(&r->call->op, err);
    ox_str_fini(&r->target.path);
    ox_str_fini(&r->target.query);
    ox_str_fini(&r->url);
    ox_str_fini(&r->headers);
    ox_str_fini(&r->target.body);
    cloud_keys_fini(&r->keys);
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

static void cloud_start(struct ox_bucket *bucket, struct ox_bucket_call *call)
{
    struct cloud *cloud = CONTAINER_OF(bucket, struct cloud, bucket);
    if ((call->request.keys && !cloud->uri.provider->can.delete_many) ||
        (call->request.suffix && !cloud->uri.provider->can.get_suffix)) {
        cloud_split_start(bucket, call);
        return;
    }
    struct request *r = ox_malloc(sizeof *r);
    r->cloud = cloud;
    r->cloud->requests++;
    r->call = call;
    call->state = r;
    call->op.cancel = request_cancel;
    request_describe(r);
    ox_seq_start(&r->seq, bucket->loop, "cloud request", request_hash, request_done);
}

static uint64_t cloud_setup_ns(const struct ox_bucket *bucket)
{
    const struct cloud *cloud = CONTAINER_OF(bucket, struct cloud, bucket);
    uint64_t lookup_ns = OX_MIN(cloud->lookup_ns, ox_now_ns(bucket->loop));
    return OX_MAX(lookup_ns, cloud_credentials_awaited_ns(&cloud->credentials));
}

static void cloud_free(struct cloud *cloud)
{
    cloud_credentials_fini(&cloud->credentials);
    ox_str_fini(&cloud->warning);
    ox_free(cloud);
}

static void cloud_closed(struct ox_op *op)
{
    struct cloud *cloud = CONTAINER_OF(op, struct cloud, closing);
    ox_op_finish(cloud->closed, OX_OK);
    cloud_free(cloud);
}

static void cloud_close(struct ox_bucket *bucket, struct ox_op *op)
{
    struct cloud *cloud = CONTAINER_OF(bucket, struct cloud, bucket);
    OX_ASSERT(cloud->requests == 0);
    cloud->closed = op;
    ox_op_init(&cloud->closing, bucket->loop, cloud_closed, "close a bucket");
    ox_op_begin(&cloud->closing);
    if (cloud_credentials_cancel(&cloud->credentials))
        ox_list_push_back(&cloud->credentials.waiters, &cloud->closing.link);
    else
        ox_op_finish(&cloud->closing, OX_OK);
}

enum ox_err cloud_open(struct ox_loop *loop, const struct cloud_uri *uri, const struct ox_s3_options *options,
                       struct ox_str *why, struct ox_bucket **ret_bucket)
{
    static const struct ox_bucket_body body = {.start = cloud_start, .close = cloud_close, .setup_ns = cloud_setup_ns};
    struct cloud *cloud = ox_malloc(sizeof *cloud);
    cloud->uri = *uri;
    enum ox_err err = cloud_credentials_init(&cloud->credentials, loop, uri, options, why);
    if (err != OX_OK) {
        cloud_free(cloud);
        return err;
    }
    if (uri->provider->uri_compare)
        uri->provider->uri_compare(uri, options->environment, &cloud->warning);
    cloud->bucket = (struct ox_bucket){.body = &body,
                                       .loop = loop,
                                       .is_external = true,
                                       .shows_expiry = uri->provider->can.get_rules,
                                       .has_rules = uri->provider->can.get_rules,
                                       .shows_soft_delete = uri->provider->can.get_soft_delete,
                                       .shows_versioning = uri->provider->can.get_versioning,
                                       .warning = cloud->warning.data};
    *ret_bucket = &cloud->bucket;
    return OX_OK;
}
