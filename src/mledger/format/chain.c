// chain.c - writes and parses the keys of a ledger's link.
#include "mledger/format/chain.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/str.h"

#define CHAIN_AFTER "oxbow/after"
#define CHAIN_AFTER_GAP "oxbow/after-gap"
#define CHAIN_START "oxbow/start"
#define CHAIN_START_OFFSET "oxbow/start-offset"
#define CHAIN_COMPACTED "oxbow/compacted"
#define CHAIN_TRUNCATED "oxbow/truncated"
#define CHAIN_AMENDED "oxbow/amended"
#define CHAIN_LOADED "oxbow/loaded"
#define CHAIN_LOAD_ID "oxbow/load"
#define CHAIN_INDEX "oxbow/index"
#define CHAIN_TRANSACTIONS "oxbow/transactions"
#define CHAIN_LOST_UNTIL "oxbow/lost-until"
#define CHAIN_PARTITIONS "oxbow/partitions"
#define CHAIN_TEXT_BYTES 48

static void chain_set(struct ox_kv *custom, const char *key, int64_t value)
{
    char text[CHAIN_TEXT_BYTES];
    snprintf(text, sizeof text, "%" PRId64, value);
    if (value != OX_CHAIN_UNKNOWN)
        ox_kv_set(custom, key, text);
}

void ox_chain_encode(const struct ox_chain_link *link, struct ox_kv *custom)
{
    chain_set(custom, CHAIN_AFTER, link->after.id);
    if (link->after.id >= 0 && link->after.entries >= 0) {
        char text[CHAIN_TEXT_BYTES];
        snprintf(text, sizeof text, "%" PRId64 ":%" PRId64, link->after.id, link->after.entries);
        ox_kv_set(custom, OX_FOLLOWS, text);
        chain_set(custom, OX_FOLLOWS_BYTES, link->after.bytes);
    }
    chain_set(custom, CHAIN_START, link->start);
    chain_set(custom, CHAIN_START_OFFSET, link->start_offset);
    chain_set(custom, CHAIN_COMPACTED, link->compacted);
    chain_set(custom, CHAIN_TRUNCATED, link->truncated);
    chain_set(custom, CHAIN_INDEX, link->index);
    if (link->amended)
        chain_set(custom, CHAIN_AMENDED, 1);
    if (link->after_gap)
        chain_set(custom, CHAIN_AFTER_GAP, 1);
    if (link->loaded)
        chain_set(custom, CHAIN_LOADED, 1);
    if (link->load_id != 0)
        chain_set(custom, CHAIN_LOAD_ID, link->load_id);
    if (link->transactions != 0)
        chain_set(custom, CHAIN_TRANSACTIONS, link->transactions);
    if (link->lost_until_ms != 0)
        chain_set(custom, CHAIN_LOST_UNTIL, link->lost_until_ms);
    if (link->partitions != 0)
        chain_set(custom, CHAIN_PARTITIONS, link->partitions);
    if (link->incarnation != 0)
        chain_set(custom, OX_INCARNATION_KEY, link->incarnation);
}

static int64_t chain_parse(const char *text, int64_t max)
{
    int64_t value = 0;
    return text && ox_parse_i64(text, OX_CHAIN_NONE, max, &value) == OX_OK ? value : OX_CHAIN_UNKNOWN;
}

static int64_t chain_parse_id(const char *text, int64_t own_id)
{
    int64_t id = chain_parse(text, own_id);
    return id == OX_CHAIN_NONE ? own_id : id;
}

bool ox_chain_parse_pair(const char *text, int64_t *ret_first, int64_t *ret_second)
{
    const char *colon = text ? strchr(text, ':') : NULL;
    OX_CLEANUP(ox_free_ptr)
    char *head = colon ? ox_strndup(text, (size_t)(colon - text)) : NULL;
    int64_t first = chain_parse(head, INT64_MAX), second = chain_parse(colon ? colon + 1 : NULL, INT64_MAX / 2);
    if (first == OX_CHAIN_UNKNOWN || second == OX_CHAIN_UNKNOWN)
        return false;
    *ret_first = first;
    *ret_second = second;
    return true;
}

