// node_record_test.c - compares with the plain codec over many changes, and counts the items that are decoded.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/random.h"
#include "kafka/acl/node_record.h"

#define TYPE (&oxk_access_record_type)

struct node {
    struct ox_node_record record;
    struct ox_arena arena;
    struct oxk_access_record draft;
    unsigned names;
};

static void node_begin(struct node *n)
{
    ox_arena_init(&n->arena, SIZE_MAX);
    ox_node_record_copy(TYPE, &n->record, &n->arena, &n->draft);
}

static const char *node_name(struct node *n)
{
    char name[32];
    return ox_arena_strndup(&n->arena, name, (size_t)snprintf(name, sizeof name, "User:%u", n->names++));
}

static void node_insert(struct node *n, size_t at)
{
    struct oxk_access_record *d = &n->draft;
    *OX_KAFKA_APPEND(&n->arena, d, acls) = (struct oxk_access_record_acl){};
    memmove(d->acls + at + 1, d->acls + at, (d->n_acls - 1 - at) * sizeof *d->acls);
    d->acls[at] = (struct oxk_access_record_acl){node_name(n), "*", "t", .origin = "", .source = at % 2 ? "id" : NULL};
}

static void node_remove(struct node *n, size_t at, size_t count)
{
    struct oxk_access_record *d = &n->draft;
    d->n_acls -= count;
    memmove(d->acls + at, d->acls + at + count, (d->n_acls - at) * sizeof *d->acls);
}

static void assert_encodes_as(const struct oxk_access_record *message, struct ox_buf bytes)
{
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf plain = {};
    assert_int_equal(ox_kafka_encode(TYPE, message->version, message, &plain), OX_OK);
    assert_true(ox_buf_equal(plain, bytes));
}

static bool acl_equal(const struct oxk_access_record_acl *a, const struct oxk_access_record_acl *b)
{
    return strcmp(a->principal, b->principal) == 0 && strcmp(a->host, b->host) == 0 && a->operation == b->operation;
}

static void assert_only_reported_items_changed(const struct oxk_access_record *before, const struct ox_node_record *next)
{
    const struct oxk_access_record *after = next->message;
    struct ox_node_span changed = ox_node_record_changed(TYPE, next, after->acls);
    for (size_t i = 0, old = 0; i < after->n_acls; i++) {
        if (changed.first <= i && i < changed.end)
            continue;
        while (old < before->n_acls && !acl_equal(&before->acls[old], &after->acls[i]))
            old++;
        assert_true(old < before->n_acls);
        assert_true(i == 0 || (old > 0 && acl_equal(&before->acls[old - 1], &after->acls[i - 1])));
    }
}

// Returns how many items were decoded.
static size_t node_commit(struct node *n)
{
    OX_CLEANUP(ox_buf_unref)
    struct ox_buf bytes = {};
    struct ox_node_record next;
    assert_int_equal(ox_node_record_encode(TYPE, &n->record, &n->draft, &bytes), OX_OK);
    assert_encodes_as(&n->draft, bytes);
    assert_int_equal(ox_node_record_decode(TYPE, &n->record, bytes, &next), OX_OK);
    assert_only_reported_items_changed(n->record.message ? n->record.message : TYPE->defaults, &next);
    ox_node_record_fini(&n->record);
    ox_arena_fini(&n->arena);
    n->record = next;
    assert_encodes_as(next.message, bytes);
    return next.decoded;
}

static void node_fill(struct node *n, size_t count)
{
    node_begin(n);
    for (size_t i = 0; i < count; i++)
        node_insert(n, i);
    assert_int_equal(node_commit(n), count);
}

static void test_a_change_decodes_only_its_own_items(void **)
{
    for (size_t count = 100; count <= 10000; count *= 100) {
        struct node n = {};
        node_fill(&n, count);
        node_begin(&n);
        node_insert(&n, count / 2);
        assert_int_equal(node_commit(&n), 1);
        node_begin(&n);
        node_remove(&n, 10, 5);
        assert_int_equal(node_commit(&n), 0);
        node_begin(&n);
        n.draft.acls[3].operation++;
        n.draft.acls[count / 2].host = "10.0.0.1";
        assert_int_equal(node_commit(&n), 2);
        ox_node_record_fini(&n.record);
    }
}

