// compare.h - compares a stretch of a copied log with the same stretch of its source, without I/O.
#ifndef KAFKA_MIRROR_COMPARE_H
#define KAFKA_MIRROR_COMPARE_H

#include "wire/records/batch.h"

struct ox_mirror_comparison {
    int64_t next;   // in: the first offset to compare. Result: the first that was not, or that of the difference
    int64_t limit;  // in: no batch that starts here or later is compared
    bool compacted; // in: either side may have removed records
    int64_t identical, bytes; // result, added to: the batches that are equal byte for byte, and their size
    int64_t cleaned;          // result, added to: the batches that differ only by removed records
    const char *difference;   // result: a static phrase, or NULL
};

// Compares two runs of batches until one of them ends, possibly inside a batch.
void ox_mirror_compare(struct ox_mirror_comparison *c, struct ox_span local, struct ox_span source);

#endif
