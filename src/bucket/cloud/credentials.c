// credentials.c - one renewal at a time: read the source's file, ask its service, and adopt the keys.
#include "bucket/cloud/credentials.h"

#include <stdio.h>
#include <string.h>

#include "base/encoding/properties.h"
#include "base/text.h"
#include "bucket/google/google.h"
#include "io/whole_file.h"

#define TRUST_BYTES_MAX ((size_t)4 * 1024 * 1024)
#define DOCUMENT_BYTES_MAX ((size_t)256 * 1024)
#define SERVICE_NS (20 * OX_SEC)    // for one request, including the look-up of the service's name
#define PAUSE_NS OX_SEC             // the least time between two renewals from a service
#define FILE_NS (10 * OX_SEC)       // between two reads of the credentials file, and after a failure
#define UNLIMITED_NS (600 * OX_SEC) // between two renewals of a service's keys that do not expire
#define AHEAD_NS (900 * OX_SEC)     // how long before their expiry keys are renewed
#define LIFE_MS_MAX (86400 * UINT64_C(1000))
#define ROLES_PATH "/latest/meta-data/iam/security-credentials/"
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+=,.@_-"

struct s3_renewal {
    struct ox_seq seq;
    struct s3_credentials *credentials;
    struct ox_job read;
    const char *path;   // the job's input
    ox_step_fn loaded;  // runs once that file has been read
    struct ox_str file; // the job's result, in UTF-8
    int file_errno;     // likewise
    struct ox_http_exchange exchange;
    struct ox_str url, headers, form;
    struct ox_buf body;
    ox_step_fn answered; // runs after a 200
    struct google_login login;
    struct s3_keys keys;
    bool canceled;
};

static struct s3_renewal *renewal_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct s3_renewal, seq);
}

static __attribute__((format(printf, 3, 4))) ox_step renewal_fail(struct s3_renewal *r, enum ox_err err,
                                                                  const char *format, ...)
{
    char cause[OX_BUCKET_WHY_BYTES - 80];
    va_list args;
    va_start(args, format);
    vsnprintf(cause, sizeof cause, format, args);
    va_end(args);
    struct s3_credentials *c = r->credentials;
    snprintf(c->why, sizeof c->why, "no credentials from %s: %s", s3_source_name(&c->source), cause);
    return OX_FINISH(&r->seq, err);
}

// Of a refusal only the code is shown, because a service's message may repeat the token.
static ox_step renewal_judge(struct ox_seq *s)
{
    struct s3_renewal *r = renewal_of(s);
    int status = r->exchange.status;
    if (s->err != OX_OK)
        return renewal_fail(
            r, s->err == OX_E_TLS || s->err == OX_E_UNSUPPORTED ? OX_E_BUCKET_MISCONFIGURED : OX_E_BUCKET_UNAVAILABLE,
            "%s", s->err == OX_E_TIMEOUT ? "it does not answer" : r->exchange.why);
    if (status == 200)
        return OX_GOTO(s, r->answered);
    OX_CLEANUP(ox_str_fini)
    struct ox_str code = {0};
    s3_source_parse_refusal(r->exchange.body, &code);
    const char *name = code.len <= 40 && strspn(ox_str_get(&code), NAME_CHARACTERS) == code.len ? ox_str_get(&code) : "";
    bool transient = status >= 500 || status == 429 || ox_starts_with(name, "Throttling") ||
                     strcmp(name, "IDPCommunicationError") == 0;
    return renewal_fail(r, transient ? OX_E_BUCKET_UNAVAILABLE : OX_E_BUCKET_MISCONFIGURED, "it answered HTTP %d%s%s",
                        status, *name ? " " : "", name);
}

static void renewal_clear_answer(struct s3_renewal *r)
{
    ox_buf_unref(&r->exchange.body);
    ox_str_fini(&r->exchange.answer_headers);
}

// Sends r->headers and r->form to a path of the service, or to a whole URL if the source has none.
static ox_step renewal_ask(struct s3_renewal *r, const char *method, const char *path, ox_step_fn answered)
{
    struct s3_credentials *c = r->credentials;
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
                                            .trust = c->trust,
                                            .direct = r->form.len == 0, // only the remote services take a body
                                            .bytes_max = DOCUMENT_BYTES_MAX};
    ox_seq_bind(&r->seq, &r->exchange.op, "ask for credentials");
    c->http->send(c->http, &r->exchange);
    return OX_WAIT_WITHIN(&r->seq, &r->exchange.op, SERVICE_NS, renewal_judge);
}

