// alias.c - translates producer ids in both directions, without any state.
#include "kafka/mirror/copy/alias.h"

#define KAFKA_ID_BITS 36 // Kafka counts its ids from 0
#define MASKS ((INT64_C(1) << 25) - 1)

int64_t alias_mask(const struct planned_topic *t)
{
    return t->history.aliased ? (int64_t)((uint64_t)t->run % MASKS + 1) << KAFKA_ID_BITS : 0;
}

// The source's coordinator knows a transactional producer by its id.
static bool producer_has_alias(const struct ox_kbatch *b, int64_t id)
{
    return id >= 0 && !(b->attributes & (OX_KBATCH_TRANSACTIONAL | OX_KBATCH_CONTROL)) &&
           (id >= OUR_PRODUCER_IDS || id >> KAFKA_ID_BITS == 0);
}

int64_t alias_at_source(int64_t mask, const struct ox_kbatch *b)
{
    return producer_has_alias(b, b->producer_id) ? b->producer_id ^ mask : b->producer_id;
}

// A direct producer keeps an id that Kafka gave it. One from Oxbow looks like an alias, and so gets another id here.
int64_t alias_resolve(int64_t mask, const struct ox_kbatch *b)
{
    return producer_has_alias(b, b->producer_id ^ mask) ? b->producer_id ^ mask : b->producer_id;
}

struct ox_buf alias_apply(struct ox_buf bytes, const struct ox_kbatch *b, int64_t producer_id)
{
    struct ox_kbatch changed;
    if (producer_id == b->producer_id || ox_kbatch_check_frame(ox_span_of_buf(bytes), SIZE_MAX, &changed).code)
        return ox_buf_ref(bytes);
    changed.producer_id = producer_id;
    return ox_kbatch_seal(&changed);
}
