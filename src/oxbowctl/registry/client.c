// client.c - requests to a schema registry, with retries and paging.
#include "oxbowctl/registry/client.h"

#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/text.h"

#define CLIENT_PATIENCE_MS 60000
#define CLIENT_PAUSE_MS_MIN 50
#define CLIENT_PAUSE_MS_MAX 5000
#define CLIENT_RETRY_AFTER_S_MAX 300
#define CLIENT_PAGE_ITEMS 1000

void ctl_registry_fini(struct ctl_registry *r)
{
    ctl_connection_close(&r->connection);
    ox_str_fini(&r->why);
}

void ctl_registry_fail(struct ctl_registry *r, const char *format, ...)
{
    if (r->why.len)
        return;
    va_list args;
    va_start(args, format);
    ox_str_addv(&r->why, format, args);
    va_end(args);
}

// An address that has never answered is probably wrong. 501 means that the registry is off.
static bool client_may_retry(const struct ctl_registry *r, const struct ctl_answer *answer)
{
    return answer->trouble ? r->has_answered : answer->status == 429 || (answer->status >= 500 && answer->status != 501);
}

static void client_send(struct ctl_registry *r, const struct ctl_ask *ask, struct ctl_answer *answer)
{
    time_t deadline = time(NULL) + (r->ctl->timeout_ms ? r->ctl->timeout_ms : CLIENT_PATIENCE_MS) / 1000;
    for (long pause_ms = CLIENT_PAUSE_MS_MIN;; pause_ms = OX_MIN(2 * pause_ms, CLIENT_PAUSE_MS_MAX)) {
        r->has_answered |= ctl_rest_send(r->ctl, ask, answer);
        if (!client_may_retry(r, answer) || time(NULL) > deadline)
            return;
        long asked_ms = 1000 * OX_MIN(answer->retry_after_s, CLIENT_RETRY_AFTER_S_MAX);
        ctl_answer_fini(answer);
        usleep((useconds_t)(1000 * OX_MAX(pause_ms, asked_ms)));
    }
}

static const char *client_advice(const struct ctl_registry *r)
{
    if (r->is_source && (r->status == 401 || r->status == 403))
        return "; check the source's login, which is basic.auth.user.info or bearer.auth.token in --config-file";
    return r->status / 100 == 3 ? "; redirects are not followed, so give the final address" : "";
}

static json_t *client_call(struct ctl_registry *r, struct ctl_ask ask, const char *subject)
{
    r->is_absent = false;
    if (r->why.len)
        return NULL;
    OX_CLEANUP(ox_str_fini)
    struct ox_str path = {0};
    const char *slot = strchrnul(ask.path, '{');
    ox_str_addf(&path, "%s%.*s", r->is_source ? "" : "/admin/v2/schema-registry", (int)(slot - ask.path), ask.path);
    ox_percent_encode(&path, *slot ? subject : "");
    ox_str_adds(&path, ox_skip_prefix(slot, "{}"));
    ask.path = path.data;
    ask.connection = &r->connection;
    ask.is_foreign = r->is_source;
    OX_CLEANUP(ctl_answer_fini)
    struct ctl_answer answer;
    client_send(r, &ask, &answer);
    r->status = answer.trouble ? 0 : answer.status;
    r->is_absent = r->status == 404;
    json_auto_t *json = ctl_answer_json(&answer);
    if (answer.trouble)
        ctl_registry_fail(r, "%s", *answer.trouble ? answer.trouble : "the request was not sent");
    else if (r->status != 200 || !json)
        ctl_registry_fail(
            r, "%s answered %ld to %s %s: %s%s", r->is_source ? "the source" : "Oxbow", r->status, ask.method, ask.path,
            ox_json_text_or(json, "message", ox_json_text_or(json, "reason", "not a schema registry's response")),
            client_advice(r));
    return r->why.len ? NULL : json_incref(json);
}

void ctl_registry_write(struct ctl_registry *r, const char *method, const char *subject, const char *path, const json_t *body)
{
    OX_ASSERT(!r->is_source);
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    if (body)
        ox_json_append(&text, body, 0);
    json_decref(client_call(r, (struct ctl_ask){.method = method, .path = path, .body = text.data}, subject));
}

json_t *ctl_registry_get(struct ctl_registry *r, const char *subject, const char *format, ...)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str path = {0};
    va_list args;
    va_start(args, format);
    ox_str_addv(&path, format, args);
    va_end(args);
    return client_call(r, (struct ctl_ask){.method = "GET", .path = path.data}, subject);
}

// A server may shorten a page, or ignore the offset. So the list ends only with a page that has nothing new.
json_t *ctl_registry_list(struct ctl_registry *r, const char *subject, const char *path)
{
    json_t *items = json_object();
    for (size_t offset = 0, known = SIZE_MAX; known != json_object_size(items);) {
        known = json_object_size(items);
        json_auto_t *page = ctl_registry_get(r, subject, "%s&offset=%zu&limit=%d", path, offset, CLIENT_PAGE_ITEMS);
        if (!json_is_array(page))
            ctl_registry_fail(r, "%s does not answer GET %s with a list; check the address", r->ctl->url, path);
        OX_JSON_EACH(page, item) {
            OX_CLEANUP(ox_free_ptr)
            char *key = ctl_value_text(item);
            json_object_set(items, key, item);
        }
        offset += json_array_size(page);
    }
    return items;
}

void ctl_registry_allow_absent(struct ctl_registry *r)
{
    if (r->is_absent)
        ox_str_truncate(&r->why, 0);
}
