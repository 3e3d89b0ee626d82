// message.c - encodes the calls between brokers, and their results.
#include <inttypes.h>
#include <string.h>

#include "base/encoding/base64.h"
#include "kafka/registry/registry_int.h"

#define ANSWER_BYTES_MAX (40U << 20) // with its escapes, it must fit into OX_HTTP_RESPONSE_BYTES_MAX

static json_t *bytes_encode(const char *data, size_t len)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    ox_base64_encode(&text, data, len);
    return json_stringn_nocheck(ox_str_get(&text), text.len);
}

static bool bytes_decode(const json_t *value, struct ox_str *out)
{
    return json_is_string(value) && ox_base64_decode(out, json_string_value(value), json_string_length(value));
}

static void texts_add(json_t *array, const char *text)
{
    json_array_append_new(array, bytes_encode(text, strlen(text)));
}

static char *texts_dup(const json_t *array, size_t index, bool *valid)
{
    struct ox_str text = {0};
    *valid &= bytes_decode(json_array_get(array, index), &text);
    return ox_str_take(&text);
}

json_t *message_encode(const struct ox_registry_request *request, uint64_t call)
{
    json_t *segments = json_array(), *query = json_array();
    for (size_t i = 0; i < request->segment_count; i++)
        texts_add(segments, request->segments[i]);
    for (size_t i = 0; request->query && i < request->query->count; i++) {
        texts_add(query, request->query->pairs[i].key);
        texts_add(query, request->query->pairs[i].value);
    }
    return json_pack("{s:b, s:o, s:o, s:o, s:o, s:o, s:o*}", "bare", 1, "call", json_sprintf("%" PRIx64, call),
                     "method", ox_json_string(request->method), "segments", segments, "query", query, "body",
                     bytes_encode(request->body, request->body_len), "user",
                     request->user ? ox_json_string(request->user) : NULL);
}

bool message_decode(struct message *m, const json_t *args)
{
    const json_t *segments = json_object_get(args, "segments"), *query = json_object_get(args, "query");
    bool valid = json_array_size(segments) <= MESSAGE_SEGMENTS_MAX && bytes_decode(json_object_get(args, "body"), &m->body);
    for (size_t i = 0; valid && i < json_array_size(segments); i++)
        m->segments[i] = texts_dup(segments, i, &valid);
    for (size_t i = 0; valid && i < json_array_size(query); i += 2) {
        char *key = texts_dup(query, i, &valid), *value = texts_dup(query, i + 1, &valid);
        ox_kv_add(&m->query, key, value);
        ox_free(key);
        ox_free(value);
    }
    m->call = ox_json_text(args, "call");
    m->request = (struct ox_registry_request){.method = ox_json_text(args, "method"),
                                              .segments = (const char *const *)m->segments,
                                              .segment_count = json_array_size(segments),
                                              .query = &m->query,
                                              .body = ox_str_get(&m->body),
                                              .body_len = m->body.len,
                                              .user = ox_json_text(args, "user")};
    return valid && m->call && m->request.method;
}

void message_fini(struct message *m)
{
    for (size_t i = 0; i < MESSAGE_SEGMENTS_MAX; i++)
        ox_free(m->segments[i]);
    ox_kv_fini(&m->query);
    ox_str_fini(&m->body);
}

static json_t *answer_encode(int status, const char *body, size_t len)
{
    return json_pack("{s:i, s:s%}", "status", status, "body", len ? body : "", len);
}

json_t *message_answer_json(int status, json_t *give_body)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str body = {0};
    ox_json_append(&body, give_body, 0);
    json_decref(give_body);
    return answer_encode(status, body.data, body.len);
}

json_t *message_error(enum registry_error code, const char *format, ...)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    va_list args;
    va_start(args, format);
    ox_str_addv(&text, format, args);
    va_end(args);
    json_t *body = json_pack("{s:i, s:o}", "error_code", (int)code, "message", ox_json_string(ox_str_get(&text)));
    return message_answer_json((int)code / 100, body);
}

json_t *message_answer(int status, const char *body, size_t len)
{
    if (len > ANSWER_BYTES_MAX)
        return message_error(REGISTRY_TOO_LARGE, "the answer has %zu bytes, and at most %u are sent; use offset and limit",
                             len, ANSWER_BYTES_MAX);
    return answer_encode(status, body, len);
}

bool message_read_answer(const json_t *result, struct ox_registry_call *call)
{
    const json_t *body = json_is_string(result) ? result : json_object_get(result, "body");
    json_int_t status = json_is_string(result) ? 200 : ox_json_int(result, "status");
    call->status = (int)status;
    ox_str_fini(&call->body);
    ox_str_add(&call->body, json_is_string(body) ? json_string_value(body) : "", json_string_length(body));
    return status >= 200 && status < 600;
}
