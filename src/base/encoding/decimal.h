// decimal.h - integers as text, where there are too many for printf.
#ifndef BASE_ENCODING_DECIMAL_H
#define BASE_ENCODING_DECIMAL_H

#include <stdint.h>

#include "base/str.h"

#define OX_DECIMAL_BYTES 21 // of any 64-bit integer, with its sign and a terminator

// Writes the terminated text at the end of `room`, and returns where it begins.
static inline const char *ox_decimal(int64_t value, char room[static OX_DECIMAL_BYTES])
{
    char *at = room + OX_DECIMAL_BYTES;
    uint64_t rest = value < 0 ? -(uint64_t)value : (uint64_t)value;
    *--at = 0;
    do {
        *--at = (char)('0' + rest % 10);
        rest /= 10;
    } while (rest);
    if (value < 0)
        *--at = '-';
    return at;
}

// Appends the text.
static inline void ox_decimal_add(struct ox_str *out, int64_t value)
{
    char room[OX_DECIMAL_BYTES];
    ox_str_adds(out, ox_decimal(value, room));
}

#endif
