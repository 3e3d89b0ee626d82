// tally.h - a number for each name, in the order in which the names were added.
#ifndef MOVE_OWNERSHIP_BALANCE_TALLY_H
#define MOVE_OWNERSHIP_BALANCE_TALLY_H

#include "base/map.h"

struct tally_item {
    struct ox_map_node by_name;
    double value;
    char name[];
};

// Zeroed memory is an empty tally.
struct tally {
    struct ox_map items;
};
#define TALLY_EACH(tally, item) OX_MAP_EACH_OF(&(tally)->items, struct tally_item, by_name, item)

// The number of a name, which is copied and starts at 0 if it is new.
double *tally_at(struct tally *t, const char *name);
// The number of a name of `len` bytes, or 0.
double tally_get(const struct tally *t, const char *name, size_t len);
// True if the name has been added.
bool tally_has(const struct tally *t, const char *name);
// Frees the items; the tally is then empty.
void tally_fini(struct tally *t);

#endif
