// listing.c - groups the keys by snapshot, and chooses those to delete.
#include "recovery/snapshots/listing.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text.h"

#define NAME_FORMAT "%010" PRIu64 "-%013" PRIu64 "-%016" PRIx64
#define NUMBER_MAX UINT64_C(9999999999)
#define TIME_MS_MAX UINT64_C(9999999999999)
#define HOUR_MS (UINT64_C(3600) * 1000)
#define KEPT_NEWEST 3u
#define KEPT_OF_EARLIER_PERIODS 2u

static struct snapshot_info snapshot_of(uint64_t number, uint64_t taken_ms, uint64_t random)
{
    struct snapshot_info s = {.number = OX_MIN(number, NUMBER_MAX), .taken_ms = OX_MIN(taken_ms, TIME_MS_MAX)};
    (void)snprintf(s.name, sizeof s.name, NAME_FORMAT, s.number, s.taken_ms, random);
    return s;
}

// Returns the rest of the key after the name and its slash, or NULL.
static const char *key_parse(const char *key, struct snapshot_info *ret)
{
    if (strcspn(key, "/") != SNAPSHOT_NAME_BYTES - 1 || !key[SNAPSHOT_NAME_BYTES - 1])
        return NULL;
    *ret = snapshot_of(strtoull(key, NULL, 10), strtoull(key + 11, NULL, 10), strtoull(key + 25, NULL, 16));
    const char *rest = key + SNAPSHOT_NAME_BYTES;
    bool is_known = strcmp(rest, "manifest") == 0 || ox_starts_with(rest, "part-");
    return is_known && ox_starts_with(key, ret->name) ? rest : NULL;
}

void snapshot_list_add(struct snapshot_list *list, const char *key, uint64_t bytes)
{
    struct snapshot_info named;
    const char *rest = key_parse(key, &named);
    if (!rest)
        return;
    size_t at = 0;
    while (at < list->count && strcmp(list->items[at].name, named.name) > 0)
        at++;
    if (at == list->count || strcmp(list->items[at].name, named.name) != 0) {
        *OX_APPEND(list->items, list->count, list->cap) = named;
        memmove(&list->items[at + 1], &list->items[at], (list->count - 1 - at) * sizeof named);
        list->items[at] = named;
    }
    list->items[at].bytes += bytes;
    list->items[at].parts += *rest == 'p';
    list->items[at].is_complete |= *rest == 'm';
}

void snapshot_list_fini(struct snapshot_list *list)
{
    ox_free(list->items);
    *list = (struct snapshot_list){0};
}

const struct snapshot_info *snapshot_list_find_complete(const struct snapshot_list *list, const struct snapshot_info *than)
{
    for (size_t i = than ? (size_t)(than - list->items) + 1 : 0; i < list->count; i++)
        if (list->items[i].is_complete)
            return &list->items[i];
    return NULL;
}

const struct snapshot_info *snapshot_list_find(const struct snapshot_list *list, const char *name)
{
    for (size_t i = 0; i < list->count; i++)
        if (strcmp(list->items[i].name, name) == 0)
            return &list->items[i];
    return NULL;
}

struct snapshot_info snapshot_list_next(const struct snapshot_list *list, uint64_t now_ms, uint64_t random)
{
    return snapshot_of(list->count > 0 ? list->items[0].number + 1 : 1, now_ms, random);
}

// ---- pruning

// True if `s` is the last of its period, and at most two such periods follow it.
static bool snapshot_ends_recent_period(const struct snapshot_list *list, const struct snapshot_info *own,
                                        const struct snapshot_info *s, uint64_t period_ms)
{
    unsigned periods = 0;
    for (const struct snapshot_info *later = own, *earlier; later != s; later = earlier) {
        earlier = snapshot_list_find_complete(list, later);
        bool ends_period = earlier->taken_ms / period_ms != later->taken_ms / period_ms;
        periods += ends_period;
        if (earlier == s)
            return ends_period && periods <= KEPT_OF_EARLIER_PERIODS;
    }
    return false;
}

static bool snapshot_is_kept(const struct snapshot_list *list, const struct snapshot_info *own, const struct snapshot_info *s)
{
    if (s <= own)
        return true;
    if (!s->is_complete) // twice the limit, because the writers' clocks differ
        return s->taken_ms + 2 * SNAPSHOT_TAKE_MS_MAX > own->taken_ms && s->taken_ms < own->taken_ms + 24 * HOUR_MS;
    unsigned newer = 0;
    for (const struct snapshot_info *other = own; other < s; other++)
        newer += other->is_complete;
    return newer < KEPT_NEWEST || snapshot_ends_recent_period(list, own, s, HOUR_MS) ||
           snapshot_ends_recent_period(list, own, s, 24 * HOUR_MS);
}

void snapshot_list_prune(const struct snapshot_list *list, const struct snapshot_info *own, const struct ox_kv *keys,
                         struct ox_kv *manifests, struct ox_kv *parts)
{
    OX_ASSERT(own >= list->items && own < list->items + list->count && own->is_complete);
    for (size_t i = 0; i < keys->count; i++) {
        struct snapshot_info named;
        const char *key = keys->pairs[i].key, *rest = key_parse(key, &named);
        if (rest && !snapshot_is_kept(list, own, snapshot_list_find(list, named.name)))
            ox_kv_add(*rest == 'm' ? manifests : parts, key, "");
    }
}
