// credentials.c - one renewal at a time: read the source's file, ask its service, and adopt the keys.
#include "bucket/cloud/credentials.h"

#include <stdio.h>
#include <string.h>

#include "base/encoding/properties.h"
#include "base/text.h"
#include "bucket/cloud/provider.h"
#include "io/disk/whole_file.h"

#define TRUST_BYTES_MAX ((size_t)4 * 1024 * 1024)
#define DOCUMENT_BYTES_MAX ((size_t)256 * 1024)
#define SERVICE_NS (20 * OX_SEC)    // for one request, including the look-up of the service's name
#define PAUSE_NS OX_SEC             // the least time between two renewals from a service
#define FILE_NS (10 * OX_SEC)       // between two reads of the credentials file, and after a failure
#define UNLIMITED_NS (600 * OX_SEC) // between two renewals of a service's keys that do not expire
#define AHEAD_NS (900 * OX_SEC)     // how long before their expiry keys are renewed
#define LIFE_MS_MAX (86400 * UINT64_C(1000))

struct cloud_renewal *cloud_renewal_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct cloud_renewal, seq);
}

ox_step cloud_renewal_fail(struct cloud_renewal *r, enum ox_err err, const char *format, ...)
{
    char cause[OX_BUCKET_WHY_BYTES - 80];
    va_list args;
    va_start(args, format);
    vsnprintf(cause, sizeof cause, format, args);
    va_end(args);
    struct cloud_credentials *c = r->credentials;
    snprintf(c->why, sizeof c->why, "no credentials from %s: %s", c->source.kind.name, cause);
    return OX_FINISH(&r->seq, err);
}

// Of a refusal only the code is shown, because a service's message may repeat the token.
static ox_step renewal_judge(struct ox_seq *s)
{
    struct cloud_renewal *r = cloud_renewal_of(s);
    int status = r->exchange.status;
    if (s->err != OX_OK)
        return cloud_renewal_fail(
            r, s->err == OX_E_TLS || s->err == OX_E_UNSUPPORTED ? OX_E_BUCKET_MISCONFIGURED : OX_E_BUCKET_UNAVAILABLE,
            "%s", s->err == OX_E_TIMEOUT ? "it does not answer" : r->exchange.why);
    if (status == 200)
        return OX_GOTO(s, r->answered);
    OX_CLEANUP(ox_str_fini)
    struct ox_str code = {0};
    cloud_source_parse_refusal(r->exchange.body, &code);
    const char *name = code.len <= 40 && strspn(ox_str_get(&code), NAME_CHARACTERS) == code.len ? ox_str_get(&code) : "";
    bool transient = status >= 500 || status == 429 || ox_starts_with(name, "Throttling") ||
                     strcmp(name, "IDPCommunicationError") == 0;
    return cloud_renewal_fail(r, transient ? OX_E_BUCKET_UNAVAILABLE : OX_E_BUCKET_MISCONFIGURED,
                              "it answered HTTP %d%s%s", status, *name ? " " : "", name);
}

static void renewal_clear_answer(struct cloud_renewal *r)
{
    ox_buf_unref(&r->exchange.body);
    ox_str_fini(&r->exchange.answer_headers);
}

ox_step cloud_renewal_ask(struct cloud_renewal *r, const char *method, const char *path, ox_step_fn answered)
{
    struct cloud_credentials *c = r->credentials;
    if (r->canceled)
        return OX_FINISH(&r->seq, OX_E_CANCELED);
    ox_str_fini(&r->url);
    ox_str_addf(&r->url, "%s%s", ox_str_get(&c->source.url), path);
    renewal_clear_answer(r);
    r->body = ox_buf_static(r->form.data, r->form.len);
    r->answered = answered;
    r->exchange = (struct ox_http_exchange){.method = method,
                                            .url = r->url.data,
                                            .headers = r->headers.data,
                                            .parts = &r->body,
                                            .part_count = 1,
                                            .trust = c->trust.data,
                                            .direct = r->form.len == 0, // only the remote services take a body
                                            .bytes_max = DOCUMENT_BYTES_MAX};
    ox_seq_bind(&r->seq, &r->exchange.op, "ask for credentials");
    c->http->send(c->http, &r->exchange);
    return OX_WAIT_WITHIN(&r->seq, &r->exchange.op, SERVICE_NS, renewal_judge);
}

ox_step cloud_renewal_post_form(struct cloud_renewal *r, const char *path, ox_step_fn answered)
{
    ox_str_adds(&r->headers, "Content-Type: application/x-www-form-urlencoded\n");
    return cloud_renewal_ask(r, "POST", path, answered);
}

