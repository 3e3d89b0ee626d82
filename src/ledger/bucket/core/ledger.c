// ledger.c - the life of a handle.
#include "ledger/bucket/core/ledger.h"

#include <string.h>

#include "base/sets/search.h"
#include "ledger/bucket/format/key.h"

struct bp_ledger *bp_ledger_new(struct bp_place *p, size_t size, struct bp_ref ref)
{
    OX_ASSERT(size >= sizeof(struct bp_ledger));
    struct bp_ledger *l = ox_malloc(size);
    *l = (struct bp_ledger){.place = p, .ref = ref, .refs = 1, .next_read = -1};
    return l;
}

struct bp_ledger *bp_ledger_ref(struct bp_ledger *l)
{
    l->refs++;
    return l;
}

void bp_ledger_unref(struct bp_ledger *l)
{
    OX_ASSERT(l->refs > 0);
    if (--l->refs > 0)
        return;
    bp_ledger_drop_kept(l, INT64_MAX);
    bp_index_unref(&l->index);
    bp_node_fini(&l->node);
    ox_free(l);
}

// The stored node has no tail until it is closed, so the handle keeps the one that it has.
void bp_ledger_take_node(struct bp_ledger *l, struct bp_node *give_node)
{
    if (give_node->state != BP_CLOSED && give_node->tail.count == 0) {
        give_node->tail = l->node.tail;
        l->node.tail = (struct bp_extents){0};
    }
    bp_node_fini(&l->node);
    l->node = *give_node;
    *give_node = (struct bp_node){0};
}

const struct bp_extents *bp_ledger_tail(const struct bp_ledger *l)
{
    const struct bp_trail *trail = l->index ? bp_index_find(l->index, l->ref.nonce) : NULL;
    return trail ? &trail->extents : &l->node.tail;
}

static size_t ledger_seek_kept(const struct bp_ledger *l, int64_t entry)
{
    return OX_LOWER_BOUND(i, l->kept_count, bp_extent_end(&l->kept[i].extent) <= entry);
}

void bp_ledger_keep(struct bp_ledger *l, struct bp_extent extent, struct ox_buf records)
{
    OX_ASSERT(extent.object == 0 && ledger_seek_kept(l, extent.first) == l->kept_count);
    *OX_APPEND(l->kept, l->kept_count, l->kept_cap) = (struct bp_kept){extent, ox_buf_ref(records)};
}

const struct bp_kept *bp_ledger_find_kept(const struct bp_ledger *l, int64_t entry)
{
    size_t at = ledger_seek_kept(l, entry);
    return at < l->kept_count && l->kept[at].extent.first <= entry ? &l->kept[at] : NULL;
}

void bp_ledger_drop_kept(struct bp_ledger *l, int64_t end)
{
    size_t count = ledger_seek_kept(l, end);
    for (size_t i = 0; i < count; i++)
        ox_buf_unref(&l->kept[i].records);
    l->kept_count -= count;
    if (l->kept_count > 0) {
        memmove(l->kept, l->kept + count, l->kept_count * sizeof *l->kept);
    } else {
        ox_free_ptr(&l->kept);
        l->kept_cap = 0;
    }
}

void bp_info_fill(struct ox_ledger_info *info, int64_t id, const struct bp_node *node)
{
    info->id = id;
    ox_kv_copy(&info->custom, &node->custom);
    ox_kv_remove(&info->custom, BP_AMENDMENT_KEY);
    if (node->state == BP_CLOSED) {
        info->state = OX_LEDGER_CLOSED;
        info->last_entry = node->last_entry;
        info->length = node->length;
        return;
    }
    info->state = node->state == BP_OPEN ? OX_LEDGER_OPEN : OX_LEDGER_IN_RECOVERY;
    info->last_entry = bp_node_end(node) - 1;
    info->length = bp_node_length(node);
}