static void test_a_change_copies_runs_and_leaves_little_to_validate(void **)
{
    for (size_t count = 100; count <= 10000; count *= 100) {
        struct node n = {};
        node_fill(&n, count);
        node_begin(&n);
        node_insert(&n, count / 2);
        node_commit(&n);
        const struct oxk_access_record *message = n.record.message;
        struct ox_node_span changed = ox_node_record_changed(TYPE, &n.record, message->acls);
        assert_int_equal(n.record.steps, 3);
        assert_int_equal(changed.end - changed.first, 2);
        node_begin(&n);
        node_commit(&n);
        assert_ptr_equal(n.record.message, message);
        assert_int_equal(ox_node_record_changed(TYPE, &n.record, message->acls).end, 0);
        ox_node_record_fini(&n.record);
    }
}

static void node_change_somehow(struct node *n, uint64_t choice)
{
    struct oxk_access_record *d = &n->draft;
    size_t at = (choice >> 8) % (d->n_acls + 1);
    const char *name = node_name(n);
    struct ox_buf bytes = ox_buf_static(name, strlen(name));
    switch (choice % 16) {
    case 0: *OX_KAFKA_APPEND(&n->arena, d, copies) = (struct oxk_access_record_copy){name, "id"}; break;
    case 1:
        *OX_KAFKA_APPEND(&n->arena, d, credentials) =
            (struct oxk_access_record_credential){name, 1, 1, bytes, bytes, bytes};
        break;
    case 2: *OX_KAFKA_APPEND(&n->arena, d, principals) = (struct oxk_access_record_principal){name, name}; break;
    case 3: d->n_principals = at % 8 ? d->n_principals : 0; break;
    case 4:
    case 5:
    case 6:
    case 7: node_remove(n, at, OX_MIN(d->n_acls - at, 1 + (choice >> 32) % 3)); break;
    default: node_insert(n, at);
    }
    d->version = d->n_principals > 0;
}

static void test_any_changes_give_the_bytes_of_the_plain_codec(void **)
{
    struct node n = {};
    struct ox_random random;
    ox_random_seed(&random, 1);
    node_fill(&n, 20);
    for (int round = 0; round < 1000; round++) {
        node_begin(&n);
        for (int i = 0; i <= round % 3; i++)
            node_change_somehow(&n, ox_random_next(&random));
        node_commit(&n);
    }
    ox_node_record_fini(&n.record);
}

static void test_replaced_items_do_not_pile_up(void **)
{
    struct node n = {};
    size_t whole = 0;
    node_fill(&n, 100);
    for (int round = 0; round < 1000; round++) {
        node_begin(&n);
        n.draft.acls[0].principal = node_name(&n);
        whole += node_commit(&n) == 100;
    }
    assert_in_range(whole, 3, 10);
    ox_node_record_fini(&n.record);
}

static void test_damage_is_judged_as_by_the_plain_codec(void **)
{
    struct node n = {};
    node_fill(&n, 5);
    size_t len = n.record.bytes.len;
    for (size_t i = 0; i < 9 * len; i++) {
        OX_CLEANUP(ox_free_ptr)
        uint8_t *data = memcpy(ox_malloc(len), n.record.bytes.data, len);
        data[i % len] ^= (uint8_t)(1U << i / len);
        struct ox_buf bytes = ox_buf_static(data, i / len == 8 ? i % len : len), rest = bytes;
        struct ox_node_record damaged = {};
        const void *plain;
        ox_arena_init(&n.arena, SIZE_MAX);
        bool is_valid = ox_kafka_decode(TYPE, data[0], &n.arena, &rest, &plain) == OX_OK && !rest.len;
        assert_int_equal(ox_node_record_decode(TYPE, &n.record, bytes, &damaged) == OX_OK, is_valid);
        ox_node_record_fini(&damaged);
        ox_arena_fini(&n.arena);
    }
    ox_node_record_fini(&n.record);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_change_decodes_only_its_own_items),
        cmocka_unit_test(test_a_change_copies_runs_and_leaves_little_to_validate),
        cmocka_unit_test(test_any_changes_give_the_bytes_of_the_plain_codec),
        cmocka_unit_test(test_replaced_items_do_not_pile_up),
        cmocka_unit_test(test_damage_is_judged_as_by_the_plain_codec),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
