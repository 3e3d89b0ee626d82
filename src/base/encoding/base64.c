// base64.c - three bytes in four digits.
#include "base/encoding/base64.h"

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

void ox_base64_encode_url(struct ox_str *out, const void *data, size_t len)
{
    size_t at = out->len;
    ox_base64_encode(out, data, len);
    for (; at < out->len && out->data[at] != '='; at++)
        if (out->data[at] == '+' || out->data[at] == '/')
            out->data[at] = out->data[at] == '+' ? '-' : '_';
    ox_str_truncate(out, at);
}

// The value of a digit plus one, or 0. There are no branches, because binary data would mispredict them.
static int base64_value(char c)
{
    return ((c >= 'A') & (c <= 'Z')) * (c - 'A' + 1) + ((c >= 'a') & (c <= 'z')) * (c - 'a' + 27) +
           ((c >= '0') & (c <= '9')) * (c - '0' + 53) + (c == '+') * 63 + (c == '/') * 64;
}

bool ox_base64_decode(struct ox_str *out, const void *text, size_t len)
{
    const char *chars = text;
    size_t used = len;
    while (used && len - used < 2 && chars[used - 1] == '=')
        used--;
    if (used % 4 == 1 || (used != len && len % 4 != 0))
        return false;
    char *to = ox_str_reserve(out, used * 3 / 4);
    uint32_t bits = 0;
    size_t i = 0;
    for (int value; i < used && (value = base64_value(chars[i])); i++) {
        bits = bits << 6 | (uint32_t)(value - 1);
        if (i % 4)
            *to++ = (char)(uint8_t)(bits >> (6 - 2 * (i % 4)));
    }
    ox_str_grew(out, i * 3 / 4);
    return i == used;
}
