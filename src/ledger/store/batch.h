// batch.h - the records of one write to a segment, for the journal and for compaction.
#ifndef LEDGER_STORE_BATCH_H
#define LEDGER_STORE_BATCH_H

#include "ledger/store/store_int.h"

#define BATCH_MEMORY_MIN 65536U

struct batch_item {
    struct ox_segment_record record;
    uint32_t offset; // of the record in the batch
    struct ox_append *append;
    struct jrecord *jrecord;
};
struct batch {
    struct ox_link link;
    struct store *store;
    struct tail *tail;
    struct ox_op op;
    uint64_t offset; // in the segment
    uint64_t bytes;  // so far
    uint8_t *memory; // for writes past the page cache
    size_t cap;
    struct batch_item *items;
    size_t item_count, item_cap, settled;
    struct iovec iov;
    struct ox_journal_pos mark; // that its header carries
    uint64_t sequence;
    bool over, sync;
};

// Empties a zeroed or used batch, and places it behind what is planned in a segment. It keeps its memory.
void batch_begin(struct batch *b, struct store *s, struct tail *t);
// Frees a batch and its memory.
void batch_free(struct batch *b);
// Adds a record, and copies its payload. The result is valid until the next record is added.
struct batch_item *batch_encode(struct batch *b, const struct ox_segment_record *record,
                                const struct ox_record_payload *payload);
// The size of the batch on disk with one more record. `b` may be NULL, for a batch that is not begun.
uint64_t batch_bytes_with(const struct batch *b, uint64_t payload);
// Adds the directory, the padding and the header. b->iov is then what is to be written at b->offset.
void batch_seal(struct batch *b, uint32_t flags, struct ox_journal_pos mark, uint64_t sequence);

#endif
