// answer.c - checks successes against their requests, and names the cause of each refusal.
#include "bucket/cloud/answer.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/encoding/json.h"
#include "base/log/printable.h"
#include "base/sets/search.h"
#include "base/text.h"
#include "bucket/azure/azure.h"
#include "bucket/cloud/document.h"
#include "bucket/s3/lifecycle.h"

#define HEADER_BYTES 80

enum cause {
    CAUSE_UNKNOWN,
    CAUSE_TRANSIENT,
    CAUSE_THROTTLED,
    CAUSE_NO_KEY,
    CAUSE_NO_BUCKET,
    CAUSE_ACCESS_KEY,
    CAUSE_SECRET,
    CAUSE_TOKEN,
    CAUSE_REGION,
    CAUSE_CLOCK,
    CAUSE_ARCHIVED,
    CAUSE_DENIED,
    CAUSE_BEARER,
    CAUSE_AZURE_SECRET,
    CAUSE_AZURE_NETWORK,
    CAUSE_PROTECTED,
};

// The first match counts. Garage tells some causes apart only by the message.
static const struct known_error {
    const char *code, *message;
    enum cause cause;
} known_errors[] = {
    {"NoSuchKey", "", CAUSE_NO_KEY},
    {"NoSuchBucket", "", CAUSE_NO_BUCKET},
    {"InvalidAccessKeyId", "", CAUSE_ACCESS_KEY},
    {"AccessDenied", "No such key", CAUSE_ACCESS_KEY},
    {"SignatureDoesNotMatch", "", CAUSE_SECRET},
    {"AccessDenied", "Invalid signature", CAUSE_SECRET},
    {"ExpiredToken", "", CAUSE_TOKEN},
    {"InvalidToken", "", CAUSE_TOKEN},
    {"InvalidTokenId", "", CAUSE_TOKEN},
    {"TokenRefreshRequired", "", CAUSE_TOKEN},
    {"AuthorizationHeaderMalformed", "region", CAUSE_REGION},
    {"AuthorizationHeaderMalformed", "scope", CAUSE_REGION},
    {"IllegalLocationConstraintException", "", CAUSE_REGION},
    {"InvalidRegion", "", CAUSE_REGION},
    {"PermanentRedirect", "", CAUSE_REGION},
    {"RequestTimeTooSkewed", "", CAUSE_CLOCK},
    {"InvalidRequest", "Date is too old", CAUSE_CLOCK},
    {"InvalidObjectState", "", CAUSE_ARCHIVED},
    {"AccessDenied", "", CAUSE_DENIED},
    {"SlowDown", "", CAUSE_THROTTLED},
    {"InternalError", "", CAUSE_TRANSIENT},
    {"RequestTimeout", "", CAUSE_TRANSIENT},
    {"IncompleteBody", "", CAUSE_TRANSIENT},
    {"BadDigest", "", CAUSE_TRANSIENT}, // the bytes were damaged on their way
    {"InvalidDigest", "", CAUSE_TRANSIENT},
    // Google Cloud Storage
    {"AuthenticationRequired", "", CAUSE_BEARER},
    {"RetentionPolicyNotMet", "", CAUSE_PROTECTED},
    {"ObjectUnderActiveHold", "", CAUSE_PROTECTED},
    // Azure Blob Storage
    {"BlobNotFound", "", CAUSE_NO_KEY},
    {"ContainerNotFound", "", CAUSE_NO_BUCKET},
    {"ContainerBeingDeleted", "", CAUSE_NO_BUCKET},
    {"InvalidAuthenticationInfo", "", CAUSE_BEARER},
    {"AuthenticationFailed", "", CAUSE_AZURE_SECRET},
    {"AuthorizationFailure", "", CAUSE_AZURE_NETWORK},
    {"BlobArchived", "", CAUSE_ARCHIVED},
    {"BlobBeingRehydrated", "", CAUSE_ARCHIVED},
    {"BlobImmutableDueToPolicy", "", CAUSE_PROTECTED},
    {"BlobImmutableDueToLegalHold", "", CAUSE_PROTECTED},
    {"SnapshotsPresent", "", CAUSE_PROTECTED},
    {"LeaseIdMissing", "", CAUSE_PROTECTED},
    {"ServerBusy", "", CAUSE_THROTTLED},
    {"Md5Mismatch", "", CAUSE_TRANSIENT},
};

