// plan_test.c - the plans for a journal and for a ledger, in every condition of a few objects. Nothing here does I/O.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "ledger/bucket/repair/rebuild_int.h"

#define JOURNAL 7u
#define OBJECTS 4u // of the journal
#define PARTS 3u   // of the ledger. Part n is its entry n, which was written to journal object n + 1

static const struct bp_ref ledger = {1, 9};

// Takes a digit of this base from the number of a case.
static uint32_t take(uint32_t *number, uint32_t base)
{
    uint32_t digit = *number % base;
    *number /= base;
    return digit;
}

static bool lists(const struct ox_rebuild *request, enum loss_kind kind)
{
    for (size_t i = 0; i < request->losses.count; i++)
        if (request->losses.items[i].kind == kind)
            return true;
    return false;
}

static void request_fini(struct ox_rebuild *request)
{
    ox_free(request->losses.items);
    ox_ranges_fini(&request->gone);
    ox_ranges_fini(&request->damaged);
    ox_ranges_fini(&request->grown);
}

// ---- a journal

static void check_journal(struct bp_found_journal j, bool has_rows)
{
    struct ox_rebuild request = {0}, again = {0};
    const struct bp_journal_node stored = j.node;
    bp_plan_journal(&request, &j, &(struct bp_ending_facts){.last_row = has_rows ? OBJECTS + 1 : 0});
    const struct bp_journal_node planned = j.node;
    bool is_older = j.first != 0 && j.first <= stored.trimmed;
    bool is_short = !stored.sealed && (j.whole_phase < j.fast_phase || (is_older && has_rows));
    assert_int_equal(lists(&request, LOSS_JOURNAL_OLDER), is_older);
    assert_int_equal(lists(&request, LOSS_JOURNAL_ROWS), is_short);
    assert_int_equal(request.losses.count, is_older + is_short);
    assert_int_equal(j.ending.rows == BP_ROWS_STRANDED, is_short && has_rows);
    assert_int_equal(planned.trimmed, is_older ? j.first - 1 : stored.trimmed);
    assert_true(is_older || planned.head == OX_MAX(stored.head, stored.sealed ? 0 : j.last));

    j.short_noted = j.ending.is_short; // as after a restore that was interrupted
    j.ending = (struct bp_ending){0};
    bp_plan_journal(&again, &j, &(struct bp_ending_facts){0});
    assert_true(j.node.head == planned.head && j.node.trimmed == planned.trimmed);
    assert_int_equal(again.losses.count, is_short);
    request_fini(&request);
    request_fini(&again);
}

static void test_a_journal_loses_nothing_that_its_plan_does_not_list(void **state)
{
    (void)state;
    for (uint32_t number = 0;; number++) {
        uint32_t rest = number;
        struct bp_key objects[OBJECTS];
        struct bp_found_journal j = {.id = JOURNAL, .objects = objects};
        for (uint32_t object = 1; object <= OBJECTS; object++) {
            if (take(&rest, 2))
                continue;
            objects[j.object_count++] = (struct bp_key){BP_KEY_JOURNAL, object, .journal = JOURNAL};
            j.first = objects[0].object;
            j.last = object;
        }
        j.node.head = take(&rest, OBJECTS + 1);
        j.node.trimmed = take(&rest, OBJECTS + 1);
        j.node.sealed = take(&rest, 2);
        j.node.rows = take(&rest, 2) && !j.node.sealed ? BP_ROWS_OPEN : BP_ROWS_NONE;
        j.fast_phase = take(&rest, 3);
        j.whole_phase = take(&rest, 3);
        if (rest > 0)
            return;
        if (j.node.trimmed <= j.node.head)
            check_journal(j, j.node.rows == BP_ROWS_OPEN);
    }
}

// ---- a ledger

enum chunk { CHUNK_MISSING, CHUNK_DAMAGED, CHUNK_INTACT, CHUNK_CONDITIONS };
enum backup { BACKUP_NONE, BACKUP_OPEN, BACKUP_CLOSED, BACKUP_CONDITIONS };

struct ledger_case {
    enum chunk chunks[PARTS];
    uint32_t trimmed; // the journal has the parts from this one on
    enum backup backup;
    uint32_t recorded; // the backup has the chunks of so many parts
};

static struct bp_extent extent_of(uint32_t part)
{
    return (struct bp_extent){.first = part, .count = 1, .object = part + 1, .bytes = 100};
}