static ox_step renewal_parse_answer(struct ox_seq *s)
{
    struct s3_renewal *r = renewal_of(s);
    if (!s3_source_parse(&r->credentials->source, r->exchange.body, &r->keys))
        return renewal_fail(r, OX_E_BUCKET_UNAVAILABLE, "its answer has no valid keys");
    return OX_FINISH(s, OX_OK);
}

static ox_step renewal_post_form(struct s3_renewal *r, const char *path, ox_step_fn answered)
{
    ox_str_adds(&r->headers, "Content-Type: application/x-www-form-urlencoded\n");
    return renewal_ask(r, "POST", path, answered);
}

static void renewal_read_job(struct ox_job *job)
{
    struct s3_renewal *r = CONTAINER_OF(job, struct s3_renewal, read);
    OX_CLEANUP(ox_str_fini)
    struct ox_str bytes = {0};
    r->file_errno = ox_whole_file_read(r->path, DOCUMENT_BYTES_MAX, &bytes);
    ox_properties_decode(&r->file, (const uint8_t *)bytes.data, bytes.len);
}

static ox_step renewal_judge_file(struct ox_seq *s)
{
    struct s3_renewal *r = renewal_of(s);
    if (r->file_errno != 0)
        return renewal_fail(r, OX_E_BUCKET_MISCONFIGURED, "%s cannot be read: %s", r->path, strerror(r->file_errno));
    return OX_GOTO(s, r->loaded);
}

static ox_step renewal_load(struct s3_renewal *r, const char *path, ox_step_fn loaded)
{
    ox_str_fini(&r->file);
    r->path = path;
    r->loaded = loaded;
    r->read = (struct ox_job){.run = renewal_read_job, .lane = OX_LANE_POOL};
    ox_seq_bind(&r->seq, &r->read.op, "read a file of credentials");
    ox_job_submit(r->seq.loop, &r->read);
    return OX_THEN(&r->seq, renewal_judge_file);
}

static const char *renewal_trim_file(struct s3_renewal *r)
{
    return r->file.data ? ox_properties_trim(r->file.data) : "";
}

// An external account of Google's may have to exchange its first token for that of a service account.
static ox_step renewal_parse_token(struct ox_seq *s)
{
    struct s3_renewal *r = renewal_of(s);
    const char *url = r->login.impersonation_url;
    if (!s3_source_parse_token(r->exchange.body, ox_wall_ms(s->loop), &r->keys))
        return renewal_fail(r, OX_E_BUCKET_UNAVAILABLE, "its answer has no valid token");
    if (!url)
        return OX_FINISH(s, OX_OK);
    r->login.impersonation_url = NULL;
    ox_str_fini(&r->headers);
    ox_str_addf(&r->headers, "Content-Type: application/json\nAuthorization: Bearer %s\n", r->keys.token.data);
    ox_str_fini(&r->form);
    ox_str_adds(&r->form, "{\"scope\":[\"" GOOGLE_STORAGE_SCOPE "\"]}");
    s3_keys_fini(&r->keys);
    return renewal_ask(r, "POST", url, renewal_parse_token);
}

static ox_step renewal_present_subject(struct ox_seq *s)
{
    struct s3_renewal *r = renewal_of(s);
    if (!google_login_add_subject(&r->login, renewal_trim_file(r), &r->form))
        return renewal_fail(r, OX_E_BUCKET_MISCONFIGURED, "%s does not hold a token", r->path);
    return renewal_post_form(r, r->login.url, renewal_parse_token);
}

static ox_step renewal_log_in_to_google(struct s3_renewal *r)
{
    const char *wrong = google_login_parse(renewal_trim_file(r), ox_wall_ms(r->seq.loop), &r->login, &r->form);
    if (wrong)
        return renewal_fail(r, OX_E_BUCKET_MISCONFIGURED, "%s %s", r->path, wrong);
    if (r->login.subject_file)
        return renewal_load(r, r->login.subject_file, renewal_present_subject);
    return renewal_post_form(r, r->login.url, renewal_parse_token);
}

// The first line of the answer, which the caller frees.
static char *renewal_line_dup(const struct s3_renewal *r)
{
    char *line =
        r->exchange.body.len ? ox_strndup((const char *)r->exchange.body.data, r->exchange.body.len) : ox_strdup("");
    line[strcspn(line, "\r\n")] = 0;
    return line;
}

static ox_step instance_ask_keys(struct ox_seq *s)
{
    struct s3_renewal *r = renewal_of(s);
    OX_CLEANUP(ox_free_ptr)
    char *role = renewal_line_dup(r);
    if (!*role || role[strspn(role, NAME_CHARACTERS)])
        return renewal_fail(r, OX_E_BUCKET_MISCONFIGURED, "the instance has no role");
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf(ROLES_PATH "%s", role);
    return renewal_ask(r, "GET", path, renewal_parse_answer);
}

