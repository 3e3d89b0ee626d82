// names.c - the encodings of names in paths, and UTF-8.
#include <string.h>

#include "base/str.h"
#include "base/text.h"

static bool name_plain(unsigned char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || (c && strchr(".-*_", c));
}

void ox_name_encode(struct ox_str *out, const char *name)
{
    for (const char *p = name; *p; p++) {
        unsigned char c = (unsigned char)*p;
        const char *run = p, *hex = "0123456789ABCDEF";
        while (name_plain(c) && p[1] && name_plain((unsigned char)p[1]))
            p++;
        if (name_plain(c))
            ox_str_add(out, run, (size_t)(p - run) + 1);
        else if (c == ' ')
            ox_str_add(out, "+", 1);
        else
            ox_str_add(out, (char[]){'%', hex[c >> 4], hex[c & 15]}, 3);
    }
}

int ox_hex_digit(char c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    if (c >= 'A' && c <= 'F')
        return c - 'A' + 10;
    if (c >= 'a' && c <= 'f')
        return c - 'a' + 10;
    return -1;
}

// The byte behind a '%' at p[0]; -1 if it is broken or zero.
static int percent_byte(const char *p, const char *end)
{
    if (end - p < 3)
        return -1;
    int high = ox_hex_digit(p[1]), low = ox_hex_digit(p[2]);
    int byte = high * 16 + low;
    return high < 0 || low < 0 || byte == 0 ? -1 : byte;
}

static enum ox_err name_unescape(struct ox_str *out, const char *p, size_t len, char plus)
{
    size_t before = out->len;
    for (const char *end = p + len; p < end; p++) {
        char c = *p == '+' ? plus : *p;
        if (*p == '%') {
            int byte = percent_byte(p, end);
            if (byte < 0) {
                ox_str_truncate(out, before);
                return OX_E_INVALID;
            }
            c = (char)byte;
            p += 2;
        }
        ox_str_add(out, &c, 1);
    }
    return OX_OK;
}

enum ox_err ox_name_decode(struct ox_str *out, const char *encoded)
{
    return name_unescape(out, encoded, strlen(encoded), ' ');
}

void ox_percent_encode(struct ox_str *out, const char *text)
{
    static const char plain[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~";
    for (; *text; text++)
        ox_str_addf(out, strchr(plain, *text) ? "%c" : "%%%02X", (unsigned char)*text);
}

enum ox_err ox_percent_decode(struct ox_str *out, const char *encoded, size_t len)
{
    return memchr(encoded, 0, len) ? OX_E_INVALID : name_unescape(out, encoded, len, '+');
}

// Bytes of the sequence that a first byte opens, and the smallest code point it may encode; 0 if it cannot open one.
static size_t utf8_opens(unsigned char c, uint32_t *ret_least, uint32_t *ret_bits)
{
    static const uint32_t least[] = {0, 0, 0x80, 0x800, 0x10000};
    size_t n = c < 0x80 ? 1 : c >= 0xc2 && c < 0xe0 ? 2 : c >= 0xe0 && c < 0xf0 ? 3 : c >= 0xf0 && c < 0xf5 ? 4 : 0;
    *ret_least = least[n];
    *ret_bits = n == 1 ? c : c & (0x7fu >> n);
    return n;
}

size_t ox_utf8_char_len(const char *s, size_t len)
{
    uint32_t least, point;
    size_t n = len ? utf8_opens((unsigned char)*s, &least, &point) : 0;
    if (n == 0 || n > len)
        return 0;
    for (size_t k = 1; k < n; k++) {
        unsigned char c = (unsigned char)s[k];
        if ((c & 0xc0) != 0x80)
            return 0;
        point = point << 6 | (c & 0x3f);
    }
    return point < least || point > 0x10ffff || (point >= 0xd800 && point <= 0xdfff) ? 0 : n;
}

bool ox_utf8_valid(const char *s, size_t len)
{
    for (size_t i = 0, n; i < len; i += n) {
        n = (unsigned char)s[i] < 0x80 ? 1 : ox_utf8_char_len(s + i, len - i);
        if (n == 0)
            return false;
    }
    return true;
}
