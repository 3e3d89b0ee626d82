// base64.c - three bytes in four digits.
#include "base/encoding/base64.h"

#include <string.h>

static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

void ox_base64_encode(struct ox_str *out, const void *data, size_t len)
{
    const uint8_t *bytes = data;
    size_t size = (len + 2) / 3 * 4;
    char *to = ox_str_reserve(out, size);
    for (size_t at = 0; at < len; at += 3) {
        uint32_t bits = 0;
        for (size_t i = 0; i < 3; i++)
            bits = bits << 8 | (at + i < len ? bytes[at + i] : 0u);
        for (size_t i = 0; i < 4; i++)
            *to++ = (char)(at + i <= len ? digits[bits >> (18 - 6 * i) & 63] : '=');
    }
    ox_str_grew(out, size);
}

bool ox_base64_decode(struct ox_str *out, const void *text, size_t len)
{
    const char *chars = text;
    size_t used = len;
    while (used && len - used < 2 && chars[used - 1] == '=')
        used--;
    if (used % 4 == 1 || (used != len && len % 4 != 0))
        return false;
    uint32_t bits = 0;
    for (size_t i = 0; i < used; i++) {
        const char *digit = memchr(digits, chars[i], sizeof digits - 1);
        if (!digit)
            return false;
        bits = bits << 6 | (uint32_t)(digit - digits);
        if (i % 4)
            ox_str_add(out, &(uint8_t){(uint8_t)(bits >> (6 - 2 * (i % 4)))}, 1);
    }
    return true;
}