static ox_step instance_ask_role(struct ox_seq *s)
{
    struct s3_renewal *r = renewal_of(s);
    OX_CLEANUP(ox_free_ptr)
    char *token = renewal_line_dup(r);
    if (!s3_is_header_value(token, strlen(token)))
        return renewal_fail(r, OX_E_BUCKET_UNAVAILABLE, "its answer has no valid session token");
    ox_str_fini(&r->headers);
    ox_str_addf(&r->headers, "X-aws-ec2-metadata-token: %s\n", token);
    return renewal_ask(r, "GET", ROLES_PATH, instance_ask_keys);
}

static ox_step renewal_parse_file(struct s3_renewal *r)
{
    const struct s3_source *source = &r->credentials->source;
    if (source->uri.scheme == OX_BUCKET_AZBLOB) {
        const char *wrong = s3_source_parse_azure(source, ox_str_get(&r->file), &r->keys);
        return wrong ? renewal_fail(r, OX_E_BUCKET_MISCONFIGURED, "in the section [%s] of %s, %s", source->profile.data,
                                    r->path, wrong)
                     : OX_FINISH(&r->seq, OX_OK);
    }
    if (s3_source_parse(source, ox_buf_static(r->file.data, r->file.len), &r->keys))
        return OX_FINISH(&r->seq, OX_OK);
    return renewal_fail(
        r, OX_E_BUCKET_MISCONFIGURED, "%s has no section [%s] with aws_access_key_id and aws_secret_access_key; role_arn and credential_process are not supported",
        source->file.data, source->profile.data);
}

static ox_step renewal_obtain(struct ox_seq *s)
{
    struct s3_renewal *r = renewal_of(s);
    const struct s3_source *source = &r->credentials->source;
    if (source->kind == S3_SOURCE_GOOGLE_FILE)
        return renewal_log_in_to_google(r);
    if (source->kind == S3_SOURCE_GOOGLE_METADATA) {
        ox_str_adds(&r->headers, "Metadata-Flavor: Google\n");
        return renewal_ask(r, "GET", "", renewal_parse_token);
    }
    if (source->kind == S3_SOURCE_FILE)
        return renewal_parse_file(r);
    if (source->kind == S3_SOURCE_INSTANCE) {
        ox_str_adds(&r->headers, "X-aws-ec2-metadata-token-ttl-seconds: 60\n");
        return renewal_ask(r, "PUT", "/latest/api/token", instance_ask_role);
    }
    const char *token = r->path ? renewal_trim_file(r) : ox_str_get(&source->authorization);
    if (source->file.len > 0 && !s3_is_header_value(token, strlen(token)))
        return renewal_fail(r, OX_E_BUCKET_MISCONFIGURED, "%s does not hold a token on one line", source->file.data);
    if (source->kind == S3_SOURCE_CONTAINER) {
        if (*token)
            ox_str_addf(&r->headers, "Authorization: %s\n", token);
        return renewal_ask(r, "GET", "", renewal_parse_answer);
    }
    ox_str_adds(&r->form, source->form.data);
    ox_percent_encode(&r->form, token);
    return renewal_post_form(r, "", source->kind == S3_SOURCE_AZURE_IDENTITY ? renewal_parse_token : renewal_parse_answer);
}

static ox_step renewal_read(struct ox_seq *s)
{
    struct s3_renewal *r = renewal_of(s);
    if (r->credentials->source.file.len == 0)
        return OX_GOTO(s, renewal_obtain);
    return renewal_load(r, r->credentials->source.file.data, renewal_obtain);
}

static bool keys_equal(const struct s3_keys *a, const struct s3_keys *b)
{
    return strcmp(ox_str_get(&a->id), ox_str_get(&b->id)) == 0 &&
           strcmp(ox_str_get(&a->secret), ox_str_get(&b->secret)) == 0 &&
           strcmp(ox_str_get(&a->token), ox_str_get(&b->token)) == 0;
}

