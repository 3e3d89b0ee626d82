// origin.c - compares a request's Origin header with the broker's addresses.
#include "admin/http/origin.h"

#include <string.h>
#include <strings.h>

// Entries may end with a slash, as a URL copied from a browser does.
static bool origin_listed(const char *list, const char *text, size_t text_len)
{
    for (size_t len; *(list += strspn(list, ", ")); list += len) {
        len = strcspn(list, ", ");
        if (len - (list[len - 1] == '/') == text_len && strncasecmp(list, text, text_len) == 0)
            return true;
    }
    return false;
}

static const char *origin_authority(const char *url)
{
    const char *separator = strstr(url, "://");
    return separator ? separator + 3 : "";
}

static size_t origin_host_len(const char *authority)
{
    const char *colon = strrchr(authority, ':');
    return colon && !strchr(colon, ']') ? (size_t)(colon - authority) : strlen(authority);
}

bool http_origin_allowed(const struct http_head *head, const char *web_url, const char *allowed)
{
    if (!head->origin || (allowed && origin_listed(allowed, head->origin, strlen(head->origin))))
        return true;
    const char *theirs = origin_authority(head->origin), *ours = origin_authority(web_url);
    size_t len = origin_host_len(theirs), our_len = origin_host_len(ours);
    bool our_host = origin_listed("localhost,127.0.0.1,[::1]", theirs, len) ||
                    (len == our_len && strncasecmp(theirs, ours, len) == 0);
    return our_host && (strcmp(theirs + len, ours + our_len) == 0 || (head->host && !strcasecmp(theirs, head->host)));
}
