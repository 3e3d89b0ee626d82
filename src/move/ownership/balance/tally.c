// tally.c - a map from names to numbers.
#include "move/ownership/balance/tally.h"

#include <string.h>

double *tally_at(struct tally *t, const char *name)
{
    struct tally_item *item = CONTAINER_OR_NULL(ox_map_find_str(&t->items, name), struct tally_item, by_name);
    if (!item) {
        item = ox_malloc(sizeof *item + strlen(name) + 1);
        memcpy(item->name, name, strlen(name) + 1);
        ox_map_put_str(&t->items, &item->by_name, item->name);
    }
    return &item->value;
}

double tally_get(const struct tally *t, const char *name, size_t len)
{
    struct ox_map_node *node = ox_map_find(&t->items, name, len);
    return node ? CONTAINER_OF(node, struct tally_item, by_name)->value : 0;
}

bool tally_has(const struct tally *t, const char *name)
{
    return ox_map_find_str(&t->items, name) != NULL;
}

void tally_fini(struct tally *t)
{
    TALLY_EACH(t, item) {
        ox_map_remove(&t->items, &item->by_name);
        ox_free(item);
    }
}
