// rescued.c - the progress of `mirrors rescue`, and its stored form.
#include "kafka/mirror/state/rescued.h"

#include <stdio.h>

#include "base/mem.h"

static size_t rescued_index(const struct rescued_list *list, int32_t partition)
{
    size_t i = 0;
    while (i < list->count && list->items[i].partition != partition)
        i++;
    return i;
}

struct rescued rescued_get(const struct rescued_list *list, int32_t partition)
{
    size_t i = rescued_index(list, partition);
    return i < list->count ? list->items[i] : (struct rescued){.partition = partition};
}

void rescued_set(struct rescued_list *list, const struct rescued *r)
{
    size_t i = rescued_index(list, r->partition);
    if (i == list->count)
        list->items = ox_realloc(list->items, ++list->count, sizeof *list->items);
    list->items[i] = *r;
}

static bool batch_decode(struct rescued_batch *b, json_t *in)
{
    const char *topic, *id;
    json_int_t producer_id, next, offset;
    if (json_unpack(in, "{s:I, s:I, s:s, s:s, s:i, s:i, s:I}", "producerId", &producer_id, "next", &next, "topic", &topic,
                    "topicId", &id, "partition", &b->partition, "leaderEpoch", &b->leader_epoch, "offset", &offset))
        return false;
    b->producer_id = producer_id;
    b->next = next;
    b->offset = offset;
    return (size_t)snprintf(b->topic, sizeof b->topic, "%s", topic) < sizeof b->topic &&
           ox_kafka_uuid_parse(id, &b->topic_id) && producer_id > 0 && next >= 0 && b->partition >= 0;
}

bool rescued_decode(struct rescued_list *list, const json_t *in)
{
    if (!json_is_array(in))
        return !in;
    list->items = ox_calloc(json_array_size(in), sizeof *list->items);
    OX_JSON_EACH(in, item) {
        struct rescued *r = &list->items[list->count++];
        json_t *pending = NULL;
        json_int_t next;
        if (json_unpack((json_t *)item, "{s:i, s:I, s?o}", "partition", &r->partition, "next", &next, "pending", &pending) ||
            next < 0 || (pending && !batch_decode(&r->pending, pending)))
            return false;
        r->next = next;
    }
    return true;
}

static json_t *batch_encode(const struct rescued_batch *b)
{
    return json_pack("{s:I, s:I, s:s, s:s, s:i, s:i, s:I}", "producerId", (json_int_t)b->producer_id, "next",
                     (json_int_t)b->next, "topic", b->topic, "topicId", ox_kafka_uuid_format(b->topic_id).text,
                     "partition", b->partition, "leaderEpoch", b->leader_epoch, "offset", (json_int_t)b->offset);
}

json_t *rescued_encode(const struct rescued_list *list)
{
    json_t *out = json_array();
    for (size_t i = 0; i < list->count; i++) {
        const struct rescued *r = &list->items[i];
        json_array_append_new(out, json_pack("{s:i, s:I, s:o*}", "partition", r->partition, "next", (json_int_t)r->next,
                                             "pending", r->pending.producer_id ? batch_encode(&r->pending) : NULL));
    }
    return out;
}