static struct bp_node backup_of(const struct ledger_case *c)
{
    if (c->backup == BACKUP_NONE)
        return (struct bp_node){0};
    struct bp_node node = {.nonce = ledger.nonce, .journal = JOURNAL, .last_entry = -1};
    for (uint32_t part = 0; part < (c->backup == BACKUP_CLOSED ? PARTS : c->recorded); part++)
        bp_extents_add(part < c->recorded ? &node.packed : &node.tail, extent_of(part));
    if (c->backup == BACKUP_CLOSED)
        bp_node_close(&node, false);
    return node;
}

static bool locates(const struct bp_extents *list, uint32_t part)
{
    size_t at = bp_extents_seek(list, part);
    return at < list->count && list->items[at].first == part;
}

static void check_plan(const struct ledger_case *c, struct bp_draft *d)
{
    const struct ox_rebuild *request = d->found->request;
    for (struct bp_candidate *chunk = d->chunks; chunk < d->chunks + d->count; chunk++)
        if (c->chunks[chunk->key.entry] == CHUNK_INTACT)
            bp_extents_add(&chunk->blocks.packed, extent_of((uint32_t)chunk->key.entry));
    d->named = true;
    bool writes = bp_plan_ledger(d);
    int64_t readable = 0, known = 0;
    for (uint32_t part = 0; part < PARTS; part++) {
        bool in_chunk = c->chunks[part] == CHUNK_INTACT, in_journal = part >= c->trimmed;
        bool is_found = locates(&d->node.packed, part) ? in_chunk : in_journal && locates(&d->node.tail, part);
        assert_int_equal(writes && is_found, in_chunk || in_journal);
        readable += is_found;
        if (in_journal || c->chunks[part] != CHUNK_MISSING || part < c->recorded || c->backup == BACKUP_CLOSED)
            known = part + 1;
    }
    assert_int_equal(request->gone.count, readable == 0 && known > 0);
    assert_int_equal(lists(request, LOSS_NODE_INCOMPLETE), readable > 0 && readable < known);
    assert_true(readable == 0 || (d->node.state == BP_CLOSED && d->node.last_entry == known - 1));
}

static void check_ledger(const struct ledger_case *c)
{
    struct bp_index index = {.journal = JOURNAL, .state = {.head = PARTS, .trimmed = c->trimmed, .sealed = true}};
    struct bp_key keys[PARTS];
    struct bp_trace trace = {.ledger = ledger, .keys = keys, .index = c->trimmed < PARTS ? &index : NULL};
    for (uint32_t part = 0; part < PARTS; part++) {
        struct bp_section section = {.ledger = ledger, .extent = extent_of(part)};
        bp_index_add(&index, &(struct bp_footer){.object = part + 1, .sections = &section, .count = 1});
        if (c->chunks[part] != CHUNK_MISSING)
            keys[trace.key_count++] = (struct bp_key){BP_KEY_CHUNK, part + 1, .ledger = ledger, .entry = part};
    }
    bp_index_trim(&index, c->trimmed);
    struct ox_rebuild request = {0};
    struct bp_found_journal j = {.id = JOURNAL, .index = &index};
    struct bp_findings found = {.request = &request, .journals = &j, .journal_count = 1};
    struct bp_draft d = {.found = &found, .traces = &trace, .trace_count = 1};
    struct bp_node stored = backup_of(c);
    bool exists = c->backup != BACKUP_NONE || trace.key_count > 0 || trace.index;
    assert_int_equal(bp_draft_begin(&d, &stored), exists);
    if (exists)
        check_plan(c, &d);
    bp_draft_fini(&d);
    bp_index_reset(&index);
    request_fini(&request);
}

// A chunk that the backup has is not read again, so damage in it is left out.
static void test_a_ledger_keeps_every_readable_entry_and_lists_the_others(void **state)
{
    (void)state;
    for (uint32_t number = 0;; number++) {
        uint32_t rest = number;
        struct ledger_case c = {.backup = take(&rest, BACKUP_CONDITIONS)};
        c.trimmed = take(&rest, PARTS + 1);
        c.recorded = take(&rest, PARTS + 1);
        bool counts = c.backup != BACKUP_NONE || c.recorded == 0;
        for (uint32_t part = 0; part < PARTS; part++) {
            c.chunks[part] = take(&rest, CHUNK_CONDITIONS);
            counts &= part >= c.recorded || c.chunks[part] != CHUNK_DAMAGED;
        }
        if (rest > 0)
            return;
        if (counts)
            check_ledger(&c);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_journal_loses_nothing_that_its_plan_does_not_list),
        cmocka_unit_test(test_a_ledger_keeps_every_readable_entry_and_lists_the_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