static const struct dialect {
    const char *api;
    int put_status, delete_status; // of a success; 0: any from 200 to 299
    const char *permissions[OX_BUCKET_VERBS];
} dialects[OX_BUCKET_SCHEMES] = {
    [OX_BUCKET_S3] = {"S3",
                      200,
                      0,
                      {"s3:PutObject", "s3:GetObject, or s3:ListBucket to learn that a key is missing,",
                       "s3:DeleteObject", "s3:ListBucket"}},
    [OX_BUCKET_GS] = {"object storage",
                      200,
                      204,
                      {"storage.objects.create", "storage.objects.get", "storage.objects.delete", "storage.objects.list"}},
    [OX_BUCKET_AZBLOB] = {"Azure Blob", 201, 202, {"to write blobs", "to read blobs", "to delete blobs", "to list blobs"}},
};

// An <Error> element.
struct refusal {
    struct ox_str code, message;
};

// Copies a header's value, cut to fit. False if it is missing.
static bool answer_header(const struct s3_answer *a, const char *name, char ret[HEADER_BYTES])
{
    size_t len = strlen(name);
    for (struct ox_word line = {.at = a->exchange->answer_headers.data}; ox_word_next(&line, "\n");) {
        if (strncasecmp(line.at, name, len) != 0 || line.at[len] != ':')
            continue;
        const char *value = line.at + len + 1 + strspn(line.at + len + 1, " \t");
        snprintf(ret, HEADER_BYTES, "%.*s", (int)strcspn(value, "\n"), value);
        return true;
    }
    return false;
}

// ---- refusals

static void refusal_fini(struct refusal *r)
{
    ox_str_fini(&r->code);
    ox_str_fini(&r->message);
}

static enum cause refusal_cause(const struct refusal *r, int status)
{
    if (status == 429)
        return CAUSE_THROTTLED;
    for (const struct known_error *known = known_errors; known < known_errors + OX_COUNT(known_errors); known++)
        if (strcmp(known->code, ox_str_get(&r->code)) == 0 && strstr(ox_str_get(&r->message), known->message))
            return known->cause;
    if (status == 401 || status == 403)
        return CAUSE_DENIED;
    return status == 200 || status == 408 || status == 409 || (status >= 500 && status != 501) ? CAUSE_TRANSIENT
                                                                                               : CAUSE_UNKNOWN;
}

// Appends a text of the server's, unless it repeats any of the credentials.
static void answer_quote(const struct s3_answer *a, const char *before, const struct ox_str *text, struct ox_str *out)
{
    const struct ox_str *secrets[] = {&a->keys->id, &a->keys->secret, &a->keys->token};
    if (text->len == 0)
        return;
    for (size_t i = 0; i < OX_COUNT(secrets); i++)
        if (secrets[i]->len > 0 && memmem(text->data, text->len, secrets[i]->data, OX_MIN(secrets[i]->len, 16u)))
            return;
    ox_str_adds(out, before);
    ox_printable_add(out, text->data, OX_MIN(text->len, OX_BUCKET_WHY_BYTES));
}

static void answer_explain_region(const struct s3_answer *a, struct ox_str *out)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str region = {0};
    char header[HEADER_BYTES];
    if (answer_header(a, "x-amz-bucket-region", header))
        ox_str_adds(&region, header);
    else
        s3_xml_find(a->exchange->body, "/Error/Region", &region);
    ox_str_addf(out, "the region %s is wrong for the bucket %s", a->uri->region, a->uri->bucket);
    answer_quote(a, "; use region=", &region, out);
}

static void answer_explain_clock(const struct s3_answer *a, struct ox_str *out)
{
    char date[HEADER_BYTES];
    uint64_t server_ms;
    if (answer_header(a, "date", date) && s3_date_parse(date, &server_ms)) {
        long long ahead = (long long)(a->now_ms / 1000) - (long long)(server_ms / 1000);
        ox_str_addf(out, "this machine's clock is %lld s %s the server's", ahead < 0 ? -ahead : ahead,
                    ahead < 0 ? "behind" : "ahead of");
    } else {
        ox_str_adds(out, "this machine's clock differs too much from the server's");
    }
    ox_str_adds(out, "; synchronize the clocks");
}

