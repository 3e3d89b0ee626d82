// storage_names.h - keeps the names of the registered storages in each bucket. A restore learns from them that its backup
// lacks a storage, even if the data directory is new or comes from the backup too.
//
// Each change adds the side object storages-NUMBER-CRC, and the last key counts. It holds the names, separated by spaces.
// NUMBER and their CRC-32C have eight hexadecimal digits each. A bucket that has always been the only storage has none.
#ifndef OX_RECOVERY_SAFETY_STORAGE_NAMES_H
#define OX_RECOVERY_SAFETY_STORAGE_NAMES_H

#include "ledger/router.h"

#define STORAGE_NAME_UNKNOWN "(unknown)"

// Stores the names, which are copied, unless the bucket has them. It skips other kinds of storage.
// Errors: PLACE_CLOSED, and those of ox_side_call.
void storage_names_store(struct ox_router *router, struct ox_op *op, uint32_t slot, const char *names);
// Likewise appends a space and the bucket's names to `out`. A damaged object gives STORAGE_NAME_UNKNOWN.
void storage_names_read(struct ox_router *router, struct ox_op *op, uint32_t slot, struct ox_str *out);

#endif
