// host.c - parses and compares IP addresses and ranges.
#include "kafka/acl/host.h"

#include <string.h>

#include "base/text.h"
#include "kafka/acl/acl.h"

#define IPV4_BYTES 4u
#define IPV6_BYTES 16u
#define MAPPED_BYTES (IPV6_BYTES - IPV4_BYTES)

static const uint8_t mapped[MAPPED_BYTES] = {[10] = 0xff, 0xff};

struct range {
    uint8_t address[IPV6_BYTES]; // IPv4 is in its mapped form
    unsigned bits;
};

// Each of these reads from `p`, and returns the rest of the text or NULL.

// A leading zero is refused, because some programs read such a number as octal.
static const char *decimal_read(const char *p, unsigned max, unsigned *ret)
{
    size_t digits = strspn(p, "0123456789");
    if (digits == 0 || digits > 3 || (digits > 1 && *p == '0'))
        return NULL;
    for (*ret = 0; digits > 0; digits--)
        *ret = *ret * 10 + (unsigned)(*p++ - '0');
    return *ret <= max ? p : NULL;
}

static const char *ipv4_read(const char *p, uint8_t *out)
{
    for (size_t i = 0; i < IPV4_BYTES && p; i++) {
        unsigned part = 0;
        p = i == 0 || *p++ == '.' ? decimal_read(p, UINT8_MAX, &part) : NULL;
        out[i] = (uint8_t)part;
    }
    return p;
}

// Groups with single colons between them, of which the last two may be written as an IPv4 address.
static const char *groups_read(const char *p, uint8_t out[IPV6_BYTES], size_t *length)
{
    for (*length = 0; *length < IPV6_BYTES && ox_hex_digit(*p) >= 0;) {
        const char *rest = *length <= MAPPED_BYTES ? ipv4_read(p, out + *length) : NULL;
        if (rest) {
            *length += IPV4_BYTES;
            return rest;
        }
        unsigned group = 0;
        for (size_t digits = 0; digits < 4 && ox_hex_digit(*p) >= 0; digits++)
            group = group << 4 | (unsigned)ox_hex_digit(*p++);
        out[(*length)++] = (uint8_t)(group >> 8);
        out[(*length)++] = (uint8_t)group;
        if (*p != ':' || ox_hex_digit(p[1]) < 0)
            break;
        p++;
    }
    return p;
}

static const char *ipv6_read(const char *p, uint8_t out[IPV6_BYTES])
{
    uint8_t tail[IPV6_BYTES] = {0};
    size_t before = 0, after = 0;
    bool bracketed = *p == '[';
    p = groups_read(p + bracketed, out, &before);
    bool has_gap = ox_starts_with(p, "::");
    if (has_gap)
        p = groups_read(p + 2, tail, &after);
    if (has_gap ? before + after >= IPV6_BYTES : before != IPV6_BYTES)
        return NULL;
    memset(out + before, 0, IPV6_BYTES - before);
    memcpy(out + IPV6_BYTES - after, tail, after);
    if (*p == '%')
        p += strcspn(p, "]/:, ");
    return !bracketed ? p : *p == ']' ? p + 1 : NULL;
}

static const char *range_read(const char *p, struct range *r)
{
    const char *rest = ipv4_read(p, r->address + MAPPED_BYTES);
    unsigned implied = rest ? MAPPED_BYTES * 8 : 0, bits = IPV6_BYTES * 8 - implied;
    if (rest)
        memcpy(r->address, mapped, MAPPED_BYTES);
    else
        rest = ipv6_read(p, r->address);
    if (rest && *rest == '/')
        rest = decimal_read(rest + 1, bits, &bits);
    r->bits = implied + bits;
    return rest;
}

static bool range_parse(const char *text, struct range *r)
{
    const char *rest = range_read(text, r);
    return rest && !*rest;
}

static bool range_is_ipv4(const struct range *r)
{
    return r->bits >= MAPPED_BYTES * 8 && memcmp(r->address, mapped, MAPPED_BYTES) == 0;
}

static bool range_covers(const struct range *r, const struct range *client)
{
    size_t whole = r->bits / 8, odd_bits = r->bits % 8;
    if (range_is_ipv4(r) != range_is_ipv4(client) || memcmp(r->address, client->address, whole) != 0)
        return false;
    return odd_bits == 0 || (r->address[whole] ^ client->address[whole]) >> (8 - odd_bits) == 0;
}

bool ox_acl_host_is_valid(const char *host)
{
    struct range range = {0};
    return strcmp(host, OX_ACL_WILDCARD) == 0 || range_parse(host, &range);
}

bool ox_acl_host_matches(const char *host, const char *peer)
{
    if (strcmp(host, OX_ACL_WILDCARD) == 0)
        return true;
    struct range range = {0}, client = {0};
    return range_parse(host, &range) && range_read(peer, &client) && range_covers(&range, &client);
}
