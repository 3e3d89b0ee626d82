// codec.h - the envelope that footers, metadata nodes and the identity share, and the fields inside it.
//
// An envelope ends with a trailer, so that it can be read from the end of an object. Integers are little endian.
//
//   bytes   contents
//   n       the body: a sequence of fields
//   4       n
//   3       the magic, which names the kind of body
//   1       the version: 1, unless the body's description names another
//   4       CRC-32C of all of the above
//
// A number is a protobuf varint. A string is its length and its bytes, none of which is 0. Custom metadata is the
// number of pairs, and a key and a value for each.
//
// A new version keeps the trailer and raises the version of the bodies that it changes. A reader refuses a version that
// it does not know, so brokers must be able to read a version before any of them writes it.
#ifndef LEDGER_BUCKET_FORMAT_CODEC_H
#define LEDGER_BUCKET_FORMAT_CODEC_H

#include "base/buf.h"
#include "base/encoding/varint.h"
#include "base/kv.h"

#define BP_TRAILER_BYTES 12u

// Reads the fields of a body. After a field that is malformed, `bad` is set and all fields read as 0 or empty.
struct bp_reader {
    const uint8_t *at, *end;
    bool bad;
    uint8_t version; // of the envelope
};

// Adds the trailer to a body and returns the envelope. It frees the body. `magic` has three characters.
struct ox_buf bp_envelope_close(struct ox_str *give_body, const char *magic);
// The same with a version other than 1.
struct ox_buf bp_envelope_close_as(struct ox_str *give_body, const char *magic, uint8_t version);
// The size of the envelope with which these bytes end, as its trailer states it. 0 if they are shorter than a trailer.
uint64_t bp_envelope_bytes(struct ox_buf suffix);
// True if the bytes end with an envelope, of any kind and version, whose checksum is right.
bool bp_envelope_is_intact(struct ox_buf suffix);
// Checks the envelope with which the bytes end, and returns a reader that borrows them. Errors: CORRUPT, UNSUPPORTED.
enum ox_err bp_envelope_open(struct ox_buf suffix, const char *magic, struct bp_reader *ret) OX_CHECKED;
// The same for a body that has the versions from 1 to `version_max`.
enum ox_err bp_envelope_open_up_to(struct ox_buf suffix, const char *magic, uint8_t version_max,
                                   struct bp_reader *ret) OX_CHECKED;

// Reads a number, which is malformed if it exceeds `max`.
uint64_t bp_read_number(struct bp_reader *r, uint64_t max);
// Reads a number that must fit 32 bits.
uint32_t bp_read_u32(struct bp_reader *r);
// Reads the number of items that follow, each of which takes at least one byte.
size_t bp_read_count(struct bp_reader *r);
// Reads a string, which the caller frees.
char *bp_read_string(struct bp_reader *r);
// Reads custom metadata into an empty list.
void bp_read_custom(struct bp_reader *r, struct ox_kv *custom);
// OK if the whole body has been read and was well-formed; otherwise CORRUPT.
enum ox_err bp_read_end(const struct bp_reader *r) OX_CHECKED;

// Appends a string.
void bp_add_string(struct ox_str *body, const char *text);
// Appends custom metadata. NULL stands for none.
void bp_add_custom(struct ox_str *body, const struct ox_kv *custom);

#endif
