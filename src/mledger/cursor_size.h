// cursor_size.h - how much storage a cursor's state takes.
#ifndef MLEDGER_CURSOR_SIZE_H
#define MLEDGER_CURSOR_SIZE_H

#include "mledger/cursor.h"

// The bytes of the acknowledged ranges behind mark_delete, as a list in a record. Many ranges may be stored as a smaller
// bitmap.
uint64_t ox_cursor_ranges_bytes(const struct ox_cursor *c);

#endif