static void renewal_read_job(struct ox_job *job)
{
    struct cloud_renewal *r = CONTAINER_OF(job, struct cloud_renewal, read);
    r->is_read = ox_text_file_read(r->path, DOCUMENT_BYTES_MAX, OX_UTF8, &r->file, &r->file_fault);
}

static ox_step renewal_judge_file(struct ox_seq *s)
{
    struct cloud_renewal *r = cloud_renewal_of(s);
    if (!r->is_read)
        return cloud_renewal_fail(r, OX_E_BUCKET_MISCONFIGURED, "%s cannot be read: %s", r->path, r->file_fault.data);
    r->text = r->file.data ? ox_properties_trim(r->file.data) : "";
    return OX_GOTO(s, r->loaded);
}

ox_step cloud_renewal_load(struct cloud_renewal *r, const char *path, ox_step_fn loaded)
{
    ox_str_fini(&r->file);
    r->path = path;
    r->loaded = loaded;
    r->read = (struct ox_job){.run = renewal_read_job, .lane = OX_LANE_POOL};
    ox_seq_bind(&r->seq, &r->read.op, "read a file of credentials");
    ox_job_submit(r->seq.loop, &r->read);
    return OX_THEN(&r->seq, renewal_judge_file);
}

ox_step cloud_renewal_present(struct cloud_renewal *r, ox_step_fn answered)
{
    if (!cloud_is_header_value(r->text, strlen(r->text)))
        return cloud_renewal_fail(r, OX_E_BUCKET_MISCONFIGURED, "%s does not hold a token on one line", r->path);
    ox_str_adds(&r->form, r->source->form.data);
    ox_percent_encode(&r->form, r->text);
    return cloud_renewal_post_form(r, "", answered);
}

ox_step cloud_renewal_take_token(struct ox_seq *s)
{
    struct cloud_renewal *r = cloud_renewal_of(s);
    if (!cloud_source_parse_token(r->exchange.body, ox_wall_ms(s->loop), &r->keys))
        return cloud_renewal_fail(r, OX_E_BUCKET_UNAVAILABLE, "its answer has no valid token");
    return r->with_token ? OX_GOTO(s, r->with_token) : OX_FINISH(s, OX_OK);
}

static ox_step renewal_read(struct ox_seq *s)
{
    struct cloud_renewal *r = cloud_renewal_of(s);
    ox_step_fn obtain = r->source->kind.obtain;
    return r->source->file.len > 0 ? cloud_renewal_load(r, r->source->file.data, obtain) : OX_GOTO(s, obtain);
}

static bool keys_equal(const struct cloud_keys *a, const struct cloud_keys *b)
{
    return strcmp(ox_str_get(&a->id), ox_str_get(&b->id)) == 0 &&
           strcmp(ox_str_get(&a->secret), ox_str_get(&b->secret)) == 0 &&
           strcmp(ox_str_get(&a->token), ox_str_get(&b->token)) == 0;
}

// Keys that seem to have expired are used for a moment all the same, so that the server can name a wrong clock.
static void credentials_adopt(struct cloud_credentials *c, struct cloud_keys *keys)
{
    c->generation += !keys_equal(&c->keys, keys);
    cloud_keys_fini(&c->keys);
    c->keys = *keys;
    *keys = (struct cloud_keys){0};
    if (c->keys.expires_ms == 0) {
        c->expires_ns = UINT64_MAX;
        c->due_ns = c->renewed_ns + (c->source.profile.len > 0 ? FILE_NS : UNLIMITED_NS);
        return;
    }
    uint64_t now_ms = ox_wall_ms(c->loop);
    uint64_t life_ns = OX_MIN(c->keys.expires_ms - OX_MIN(now_ms, c->keys.expires_ms), LIFE_MS_MAX) * OX_MS;
    c->expires_ns = c->renewed_ns + OX_MAX(life_ns, PAUSE_NS);
    c->due_ns = c->renewed_ns + OX_MAX(life_ns - OX_MIN(life_ns / 2, AHEAD_NS), PAUSE_NS);
}

