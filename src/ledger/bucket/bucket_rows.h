// bucket_rows.h - which journals depend on rows (metastore/rows.h). It works while the buckets are down or not open.
#ifndef LEDGER_BUCKET_BUCKET_ROWS_H
#define LEDGER_BUCKET_BUCKET_ROWS_H

#include "base/kv.h"
#include "metastore/metastore.h"

// Counts the journals, of live and dead writers, whose rows may hold acknowledged entries that their bucket lacks. A
// journal whose node is damaged counts if it has any row. The keys of `buckets` are identities, and are copied.
// *ret_count is set before op finishes with OK. Errors: those of the metadata store.
void ox_bucket_rows_count(struct ox_meta *meta, struct ox_op *op, const struct ox_kv *buckets, size_t *ret_count);
// Deletes the rows of a bucket in which the metadata references no ledger. Errors: those of the metadata store.
void ox_bucket_rows_discard(struct ox_meta *meta, struct ox_op *op, const char *identity);

#endif