// An update of the link cannot remove keys, so oxbow/follows counts only if oxbow/after does not name another ledger.
static struct ox_chain_end chain_parse_after(const struct ox_kv *custom, int64_t own_id)
{
    int64_t id = chain_parse(ox_kv_find(custom, CHAIN_AFTER), own_id - 1);
    struct ox_chain_end end = {.bytes = chain_parse(ox_kv_find(custom, OX_FOLLOWS_BYTES), INT64_MAX)};
    if (end.bytes >= 0 && ox_chain_parse_pair(ox_kv_find(custom, OX_FOLLOWS), &end.id, &end.entries) && end.id >= 0 &&
        end.id < own_id && (id == OX_CHAIN_UNKNOWN || id == end.id))
        return end;
    return (struct ox_chain_end){id, OX_CHAIN_UNKNOWN, 0};
}

struct ox_chain_link ox_chain_decode(const struct ox_kv *custom, int64_t id)
{
    int64_t incarnation = chain_parse_id(ox_kv_find(custom, OX_INCARNATION_KEY), id);
    int64_t load_id = chain_parse(ox_kv_find(custom, CHAIN_LOAD_ID), INT64_MAX);
    int64_t transactions = chain_parse(ox_kv_find(custom, CHAIN_TRANSACTIONS), OX_MAX(id, 1));
    int64_t lost_until_ms = chain_parse(ox_kv_find(custom, CHAIN_LOST_UNTIL), INT64_MAX);
    int64_t partitions = chain_parse(ox_kv_find(custom, CHAIN_PARTITIONS), INT32_MAX);
    return (struct ox_chain_link){.after = chain_parse_after(custom, id),
                                  .start = chain_parse_id(ox_kv_find(custom, CHAIN_START), id),
                                  .start_offset = chain_parse(ox_kv_find(custom, CHAIN_START_OFFSET), INT64_MAX / 2),
                                  .compacted = chain_parse(ox_kv_find(custom, CHAIN_COMPACTED), INT64_MAX),
                                  .truncated = chain_parse(ox_kv_find(custom, CHAIN_TRUNCATED), id),
                                  .amended = ox_kv_find(custom, CHAIN_AMENDED) != NULL,
                                  .after_gap = ox_kv_find(custom, CHAIN_AFTER_GAP) != NULL,
                                  .loaded = ox_kv_find(custom, CHAIN_LOADED) != NULL,
                                  .index = chain_parse(ox_kv_find(custom, CHAIN_INDEX), INT64_MAX / 2),
                                  .load_id = OX_MAX(load_id, 0),
                                  .transactions = OX_MAX(transactions, 0),
                                  .lost_until_ms = OX_MAX(lost_until_ms, 0),
                                  .partitions = OX_MAX(partitions, 0),
                                  .incarnation = incarnation > 0 ? incarnation : 0};
}

bool ox_record_is_new(const struct ox_record *r)
{
    return ox_record_count(r) == 0 && r->info->n_properties == 0;
}

int64_t ox_record_incarnation(const struct ox_record *r)
{
    int64_t incarnation = ox_record_get_number(r, OX_PROPERTY_INCARNATION);
    return incarnation > 0 ? incarnation : 0;
}

int64_t ox_record_get_number(const struct ox_record *r, const char *key)
{
    return chain_parse(ox_record_find_property(r, key), INT64_MAX);
}

void ox_record_set_number(struct ox_record *r, const char *key, int64_t value)
{
    char text[CHAIN_TEXT_BYTES];
    snprintf(text, sizeof text, "%" PRId64, value);
    ox_record_set_property(r, key, text);
}
