// caching.h - decides which entries of a log go into the entry cache, and for which of them it grows.
#ifndef MLEDGER_LOG_CACHING_H
#define MLEDGER_LOG_CACHING_H

#include "mledger/mledger.h"

// Caches an entry that has just been acknowledged, unless nothing retains it.
void ml_cache_appended(const struct ox_ml_append *a);
// Caches what a read has got from the storage of r->ledger, unless it belongs to the scan of a single reader.
void ml_cache_fetched(const struct ox_ml_read *r);

#endif
