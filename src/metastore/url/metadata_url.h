// metadata_url.h - what the URL of a metadata store says, without any I/O.
#ifndef OX_METASTORE_URL_METADATA_URL_H
#define OX_METASTORE_URL_METADATA_URL_H

#include "base/str.h"

enum metadata_kind { METADATA_EMBEDDED, METADATA_MEMORY, METADATA_ZOOKEEPER, METADATA_POSTGRES, METADATA_UNKNOWN };

// Returns the kind that the scheme names. The empty URL is the default, which is embedded. NULL is UNKNOWN.
enum metadata_kind metadata_url_kind(const char *url);
// True if several brokers can use the store. NULL is allowed.
bool metadata_url_is_shared(const char *url);
// Returns the URL without its passwords, and otherwise unchanged. The caller frees it.
char *metadata_url_dup_public(const char *url) OX_CHECKED;
// True for a well-formed URL of a shared store. Otherwise it appends a sentence to `why`, which shows no password.
bool metadata_url_check_shared(const char *url, struct ox_str *why) OX_CHECKED;

#endif
