// uri.c - metadata service URIs and their canonical form.
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/sets/search.h"
#include "ledger/bookkeeper/bookkeeper.h"

#define URI_SERVERS_MAX 32
#define URI_PORT_DEFAULT 2181
#define URI_FORM "write zk+hierarchical://HOST:PORT/ledgers"

// The first row of a layout is its canonical scheme.
static const struct uri_scheme {
    const char *prefix;
    enum ox_bk_layout layout;
    const char *root_suffix;
} uri_schemes[] = {
    [OX_BK_LAYOUT_ANY] = {"zk+null://", OX_BK_LAYOUT_ANY, ""},
    [OX_BK_LAYOUT_HIERARCHICAL] = {"zk+hierarchical://", OX_BK_LAYOUT_HIERARCHICAL, ""},
    [OX_BK_LAYOUT_LONG_HIERARCHICAL] = {"zk+longhierarchical://", OX_BK_LAYOUT_LONG_HIERARCHICAL, ""},
    {"zk://", OX_BK_LAYOUT_ANY, ""},
    {"metadata-store:zk://", OX_BK_LAYOUT_HIERARCHICAL, "/ledgers"},
    {"metadata-store:zk:", OX_BK_LAYOUT_HIERARCHICAL, "/ledgers"},
};

static bool uri_starts(const char *text, const char *prefix)
{
    return strncasecmp(text, prefix, strlen(prefix)) == 0;
}

bool ox_bk_uri_matches(const char *text)
{
    return uri_starts(text, "zk:") || uri_starts(text, "zk+") || uri_starts(text, "metadata-store:");
}

// "host:port" in lower case, or NULL if the text is no server address.
static char *uri_server(char *text)
{
    for (char *c = text; *c; c++)
        *c = (char)tolower((unsigned char)*c);
    size_t host = strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789.-_");
    if (text[0] == '[') {
        size_t inner = strspn(text + 1, "abcdef0123456789:.");
        host = inner > 0 && text[inner + 1] == ']' ? inner + 2 : 0;
    }
    int64_t port = URI_PORT_DEFAULT;
    if (host == 0 || (text[host] && (text[host] != ':' || ox_parse_i64(text + host + 1, 1, UINT16_MAX, &port) != OX_OK)))
        return NULL;
    return ox_asprintf("%.*s:%d", (int)host, text, (int)port);
}

// The sorted servers, separated by commas, or NULL.
static char *uri_servers(const char *text, size_t len, char why[OX_BK_WHY_BYTES])
{
    char *copy = ox_strndup(text, len), *rest = copy, *servers[URI_SERVERS_MAX], *item;
    size_t count = 0;
    while ((item = strsep(&rest, ";,")) && count < URI_SERVERS_MAX && (servers[count] = uri_server(item)))
        count++;
    if (item && count == URI_SERVERS_MAX)
        snprintf(why, OX_BK_WHY_BYTES, "the URI names more than %d ZooKeeper servers", URI_SERVERS_MAX);
    else if (item && memchr(text, '@', len)) // the item may be a part of the password
        snprintf(why, OX_BK_WHY_BYTES, "the URI cannot have a user or a password; " URI_FORM);
    else if (item)
        snprintf(why, OX_BK_WHY_BYTES, "'%s' is not the HOST:PORT of a ZooKeeper server; " URI_FORM, item);
    ox_strings_sort(servers, count);
    struct ox_str joined = {0};
    for (size_t i = 0; i < count; i++) {
        if (!item)
            ox_str_addf(&joined, "%s%s", i ? "," : "", servers[i]);
        ox_free(servers[i]);
    }
    ox_free(copy);
    return joined.len ? ox_str_take(&joined) : NULL;
}

static enum ox_err uri_parse_rest(const struct uri_scheme *scheme, const char *rest, struct ox_bk_uri *ret,
                                  char why[OX_BK_WHY_BYTES])
{
    const char *path = rest + strcspn(rest, "/");
    size_t path_len = strlen(path);
    while (path_len > 0 && path[path_len - 1] == '/')
        path_len--;
    struct ox_bk_uri uri = {.root = ox_asprintf("%.*s%s", (int)path_len, path, scheme->root_suffix), .layout = scheme->layout};
    if (!uri.root[0] || !ox_meta_path_valid(uri.root) || strpbrk(uri.root, "?# "))
        snprintf(why, OX_BK_WHY_BYTES, "the URI does not end with the path of a ledger root; " URI_FORM);
    else
        uri.servers = uri_servers(rest, (size_t)(path - rest), why);
    if (!uri.servers) {
        ox_bk_uri_fini(&uri);
        return OX_E_INVALID;
    }
    const char *prefix = uri_schemes[uri.layout].prefix;
    uri.canonical = ox_asprintf("%s%s%s", prefix, uri.servers, uri.root);
    for (char *c = uri.canonical + strlen(prefix); *c != '/'; c++)
        if (*c == ',')
            *c = ';';
    *ret = uri;
    return OX_OK;
}

enum ox_err ox_bk_uri_parse(const char *text, struct ox_bk_uri *ret, char why[OX_BK_WHY_BYTES])
{
    for (size_t i = 0; i < OX_COUNT(uri_schemes); i++)
        if (uri_starts(text, uri_schemes[i].prefix))
            return uri_parse_rest(&uri_schemes[i], text + strlen(uri_schemes[i].prefix), ret, why);
    if (uri_starts(text, "metadata-store:") || (uri_starts(text, "zk+") && strstr(text, "://"))) {
        snprintf(why, OX_BK_WHY_BYTES,
                 "only ZooKeeper with the hierarchical or longhierarchical ledger layout is supported; " URI_FORM);
        return OX_E_UNSUPPORTED;
    }
    snprintf(why, OX_BK_WHY_BYTES, "this is not a BookKeeper metadata service URI; " URI_FORM);
    return OX_E_INVALID;
}

void ox_bk_uri_fini(struct ox_bk_uri *uri)
{
    ox_free(uri->servers);
    ox_free(uri->root);
    ox_free(uri->canonical);
    *uri = (struct ox_bk_uri){0};
}
