// schemas.h - finds schemas that Pulsar has stored. Their ledgers are in the bootstrap place and cannot be moved yet.
#ifndef MOVE_STORAGE_COPY_SCHEMAS_H
#define MOVE_STORAGE_COPY_SCHEMAS_H

#include "move/storage/core/storage_int.h"

// Looks for a schema whose ledgers are in a place. If there is one, *ret_reason is set to a sentence that names it, which
// the caller frees; otherwise it is left alone. Errors: those of the metadata store.
void storage_schemas_find(struct ox_storage *st, struct ox_op *op, uint32_t place, char **ret_reason);

#endif
