// index.c - sorted arrays of spans and of leader epochs.
#include "kafka/log/state/index.h"

#include <string.h>

#include "base/sets/search.h"

static void span_absorb(struct span *s, const struct span *next)
{
    int64_t lag_ms = OX_MAX(OX_MAX(s->max_timestamp, 0) - next->order.lowest, next->order.lag_ms);
    s->order.is_known &= next->order.is_known;
    s->order.lowest = OX_MIN(s->order.lowest, next->order.lowest);
    s->order.lag_ms = OX_MAX(s->order.lag_ms, lag_ms);
    s->max_timestamp = OX_MAX(s->max_timestamp, next->max_timestamp);
    s->written_ms = OX_MAX(s->written_ms, next->written_ms);
    s->bytes += next->bytes;
    s->counted |= next->counted;
}

// Roughly halves the index and evens out the sizes.
static void spans_merge(struct spans *all)
{
    int64_t total = 0;
    for (size_t i = 0; i < all->count; i++)
        total += all->items[i].bytes;
    int64_t bytes_max = 3 * (total / (int64_t)all->count);
    size_t kept = 0;
    for (size_t i = 0; i < all->count; i++) {
        struct span s = all->items[i], *last = kept ? &all->items[kept - 1] : NULL;
        if (last && !s.apart && last->bytes + s.bytes <= bytes_max)
            span_absorb(last, &s);
        else
            all->items[kept++] = s;
    }
    all->count = kept;
}

void spans_add(struct spans *all, const struct span *entry)
{
    if (all->count && !entry->apart && all->items[all->count - 1].bytes < SPAN_BYTES) {
        span_absorb(&all->items[all->count - 1], entry);
        return;
    }
    if (all->count && all->count % SPANS_MAX == 0)
        spans_merge(all);
    *ARRAY_PUSH(all) = *entry;
}

void spans_split(struct spans *all, size_t i, struct ox_pos pos, int64_t offset)
{
    (void)ARRAY_PUSH(all);
    struct span *s = &all->items[i];
    s->bytes = (s->bytes + 1) / 2; // an estimate
    memmove(s + 1, s, (all->count - 1 - i) * sizeof *s);
    s[1].pos = pos;
    s[1].offset = offset;
    s[1].reach = 0;
}

static size_t spans_upto(const struct spans *all, int64_t offset, struct ox_pos pos)
{
    return OX_LOWER_BOUND(i, all->count, all->items[i].offset <= offset && ox_pos_cmp(all->items[i].pos, pos) <= 0);
}

size_t spans_upto_offset(const struct spans *all, int64_t offset)
{
    return spans_upto(all, offset, OX_POS_LATEST);
}

size_t spans_upto_pos(const struct spans *all, struct ox_pos pos)
{
    return spans_upto(all, INT64_MAX, pos);
}

int64_t spans_offset_at(const struct spans *all, struct ox_pos pos)
{
    size_t count = spans_upto_pos(all, pos);
    return count > 0 && ox_pos_equal(all->items[count - 1].pos, pos) ? all->items[count - 1].offset : -1;
}

void spans_replace_front(struct spans *all, size_t n, const struct spans *with)
{
    struct spans joined = {0};
    for (size_t i = 0; with && i < with->count; i++)
        *ARRAY_PUSH(&joined) = with->items[i];
    for (size_t i = n; i < all->count; i++)
        *ARRAY_PUSH(&joined) = all->items[i];
    ox_free(all->items);
    *all = joined;
}

void epochs_add(struct epochs *all, int32_t epoch, int64_t offset)
{
    if (epoch > (all->count ? all->items[all->count - 1].epoch : -1))
        *ARRAY_PUSH(all) = (struct epoch_start){epoch, offset};
}

void epochs_prune(struct epochs *all, int64_t start)
{
    size_t n = 0;
    while (n + 1 < all->count && all->items[n + 1].offset <= start)
        n++;
    all->count -= n;
    if (n)
        memmove(all->items, all->items + n, all->count * sizeof *all->items);
}
