// saved.c - encodes a cursor's acknowledgements, and applies them again.
#include "broker/subscription/saved.h"

#include <string.h>

#include "base/encoding/json.h"
#include "base/mem.h"
#include "base/text.h"
#include "mledger/cursor_ranges.h"
#include "mledger/replaced.h"

// Together they keep a part below 512 KiB.
#define RANGES_MAX 4000U
#define BATCH_NUMBERS_MAX 4000U
#define PROPERTY_BYTES_MAX (256U << 10)
#define PROPERTY_FRAME_BYTES 6U // the quotes, the colon and the comma

static json_t *pos_encode(struct ox_pos pos)
{
    return json_pack("[I, I]", (json_int_t)pos.ledger, (json_int_t)pos.entry);
}

static int64_t number_at(const json_t *array, size_t index)
{
    return json_integer_value(json_array_get(array, index));
}

static struct ox_pos pos_decode(const json_t *array, struct ox_pos fallback)
{
    return json_array_size(array) < 2 ? fallback : (struct ox_pos){number_at(array, 0), number_at(array, 1)};
}

static char *text_dup_encoded(const char *text)
{
    struct ox_str encoded = {0};
    ox_percent_encode(&encoded, text);
    return ox_str_take(&encoded);
}

static char *text_dup_decoded(const char *encoded)
{
    OX_CLEANUP(ox_str_fini)
    struct ox_str text = {0};
    return encoded && ox_percent_decode(&text, encoded, strlen(encoded)) == OX_OK ? ox_str_take(&text) : NULL;
}

static json_t *ranges_encode(const struct ox_cursor *c)
{
    json_t *ranges = json_array();
    for (size_t i = 0; i < c->hole_count; i++) {
        const struct ox_ranges *acked = &c->holes[i].acked;
        for (size_t k = 0; k < acked->count && json_array_size(ranges) < RANGES_MAX; k++)
            json_array_append_new(ranges, json_pack("[I, I, I]", (json_int_t)c->holes[i].ledger,
                                                    (json_int_t)acked->items[k].first, (json_int_t)acked->items[k].last));
    }
    return ranges;
}

static json_t *batches_encode(const struct ox_cursor *c)
{
    json_t *batches = json_array();
    size_t count = 0, numbers = 0;
    const struct ox_batch_ack **sorted = ox_batch_acks_sorted(&c->batches, BATCH_NUMBERS_MAX, &count);
    for (size_t i = 0; i < count; i++) {
        numbers += 2 + sorted[i]->words;
        if (numbers > BATCH_NUMBERS_MAX)
            break;
        json_t *batch = pos_encode(sorted[i]->pos);
        for (size_t w = 0; w < sorted[i]->words; w++)
            json_array_append_new(batch, json_integer((json_int_t)sorted[i]->bits[w]));
        json_array_append_new(batches, batch);
    }
    ox_free((void *)sorted);
    return batches;
}

static json_t *properties_encode(const struct ox_kv *properties)
{
    json_auto_t *object = json_object();
    size_t bytes = 0;
    for (size_t i = 0; i < properties->count; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *key = text_dup_encoded(properties->pairs[i].key);
        OX_CLEANUP(ox_free_ptr)
        char *value = text_dup_encoded(properties->pairs[i].value);
        bytes += strlen(key) + strlen(value) + PROPERTY_FRAME_BYTES;
        json_object_set_new(object, key, json_string(value));
    }
    return bytes <= PROPERTY_BYTES_MAX ? json_incref(object) : json_null();
}

bool saved_is_full(const json_t *saved)
{
    return json_array_size(json_object_get(saved, "ranges")) == RANGES_MAX;
}

json_t *saved_encode(const struct ox_subscription *s, struct ox_pos after)
{
    const struct ox_cursor *c = s->cursor;
    OX_CLEANUP(ox_free_ptr)
    char *name = text_dup_encoded(s->name);
    json_t *saved = json_pack("{s:s, s:o, s:o, s:o}", "name", name, "mark", pos_encode(c->mark_delete), "ranges",
                              ranges_encode(c), "batches", batches_encode(c));
    if (saved_is_full(saved) || json_array_size(json_object_get(saved, "batches")) < ox_batch_acks_count(&c->batches))
        ox_log_limit(s->topic->shard->log, "undoAckedRanges", RANGES_MAX, "topic=%s", s->topic->name.full);
    if (!ox_pos_equal(after, OX_POS_LATEST)) {
        json_object_set_new(saved, "after", pos_encode(after));
        return saved;
    }
    json_object_set_new(saved, "replicated", json_boolean(ox_subscription_is_replicated(s)));
    json_object_set_new(saved, "properties", properties_encode(&c->properties));
    return saved;
}

char *saved_dup_name(const json_t *saved)
{
    return text_dup_decoded(ox_json_text(saved, "name"));
}

bool saved_is_deletion(const json_t *saved)
{
    return !json_object_get(saved, "after");
}

struct ox_pos saved_mark(const json_t *saved)
{
    return pos_decode(json_object_get(saved, "mark"), OX_POS_EARLIEST);
}

bool saved_add_properties(const json_t *saved, struct ox_kv *properties)
{
    json_t *object = json_object_get(saved, "properties");
    OX_JSON_MEMBERS(object, encoded, member) {
        OX_CLEANUP(ox_free_ptr)
        char *key = text_dup_decoded(encoded);
        OX_CLEANUP(ox_free_ptr)
        char *value = text_dup_decoded(json_string_value(member));
        if (key && value)
            ox_kv_set(properties, key, value);
    }
    return !json_is_null(object);
}

struct ox_pos saved_valid_upto(const json_t *saved, const struct ox_cursor *c)
{
    if (ox_pos_equal(ox_ml_next_for_client(c->ml, c->mark_delete), ox_ml_next_for_client(c->ml, saved_mark(saved))))
        return OX_POS_LATEST;
    struct ox_pos after = pos_decode(json_object_get(saved, "after"), OX_POS_LATEST);
    return ox_pos_cmp(c->mark_delete, after) >= 0 ? OX_POS_LATEST : c->mark_delete;
}

static void batch_acknowledge(const json_t *batch, struct ox_cursor *c, struct ox_pos upto)
{
    struct ox_pos pos = pos_decode(batch, OX_POS_LATEST);
    uint64_t bits[OX_BATCH_WORDS_MAX];
    size_t words = json_array_size(batch) - OX_MIN(json_array_size(batch), 2U);
    if (words == 0 || words > OX_BATCH_WORDS_MAX || ox_pos_cmp(pos, upto) > 0)
        return;
    for (size_t w = 0; w < words; w++)
        bits[w] = (uint64_t)number_at(batch, 2 + w);
    ox_cursor_set_part(c, pos, bits, words);
}

void saved_acknowledge(const json_t *saved, struct ox_cursor *c, struct ox_pos upto)
{
    OX_JSON_EACH(json_object_get(saved, "ranges"), range) {
        int64_t ledger = number_at(range, 0), last = number_at(range, 2);
        if (json_array_size(range) == 3 && ledger <= upto.ledger)
            ox_cursor_delete_range(
                c, ledger, (struct ox_range){number_at(range, 1), ledger < upto.ledger ? last : OX_MIN(last, upto.entry)});
    }
    OX_JSON_EACH(json_object_get(saved, "batches"), batch)
        batch_acknowledge(batch, c, upto);
}
