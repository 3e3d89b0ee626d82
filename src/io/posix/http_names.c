// http_names.c - runs on the loop. A pool has few hosts: its server, and the services for its credentials.
#include "io/posix/http_names.h"

#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "io/posix/posix_int.h"

#define SLOW_NS OX_SEC
#define REFRESH_NS (30 * OX_SEC)

struct posix_name {
    struct posix_name *next;
    char *host;
    struct ox_str addresses; // of the last look-up that succeeded, separated by commas
    uv_getaddrinfo_t request;
    uint64_t started_ns; // of the last look-up
    bool running, was_slow, abandoned;
};

static void name_free_if_over(struct posix_name *name)
{
    if (name->running || !name->abandoned)
        return;
    ox_str_fini(&name->addresses);
    ox_free(name->host);
    ox_free(name);
}

static void name_found(uv_getaddrinfo_t *request, int status, struct addrinfo *found)
{
    struct posix_name *name = CONTAINER_OF(request, struct posix_name, request);
    if (status == 0)
        ox_str_fini(&name->addresses);
    for (const struct addrinfo *each = status == 0 ? found : NULL; each; each = each->ai_next) {
        char address[INET6_ADDRSTRLEN];
        if (uv_ip_name(each->ai_addr, address, sizeof address) == 0)
            ox_str_addf(&name->addresses, each->ai_family == AF_INET6 ? "%s[%s]" : "%s%s",
                        name->addresses.len ? "," : "", address);
    }
    uv_freeaddrinfo(found);
    name->was_slow = uv_hrtime() - name->started_ns >= SLOW_NS;
    name->running = false;
    name_free_if_over(name);
}

static struct posix_name *names_get(struct posix_name **names, const char *host)
{
    while (*names && strcmp((*names)->host, host) != 0)
        names = &(*names)->next;
    if (!*names) {
        *names = ox_malloc(sizeof **names);
        (*names)->host = ox_strdup(host);
    }
    return *names;
}

static bool name_is_ignored(const char *host, bool may_use_proxy)
{
    if (may_use_proxy && (getenv("https_proxy") || getenv("HTTPS_PROXY") || getenv("all_proxy") || getenv("ALL_PROXY")))
        return true;
    return *host == '[' || !host[strspn(host, "0123456789.")] || strcmp(host, "localhost") == 0 ||
           ox_ends_with(host, ".localhost");
}

struct posix_name_advice posix_names_advise(struct posix_name **names, const struct ox_http_exchange *exchange)
{
    static const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_family = AF_UNSPEC};
    bool tls = ox_starts_with(exchange->url, "https://");
    const char *start = ox_skip_prefix(exchange->url, tls ? "https://" : "http://"),
               *end = start + strcspn(start, ":/?");
    OX_CLEANUP(ox_free_ptr)
    char *host = ox_strndup(start, (size_t)(end - start));
    if (start == exchange->url || memchr(start, '@', strcspn(start, "/?")) || name_is_ignored(host, tls && !exchange->direct))
        return (struct posix_name_advice){0};
    struct posix_name *name = names_get(names, host);
    uint64_t now_ns = uv_hrtime(), age_ns = now_ns - name->started_ns;
    bool is_slow = name->was_slow || (name->running && age_ns >= SLOW_NS);
    if (!name->running && (name->addresses.len == 0 || exchange->fresh || age_ns >= REFRESH_NS)) {
        name->started_ns = now_ns;
        name->running =
            uv_getaddrinfo(&posix_of(exchange->op.loop)->uv, &name->request, name_found, host, NULL, &hints) == 0;
    }
    if (!is_slow || name->addresses.len == 0)
        return (struct posix_name_advice){.is_quick = !is_slow};
    long port = *end == ':' ? strtol(end + 1, NULL, 10) : tls ? 443 : 80;
    return (struct posix_name_advice){.addresses = ox_asprintf("+%s:%ld:%s", host, port, name->addresses.data)};
}

void posix_names_free(struct posix_name *names)
{
    while (names) {
        struct posix_name *name = names;
        names = name->next;
        name->abandoned = true;
        name_free_if_over(name);
    }
}
