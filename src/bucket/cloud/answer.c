// answer.c - checks successes against their requests, and names the cause of each refusal.
#include "bucket/cloud/answer.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/log/printable.h"
#include "base/text.h"
#include "bucket/cloud/provider.h"

bool cloud_answer_header(const struct cloud_answer *a, const char *name, char ret[HEADER_BYTES])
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

void cloud_refusal_fini(struct cloud_refusal *r)
{
    ox_str_fini(&r->code);
    ox_str_fini(&r->message);
}

static enum cloud_cause refusal_cause(const struct cloud_error *errors, const struct cloud_refusal *r, int status)
{
    if (status == 429)
        return CAUSE_THROTTLED;
    for (const struct cloud_error *known = errors; known->codes; known++)
        if (ox_words_have(known->codes, " ", ox_str_get(&r->code), r->code.len) &&
            strstr(ox_str_get(&r->message), known->message))
            return known->cause;
    if (status == 401 || status == 403)
        return CAUSE_DENIED;
    return status == 200 || status == 408 || status == 409 || (status >= 500 && status != 501) ? CAUSE_TRANSIENT
                                                                                               : CAUSE_UNKNOWN;
}

// Appends a text of the server's, unless it repeats any of the credentials.
static void answer_quote(const struct cloud_answer *a, const char *before, const struct ox_str *text, struct ox_str *out)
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

static void answer_explain_region(const struct cloud_answer *a, struct ox_str *out)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str region = {0};
    char header[HEADER_BYTES];
    if (cloud_answer_header(a, "x-amz-bucket-region", header))
        ox_str_adds(&region, header);
    else
        cloud_xml_find(a->exchange->body, "/Error/Region", &region);
    ox_str_addf(out, "the region %s is wrong for the bucket %s", a->uri->region, a->uri->bucket);
    answer_quote(a, "; use region=", &region, out);
}

static void answer_explain_clock(const struct cloud_answer *a, struct ox_str *out)
{
    char date[HEADER_BYTES];
    uint64_t server_ms;
    if (cloud_answer_header(a, "date", date) && cloud_date_parse(date, &server_ms)) {
        long long ahead = (long long)(a->now_ms / 1000) - (long long)(server_ms / 1000);
        ox_str_addf(out, "this machine's clock is %lld s %s the server's", ahead < 0 ? -ahead : ahead,
                    ahead < 0 ? "behind" : "ahead of");
    } else {
        ox_str_adds(out, "this machine's clock differs too much from the server's");
    }
    ox_str_adds(out, "; synchronize the clocks");
}

static enum ox_err answer_explain(const struct cloud_answer *a, enum cloud_cause cause, enum ox_bucket_verb verb,
                                  struct ox_str *out)
{
    const struct cloud_provider *provider = a->uri->provider;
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
        ox_str_addf(out, "the credentials lack the permission %s on the bucket %s", provider->permissions[verb], bucket);
        if (verb == OX_BUCKET_PUT && provider->put_denial)
            ox_str_adds(out, provider->put_denial);
        return OX_E_BUCKET_DENIED;
    case CAUSE_ARCHIVED:
        ox_str_addf(out, "a lifecycle rule of the bucket %s has archived the object; restore it", bucket);
        return OX_E_BUCKET_DENIED;
    case CAUSE_PROTECTED:
        ox_str_addf(out, "a retention policy, hold, lease or snapshot protects the object in the bucket %s", bucket);
        return OX_E_BUCKET_DENIED;
    case CAUSE_NETWORK:
        ox_str_adds(out, "the storage account refuses the request; check its network rules and the credentials");
        return OX_E_BUCKET_DENIED;
    case CAUSE_ACCOUNT_KEY:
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
                    ox_bucket_verb_name(verb), provider->dialect.api, bucket);
        break;
    }
    return OX_E_BUCKET_MISCONFIGURED;
}

