// search.h - binary search, and sorting and searching arrays of strings.
#ifndef BASE_SEARCH_H
#define BASE_SEARCH_H

#include <stdbool.h>
#include <stddef.h>

// The first index below `count` for which `is_before` is false, or `count`. `is_before` is an expression in the index
// `i`, which the macro declares. It must be true up to some index and false from there on, and have no side effects:
// `OX_LOWER_BOUND(i, a->count, a->items[i].id < id)`.
#define OX_LOWER_BOUND(i, count, is_before)       \
    __extension__({                               \
        size_t low_ = 0, high_ = (count);         \
        while (low_ < high_) {                    \
            size_t i = low_ + (high_ - low_) / 2; \
            if (is_before)                        \
                low_ = (i) + 1;                   \
            else                                  \
                high_ = (i);                      \
        }                                         \
        low_;                                     \
    })

// Sorts an array of `char *` or `const char *` in the order of strcmp. The array may be NULL if `count` is 0.
void ox_strings_sort(void *strings, size_t count);
// The first index of `text` in an array of `char *` or `const char *`. -1 if it is absent or NULL.
int ox_strings_index(const void *strings, size_t count, const char *text);
// True if ox_strings_index finds `text`.
bool ox_strings_have(const void *strings, size_t count, const char *text);

#endif
