// scheme.c - the list of schemes.
#include "bucket/scheme.h"

#include <string.h>

static const char *const schemes[OX_BUCKET_SCHEMES + 1] = {"s3://...", "gs://...", "azblob://...", NULL};

enum ox_bucket_scheme ox_bucket_scheme_of(const char *uri)
{
    enum ox_bucket_scheme scheme = OX_BUCKET_S3;
    while (schemes[scheme] && strncmp(uri, schemes[scheme], strcspn(schemes[scheme], "/")) != 0)
        scheme++;
    return scheme;
}

const char *ox_bucket_scheme_find(const char *uri)
{
    return schemes[ox_bucket_scheme_of(uri)];
}

bool ox_bucket_uri_is_redirected(const char *given, const char *completed, const char *known)
{
    const char *added = strstr(completed, "?endpoint="), *own = strstr(known, "?endpoint=");
    return added && !strstr(given, "endpoint=") && (!own || strncmp(added, own, strcspn(added, "&") + 1) != 0);
}