static enum ox_err answer_explain(const struct s3_answer *a, enum cause cause, enum ox_bucket_verb verb, struct ox_str *out)
{
    const struct dialect *dialect = &dialects[a->uri->scheme];
    const char *bucket = a->uri->bucket;
    switch (cause) {
    case CAUSE_THROTTLED:
        ox_str_addf(out, "the bucket %s is throttling requests", bucket);
        return OX_E_BUCKET_UNAVAILABLE;
    case CAUSE_NO_KEY: // not of a get, or with another status than 404
    case CAUSE_TRANSIENT:
        ox_str_addf(out, "a %s failed in the bucket %s", ox_bucket_verb_name(verb), bucket);
        return OX_E_BUCKET_UNAVAILABLE;
    case CAUSE_NO_BUCKET:
        ox_str_addf(out, "the bucket %s does not exist; create it, or correct its name", bucket);
        return OX_E_NO_BUCKET;
    case CAUSE_DENIED:
        ox_str_addf(out, "the credentials lack the permission %s on the bucket %s", dialect->permissions[verb], bucket);
        if (verb == OX_BUCKET_PUT && a->uri->scheme == OX_BUCKET_S3)
            ox_str_adds(out, ", or a policy demands other values of the URI's encryption= and kmsKey=");
        return OX_E_BUCKET_DENIED;
    case CAUSE_ARCHIVED:
        ox_str_addf(out, "a lifecycle rule of the bucket %s has archived the object; restore it", bucket);
        return OX_E_BUCKET_DENIED;
    case CAUSE_PROTECTED:
        ox_str_addf(out, "a retention policy, hold, lease or snapshot protects the object in the bucket %s", bucket);
        return OX_E_BUCKET_DENIED;
    case CAUSE_AZURE_NETWORK:
        ox_str_adds(out, "the storage account refuses the request; check its network rules and the credentials");
        return OX_E_BUCKET_DENIED;
    case CAUSE_AZURE_SECRET:
        ox_str_adds(out, "the account's key or the token is wrong or has expired, or this machine's clock is wrong");
        break;
    case CAUSE_BEARER: ox_str_adds(out, "the access token has expired or is not valid"); break;
    case CAUSE_ACCESS_KEY: ox_str_adds(out, "the server does not know the access key ID"); break;
    case CAUSE_SECRET: ox_str_adds(out, "the secret access key is wrong, or a proxy has changed the request"); break;
    case CAUSE_TOKEN: ox_str_adds(out, "the session token has expired or is not valid"); break;
    case CAUSE_REGION: answer_explain_region(a, out); break;
    case CAUSE_CLOCK: answer_explain_clock(a, out); break;
    case CAUSE_UNKNOWN:
        ox_str_addf(out, "the endpoint refuses a %s; check that it is the %s API of the bucket %s",
                    ox_bucket_verb_name(verb), dialect->api, bucket);
        break;
    }
    return OX_E_BUCKET_MISCONFIGURED;
}

static uint64_t answer_token_end_ms(const struct s3_answer *a)
{
    return a->uri->scheme == OX_BUCKET_AZBLOB ? azure_sas_end_ms(a->keys) : 0;
}

static enum ox_err answer_refuse(const struct s3_answer *a, const struct refusal *r, struct ox_bucket_call *call)
{
    int status = a->exchange->status;
    enum cause cause = refusal_cause(r, status);
    if (status == 403 && answer_token_end_ms(a) > 0 && answer_token_end_ms(a) <= a->now_ms)
        return ox_bucket_explain(call, OX_E_BUCKET_MISCONFIGURED,
                                 "the SAS token has expired, as its se= shows; replace it (HTTP 403)");
    if (cause == CAUSE_NO_KEY && status == 404 && call->request.verb == OX_BUCKET_GET)
        return ox_bucket_explain(call, OX_E_NOT_FOUND, "the bucket %s has no object %s%s", a->uri->bucket,
                                 a->uri->prefix, call->key);
    if (cause == CAUSE_NO_KEY && status == 404 && call->request.verb == OX_BUCKET_DELETE && !call->request.keys)
        return OX_OK;
    OX_CLEANUP(ox_str_fini)
    struct ox_str why = {0};
    enum ox_err err = answer_explain(a, cause, call->request.verb, &why);
    ox_str_addf(&why, " (HTTP %d", status);
    answer_quote(a, " ", &r->code, &why);
    answer_quote(a, ": ", &r->message, &why);
    return ox_bucket_explain(call, err, "%s)", why.data);
}

