// browse.c - a page of messages, newest first, read without a cursor.
#include <string.h>

#include "admin/console/handlers.h"
#include "admin/console/message.h"
#include "admin/console/target.h"
#include "broker/subscription/peek.h"
#include "kafka/log/partition.h"

#define BROWSE_LIMIT_DEFAULT 50
#define BROWSE_VALUE_BYTES_DEFAULT (16 << 10)
#define BROWSE_BYTES_MAX (16 << 20) // that one request decodes
#define BROWSE_ENTRIES_MAX 2000u    // likewise
#define BROWSE_BYTES_A_TURN (64u << 10)
#define BROWSE_ENTRIES_A_TURN 16u

struct message_id {
    struct ox_pos pos;
    int64_t index;
};

struct browse {
    struct admin_target target;
    struct ox_peek peek;
    struct admin_selection selection;
    struct message_id before, after; // `before` moves back with each entry
    struct ox_pos newest;            // the first entry read
    size_t limit, entries, bytes;
    struct ox_decoding decoding;
    size_t decoded; // bytes of the current entry
    json_t *messages;
};

static ox_step browse_read(struct ox_seq *s);

static struct browse *browse_of(struct ox_seq *s)
{
    return CONTAINER_OF(s, struct browse, target.seq);
}

static json_t *id_json(struct ox_pos pos)
{
    return pos.entry < 0 ? json_null() : json_sprintf("%lld:%lld:0", OX_POS_ARG(pos));
}

// Leaves *id alone if the parameter is absent. False: it is invalid, and the request has been answered.
static bool id_parse(struct admin_request *r, const char *name, struct message_id *id)
{
    const char *text = admin_query(r, name);
    if (!text)
        return true;
    int64_t *parts[] = {&id->pos.ledger, &id->pos.entry, &id->index};
    char *copy = ox_strdup(text), *rest = copy;
    size_t count = 0;
    while (rest && count < OX_COUNT(parts) && ox_parse_i64(strsep(&rest, ":"), 0, INT64_MAX - 1, parts[count]) == OX_OK)
        count++;
    if (rest || count < OX_COUNT(parts))
        admin_fail(r, HTTP_BAD_REQUEST, "%s must be a message id, LEDGER:ENTRY:INDEX", name);
    ox_free(copy);
    return !r->answered;
}

static ox_step browse_answer(struct browse *b, json_t *give_next)
{
    admin_json(b->target.request, HTTP_OK,
               json_pack("{s:O, s:o, s:o, s:I}", "messages", b->messages, "next", give_next, "newest",
                         id_json(b->newest), "entriesRead", (json_int_t)b->entries));
    return OX_FINISH(&b->target.seq, OX_OK);
}

static void browse_select(struct browse *b, const struct ox_entry *entry)
{
    const struct ox_partition *partition = ox_partition_find(b->target.topic);
    b->selection.start_offset = partition ? partition->start : 0;
    b->selection.below = ox_pos_equal(entry->pos, b->before.pos) ? b->before.index : INT64_MAX;
    b->selection.limit = b->limit - json_array_size(b->messages);
    b->before = (struct message_id){.pos = entry->pos};
    b->newest = ox_pos_max(b->newest, entry->pos);
    b->entries++;
}

static bool browse_collect(struct ox_decoding *d, size_t *budget)
{
    struct browse *b = CONTAINER_OF(d, struct browse, decoding);
    struct ox_entry entry = {b->peek.entry.pos, ox_buf_borrow(b->peek.entry.data)};
    size_t before = *budget;
    bool done = admin_messages_add(b->messages, &entry, &b->selection, budget);
    b->decoded = OX_MAX(before - *budget, entry.data.len);
    return done;
}

static ox_step browse_collected(struct ox_seq *s)
{
    struct browse *b = browse_of(s);
    ox_buf_unref(&b->peek.entry.data);
    b->bytes += b->decoded;
    if (s->err)
        return OX_FINISH(s, s->err);
    if (json_array_size(b->messages) == b->limit)
        return browse_answer(b, json_incref(json_object_get(json_array_get(b->messages, b->limit - 1), "id")));
    if (b->entries == BROWSE_ENTRIES_MAX || b->bytes >= BROWSE_BYTES_MAX)
        return browse_answer(b, id_json(b->before.pos));
    if (b->entries % BROWSE_ENTRIES_A_TURN == 0 || b->decoded >= BROWSE_BYTES_A_TURN)
        return OX_SLEEP(s, ADMIN_PAUSE_NS, browse_read);
    return OX_GOTO(s, browse_read);
}

static ox_step browse_decode(struct ox_seq *s)
{
    struct browse *b = browse_of(s);
    if (s->err)
        return s->err == OX_E_NO_ENTRY ? browse_answer(b, json_null()) : OX_FINISH(s, s->err);
    if (ox_pos_cmp(b->peek.entry.pos, b->after.pos) <= 0) {
        ox_buf_unref(&b->peek.entry.data);
        return browse_answer(b, json_null());
    }
    browse_select(b, &b->peek.entry);
    b->decoding.run = browse_collect;
    ox_seq_bind(s, &b->decoding.op, "admin.browse.decode");
    return ox_decode(b->target.topic->shard, &b->decoding) ? OX_GOTO(s, browse_collected) : OX_WAIT(s, browse_collected);
}

static ox_step browse_read(struct ox_seq *s)
{
    struct browse *b = browse_of(s);
    b->peek = (struct ox_peek){.pos = b->before.pos};
    b->peek.pos.entry += b->before.index > 0; // the page starts within a batch
    ox_seq_bind(s, &b->peek.op, "admin.browse");
    ox_topic_peek_before(b->target.topic, &b->peek);
    return OX_WAIT(s, browse_decode);
}

static void browse_done(struct ox_seq *s, enum ox_err err)
{
    struct browse *b = browse_of(s);
    admin_target_finish(&b->target, err);
    json_decref(b->messages);
    ox_free(b);
}

void admin_browse(struct admin_request *r)
{
    struct message_id before = {.pos = OX_POS_LATEST}, after = {.pos = OX_POS_EARLIEST};
    int64_t limit = BROWSE_LIMIT_DEFAULT, value_bytes = BROWSE_VALUE_BYTES_DEFAULT;
    if (!id_parse(r, "before", &before) || !id_parse(r, "after", &after) ||
        !admin_query_number(r, "limit", 1, ADMIN_MESSAGES_MAX, &limit) ||
        !admin_query_number(r, "valueBytes", 0, BROWSE_BYTES_MAX, &value_bytes))
        return;
    struct browse *b = ox_malloc(sizeof *b);
    *b = (struct browse){.selection = {.filter = admin_query(r, "filter"), .value_bytes = (size_t)value_bytes},
                         .before = before,
                         .after = after,
                         .newest = after.pos,
                         .limit = (size_t)limit,
                         .messages = json_array()};
    admin_target_start(&b->target, r, browse_read, browse_done);
}
