// chunk.h - builds a chunk from records, uploads it, and adds its blocks to the ledger's node.
#ifndef LEDGER_BUCKET_PACK_CHUNK_H
#define LEDGER_BUCKET_PACK_CHUNK_H

#include "ledger/bucket/core/edit.h"
#include "ledger/bucket/core/objects.h"

// Zeroed memory is an empty chunk.
struct bp_chunk {
    struct bp_extents blocks; // read-only; the upload sets their attempt
    uint64_t bytes;           // read-only: of the records
    uint32_t replaced;        // in a merge: the attempt of its first source, whose key it must not get
    struct ox_buf *parts;     // private
    size_t part_count, part_cap;
    char why[BP_WHY_BYTES]; // result of a failed upload
};

// Adds the records of `count` entries from `first`, which must follow those that it has (asserted).
void bp_chunk_add(struct bp_chunk *chunk, uint32_t block_bytes, int64_t first, uint32_t count, struct ox_buf give_records);
// Uploads a chunk that is not empty under a new key, and releases its records. With `read_back`, it then compares the
// whole object with what it sent. Errors: CHECKSUM (they differ, or the object is missing), and those of the bucket.
void bp_chunk_upload(struct bp_place *p, struct ox_op *op, struct bp_chunk *chunk, struct bp_ref ledger,
                     const struct ox_kv *custom, bool read_back);
// Frees the chunk, which is then empty.
void bp_chunk_fini(struct bp_chunk *chunk);

// Adds the keys of the chunks that these blocks of a ledger belong to.
void bp_chunks_add_keys(struct bp_keys *keys, struct bp_ref ledger, const struct bp_extents *blocks);

// For the change of an edit: appends the blocks of uploaded chunks to the node. `basis` is where its chunks ended before
// the upload. Errors: NO_LEDGER (it is being deleted), CONFLICT (another process has recorded chunks since).
enum ox_err bp_chunks_record(struct bp_edit *e, int64_t basis, const struct bp_extents *blocks) OX_CHECKED;

#endif