// Keys that seem to have expired are used for a moment all the same, so that the server can name a wrong clock.
static void credentials_adopt(struct s3_credentials *c, struct s3_keys *keys)
{
    c->generation += !keys_equal(&c->keys, keys);
    s3_keys_fini(&c->keys);
    c->keys = *keys;
    *keys = (struct s3_keys){0};
    if (c->keys.expires_ms == 0) {
        c->expires_ns = UINT64_MAX;
        c->due_ns = c->renewed_ns + (c->source.kind == S3_SOURCE_FILE ? FILE_NS : UNLIMITED_NS);
        return;
    }
    uint64_t now_ms = ox_wall_ms(c->loop);
    uint64_t life_ns = OX_MIN(c->keys.expires_ms - OX_MIN(now_ms, c->keys.expires_ms), LIFE_MS_MAX) * OX_MS;
    c->expires_ns = c->renewed_ns + OX_MAX(life_ns, PAUSE_NS);
    c->due_ns = c->renewed_ns + OX_MAX(life_ns - OX_MIN(life_ns / 2, AHEAD_NS), PAUSE_NS);
}

// The old keys stay in use until they expire.
static void credentials_postpone(struct s3_credentials *c, enum ox_err err)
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
    struct s3_renewal *r = renewal_of(s);
    struct s3_credentials *c = r->credentials;
    c->awaited_ns = s3_credentials_awaited_ns(c);
    c->renewed_ns = ox_now_ns(c->loop);
    if (err == OX_OK)
        credentials_adopt(c, &r->keys);
    else
        credentials_postpone(c, err);
    c->err = err;
    c->renewal = NULL;
    ox_op_finish_all(&c->waiters, err);
    renewal_clear_answer(r);
    s3_keys_fini(&r->keys);
    ox_str_fini(&r->file);
    ox_str_fini(&r->url);
    ox_str_fini(&r->headers);
    ox_str_fini(&r->form);
    json_decref(r->login.json);
    ox_free(r);
}

static void credentials_renew(struct s3_credentials *c)
{
    if (c->renewal)
        return;
    c->renewal = ox_malloc(sizeof *c->renewal);
    c->renewal->credentials = c;
    ox_seq_start(&c->renewal->seq, c->loop, "renew credentials", renewal_read, renewal_done);
}

enum ox_err s3_trust_read(const struct ox_s3_options *options, const struct s3_uri *uri, struct ox_str *trust,
                          struct ox_str *why)
{
    const char *bundle = uri->scheme == OX_BUCKET_S3 ? s3_variable(options, "AWS_CA_BUNDLE") : NULL;
    const char *path = options->trust_file && *options->trust_file ? options->trust_file : bundle;
    if (!path)
        return OX_OK;
    int error = ox_whole_file_read(path, TRUST_BYTES_MAX, trust);
    if (error == 0 && strstr(ox_str_get(trust), "CERTIFICATE-----"))
        return OX_OK;
    ox_str_addf(why, "the bucket's trusted authorities cannot be read from %s: %s", path,
                error ? strerror(error) : "it has no certificate in PEM");
    return OX_E_BUCKET_MISCONFIGURED;
}

void s3_credentials_init(struct s3_credentials *c, struct ox_loop *loop, struct ox_http *http, const char *trust)
{
    c->loop = loop;
    c->http = http;
    c->trust = trust;
    ox_list_init(&c->waiters);
    if (c->source.kind == S3_SOURCE_ENVIRONMENT)
        c->due_ns = c->expires_ns = UINT64_MAX;
}

void s3_credentials_fini(struct s3_credentials *c)
{
    OX_ASSERT(!c->renewal);
    s3_source_fini(&c->source);
    s3_keys_fini(&c->keys);
}

enum ox_err s3_credentials_prepare(struct s3_credentials *c)
{
    uint64_t now_ns = ox_now_ns(c->loop);
    if (now_ns >= c->due_ns)
        credentials_renew(c);
    if (now_ns < c->expires_ns)
        return OX_OK;
    OX_ASSERT(c->renewal || c->err != OX_OK);
    return c->renewal ? OX_E_BUSY : c->err;
}

uint64_t s3_credentials_awaited_ns(const struct s3_credentials *c)
{
    uint64_t now_ns = ox_now_ns(c->loop);
    return c->renewal && c->err == OX_OK && now_ns >= c->expires_ns ? now_ns : c->awaited_ns;
}

bool s3_credentials_refused(struct s3_credentials *c)
{
    if (c->source.kind == S3_SOURCE_FILE ||
        (c->source.kind != S3_SOURCE_ENVIRONMENT && ox_now_ns(c->loop) >= c->renewed_ns + PAUSE_NS))
        credentials_renew(c);
    return c->renewal != NULL;
}

bool s3_credentials_cancel(struct s3_credentials *c)
{
    if (!c->renewal)
        return false;
    c->renewal->canceled = true;
    ox_op_cancel(&c->renewal->exchange.op);
    return true;
}
