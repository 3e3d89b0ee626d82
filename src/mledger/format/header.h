// header.h - the broker entry metadata in front of an entry.
#ifndef MLEDGER_FORMAT_HEADER_H
#define MLEDGER_FORMAT_HEADER_H

#include "base/buf.h"

// Writes the broker entry metadata of an append at `out`; returns its length.
size_t ml_header_put(uint8_t out[48], uint64_t wall_ms, uint64_t index);
// The index in an entry's header; false if it has none.
bool ml_header_index(struct ox_buf entry, uint64_t *ret_index);

#endif
