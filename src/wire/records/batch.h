// batch.h - Kafka's record batch (magic 2): reading and building. Numbers are big-endian.
//
// | at | bytes | field                            | at | bytes | field          |
// |----|-------|----------------------------------|----|-------|----------------|
// |  0 | 8     | base offset                      | 27 | 8     | base timestamp |
// |  8 | 4     | bytes that follow                | 35 | 8     | max timestamp  |
// | 12 | 4     | leader epoch                     | 43 | 8     | producer id    |
// | 16 | 1     | magic                            | 51 | 2     | producer epoch |
// | 17 | 4     | CRC-32C of the bytes from 21 on  | 53 | 4     | base sequence  |
// | 21 | 2     | attributes                       | 57 | 4     | record count   |
// | 23 | 4     | last offset delta                | 61 |       | records        |
//
// The records are compressed as one block. A record is its length, an unused byte, timestamp delta, offset delta, key,
// value, header count, and a key and a value per header. Its numbers are zig-zag varints; a length of -1 means null.
#ifndef WIRE_RECORDS_BATCH_H
#define WIRE_RECORDS_BATCH_H

#include "wire/records/codec.h"

#define OX_KBATCH_MAGIC_AT 16
#define OX_KBATCH_CRC_FROM 21
#define OX_KBATCH_HEADER_BYTES 61
#define OX_KBATCH_PLAIN_BYTES_MAX ((size_t)32 * 1024 * 1024) // the records of one batch, decompressed
#define OX_KBATCH_RECORDS_MAX (1 << 23)                      // more than fit into that

// Bits of the attributes.
enum {
    OX_KBATCH_CODEC = 7,
    OX_KBATCH_APPEND_TIME = 8, // every record's timestamp is max_timestamp
    OX_KBATCH_TRANSACTIONAL = 16,
    OX_KBATCH_CONTROL = 32,
};

// A batch's header, and where its records are.
struct ox_kbatch {
    int64_t base_offset, base_timestamp, max_timestamp;
    int64_t producer_id; // negative: none
    int32_t leader_epoch, last_offset_delta, base_sequence, count;
    uint32_t crc;
    uint16_t attributes;
    int16_t producer_epoch;
    struct ox_span records; // borrowed, still compressed
};

// A header without producer, leader epoch, timestamps and records.
struct ox_kbatch ox_kbatch_blank(int64_t base_offset);
// Reads the batch at the start of `bytes`; more may follow it. The CRC is not verified. Errors: END_OF_FILE (the batch
// is cut off), UNSUPPORTED (magic 0 or 1), MALFORMED.
enum ox_err ox_kbatch_parse(struct ox_span bytes, struct ox_kbatch *ret) OX_CHECKED;
// Writes the header as it stands, with b->crc.
void ox_kbatch_put_header(const struct ox_kbatch *b, uint8_t out[OX_KBATCH_HEADER_BYTES]);
// The bytes of the batch with a new CRC. The caller owns one reference.
struct ox_buf ox_kbatch_seal(const struct ox_kbatch *b);
// The same with other records, which are compressed as the attributes say.
struct ox_buf ox_kbatch_build(const struct ox_kbatch *b, struct ox_span plain);
// The offset after the batch's last.
static inline int64_t ox_kbatch_end(const struct ox_kbatch *b)
{
    return (int64_t)((uint64_t)b->base_offset + (uint64_t)b->last_offset_delta + 1);
}
// The sequence number of the batch's last offset. Sequence numbers wrap from INT32_MAX to 0.
static inline int32_t ox_kbatch_last_sequence(const struct ox_kbatch *b)
{
    return (int32_t)(((int64_t)b->base_sequence + b->last_offset_delta) & INT32_MAX);
}

// A record. The spans are borrowed; data NULL means null.
struct ox_krecord {
    int64_t timestamp;
    int32_t offset_delta, header_count;
    struct ox_span key, value;
    struct ox_span headers; // encoded
    struct ox_span encoded; // result of reading: the whole record
};
// The plain records of a batch, as ox_inflate gives them within OX_KBATCH_PLAIN_BYTES_MAX.
enum ox_err ox_kbatch_inflate(const struct ox_kbatch *b, struct ox_inflater *z, struct ox_span *ret) OX_CHECKED;
// Takes the first record off *plain. False at the end, and at a malformed record, which leaves plain->len above 0.
bool ox_krecord_next(const struct ox_kbatch *b, struct ox_span *plain, struct ox_krecord *ret);
// Takes the first header off *headers; false at the end.
bool ox_krecord_next_header(struct ox_span *headers, struct ox_span *ret_key, struct ox_span *ret_value);
// Appends a header to the encoded headers of a record.
void ox_krecord_add_header(struct ox_str *headers, struct ox_span key, struct ox_span value);
// Appends a record to `plain`, and updates the count, the timestamps and the last offset delta in *b.
void ox_krecord_add(struct ox_kbatch *b, struct ox_str *plain, const struct ox_krecord *r);

// The end of a transaction in one partition.
struct ox_kmarker {
    int64_t producer_id;
    int16_t producer_epoch;
    int32_t coordinator_epoch;
    bool commit;
};
// The control batch for a marker. The caller owns one reference.
struct ox_buf ox_kmarker_build(const struct ox_kmarker *m, int64_t timestamp);
// True if the batch holds a transaction marker.
bool ox_kmarker_parse(const struct ox_kbatch *b, struct ox_kmarker *ret);

// The bytes of a slice, borrowed.
static inline struct ox_span ox_span_of_buf(struct ox_buf buf)
{
    return (struct ox_span){buf.data, buf.len};
}
// The bytes of a string, borrowed; never null.
static inline struct ox_span ox_span_of_str(const struct ox_str *s)
{
    return (struct ox_span){(const uint8_t *)ox_str_get(s), s->len};
}
// Appends a zig-zag varint.
void ox_zigzag_add(struct ox_str *out, int64_t value);
// Takes a zig-zag varint off *in; false if there is none.
bool ox_zigzag_take(struct ox_span *in, int64_t *ret);

#endif
