// search.c - sorting and searching arrays of strings.
#include "base/sets/search.h"

#include <stdlib.h>
#include <string.h>

static int strings_compare(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

void ox_strings_sort(void *strings, size_t count)
{
    if (count > 1)
        qsort(strings, count, sizeof(char *), strings_compare);
}

int ox_strings_index(const void *strings, size_t count, const char *text)
{
    const char *const *items = strings;
    for (size_t i = 0; text && i < count; i++)
        if (strcmp(items[i], text) == 0)
            return (int)i;
    return -1;
}

bool ox_strings_have(const void *strings, size_t count, const char *text)
{
    return ox_strings_index(strings, count, text) >= 0;
}
