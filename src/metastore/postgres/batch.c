// batch.c - encodes calls as PostgreSQL's binary arrays, and decodes their results.
#include "metastore/postgres/batch.h"

#include <string.h>

#include "base/bytes.h"
#include "base/sets/search.h"
#include "metastore/postgres/sql.h"

#define BATCH_STEPS_MAX 512u
#define BATCH_BYTES_MAX (1u << 20)
#define BATCH_WRITES_MAX 60u // each is a subtransaction, and more than 64 of those slow down the whole server
#define ARRAY_COUNT_OFFSET 12u
#define ITEM_HEADER_BYTES 37u

enum { TYPE_BYTEA = 17, TYPE_BIGINT = 20, TYPE_TEXT = 25 };

_Static_assert(OX_META_EPHEMERAL == 1 && OX_META_SEQUENTIAL == 2, "routines.sql has these values");

static void column_add_word(struct ox_str *column, size_t word)
{
    ox_put_be32(ox_str_reserve(column, sizeof(uint32_t)), (uint32_t)word);
    ox_str_grew(column, sizeof(uint32_t));
}

static void column_add(struct ox_str *column, const void *data, size_t len)
{
    column_add_word(column, len);
    if (len > 0)
        ox_str_add(column, data, len);
    ox_put_be32(column->data + ARRAY_COUNT_OFFSET, ox_get_be32(column->data + ARRAY_COUNT_OFFSET) + 1);
}

static void column_add_number(struct ox_str *column, uint64_t number)
{
    uint8_t bytes[sizeof number];
    ox_put_be64(bytes, number);
    column_add(column, bytes, sizeof bytes);
}

void pg_batch_init(struct pg_batch *batch)
{
    static const size_t types[PG_BATCH_COLUMNS] = {TYPE_TEXT,   TYPE_BYTEA,  TYPE_BYTEA,  TYPE_BIGINT,
                                                   TYPE_BIGINT, TYPE_BIGINT, TYPE_BIGINT, TYPE_BIGINT};
    *batch = (struct pg_batch){0};
    for (size_t i = 0; i < PG_BATCH_COLUMNS; i++) {
        const size_t header[] = {1, 0, types[i], 0, 1}; // dimensions, has nulls, element type, count, first index
        for (size_t word = 0; word < OX_COUNT(header); word++)
            column_add_word(&batch->columns[i], header[word]);
    }
}

void pg_batch_fini(struct pg_batch *batch)
{
    for (size_t i = 0; i < PG_BATCH_COLUMNS; i++)
        ox_str_fini(&batch->columns[i]);
}

void pg_batch_add(struct pg_batch *batch, struct pg_step step)
{
    struct ox_str *column = batch->columns;
    size_t path_len = step.path ? strlen(step.path) : 0;
    column_add(column++, step.kind, strlen(step.kind));
    column_add(column++, step.path, path_len);
    column_add(column++, step.value.data, step.value.len);
    column_add_number(column++, (uint64_t)step.expected);
    column_add_number(column++, (uint64_t)step.flags);
    column_add_number(column++, (uint64_t)step.stat.version);
    column_add_number(column++, step.stat.created_ms);
    column_add_number(column, step.stat.modified_ms);
    batch->steps++;
    batch->bytes += path_len + step.value.len;
}

bool pg_call_is_recovery(const struct ox_meta_request *request)
{
    return request->kind == OX_META_REQ_GET && *request->path != '/';
}

void pg_batch_add_call(struct pg_batch *batch, const struct ox_meta_request *request)
{
    static const char *const kinds[] = {[OX_META_CHECK] = "check", [OX_META_PUT] = "put", [OX_META_DELETE] = "delete"};
    OX_ASSERT(request->kind != OX_META_REQ_CLOSE);
    if (pg_call_is_recovery(request) && strcmp(request->path, PG_INSTALL) == 0) {
        OX_CLEANUP(ox_free_ptr)
        char *sql = ox_asprintf("%s%s", pg_rows_sql, pg_guards_sql);
        pg_batch_add(batch, (struct pg_step){.kind = PG_INSTALL, .value = ox_buf_static(sql, strlen(sql))});
        return;
    }
    if (request->kind != OX_META_REQ_WRITE) {
        const char *kind = request->kind == OX_META_REQ_GET ? "get" : "children";
        pg_batch_add(batch, (struct pg_step){.kind = pg_call_is_recovery(request) ? "recover" : kind, .path = request->path});
        return;
    }
    batch->writes++;
    pg_batch_add(batch, (struct pg_step){.kind = "write", .expected = (int64_t)request->edit_count});
    for (size_t i = 0; i < request->edit_count; i++) {
        const struct ox_meta_edit *edit = &request->edits[i];
        pg_batch_add(batch, (struct pg_step){.kind = kinds[edit->kind],
                                             .path = edit->path,
                                             .value = edit->value,
                                             .expected = edit->expected,
                                             .flags = edit->kind == OX_META_PUT ? edit->flags : 0,
                                             .stat = edit->imports ? edit->import : (struct ox_meta_stat){.version = -1}});
    }
}

