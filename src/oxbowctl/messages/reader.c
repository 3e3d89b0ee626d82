// reader.c - seeking in a partition, and decoding its pages.
#include "oxbowctl/messages/reader.h"

#include "base/encoding/base64.h"
#include "base/mem.h"
#include "base/text.h"
#include "wire/records/entry.h"

#define READER_WINDOW_GROWTH 4

static struct ox_pos reader_position(const json_t *object, const char *name)
{
    const json_t *value = json_object_get(object, name);
    if (json_is_integer(value))
        return (struct ox_pos){-1, json_integer_value(value)};
    return (struct ox_pos){json_integer_value(json_array_get(value, 0)), json_integer_value(json_array_get(value, 1))};
}

static bool reader_check_topic(struct ctl_reader *r, const char *id)
{
    if (id && !*r->topic_id)
        snprintf(r->topic_id, sizeof r->topic_id, "%s", id);
    if (!id || strcmp(id, r->topic_id) == 0)
        return true;
    ctl_fail("%s was deleted and created again; repeat the command to read the new topic", r->name);
    return false;
}

// A partition that has not been created yet reads as a log that starts and ends at entry 0:0.
static json_t *reader_get(struct ctl_reader *r, char *give_query)
{
    OX_CLEANUP(ox_free_ptr)
    char *path = ox_asprintf("%s/records%s", r->path, give_query);
    ox_free(give_query);
    OX_CLEANUP(ctl_answer_fini)
    struct ctl_answer answer;
    bool good = ctl_rest_retry(r->ctl, &(struct ctl_ask){.method = "GET", .path = path}, &answer);
    json_auto_t *page = ctl_answer_json(&answer);
    if (answer.status == 404 && r->may_be_missing && ox_starts_with(ox_json_text_or(page, "reason", ""), "Topic "))
        return json_object();
    r->may_be_missing = false;
    if (good && json_object_get(page, "next"))
        return reader_check_topic(r, ox_json_text(page, "topicId")) ? json_incref(page) : NULL;
    ctl_answer_failed(r->ctl, &answer, r->name);
    return NULL;
}

bool ctl_reader_at_end(const struct ctl_reader *r)
{
    return ox_pos_cmp(r->at.pos, r->end) >= 0;
}

// ---- reading

static void reader_move(struct ctl_reader *r, struct ox_pos to)
{
    r->at.pos = ox_pos_max(r->at.pos, to);
    if (to.ledger < 0)
        r->at.offset = r->at.pos.entry;
}

static void reader_skip_to(struct ctl_reader *r, int64_t offset)
{
    r->at.offset = offset;
    if (r->at.pos.ledger < 0)
        r->at.pos.entry = offset;
}

// Errors: CANCELED (a record was left unread), and those of decoding.
static enum ox_err reader_take_batch(struct ctl_reader *r, struct ox_buf bytes, ctl_record_fn take, void *ctx)
{
    OX_CLEANUP(ox_inflater_fini)
    struct ox_inflater inflater = {0};
    struct ox_kbatch batch;
    struct ox_span plain;
    enum ox_err err = ox_kbatch_parse(ox_span_of_buf(bytes), &batch);
    if (!err)
        err = ox_kbatch_inflate(&batch, &inflater, &plain);
    if (err)
        return err;
    for (struct ox_krecord record; ox_krecord_next(&batch, &plain, &record);) {
        int64_t offset = (r->at.pos.ledger < 0 ? batch.base_offset : r->at.counted) + record.offset_delta;
        if (offset < r->at.offset)
            continue;
        reader_skip_to(r, offset);
        if (ctl_reader_at_end(r) || !take(ctx, r, &record))
            return OX_E_CANCELED;
        reader_skip_to(r, offset + 1);
    }
    return plain.len ? OX_E_MALFORMED : OX_OK;
}

static enum ox_err reader_decode(struct ctl_reader *r, const char *base64, ctl_record_fn take, void *ctx)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str bytes = {0};
    if (!ox_base64_decode(&bytes, base64, strlen(base64)))
        return OX_E_MALFORMED;
    if (r->at.pos.ledger < 0)
        return reader_take_batch(r, ox_buf_static(bytes.data, bytes.len), take, ctx);
    struct ox_kentry entry;
    ox_kentry_parse(ox_buf_static(bytes.data, bytes.len), &entry);
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf batch = ox_kentry_to_kafka(&entry, 0);
    return reader_take_batch(r, batch, take, ctx);
}

// Without offsets, nothing tells whether a deleted ledger grew after it was last read.
static void reader_pass_deleted(struct ctl_reader *r, struct ox_pos start, bool was_missing)
{
    if (ox_pos_cmp(r->at.pos, start) >= 0)
        return;
    if (start.ledger < 0)
        ctl_warn("%s: offsets %lld to %lld have been deleted", r->name, (long long)r->at.offset, (long long)start.entry - 1);
    else if (!was_missing)
        ctl_warn("%s: the entries before " OX_POS_FMT " have been deleted, perhaps with unread messages", r->name,
                 OX_POS_ARG(start));
    reader_move(r, start);
}