enum ox_err cloud_answer_refuse(const struct cloud_answer *a, const struct cloud_refusal *r, struct ox_bucket_call *call)
{
    int status = a->exchange->status;
    enum cloud_cause cause = refusal_cause(a->uri->provider->dialect.errors, r, status);
    if (status == 403 && call->signs.token_end_ms > 0 && call->signs.token_end_ms <= a->now_ms)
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

enum ox_err cloud_answer_read_error(const struct cloud_answer *a, struct ox_bucket_call *call)
{
    OX_CLEANUP(cloud_refusal_fini)
    struct cloud_refusal r = {0};
    cloud_xml_find(a->exchange->body, "/Error/Code", &r.code);
    cloud_xml_find(a->exchange->body, "/Error/Details", &r.message); // beside these, Message only repeats the code
    if (r.message.len == 0)
        cloud_xml_find(a->exchange->body, "/Error/Message", &r.message);
    if (r.message.len > 0 && a->uri->provider->dialect.appends_request_id)
        ox_str_truncate(&r.message, strcspn(r.message.data, "\n"));
    return cloud_answer_refuse(a, &r, call);
}

static enum ox_err answer_read_failure(const struct cloud_answer *a, struct ox_bucket_call *call)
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

enum ox_err cloud_answer_malformed(const struct cloud_answer *a, struct ox_bucket_call *call)
{
    return ox_bucket_explain(call, OX_E_BUCKET_UNAVAILABLE,
                             "the answer to a %s in the bucket %s is incomplete, or is not from an %s server (HTTP %d)",
                             ox_bucket_verb_name(call->request.verb), a->uri->bucket, a->uri->provider->dialect.api,
                             a->exchange->status);
}

// ---- gets

// A server may answer 200 if the range covers the whole object. Without a length, that body may have been cut short.
static bool answer_position(const struct cloud_answer *a, int64_t *first, int64_t *last, int64_t *total)
{
    char value[HEADER_BYTES];
    if (a->exchange->status == 200) {
        if (!cloud_answer_header(a, "etag", value) || !cloud_answer_header(a, "content-length", value) ||
            ox_parse_i64(value, 0, INT64_MAX, total) != OX_OK)
            return false;
        *first = 0;
        *last = *total - 1;
        return true;
    }
    if (!cloud_answer_header(a, "content-range", value) || !ox_starts_with(value, "bytes "))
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

static enum ox_err answer_read_range(const struct cloud_answer *a, struct ox_bucket_call *call)
{
    int64_t first, last, total;
    uint64_t offset;
    size_t length;
    if (!answer_position(a, &first, &last, &total))
        return cloud_answer_malformed(a, call);
    if (!ox_bucket_range(&call->request, (uint64_t)total, &offset, &length))
        return answer_past_the_end(call);
    if ((uint64_t)first != offset || (uint64_t)last != offset + length - 1 || a->exchange->body.len != length)
        return cloud_answer_malformed(a, call);
    call->data = ox_buf_ref(a->exchange->body);
    call->object_bytes = (uint64_t)total;
    return OX_OK;
}

// ---- listings

// An object without a time is an error, because it would seem old enough to be deleted.
void cloud_listing_add(struct cloud_listing *l)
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

enum ox_err cloud_answer_read_listing(const struct cloud_answer *a, struct ox_bucket_call *call, cloud_xml_fn visit)
{
    struct cloud_listing l = {.call = call, .prefix = a->uri->prefix, .bytes = -1};
    bool valid = cloud_xml_walk(a->exchange->body, visit, &l) && !l.malformed && l.more != l.last;
    if (valid && l.more) {
        call->next = ox_str_take(&l.token);
        valid = *call->next && (!call->request.token || strcmp(call->next, call->request.token) != 0);
    }
    ox_str_fini(&l.key);
    ox_str_fini(&l.token);
    return valid ? OX_OK : cloud_answer_malformed(a, call);
}

enum ox_err cloud_answer_read(const struct cloud_answer *answer, struct ox_bucket_call *call)
{
    const struct ox_http_exchange *x = answer->exchange;
    const struct cloud_provider *provider = answer->uri->provider;
    char etag[HEADER_BYTES];
    if (x->op.err != OX_OK)
        return answer_read_failure(answer, call);
    if (call->request.rules)
        return provider->read(answer, call);
    provider->read_signs(answer, &call->signs);
    if (x->status == 416 && call->request.verb == OX_BUCKET_GET)
        return answer_past_the_end(call);
    if (x->status / 100 != 2)
        return cloud_answer_read_error(answer, call);
    switch (call->request.verb) {
    case OX_BUCKET_PUT: // any web server can say 200, and producers are acknowledged on this answer
        return x->status == provider->dialect.put_status && cloud_answer_header(answer, "etag", etag) && x->body.len == 0
                   ? OX_OK
                   : cloud_answer_malformed(answer, call);
    case OX_BUCKET_GET: return answer_read_range(answer, call);
    case OX_BUCKET_LIST: return provider->read(answer, call);
    case OX_BUCKET_DELETE: break;
    }
    if (call->request.keys)
        return provider->read(answer, call);
    if (provider->dialect.delete_status && x->status != provider->dialect.delete_status)
        return cloud_answer_malformed(answer, call);
    return x->body.len == 0 ? OX_OK : cloud_answer_malformed(answer, call);
}
