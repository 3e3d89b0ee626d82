// s3.c - the requests and answers of the S3 API. An s3:// URI can name Google's server too, so its additions are here.
#include "bucket/s3/s3.h"

#include <string.h>

#include "base/sets/search.h"
#include "base/text.h"

// Garage tells some causes apart only by the message.
const struct cloud_error s3_errors[] = {
    {"NoSuchKey", "", CAUSE_NO_KEY},
    {"NoSuchBucket", "", CAUSE_NO_BUCKET},
    {"InvalidAccessKeyId", "", CAUSE_ACCESS_KEY},
    {"AccessDenied", "No such key", CAUSE_ACCESS_KEY},
    {"SignatureDoesNotMatch", "", CAUSE_SECRET},
    {"AccessDenied", "Invalid signature", CAUSE_SECRET},
    {"ExpiredToken InvalidToken InvalidTokenId TokenRefreshRequired", "", CAUSE_TOKEN},
    {"AuthorizationHeaderMalformed", "region", CAUSE_REGION},
    {"AuthorizationHeaderMalformed", "scope", CAUSE_REGION},
    {"IllegalLocationConstraintException InvalidRegion PermanentRedirect", "", CAUSE_REGION},
    {"RequestTimeTooSkewed", "", CAUSE_CLOCK},
    {"InvalidRequest", "Date is too old", CAUSE_CLOCK},
    {"InvalidObjectState", "", CAUSE_ARCHIVED},
    {"AccessDenied", "", CAUSE_DENIED},
    {"SlowDown", "", CAUSE_THROTTLED},
    {"InternalError RequestTimeout IncompleteBody", "", CAUSE_TRANSIENT},
    {"BadDigest InvalidDigest", "", CAUSE_TRANSIENT}, // the bytes were damaged on their way
    {"AuthenticationRequired", "", CAUSE_BEARER},
    {"RetentionPolicyNotMet ObjectUnderActiveHold", "", CAUSE_PROTECTED},
    {0},
};

void s3_describe(const struct cloud_uri *uri, const struct ox_bucket_call *call, struct cloud_target *t)
{
    const struct ox_bucket_request *asked = &call->request;
    if (asked->rules) {
        ox_str_adds(&t->query, asked->versioning ? "versioning=" : "lifecycle=");
    } else if (asked->keys) {
        ox_str_adds(&t->query, "delete=");
        ox_str_adds(&t->body, "<Delete xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"><Quiet>true</Quiet>");
        for (size_t i = 0; i < asked->count; i++)
            if (!asked->deleted || !asked->deleted[i])
                ox_str_addf(&t->body, "<Object><Key>%s%s</Key></Object>", uri->prefix, asked->keys[i]);
        ox_str_adds(&t->body, "</Delete>");
    } else {
        if (asked->token)
            cloud_form_add(&t->query, "continuation-token", asked->token);
        cloud_form_add(&t->query, "encoding-type", "url"); // a foreign key may be impossible in XML
        cloud_form_add(&t->query, "list-type", "2");
        cloud_form_add(&t->query, "prefix", uri->prefix);
        ox_percent_encode(&t->query, call->key);
    }
}

static void listing_visit(void *ctx, const char *path, const char *text)
{
    struct cloud_listing *l = ctx;
    path = ox_skip_prefix(path, "/ListBucketResult/");
    if (strcmp(path, "Contents/Key") == 0) {
        l->skipped |= ox_percent_decode(&l->key, text, strlen(text)) != OX_OK;
    } else if (strcmp(path, "Contents/Size") == 0) {
        l->malformed |= ox_parse_i64(text, 0, INT64_MAX, &l->bytes) != OX_OK;
    } else if (strcmp(path, "Contents/LastModified") == 0) {
        l->malformed |= !cloud_time_parse(text, &l->modified_ms);
    } else if (strcmp(path, "Contents") == 0) {
        cloud_listing_add(l);
    } else if (strcmp(path, "IsTruncated") == 0) {
        l->more |= strcmp(text, "true") == 0;
        l->last |= strcmp(text, "false") == 0;
    } else if (strcmp(path, "NextContinuationToken") == 0) {
        ox_str_adds(&l->token, text);
    }
}

// A delete of several keys answers 200, with an error for each key that remains.
struct deletion {
    const struct ox_bucket_request *request;
    const char *prefix;
    struct cloud_refusal refusal; // the first, once `failed` is set
    bool failed, complete;
    size_t errors, named; // all errors, and those that name one of the request's keys
    bool remains[OX_BUCKET_KEYS_MAX];
};

static void deletion_note_key(struct deletion *d, const char *key)
{
    int index = ox_strings_index((const void *)d->request->keys, d->request->count, ox_skip_prefix(key, d->prefix));
    if (index < 0)
        return;
    d->remains[index] = true;
    d->named++;
}

static void deletion_visit(void *ctx, const char *path, const char *text)
{
    struct deletion *d = ctx;
    d->complete = strcmp(path, "/DeleteResult") == 0;
    d->errors += ox_ends_with(path, "/Error");
    if (ox_ends_with(path, "/Error/Key"))
        deletion_note_key(d, text);
    if (d->failed)
        return;
    if (ox_ends_with(path, "/Error/Code"))
        ox_str_adds(&d->refusal.code, text);
    else if (ox_ends_with(path, "/Error/Message"))
        ox_str_adds(&d->refusal.message, text);
    else if (ox_ends_with(path, "/Error") && strcmp(ox_str_get(&d->refusal.code), "NoSuchKey") == 0)
        cloud_refusal_fini(&d->refusal);
    else if (ox_ends_with(path, "/Error"))
        d->failed = true;
}

static enum ox_err answer_read_deletion(const struct cloud_answer *a, struct ox_bucket_call *call)
{
    struct deletion d = {.request = &call->request, .prefix = a->uri->prefix};
    bool valid = cloud_xml_walk(a->exchange->body, deletion_visit, &d) && d.complete;
    enum ox_err err = d.failed ? cloud_answer_refuse(a, &d.refusal, call)
                      : valid  ? OX_OK
                               : cloud_answer_malformed(a, call);
    if (valid && d.failed && d.named == d.errors && call->request.deleted)
        for (size_t i = 0; i < call->request.count; i++)
            call->request.deleted[i] = !d.remains[i];
    cloud_refusal_fini(&d.refusal);
    return err;
}

// Reading the rules takes a permission that a broker need not have, so a refusal is no failure.
static enum ox_err answer_read_rules(const struct cloud_answer *a, struct ox_bucket_call *call)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str code = {0};
    if (a->exchange->status / 100 != 2 && cloud_answer_read_error(a, call) == OX_E_BUCKET_UNAVAILABLE)
        return OX_E_BUCKET_UNAVAILABLE;
    *call->why = 0;
    cloud_xml_find(a->exchange->body, "/Error/Code", &code);
    call->signs = s3_lifecycle_read(a->exchange->body, a->uri->prefix, call->request.rules);
    call->signs.rules_known |=
        a->exchange->status == 204 || strcmp(ox_str_get(&code), "NoSuchLifecycleConfiguration") == 0;
    return OX_OK;
}

