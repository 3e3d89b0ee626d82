// bucket.c - what all implementations of the port share: checking keys, and the life of a call's results.
#include "bucket/bucket.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

static bool bucket_prefix_valid(const char *prefix)
{
    size_t len = strspn(prefix, "0123456789abcdefghijklmnopqrstuvwxyz/-");
    return !prefix[len] && len <= OX_BUCKET_KEY_BYTES_MAX && *prefix != '/' && !strstr(prefix, "//");
}

bool ox_bucket_key_valid(const char *key)
{
    return *key && bucket_prefix_valid(key) && key[strlen(key) - 1] != '/';
}

const char *ox_bucket_verb_name(enum ox_bucket_verb verb)
{
    static const char *const names[OX_BUCKET_VERBS] = {"PUT", "GET", "DELETE", "LIST"};
    return names[verb];
}

bool ox_bucket_range(const struct ox_bucket_request *request, uint64_t object_bytes, uint64_t *ret_offset, size_t *ret_length)
{
    uint64_t offset = request->suffix ? object_bytes - OX_MIN(object_bytes, request->length) : request->offset;
    if (offset >= object_bytes)
        return false;
    *ret_offset = offset;
    *ret_length = OX_MIN(object_bytes - offset, request->length);
    return true;
}

static void bucket_clear_results(struct ox_bucket_call *call)
{
    ox_buf_unref(&call->data);
    for (size_t i = 0; i < call->object_count; i++)
        ox_free(call->objects[i].key);
    ox_free(call->objects);
    ox_free(call->next);
    call->objects = NULL;
    call->next = NULL;
    call->object_count = 0;
    call->object_bytes = 0;
    call->signs = (struct ox_bucket_signs){0};
}

void ox_bucket_call_fini(struct ox_bucket_call *call)
{
    OX_ASSERT(!ox_op_pending(&call->op));
    bucket_clear_results(call);
    ox_free(call->token);
    call->request.token = call->token = NULL;
}

enum ox_err ox_bucket_explain(struct ox_bucket_call *call, enum ox_err err, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(call->why, sizeof call->why, format, args);
    va_end(args);
    bucket_clear_results(call);
    return err;
}

static const char *bucket_find_invalid_key(const struct ox_bucket_call *call)
{
    const struct ox_bucket_request *request = &call->request;
    if (request->verb == OX_BUCKET_LIST)
        return bucket_prefix_valid(call->key) ? NULL : call->key;
    if (!request->keys)
        return ox_bucket_key_valid(call->key) ? NULL : call->key;
    for (size_t i = 0; i < request->count; i++)
        if (!ox_bucket_key_valid(request->keys[i]))
            return request->keys[i];
    return NULL;
}

void ox_bucket_start(struct ox_bucket *bucket, struct ox_bucket_call *call, struct ox_bucket_request request)
{
    char *token = request.token ? ox_strdup(request.token) : NULL;
    ox_bucket_call_fini(call);
    call->request = request;
    call->request.token = call->token = token;
    *call->why = 0;
    ox_op_begin(&call->op);
    const char *invalid = bucket_find_invalid_key(call);
    if (bucket->loop->dead)
        ox_op_finish(&call->op, ox_bucket_explain(call, OX_E_SHUTDOWN, "%s", ox_err_text(OX_E_SHUTDOWN)));
    else if (invalid)
        ox_op_finish(&call->op, ox_bucket_explain(call, OX_E_INVALID, "'%s' is not a valid key", invalid));
    else
        bucket->body->start(bucket, call);
}

void ox_bucket_put(struct ox_bucket *bucket, struct ox_bucket_call *call, const struct ox_buf *parts, size_t count)
{
    struct ox_bucket_request request = {.verb = OX_BUCKET_PUT, .parts = parts, .count = count};
    for (size_t i = 0; i < count; i++)
        request.length += parts[i].len;
    ox_bucket_start(bucket, call, request);
}

void ox_bucket_get(struct ox_bucket *bucket, struct ox_bucket_call *call, uint64_t offset, size_t length)
{
    OX_ASSERT(length > 0);
    ox_bucket_start(bucket, call, (struct ox_bucket_request){.verb = OX_BUCKET_GET, .offset = offset, .length = length});
}

void ox_bucket_get_suffix(struct ox_bucket *bucket, struct ox_bucket_call *call, size_t length)
{
    OX_ASSERT(length > 0);
    ox_bucket_start(bucket, call, (struct ox_bucket_request){.verb = OX_BUCKET_GET, .suffix = true, .length = length});
}

void ox_bucket_get_rules(struct ox_bucket *bucket, struct ox_bucket_call *call, const char *beginnings)
{
    OX_ASSERT(bucket->has_rules && beginnings);
    ox_bucket_start(bucket, call, (struct ox_bucket_request){.verb = OX_BUCKET_GET, .rules = beginnings});
}

void ox_bucket_get_soft_delete(struct ox_bucket *bucket, struct ox_bucket_call *call)
{
    OX_ASSERT(bucket->shows_soft_delete);
    ox_bucket_start(bucket, call, (struct ox_bucket_request){.verb = OX_BUCKET_GET, .rules = "", .soft_delete = true});
}

void ox_bucket_get_versioning(struct ox_bucket *bucket, struct ox_bucket_call *call)
{
    OX_ASSERT(bucket->shows_versioning);
    ox_bucket_start(bucket, call, (struct ox_bucket_request){.verb = OX_BUCKET_GET, .rules = "", .versioning = true});
}

void ox_bucket_delete(struct ox_bucket *bucket, struct ox_bucket_call *call)
{
    ox_bucket_start(bucket, call, (struct ox_bucket_request){.verb = OX_BUCKET_DELETE});
}

void ox_bucket_delete_many(struct ox_bucket *bucket, struct ox_bucket_call *call, const char *const *keys, size_t count)
{
    OX_ASSERT(keys && count > 0 && count <= OX_BUCKET_KEYS_MAX);
    ox_bucket_start(bucket, call, (struct ox_bucket_request){.verb = OX_BUCKET_DELETE, .keys = keys, .count = count});
}

void ox_bucket_list(struct ox_bucket *bucket, struct ox_bucket_call *call, const char *token)
{
    ox_bucket_start(bucket, call, (struct ox_bucket_request){.verb = OX_BUCKET_LIST, .token = token});
}

void ox_bucket_close(struct ox_bucket *bucket, struct ox_op *op)
{
    ox_op_begin(op);
    bucket->body->close(bucket, op);
}
