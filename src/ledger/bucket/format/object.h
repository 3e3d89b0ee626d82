// object.h - the objects in the bucket: their keys, records and footers.
//
//   key                                      contents
//   identity                                 an envelope (codec.h) "OXI" with the place's UUID as a string
//   claim/<UUID>                             nothing: a cluster has tried to give the prefix this identity
//   a/<name>                                 a side object (ledger/side.h)
//   j/<journal>/<sequence>                   a journal object: records of many ledgers, sorted by ledger, and a footer
//   c/<ledger>-<nonce>/<first>-<attempt>     a chunk: consecutive records of one ledger, and a footer
//   h/<process>-<sequence>                   a beat of beat.h
//   m/<instance>/<value>                     nothing: the key is a mark
//   m/takeover/<number>                      nothing: a restore has taken the bucket over (core/lease.h)
//   n/..., d/...                             a note of key.h
//   probe/...                                a test object of bucket/check.h
//
// Journals and nonces have 16 hexadecimal digits, and attempts 8. Sequence numbers have 10 decimal digits, and marks 20.
//
// A record holds one entry. Its checksum also covers the ledger's nonce and the entry id, so a record that is read from
// the wrong position never passes. Records are the same in both kinds of object, so repacking only concatenates them.
//
//   bytes   contents
//   4       n, little endian
//   4       CRC-32C of the nonce (8 bytes), the entry id (8), n (4), all little endian, and the entry
//   n       the entry
//
// The footer is an envelope "OXF". Its sections describe all records of the object, in order and without a gap.
//
//   the journal; 0 in a chunk
//   the sequence number; in a chunk, the attempt
//   the journal's head when the object was built; 0 in a chunk
//   the number of sections, and for each:
//     the ledger id, less that of the previous section
//     the nonce, the first entry id, the number of records and their bytes
//     custom metadata; empty except in the first section of a chunk and in a section that begins with entry 0
//
// A journal object may have a summary (summary.h) between its records and its footer.
//
// A row (metastore/rows.h) has the same encoding, and the sequence number of the journal object that has its entries too.
// A *rescue object* holds the rows of a journal whose writer is gone. Only its footer has the sequence number
// bp_rescue_sequence(head).
#ifndef LEDGER_BUCKET_FORMAT_OBJECT_H
#define LEDGER_BUCKET_FORMAT_OBJECT_H

#include "ledger/bucket/format/codec.h"
#include "ledger/place.h"

#define BP_IDENTITY_KEY "identity"
#define BP_KEY_BYTES 80u
#define BP_RECORD_HEAD_BYTES 8u
#define BP_EXTENT_BYTES_FULL (16u << 20)   // a read may fetch a whole extent, so longer runs of records are split
#define BP_ENTRY_ID_MAX (INT64_C(1) << 48) // formats refuse larger entry ids, so that sums cannot overflow

// A ledger. The nonce is random and never 0. It tells apart ledgers that had the same id at different times.
struct bp_ref {
    int64_t id;
    uint64_t nonce;
};

// Consecutive entries of one ledger that lie side by side in one object.
struct bp_extent {
    int64_t first;          // entry id
    uint32_t count;         // of entries; at least 1
    uint32_t object;        // the sequence number of a journal object, or the attempt of a chunk
    uint32_t offset, bytes; // of the records in that object
};

// Extents of one ledger, sorted by entry id. Zeroed memory is an empty list; the owner frees `items`.
struct bp_extents {
    struct bp_extent *items;
    size_t count, cap;
};

struct bp_section {
    struct bp_ref ledger;
    struct bp_extent extent;
    struct ox_kv custom;
};

// Zeroed memory is an empty footer.
struct bp_footer {
    uint64_t journal;
    uint32_t object;
    uint32_t head;
    struct bp_section *sections;
    size_t count, cap;
};

// Writes the key of a journal object.
void bp_journal_key(char key[BP_KEY_BYTES], uint64_t journal, uint32_t sequence);
// Writes the key of the chunk that begins with the extent `start`.
void bp_chunk_key(char key[BP_KEY_BYTES], struct bp_ref ledger, const struct bp_extent *start);
// The order of ledgers in a journal object, as for qsort: by id, then by nonce.
int bp_ref_compare(struct bp_ref a, struct bp_ref b);

// The id of the entry after an extent.
static inline int64_t bp_extent_end(const struct bp_extent *e)
{
    return e->first + e->count;
}
// The id of the entry after the last extent, or 0.
int64_t bp_extents_end(const struct bp_extents *list);
// The bytes of all entries, without the heads of their records.
uint64_t bp_extents_length(const struct bp_extents *list);
// The index of the first extent that ends after `entry`, or the count. It holds the entry unless that is in a gap.
size_t bp_extents_seek(const struct bp_extents *list, int64_t entry);
// Appends an extent, which must not begin before the end of the list (asserted).
void bp_extents_add(struct bp_extents *list, struct bp_extent extent);
// Removes the first `count` extents.
void bp_extents_drop(struct bp_extents *list, size_t count);
// Frees the list, which is then empty.
void bp_extents_fini(struct bp_extents *list);

// Writes an append's record, which takes BP_RECORD_HEAD_BYTES more than the entry. Returns the end of the record.
uint8_t *bp_record_put(uint8_t *to, uint64_t nonce, const struct ox_append *append);
// The size of the record at `offset`, which may be at most records.len. 0 if the record does not fit.
size_t bp_record_bytes(struct ox_buf records, size_t offset);
// True if a record that fits is intact, and is this entry of this ledger.
bool bp_record_valid(const uint8_t *record, uint64_t nonce, int64_t entry);
// True if the bytes are exactly the intact records of the extent.
bool bp_records_valid(struct ox_buf records, uint64_t nonce, const struct bp_extent *extent);

// Adds a section after the others, and sets its extent's object and offset. `custom` is copied, and may be NULL.
void bp_footer_add(struct bp_footer *footer, struct bp_ref ledger, struct bp_extent extent, const struct ox_kv *custom);
// The bytes of all records, which is where the summary or the footer begins.
uint32_t bp_footer_offset(const struct bp_footer *footer);
// The caller owns the result.
struct ox_buf bp_footer_encode(const struct bp_footer *footer);
// Decodes the footer with which the bytes end. Errors: CORRUPT, UNSUPPORTED.
enum ox_err bp_footer_decode(struct ox_buf suffix, struct bp_footer *ret) OX_CHECKED;
// Frees the sections; the footer is then empty.
void bp_footer_fini(struct bp_footer *footer);

// The contents of the identity object. The caller owns the result.
struct ox_buf bp_identity_encode(const char *identity);
// Errors: CORRUPT, UNSUPPORTED.
enum ox_err bp_identity_decode(struct ox_buf bytes, char ret[OX_IDENTITY_BYTES]) OX_CHECKED;

#endif
