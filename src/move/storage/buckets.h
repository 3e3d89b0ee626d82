// buckets.h - what fast writes need to know about the registered buckets.
#ifndef MOVE_STORAGE_BUCKETS_H
#define MOVE_STORAGE_BUCKETS_H

#include "metastore/metastore.h"

struct ox_storage;

// True if the active storage, or the target of a namespace or topic, is a bucket. A cold tier does not count.
bool ox_storage_appends_to_bucket(const struct ox_storage *st);
// Runs ox_bucket_rows_count for all registered buckets, open or not. `st` is borrowed only for the call.
void ox_storage_count_rows(const struct ox_storage *st, struct ox_op *op, struct ox_meta *meta, size_t *ret_journals);

#endif
