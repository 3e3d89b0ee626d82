// row.c - chooses the entries of the next row. A row continues each of its ledgers at the first unanswered append.
#include <stdlib.h>
#include <string.h>

#include "ledger/bucket/write/journal_int.h"
#include "metastore/rows.h"

#define SECTION_BYTES \
    64u // at least the size of a footer's section, or of the rest of a footer, without custom metadata

struct candidate {
    struct bp_writer *writer;
    uint32_t object; // that has, or will have, its first unanswered append
};

struct candidates {
    struct candidate *items;
    size_t count, cap;
};

static const struct ox_append *appends_first(struct ox_list *appends)
{
    return CONTAINER_OR_NULL(ox_list_first(appends), struct ox_append, op.link);
}

// At least the bytes that an append adds to a row.
static uint64_t append_cost(const struct bp_writer *w, const struct ox_append *append)
{
    const struct ox_kv *custom = &w->ledger.node.custom;
    uint64_t bytes = bp_append_record_bytes(append) + SECTION_BYTES;
    for (size_t i = 0; append->entry == 0 && i < custom->count; i++)
        bytes += strlen(custom->pairs[i].key) + strlen(custom->pairs[i].value) + SECTION_BYTES;
    return bytes;
}

// Offset commits and synchronous sends thus go ahead of bulk traffic.
static int candidate_compare(const void *left, const void *right)
{
    const struct bp_writer *a = ((const struct candidate *)left)->writer, *b = ((const struct candidate *)right)->writer;
    if (a->unanswered_bytes != b->unanswered_bytes)
        return a->unanswered_bytes < b->unanswered_bytes ? -1 : 1;
    return bp_ref_compare(a->ledger.ref, b->ledger.ref);
}

static void candidates_collect(struct candidates *list, struct bp_journal *j)
{
    bool may_grow = j->objects.count == BP_UNCOMMITTED_MAX - 1 && bp_pending_grace_ns(j) > 0; // see flush_is_possible
    bool has_room =
        may_grow || (j->objects.count < BP_UNCOMMITTED_MAX && j->staged.bytes < j->job.place->config.object_bytes);
    OX_LIST_EACH_OF(&j->unanswered, struct bp_writer, unanswered, w) {
        const struct ox_append *sent = appends_first(&w->sent), *first = sent ? sent : appends_first(&w->waiting);
        OX_ASSERT(first);
        if (first->without_row || (!sent && !has_room) || SECTION_BYTES + append_cost(w, first) > OX_ROW_BYTES_MAX)
            bp_flush_urge(j, BP_PACE_USUAL);
        else
            *OX_APPEND(list->items, list->count, list->cap) =
                (struct candidate){w, sent ? bp_append_object(sent) : j->built + 1};
    }
    if (list->count > 0)
        qsort(list->items, list->count, sizeof *list->items, candidate_compare);
}

// A row belongs to one object. Rows take turns between the first candidate's and the oldest, so that neither starves.
static uint32_t candidates_choose_object(const struct candidates *list, uint64_t row_number)
{
    uint32_t object = list->items[0].object;
    for (size_t i = 1; row_number % 2 == 0 && i < list->count; i++)
        object = OX_MIN(object, list->items[i].object);
    return object;
}

// Takes the appends' cost from *room. The first append of a row may exceed it.
static void row_add_writer(struct bp_row *row, struct bp_writer *w, uint64_t *room)
{
    bool is_built = row->object <= w->journal->built;
    struct ox_list *appends = is_built ? &w->sent : &w->waiting;
    OX_ASSERT(is_built || ox_list_empty(&w->sent));
    OX_LIST_EACH_OF(appends, const struct ox_append, op.link, append) {
        uint64_t cost = append_cost(w, append);
        if (append->without_row || (is_built && bp_append_object(append) != row->object) ||
            (cost > *room && row->shares.count > 0))
            return;
        *room -= OX_MIN(cost, *room);
        bp_shares_add_append(&row->shares, w, is_built ? append : bp_flush_assign(w));
    }
}

// An append's memory is its caller's again once it is answered, so reads and the next object use the row's.
static void row_keep(const struct bp_row *row, struct bp_journal *j)
{
    for (const struct bp_share *share = row->shares.items; share < row->shares.items + row->shares.count; share++) {
        bp_ledger_keep(&bp_writer_find(j->job.place, share->section.ledger.nonce)->ledger, share->section.extent,
                       share->records);
        if (row->object > j->built)
            bp_shares_add_records(&j->staged, &share->section, share->records);
    }
    j->needed = OX_MAX(j->needed, row->object);
}

bool bp_row_build(struct bp_row *row, struct bp_journal *j, uint64_t room)
{
    OX_ASSERT(row->value.len == 0 && room + SECTION_BYTES <= OX_ROW_BYTES_MAX);
    struct candidates list = {0};
    candidates_collect(&list, j);
    if (list.count == 0)
        return false;
    row->object = candidates_choose_object(&list, ++row->number);
    for (size_t i = 0; i < list.count; i++)
        if (list.items[i].object == row->object)
            row_add_writer(row, list.items[i].writer, &room);
    ox_free(list.items);
    struct bp_footer footer = {.journal = j->index->journal, .object = row->object, .head = j->head};
    row->value = bp_shares_assemble(&row->shares, ox_buf_empty(), &footer);
    bp_footer_fini(&footer);
    row_keep(row, j);
    return true;
}

uint32_t bp_row_acknowledge(const struct bp_row *row, struct bp_place *p)
{
    uint32_t count = 0;
    for (const struct bp_share *share = row->shares.items; share < row->shares.items + row->shares.count; share++) {
        struct bp_writer *w = bp_writer_find(p, share->section.ledger.nonce);
        if (w)
            count += bp_writer_acknowledge(w, &share->section.extent);
    }
    p->fast->entries_by_rows += count;
    return count;
}

void bp_row_clear(struct bp_row *row)
{
    bp_shares_fini(&row->shares);
    ox_buf_unref(&row->value);
}
