// map_test.c - hash maps find, forget and keep order.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/list.h"
#include "base/map.h"
#include "base/mem.h"

struct thing {
    struct ox_map_node node;
    int value;
};

static void test_map_finds_strings_numbers_and_bytes(void **state)
{
    (void)state;
    struct ox_map map = {0};
    struct thing a = {.value = 1}, b = {.value = 2}, c = {.value = 3};
    ox_map_put_str(&map, &a.node, "alpha");
    ox_map_put_u64(&map, &b.node, 42);
    ox_map_put(&map, &c.node, "x\0y", 3);
    assert_int_equal(ox_map_count(&map), 3);
    assert_ptr_equal(ox_map_find_str(&map, "alpha"), &a.node);
    assert_ptr_equal(ox_map_find_u64(&map, 42), &b.node);
    assert_ptr_equal(ox_map_find(&map, "x\0y", 3), &c.node);
    assert_null(ox_map_find(&map, "x\0z", 3));
    assert_null(ox_map_find_str(&map, "beta"));
    OX_MAP_EACH(&map, node)
        ox_map_remove(&map, node);
    assert_int_equal(ox_map_count(&map), 0);
    assert_null(ox_map_find_str(&map, "alpha"));
}

static void test_map_iterates_in_insertion_order_while_removing(void **state)
{
    (void)state;
    struct ox_map map = {0};
    for (int i = 0; i < 1000; i++) {
        struct thing *t = ox_malloc(sizeof *t);
        t->value = i;
        ox_map_put_u64(&map, &t->node, (uint64_t)(i * 7919 % 1000));
    }
    int expected = 0;
    OX_MAP_EACH(&map, node) {
        struct thing *t = CONTAINER_OF(node, struct thing, node);
        assert_int_equal(t->value, expected++);
        ox_map_remove(&map, node);
        ox_free(t);
    }
    assert_int_equal(expected, 1000);
    assert_null(ox_map_first(&map));
}

struct walked {
    int value;
    struct ox_link link;
    struct ox_map_node node;
};

static void test_typed_walks_allow_removal_and_break(void **state)
{
    (void)state;
    struct walked items[4] = {0};
    struct ox_map map = {0};
    struct ox_list list;
    int seen = 0;
    ox_list_init(&list);
    for (int i = 0; i < 4; i++) {
        items[i].value = i + 1;
        ox_map_put_u64(&map, &items[i].node, (uint64_t)i);
    }
    assert_null(CONTAINER_OR_NULL(ox_map_find_u64(&map, 9), struct walked, node));
    OX_MAP_EACH_OF(&map, struct walked, node, w) {
        ox_map_remove(&map, &w->node);
        ox_list_push_back(&list, &w->link);
    }
    OX_LIST_EACH_OF(&list, struct walked, link, w) {
        if (w->value == 3)
            break;
        ox_list_remove(&list, &w->link);
    }
    OX_LIST_DRAIN(&list, struct walked, link, w)
        seen = seen * 10 + w->value;
    assert_int_equal(seen, 34);
    assert_true(ox_map_count(&map) == 0 && ox_list_empty(&list));
}

// The most nodes that growth moves while each of many maps gets one further key.
static size_t most_moved(size_t keys)
{
    struct ox_map maps[64] = {};
    unsigned buckets[OX_COUNT(maps)] = {};
    struct ox_map_node *nodes = ox_calloc(keys * OX_COUNT(maps), sizeof *nodes), *node = nodes;
    size_t most = 0;
    for (size_t key = 0; key < keys; key++) {
        size_t moved = 0;
        for (size_t i = 0; i < OX_COUNT(maps); i++, node++) {
            ox_map_put_u64(&maps[i], node, key);
            moved += node->hh.tbl->num_buckets != buckets[i] ? key : 0;
            buckets[i] = node->hh.tbl->num_buckets;
        }
        most = OX_MAX(most, moved);
    }
    for (size_t i = 0; i < keys * OX_COUNT(maps); i++)
        ox_map_remove(&maps[i % OX_COUNT(maps)], &nodes[i]);
    ox_free(nodes);
    return most;
}

static void test_maps_with_the_same_keys_do_not_grow_together(void **)
{
    assert_in_range(most_moved(500), 1, 16 * 500);
    assert_in_range(most_moved(5000), 1, 16 * 5000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_map_finds_strings_numbers_and_bytes),
        cmocka_unit_test(test_map_iterates_in_insertion_order_while_removing),
        cmocka_unit_test(test_maps_with_the_same_keys_do_not_grow_together),
        cmocka_unit_test(test_typed_walks_allow_removal_and_break),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
