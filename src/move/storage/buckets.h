// buckets.h - what fast writes and the health check need to know about the registered buckets.
#ifndef MOVE_STORAGE_BUCKETS_H
#define MOVE_STORAGE_BUCKETS_H

#include "metastore/metastore.h"

struct ox_router;
struct ox_storage;

enum ox_buckets_use { OX_BUCKETS_UNUSED, OX_BUCKETS_WRITABLE, OX_BUCKETS_FAILING };

// Returns the state of the buckets that get appends: the active storage, and the targets of namespaces and topics. A
// cold tier does not count. They are FAILING if any of them is not open or takes no writes.
enum ox_buckets_use ox_storage_buckets_use(const struct ox_storage *st);
// Runs ox_bucket_rows_count for all registered buckets, open or not. `st` is borrowed only for the call.
void ox_storage_count_rows(const struct ox_storage *st, struct ox_op *op, struct ox_meta *meta, size_t *ret_journals);
// The warnings of all open buckets, each after its name, or NULL if there are none. The caller frees the result.
char *ox_storage_warnings_dup(const struct ox_router *router);

#endif