struct versioning {
    bool complete, has_status;
};

static void versioning_visit(void *ctx, const char *path, const char *text)
{
    (void)text;
    struct versioning *v = ctx;
    v->complete = strcmp(path, "/VersioningConfiguration") == 0;
    v->has_status |= ox_ends_with(path, "/Status");
}

// Only a bucket that has never had versioning has no status. A refusal leaves that unknown.
static enum ox_err answer_read_versioning(const struct cloud_answer *a, struct ox_bucket_call *call)
{
    struct versioning v = {0};
    call->signs.never_versioned = cloud_xml_walk(a->exchange->body, versioning_visit, &v) && v.complete && !v.has_status;
    return OX_OK;
}

enum ox_err s3_read(const struct cloud_answer *a, struct ox_bucket_call *call)
{
    if (call->request.versioning)
        return answer_read_versioning(a, call);
    if (call->request.rules)
        return answer_read_rules(a, call);
    return call->request.keys ? answer_read_deletion(a, call) : cloud_answer_read_listing(a, call, listing_visit);
}

// The version is "null" while versioning is suspended.
void s3_read_signs(const struct cloud_answer *a, struct ox_bucket_signs *signs)
{
    char value[HEADER_BYTES];
    signs->expires = (cloud_answer_header(a, "x-amz-expiration", value) && strstr(value, "expiry-date")) ||
                     cloud_answer_header(a, "x-goog-expiration", value);
    signs->versioned = cloud_answer_header(a, "x-amz-version-id", value) && *value && strcmp(value, "null") != 0;
}

const struct cloud_provider s3_provider = {
    .syntax = {"s3://", "BUCKET/PREFIX?endpoint=URL&region=REGION",
               "endpoint, region, addressing, profile, encryption and kmsKey",
               "the AWS_* variables or the setting bucketCredentialsFilePath"},
    .uri_complete = s3_uri_complete,
    .uri_set = s3_uri_set,
    .uri_compare = s3_uri_compare,
    .select = s3_select,
    .trust_variable = "AWS_CA_BUNDLE",
    .can = {.delete_many = true, .get_suffix = true, .get_rules = true, .get_versioning = true},
    .describe = s3_describe,
    .sign = s3_sign,
    .read = s3_read,
    .read_signs = s3_read_signs,
    .dialect = {.api = "S3", .put_status = 200, .errors = s3_errors},
    .permissions = {"s3:PutObject", "s3:GetObject, or s3:ListBucket to learn that a key is missing,", "s3:DeleteObject",
                    "s3:ListBucket"},
    .put_denial = ", or a policy demands other values of the URI's encryption= and kmsKey=",
};