// The old keys stay in use until they expire.
static void credentials_postpone(struct cloud_credentials *c, enum ox_err err)
{
    uint64_t left_ns = c->expires_ns - OX_MIN(c->renewed_ns, c->expires_ns);
    c->due_ns = c->renewed_ns + OX_MAX(OX_MIN(left_ns / 4, FILE_NS), PAUSE_NS);
    if (c->quiet || c->err != OX_OK || c->renewal->canceled || err == OX_E_SHUTDOWN)
        return;
    OX_CLEANUP(ox_str_fini)
    struct ox_str quoted = {0};
    ox_log_quote(&quoted, c->why);
    ox_warn(c->loop->log, "bucket.credentials_failed", "reason=%s", quoted.data);
}

static void renewal_done(struct ox_seq *s, enum ox_err err)
{
    struct cloud_renewal *r = cloud_renewal_of(s);
    struct cloud_credentials *c = r->credentials;
    c->awaited_ns = cloud_credentials_awaited_ns(c);
    c->renewed_ns = ox_now_ns(c->loop);
    if (err == OX_OK)
        credentials_adopt(c, &r->keys);
    else
        credentials_postpone(c, err);
    c->err = err;
    c->renewal = NULL;
    ox_op_finish_all(&c->waiters, err);
    renewal_clear_answer(r);
    cloud_keys_fini(&r->keys);
    ox_str_fini(&r->file);
    ox_str_fini(&r->file_fault);
    ox_str_fini(&r->url);
    ox_str_fini(&r->headers);
    ox_str_fini(&r->form);
    json_decref(r->json);
    ox_free(r);
}

static void credentials_renew(struct cloud_credentials *c)
{
    if (c->renewal)
        return;
    c->renewal = ox_malloc(sizeof *c->renewal);
    c->renewal->credentials = c;
    c->renewal->source = &c->source;
    ox_seq_start(&c->renewal->seq, c->loop, "renew credentials", renewal_read, renewal_done);
}

static enum ox_err credentials_read_trust(const struct ox_s3_options *options, const struct cloud_uri *uri,
                                          struct ox_str *trust, struct ox_str *why)
{
    const char *path =
        cloud_text_or(options->trust_file, cloud_variable(options->environment, uri->provider->trust_variable));
    if (!path)
        return OX_OK;
    int error = ox_whole_file_read(path, TRUST_BYTES_MAX, trust);
    if (error == 0 && strstr(ox_str_get(trust), "CERTIFICATE-----"))
        return OX_OK;
    ox_str_addf(why, "the bucket's trusted authorities cannot be read from %s: %s", path,
                error ? strerror(error) : "it has no certificate in PEM");
    return OX_E_BUCKET_MISCONFIGURED;
}

enum ox_err cloud_credentials_init(struct cloud_credentials *c, struct ox_loop *loop, const struct cloud_uri *uri,
                                   const struct ox_s3_options *options, struct ox_str *why)
{
    if (cloud_source_select(options, uri, &c->source, &c->keys, why) || credentials_read_trust(options, uri, &c->trust, why))
        return OX_E_BUCKET_MISCONFIGURED;
    c->loop = loop;
    c->http = options->http_new(loop);
    ox_list_init(&c->waiters);
    if (!c->source.kind.obtain)
        c->due_ns = c->expires_ns = UINT64_MAX;
    return OX_OK;
}

void cloud_credentials_fini(struct cloud_credentials *c)
{
    OX_ASSERT(!c->renewal);
    if (c->http)
        c->http->free(c->http);
    ox_str_fini(&c->trust);
    cloud_source_fini(&c->source);
    cloud_keys_fini(&c->keys);
}

enum ox_err cloud_credentials_prepare(struct cloud_credentials *c)
{
    uint64_t now_ns = ox_now_ns(c->loop);
    if (now_ns >= c->due_ns)
        credentials_renew(c);
    if (now_ns < c->expires_ns)
        return OX_OK;
    OX_ASSERT(c->renewal || c->err != OX_OK);
    return c->renewal ? OX_E_BUSY : c->err;
}

uint64_t cloud_credentials_awaited_ns(const struct cloud_credentials *c)
{
    uint64_t now_ns = ox_now_ns(c->loop);
    return c->renewal && c->err == OX_OK && now_ns >= c->expires_ns ? now_ns : c->awaited_ns;
}

bool cloud_credentials_refused(struct cloud_credentials *c)
{
    if (c->source.profile.len > 0 || (c->source.kind.obtain && ox_now_ns(c->loop) >= c->renewed_ns + PAUSE_NS))
        credentials_renew(c);
    return c->renewal != NULL;
}

bool cloud_credentials_cancel(struct cloud_credentials *c)
{
    if (!c->renewal)
        return false;
    c->renewal->canceled = true;
    ox_op_cancel(&c->renewal->exchange.op);
    return true;
}