static enum ox_err answer_read_error(const struct s3_answer *a, struct ox_bucket_call *call)
{
    OX_CLEANUP(refusal_fini)
    struct refusal r = {0};
    s3_xml_find(a->exchange->body, "/Error/Code", &r.code);
    if (a->uri->scheme == OX_BUCKET_GS) // its Message only repeats the code
        s3_xml_find(a->exchange->body, "/Error/Details", &r.message);
    if (r.message.len == 0)
        s3_xml_find(a->exchange->body, "/Error/Message", &r.message);
    if (a->uri->scheme == OX_BUCKET_AZBLOB && r.message.len > 0) // the request's id and time follow
        ox_str_truncate(&r.message, strcspn(r.message.data, "\n"));
    return answer_refuse(a, &r, call);
}

static enum ox_err answer_read_failure(const struct s3_answer *a, struct ox_bucket_call *call)
{
    const struct ox_http_exchange *x = a->exchange;
    if (x->op.err == OX_E_CANCELED)
        return ox_bucket_explain(call, OX_E_CANCELED, "%s", ox_err_text(OX_E_CANCELED));
    if (x->op.err == OX_E_TLS)
        return ox_bucket_explain(call, OX_E_BUCKET_MISCONFIGURED,
                                 "the endpoint's certificate is not trusted (%s); check the host name and the setting "
                                 "bucketTrustCertsFilePath",
                                 x->why);
    return ox_bucket_explain(call, x->op.err == OX_E_UNSUPPORTED ? OX_E_BUCKET_MISCONFIGURED : OX_E_BUCKET_UNAVAILABLE,
                             "the bucket %s cannot be reached: %s", a->uri->bucket, x->why);
}

static enum ox_err answer_malformed(const struct s3_answer *a, struct ox_bucket_call *call)
{
    return ox_bucket_explain(call, OX_E_BUCKET_UNAVAILABLE,
                             "the answer to a %s in the bucket %s is incomplete, or is not from an %s server (HTTP %d)",
                             ox_bucket_verb_name(call->request.verb), a->uri->bucket, dialects[a->uri->scheme].api,
                             a->exchange->status);
}

// ---- gets

// A server may answer 200 if the range covers the whole object. Without a length, that body may have been cut short.
static bool answer_position(const struct s3_answer *a, int64_t *first, int64_t *last, int64_t *total)
{
    char value[HEADER_BYTES];
    if (a->exchange->status == 200) {
        if (!answer_header(a, "etag", value) || !answer_header(a, "content-length", value) ||
            ox_parse_i64(value, 0, INT64_MAX, total) != OX_OK)
            return false;
        *first = 0;
        *last = *total - 1;
        return true;
    }
    if (!answer_header(a, "content-range", value) || !ox_starts_with(value, "bytes "))
        return false;
    char *size = value + strlen("bytes "), *from = strsep(&size, "-"), *to = strsep(&size, "/");
    if (!size || ox_parse_i64(size, 0, INT64_MAX, total) != OX_OK || ox_parse_i64(from, 0, INT64_MAX, first) != OX_OK)
        return false;
    *last = -1;
    return *total == 0 || ox_parse_i64(to, 0, INT64_MAX, last) == OX_OK; // servers end an empty object at -1 or 2^64-1
}

static enum ox_err answer_past_the_end(struct ox_bucket_call *call)
{
    return ox_bucket_explain(call, OX_E_END_OF_FILE, "the object %s ends before the requested range", call->key);
}

static enum ox_err answer_read_range(const struct s3_answer *a, struct ox_bucket_call *call)
{
    int64_t first, last, total;
    uint64_t offset;
    size_t length;
    if (!answer_position(a, &first, &last, &total))
        return answer_malformed(a, call);
    if (!ox_bucket_range(&call->request, (uint64_t)total, &offset, &length))
        return answer_past_the_end(call);
    if ((uint64_t)first != offset || (uint64_t)last != offset + length - 1 || a->exchange->body.len != length)
        return answer_malformed(a, call);
    call->data = ox_buf_ref(a->exchange->body);
    call->object_bytes = (uint64_t)total;
    return OX_OK;
}

// ---- listings

struct listing {
    struct ox_bucket_call *call;
    const char *prefix;
    size_t object_cap;
    struct ox_str key, token;
    int64_t bytes;        // -1 until the current object has them
    uint64_t modified_ms; // 0 likewise
    bool more, last;      // what IsTruncated or NextMarker says
    bool skipped;         // the current entry is not one of our objects
    bool malformed;
};

