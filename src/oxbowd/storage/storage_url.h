// storage_url.h - compares storageUrl with the registered storages, before any of them is opened.
//
// The registry decides which storages a broker uses. A copy of production's metadata therefore leads to production's
// bucket, whatever the copy's storageUrl says, and that setting is the only sign that the operator meant another one.
#ifndef OXBOWD_STORAGE_STORAGE_URL_H
#define OXBOWD_STORAGE_STORAGE_URL_H

#include "oxbowd/storage/opener.h"

// Fails if `uri`, the canonical storageUrl, is a bucket that the cluster has never used. If the cluster has
// unregistered a bucket, any address may have been that one's, and passes with a warning.
//
// `taking_over` is for an operator's restore of shared metadata that the data directory has never run on. If the active
// storage is a bucket, `uri` must then lead to it.
//
// It writes nothing. The arguments are borrowed until op finishes.
// Errors: CONFLICT, BUCKET_UNAVAILABLE (`trouble` gets a sentence), those of the metadata store.
void storage_url_check(const struct opener *opener, struct ox_op *op, const char *uri, bool taking_over,
                       struct ox_str *trouble);

#endif
