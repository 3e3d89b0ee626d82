// address.h - decides what a bucket's storageUrl means if it leaves the endpoint or the region to the environment.
//
// The variables count when a cluster first uses that text. The node /oxbow/storage-urls, a JSON object, then maps the
// text to the complete URI, so that a later change of the variables cannot lead a broker to another server. In a
// cluster that was restored from a copy of a bucket, the member "detached:URI" names the original's, which is refused.
#ifndef OXBOWD_STORAGE_ADDRESS_H
#define OXBOWD_STORAGE_ADDRESS_H

#include "oxbowd/storage/opener.h"

#define ADDRESSES_PATH "/oxbow/storage-urls"

// Replaces *uri, which it frees, with the complete canonical URI for `setting`. It writes nothing. All arguments but
// `setting` are borrowed until `op` is done. Errors, with a sentence in `trouble`: INVALID, those of the metadata store.
void address_resolve(const struct opener *opener, struct ox_op *op, const char *setting, char **uri, struct ox_str *trouble);
// Records that result, once the storages have opened with it. The arguments and errors are the same.
void address_record(const struct opener *opener, struct ox_op *op, const char *setting, char **uri, struct ox_str *trouble);
// Notes in the node's value that a canonical URI is the bucket of which this cluster has a copy.
void address_forbid(json_t *addresses, const char *original);

#endif