// An object without a time is an error, because it would seem old enough to be deleted.
static void listing_add(struct listing *l)
{
    const char *key = ox_skip_prefix(ox_str_get(&l->key), l->prefix);
    if (l->key.len == 0 || l->bytes < 0 || l->modified_ms == 0 || !ox_starts_with(l->key.data, l->prefix) ||
        !ox_starts_with(key, l->call->key))
        l->malformed |= !l->skipped;
    else if (!l->skipped && ox_bucket_key_valid(key))
        *OX_APPEND(l->call->objects, l->call->object_count, l->object_cap) =
            (struct ox_bucket_object){ox_strdup(key), (uint64_t)l->bytes, l->modified_ms};
    ox_str_fini(&l->key);
    l->skipped = false;
    l->bytes = -1;
    l->modified_ms = 0;
}

static void listing_visit(void *ctx, const char *path, const char *text)
{
    struct listing *l = ctx;
    path = ox_skip_prefix(path, "/ListBucketResult/");
    if (strcmp(path, "Contents/Key") == 0) {
        l->skipped |= ox_percent_decode(&l->key, text, strlen(text)) != OX_OK;
    } else if (strcmp(path, "Contents/Size") == 0) {
        l->malformed |= ox_parse_i64(text, 0, INT64_MAX, &l->bytes) != OX_OK;
    } else if (strcmp(path, "Contents/LastModified") == 0) {
        l->malformed |= !s3_time_parse(text, &l->modified_ms);
    } else if (strcmp(path, "Contents") == 0) {
        listing_add(l);
    } else if (strcmp(path, "IsTruncated") == 0) {
        l->more |= strcmp(text, "true") == 0;
        l->last |= strcmp(text, "false") == 0;
    } else if (strcmp(path, "NextContinuationToken") == 0) {
        ox_str_adds(&l->token, text);
    }
}

// Azure percent-encodes only the names that XML cannot hold. With a hierarchical namespace it also lists directories.
static void listing_visit_azure(void *ctx, const char *path, const char *text)
{
    struct listing *l = ctx;
    path = ox_skip_prefix(path, "/EnumerationResults/");
    if (strcmp(path, "Blobs/Blob/Name") == 0) {
        ox_str_adds(&l->key, text);
        l->skipped |= strchr(text, '%') != NULL;
    } else if (strcmp(path, "Blobs/Blob/Properties/ResourceType") == 0) {
        l->skipped |= strcmp(text, "directory") == 0;
    } else if (strcmp(path, "Blobs/Blob/Properties/Content-Length") == 0) {
        l->malformed |= ox_parse_i64(text, 0, INT64_MAX, &l->bytes) != OX_OK;
    } else if (strcmp(path, "Blobs/Blob/Properties/Last-Modified") == 0) {
        l->malformed |= !s3_date_parse(text, &l->modified_ms);
    } else if (strcmp(path, "Blobs/Blob") == 0) {
        listing_add(l);
    } else if (strcmp(path, "NextMarker") == 0) {
        ox_str_adds(&l->token, text);
        l->more |= *text != 0;
        l->last |= *text == 0;
    }
}

static enum ox_err answer_read_listing(const struct s3_answer *a, struct ox_bucket_call *call)
{
    struct listing l = {.call = call, .prefix = a->uri->prefix, .bytes = -1};
    s3_xml_fn visit = a->uri->scheme == OX_BUCKET_AZBLOB ? listing_visit_azure : listing_visit;
    bool valid = s3_xml_walk(a->exchange->body, visit, &l) && !l.malformed && l.more != l.last;
    if (valid && l.more) {
        call->next = ox_str_take(&l.token);
        valid = *call->next && (!call->request.token || strcmp(call->next, call->request.token) != 0);
    }
    ox_str_fini(&l.key);
    ox_str_fini(&l.token);
    return valid ? OX_OK : answer_malformed(a, call);
}

// ---- deletes of several keys, which answer 200 with an error for each key that remains

struct deletion {
    const struct ox_bucket_request *request;
    const char *prefix;
    struct refusal refusal; // the first, once `failed` is set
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
    else if (ox_ends_with(path, "/Error") && refusal_cause(&d->refusal, 200) == CAUSE_NO_KEY)
        refusal_fini(&d->refusal);
    else if (ox_ends_with(path, "/Error"))
        d->failed = true;
}

