// bearer.c - the request to a token endpoint, its answer, and when to ask again.
#include "client/kafka/bearer.h"

#include <stdio.h>
#include <string.h>

#include "base/encoding/base64.h"
#include "base/encoding/json.h"
#include "base/mem.h"
#include "io/loop.h"

#define FETCH_NS (5 * OX_SEC) // to connect, and again for the answer
#define RETRY_NS OX_SEC
#define ANSWER_BYTES_MAX (256U << 10)
#define LIFETIME_S 60    // of a token whose endpoint does not tell it
#define RENEW_PERCENT 70 // below that of a session, so that a connection logs in again with a new token
#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

// Like Kafka's clients, it does not percent-encode the id and the secret.
struct kafka_bearer *kafka_bearer_new(const char *url, const char *id, const char *secret, const char *scope, const char *trust)
{
    struct kafka_bearer *b = ox_malloc(sizeof *b);
    OX_CLEANUP(ox_free_ptr)
    char *pair = ox_asprintf("%s:%s", id, secret);
    b->url = ox_strdup(url);
    b->trust = trust ? ox_strdup(trust) : NULL;
    ox_str_adds(&b->authorization, "Basic ");
    ox_base64_encode(&b->authorization, pair, strlen(pair));
    ox_str_addf(&b->form, "grant_type=client_credentials%s", scope ? "&scope=" : "");
    ox_name_encode(&b->form, scope ? scope : "");
    ox_list_init(&b->waiters);
    return b;
}

struct kafka_bearer *kafka_bearer_new_iam(void)
{
    struct kafka_bearer *b = ox_malloc(sizeof *b);
    ox_list_init(&b->waiters);
    return b;
}

bool kafka_bearer_extend(struct kafka_bearer *b, const char *name, const char *value)
{
    for (const char *at = value; *at; at++)
        if (*at < ' ' || *at > '~')
            return false;
    ox_str_addf(&b->extensions, "%s=%s\001", name, value);
    return *name && *value && !name[strspn(name, LETTERS)] && strcmp(name, "auth") != 0;
}

void kafka_bearer_free(struct kafka_bearer *b)
{
    if (!b)
        return;
    OX_ASSERT(!b->fetching && ox_list_empty(&b->waiters));
    ox_free(b->url);
    ox_free(b->trust);
    ox_free(b->token);
    ox_str_fini(&b->authorization);
    ox_str_fini(&b->form);
    ox_str_fini(&b->extensions);
    ox_free(b);
}

void kafka_bearer_begin(struct kafka_bearer *b, struct ox_fetch *fetch)
{
    OX_ASSERT(!b->fetching);
    b->fetching = true;
    *fetch = (struct ox_fetch){.url = b->url,
                               .trust = b->trust,
                               .authorization = b->authorization.data,
                               .form = b->form.data,
                               .connect_ns = FETCH_NS,
                               .answer_ns = FETCH_NS,
                               .bytes_max = ANSWER_BYTES_MAX};
}

// Some providers send the lifetime as a string.
static bool bearer_read_answer(struct kafka_bearer *b, const struct ox_str *body, uint64_t now_ns)
{
    json_auto_t *answer = json_loadb(ox_str_get(body), body->len, 0, NULL);
    const char *token = ox_json_text(answer, "access_token");
    int64_t seconds = ox_json_int(answer, "expires_in");
    if (!token || !*token || token[strspn(token, LETTERS "0123456789-._~+/=")])
        return false;
    if (seconds <= 0 && ox_parse_i64(ox_json_text_or(answer, "expires_in", ""), 1, INT64_MAX, &seconds))
        seconds = LIFETIME_S;
    uint64_t lifetime_ns = (uint64_t)OX_MIN(seconds, INT32_MAX) * OX_SEC;
    ox_free(b->token);
    b->token = ox_strdup(token);
    b->expiry_ns = now_ns + lifetime_ns;
    b->due_ns = now_ns + lifetime_ns / 100 * RENEW_PERCENT;
    return true;
}

void kafka_bearer_end(struct kafka_bearer *b, struct ox_fetch *fetch, uint64_t now_ns)
{
    OX_ASSERT(b->fetching);
    b->fetching = false;
    b->fetched_ns = now_ns;
    if (fetch->op.err != OX_E_CANCELED && (fetch->op.err || !bearer_read_answer(b, &fetch->body, now_ns))) {
        b->due_ns = now_ns + RETRY_NS;
        snprintf(b->why, sizeof b->why,
                 b->url
                     ? "the token endpoint gave no token (%.250s). Check its URL, the client id and the client secret"
                     : "cannot log in with IAM: %s",
                 fetch->op.err ? fetch->why : "its answer is not a JSON object with a valid access_token");
    }
    ox_str_fini(&fetch->body);
    ox_op_finish_all(&b->waiters, OX_OK);
}

bool kafka_bearer_write(const struct kafka_bearer *b, uint64_t now_ns, struct ox_str *message)
{
    if (!b->token || now_ns >= b->expiry_ns)
        return false;
    ox_str_addf(message, "n,,\001auth=Bearer %s\001%s\001", b->token, ox_str_get(&b->extensions));
    return true;
}

void kafka_bearer_refused(struct kafka_bearer *b)
{
    b->due_ns = OX_MIN(b->due_ns, b->fetched_ns + RETRY_NS);
}