bool pg_batch_is_full(const struct pg_batch *batch)
{
    return batch->steps >= BATCH_STEPS_MAX || batch->writes >= BATCH_WRITES_MAX || batch->bytes >= BATCH_BYTES_MAX;
}

static void reply_skip(struct ox_buf *reply, size_t len)
{
    OX_ASSERT(len <= reply->len);
    *reply = ox_buf_static(reply->data + len, reply->len - len);
}

bool pg_reply_take(struct ox_buf *reply, enum pg_tag tag, struct pg_item *ret)
{
    if (reply->len < ITEM_HEADER_BYTES || reply->data[0] != tag)
        return false;
    size_t len = ox_get_be32(reply->data + ITEM_HEADER_BYTES - sizeof(uint32_t));
    if (len > reply->len - ITEM_HEADER_BYTES)
        return false;
    for (size_t i = 0; i < OX_COUNT(ret->numbers); i++)
        ret->numbers[i] = (int64_t)ox_get_be64(reply->data + 1 + i * sizeof(int64_t));
    ret->payload = ox_buf_static(reply->data + ITEM_HEADER_BYTES, len);
    reply_skip(reply, ITEM_HEADER_BYTES + len);
    return true;
}

const char *pg_reply_take_string(struct ox_buf *payload)
{
    const char *text = (const char *)payload->data;
    if (payload->len == 0 || !memchr(text, '\0', payload->len))
        return NULL;
    reply_skip(payload, strlen(text) + 1);
    return text;
}

static struct ox_meta_stat reply_stat(const struct pg_item *node)
{
    const int64_t *numbers = node->numbers;
    return (struct ox_meta_stat){numbers[0], (uint64_t)numbers[1], (uint64_t)numbers[2], (uint64_t)numbers[3]};
}

static bool reply_take_value(struct ox_buf *reply, struct ox_meta_request *request)
{
    struct pg_item node;
    if (!pg_reply_take(reply, PG_NODE, &node))
        return false;
    request->stat = reply_stat(&node);
    request->value = ox_buf_copy(node.payload.data, node.payload.len);
    return true;
}

static bool reply_take_names(struct ox_buf *reply, struct ox_meta_request *request)
{
    struct pg_item names;
    if (!pg_reply_take(reply, PG_NAMES, &names))
        return false;
    for (const char *name; (name = pg_reply_take_string(&names.payload));)
        ox_meta_request_add_name(request, name, strlen(name));
    ox_strings_sort(request->names, request->name_count);
    return names.payload.len == 0;
}

static bool reply_take_puts(struct ox_buf *reply, struct ox_meta_request *request)
{
    for (size_t i = 0; i < request->edit_count; i++) {
        struct ox_meta_edit *edit = &request->edits[i];
        struct pg_item node;
        if (edit->kind != OX_META_PUT)
            continue;
        if (!pg_reply_take(reply, PG_NODE, &node))
            return false;
        edit->stat = reply_stat(&node);
        edit->real_path = node.payload.len > 0 ? ox_strndup((const char *)node.payload.data, node.payload.len)
                                               : ox_strdup(edit->path);
    }
    return true;
}

static bool reply_take_outcome(struct ox_buf *reply, struct ox_meta_request *request)
{
    static const enum ox_err outcomes[] = {OX_OK,        OX_E_NOT_FOUND, OX_E_BAD_VERSION, OX_E_NOT_EMPTY,
                                           OX_E_INVALID, OX_E_CONFLICT,  OX_E_ACCESS};
    struct pg_item done;
    if (!pg_reply_take(reply, PG_DONE, &done) || (size_t)done.numbers[0] >= OX_MAX(request->edit_count, 1))
        return false;
    request->failed = (size_t)done.numbers[0];
    for (size_t i = 0; i < OX_COUNT(outcomes); i++) {
        const char *name = ox_err_name(outcomes[i]);
        request->err = outcomes[i];
        if (ox_buf_equal(done.payload, ox_buf_static(name, strlen(name))))
            return true;
    }
    return false;
}

bool pg_reply_take_call(struct ox_buf *reply, struct ox_meta_request *request)
{
    struct ox_buf rest = *reply;
    bool has_results = request->kind == OX_META_REQ_GET        ? reply_take_value(&rest, request)
                       : request->kind == OX_META_REQ_CHILDREN ? reply_take_names(&rest, request)
                                                               : reply_take_puts(&rest, request);
    if (!reply_take_outcome(&rest, request) || (request->err == OX_OK && !has_results)) {
        ox_meta_request_reset(request);
        return false;
    }
    *reply = rest;
    return true;
}