bool ctl_reader_read(struct ctl_reader *r, ctl_record_fn take, void *ctx)
{
    bool was_missing = r->may_be_missing;
    json_auto_t *page = reader_get(r, r->at.pos.ledger < 0 ? ox_asprintf("?offset=%lld", (long long)r->at.offset)
                                                           : ox_asprintf("?ledger=%lld&entry=%lld", OX_POS_ARG(r->at.pos)));
    if (!page)
        return false;
    struct ox_pos end = reader_position(page, "end");
    if (end.ledger < 0 && end.entry < r->end.entry) {
        ctl_fail("%s was truncated or created again: it now ends at offset %lld", r->name, (long long)end.entry);
        return false;
    }
    reader_pass_deleted(r, reader_position(page, "start"), was_missing);
    if (r->follows || ox_pos_cmp(end, r->end) < 0)
        r->end = end;
    OX_JSON_EACH(json_object_get(page, "batches"), batch) {
        const char *base64 = ox_json_text(batch, "base64");
        if (r->at.pos.ledger >= 0)
            reader_move(r, reader_position(batch, "position"));
        if (ctl_reader_at_end(r))
            return true;
        enum ox_err err = base64 && take ? reader_decode(r, base64, take, ctx) : OX_OK;
        if (err && err != OX_E_CANCELED)
            ctl_fail("%s: the batch at offset %lld cannot be decoded: %s", r->name, (long long)r->at.offset,
                     ox_err_text(err));
        if (err)
            return err == OX_E_CANCELED;
        r->at.counted += ox_json_int(batch, "offsets");
    }
    reader_move(r, reader_position(page, "next"));
    return true;
}

static bool reader_read_all(struct ctl_reader *r, ctl_record_fn take, void *ctx)
{
    while (!ctl_reader_at_end(r))
        if (!ctl_reader_read(r, take, ctx))
            return false;
    return true;
}

// ---- seeking

static bool reader_seek(struct ctl_reader *r, char *give_query)
{
    json_auto_t *page = reader_get(r, give_query);
    r->start = reader_position(page, "start");
    r->end = reader_position(page, "end");
    r->log_end = ox_json_int_or(page, "logEndOffset", -1);
    r->at = (struct ctl_bookmark){.pos = r->start};
    reader_move(r, reader_position(page, "next"));
    return page != NULL;
}

bool ctl_reader_seek_start(struct ctl_reader *r)
{
    return reader_seek(r, ox_strdup(""));
}

bool ctl_reader_seek_offset(struct ctl_reader *r, int64_t offset)
{
    bool good = ctl_reader_seek_start(r);
    reader_skip_to(r, offset);
    return good;
}

bool ctl_reader_seek_time(struct ctl_reader *r, int64_t time_ms)
{
    return reader_seek(r, ox_asprintf("?time=%lld", (long long)OX_MAX(time_ms, 0)));
}

// The bookmarks of the last records that were seen.
struct ring {
    struct ctl_bookmark *items;
    size_t size, seen;
};

static bool ring_add(void *ctx, const struct ctl_reader *r, const struct ox_krecord *record)
{
    struct ring *ring = ctx;
    (void)record;
    ring->items[ring->seen++ % ring->size] = r->at;
    return true;
}

// Markers, aborted records and compaction leave offsets without a record, so the window grows until it holds enough.
bool ctl_reader_seek_last(struct ctl_reader *r, size_t count)
{
    if (count == 0)
        return reader_seek(r, ox_strdup("?back=0"));
    OX_CLEANUP(ox_free_ptr)
    struct ctl_bookmark *items = ox_calloc(count, sizeof *items);
    struct ring ring = {items, count, 0};
    bool whole = false;
    for (unsigned long long back = count; ring.seen < count && !whole; back *= READER_WINDOW_GROWTH) {
        if (!reader_seek(r, ox_asprintf("?back=%llu", back)))
            return false;
        whole = ox_pos_equal(r->at.pos, r->start);
        ring.seen = 0;
        if (!reader_read_all(r, ring_add, &ring))
            return false;
    }
    if (ring.seen > 0)
        r->at = items[ring.seen < count ? 0 : ring.seen % count];
    return true;
}

bool ctl_reader_count_offsets(struct ctl_reader *r)
{
    if (r->at.pos.ledger < 0)
        return true;
    struct ctl_reader before = {r->ctl, r->name, r->path, .at.pos = r->start, .end = r->at.pos};
    bool good = reader_read_all(&before, NULL, NULL);
    r->at.offset += before.at.counted - r->at.counted;
    r->at.counted = before.at.counted;
    return good;
}
