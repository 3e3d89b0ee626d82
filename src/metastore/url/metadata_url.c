// metadata_url.c - tells the kinds of metadata store apart.
#include "metastore/url/metadata_url.h"

#include <string.h>

#include "base/log/redact.h"
#include "base/mem.h"
#include "base/text.h"
#include "metastore/postgres/postgres.h"
#include "metastore/zookeeper/zookeeper.h"

#define POSTGRES_FORM "postgresql://USER@HOST:PORT/DATABASE"
#define ZOOKEEPER_FORM "zk:HOST:PORT,HOST:PORT/CHROOT"

enum metadata_kind metadata_url_kind(const char *url)
{
    if (!url)
        return METADATA_UNKNOWN;
    if (!*url || (ox_starts_with(url, "lmdb:") && strcmp(url, "lmdb:") != 0))
        return METADATA_EMBEDDED;
    if (ox_meta_pg_is_url(url))
        return METADATA_POSTGRES;
    if (ox_starts_with(url, "zk:"))
        return METADATA_ZOOKEEPER;
    return strcmp(url, "memory:") == 0 ? METADATA_MEMORY : METADATA_UNKNOWN;
}

bool metadata_url_is_shared(const char *url)
{
    enum metadata_kind kind = metadata_url_kind(url);
    return kind == METADATA_ZOOKEEPER || kind == METADATA_POSTGRES;
}

char *metadata_url_dup_public(const char *url)
{
    return metadata_url_kind(url) == METADATA_UNKNOWN ? ox_redact_dup(url) : ox_meta_pg_url_dup_public(url);
}

// The URL is not quoted: in a malformed one, the password can be anywhere.
static bool url_check_postgres(const char *url, struct ox_str *why)
{
    const char *fault = strpbrk(url, " \t\r\n") ? "it has white space; write a space as %20" : ox_meta_pg_url_check(url);
    if (fault)
        ox_str_addf(why, "the PostgreSQL URL is not valid: %s; use " POSTGRES_FORM, fault);
    return !fault;
}

bool metadata_url_check_shared(const char *url, struct ox_str *why)
{
    enum metadata_kind kind = metadata_url_kind(url);
    if (kind == METADATA_POSTGRES)
        return url_check_postgres(url, why);
    const char *fault = ox_meta_zk_url_check(url);
    OX_CLEANUP(ox_free_ptr)
    char *shown = ox_redact_dup(url);
    if (kind != METADATA_ZOOKEEPER)
        ox_str_addf(why, "\"%s\" is not a shared metadata store; use " POSTGRES_FORM " or " ZOOKEEPER_FORM, shown);
    else if (fault)
        ox_str_addf(why, "\"%s\": %s; use " ZOOKEEPER_FORM, shown, fault);
    return !fault;
}