static enum ox_err answer_read_deletion(const struct s3_answer *a, struct ox_bucket_call *call)
{
    struct deletion d = {.request = &call->request, .prefix = a->uri->prefix};
    bool valid = s3_xml_walk(a->exchange->body, deletion_visit, &d) && d.complete;
    enum ox_err err = d.failed ? answer_refuse(a, &d.refusal, call) : valid ? OX_OK : answer_malformed(a, call);
    if (valid && d.failed && d.named == d.errors && call->request.deleted)
        for (size_t i = 0; i < call->request.count; i++)
            call->request.deleted[i] = !d.remains[i];
    refusal_fini(&d.refusal);
    return err;
}

// ---- the life of objects

// Reading the rules takes a permission that a broker need not have, so a refusal is no failure.
static enum ox_err answer_read_rules(const struct s3_answer *a, struct ox_bucket_call *call)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str code = {0};
    if (a->exchange->status / 100 != 2 && answer_read_error(a, call) == OX_E_BUCKET_UNAVAILABLE)
        return OX_E_BUCKET_UNAVAILABLE;
    *call->why = 0;
    s3_xml_find(a->exchange->body, "/Error/Code", &code);
    call->signs = s3_lifecycle_read(a->exchange->body, a->uri->prefix, call->request.rules);
    call->signs.rules_known |=
        a->exchange->status == 204 || strcmp(ox_str_get(&code), "NoSuchLifecycleConfiguration") == 0;
    return OX_OK;
}

// Only Google's JSON API shows this setting. Its refusal, which has no name, leaves it unknown.
static enum ox_err answer_read_soft_delete(const struct s3_answer *a, struct ox_bucket_call *call)
{
    json_t *json = ox_json_parse(a->exchange->body);
    const char *seconds = ox_json_text_or(json_object_get(json, "softDeletePolicy"), "retentionDurationSeconds", "0");
    if (ox_json_text_is(json, "name", a->uri->bucket))
        call->signs.deletion = strcmp(seconds, "0") == 0 ? OX_DELETION_PERMANENT : OX_DELETION_SOFT;
    json_decref(json);
    return OX_OK;
}

// The version is "null" while versioning is suspended.
static void answer_read_signs(const struct s3_answer *a, struct ox_bucket_signs *signs)
{
    char value[HEADER_BYTES];
    signs->token_end_ms = answer_token_end_ms(a);
    signs->expires = (answer_header(a, "x-amz-expiration", value) && strstr(value, "expiry-date")) ||
                     answer_header(a, "x-goog-expiration", value);
    signs->versioned = (answer_header(a, "x-amz-version-id", value) || answer_header(a, "x-ms-version-id", value)) &&
                       *value && strcmp(value, "null") != 0;
    if (answer_header(a, "x-ms-delete-type-permanent", value))
        signs->deletion = strcasecmp(value, "false") == 0 ? OX_DELETION_SOFT : OX_DELETION_PERMANENT;
}

enum ox_err s3_answer_read(const struct s3_answer *answer, struct ox_bucket_call *call)
{
    const struct ox_http_exchange *x = answer->exchange;
    const struct dialect *dialect = &dialects[answer->uri->scheme];
    char etag[HEADER_BYTES];
    if (x->op.err != OX_OK)
        return answer_read_failure(answer, call);
    if (call->request.soft_delete)
        return answer_read_soft_delete(answer, call);
    if (call->request.rules)
        return answer_read_rules(answer, call);
    answer_read_signs(answer, &call->signs);
    if (x->status == 416 && call->request.verb == OX_BUCKET_GET)
        return answer_past_the_end(call);
    if (x->status / 100 != 2)
        return answer_read_error(answer, call);
    switch (call->request.verb) {
    case OX_BUCKET_PUT: // any web server can say 200, and producers are acknowledged on this answer
        return x->status == dialect->put_status && answer_header(answer, "etag", etag) && x->body.len == 0
                   ? OX_OK
                   : answer_malformed(answer, call);
    case OX_BUCKET_GET: return answer_read_range(answer, call);
    case OX_BUCKET_LIST: return answer_read_listing(answer, call);
    case OX_BUCKET_DELETE: break;
    }
    if (call->request.keys)
        return answer_read_deletion(answer, call);
    if (dialect->delete_status && x->status != dialect->delete_status)
        return answer_malformed(answer, call);
    return x->body.len == 0 ? OX_OK : answer_malformed(answer, call);
}
