// host.c - parses and compares IP addresses and ranges.
#include "kafka/acl/host.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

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

static const char *address_read(const char *p, int family, uint8_t *out)
{
    char text[INET6_ADDRSTRLEN];
    size_t len = strspn(p, family == AF_INET ? "0123456789." : "0123456789abcdefABCDEF.:");
    snprintf(text, sizeof text, "%.*s", (int)len, p);
    return len < sizeof text && inet_pton(family, text, out) == 1 ? p + len : NULL;
}

static const char *ipv6_read(const char *p, uint8_t out[IPV6_BYTES])
{
    bool bracketed = *p == '[';
    p = address_read(p + bracketed, AF_INET6, out);
    if (p && *p == '%')
        p += strcspn(p, "]/:, ");
    return !p || !bracketed ? p : *p == ']' ? p + 1 : NULL;
}

static const char *range_read(const char *p, struct range *r)
{
    const char *rest = address_read(p, AF_INET, r->address + MAPPED_BYTES);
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

// The IPv6 address of a group member that Kafka has described has no brackets before its port.
static bool client_parse(const char *peer, struct range *r)
{
    if (range_read(peer, r))
        return true;
    const char *port = strrchr(peer, ':');
    char address[INET6_ADDRSTRLEN];
    snprintf(address, sizeof address, "%.*s", port ? (int)(port - peer) : 0, peer);
    return range_parse(address, r);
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
    return range_parse(host, &range) && client_parse(peer, &client) && range_covers(&range, &client);
}
