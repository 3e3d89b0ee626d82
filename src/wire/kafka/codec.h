// codec.h - Kafka's messages as C structs (struct oxk_...), and their encoding in any version.
//
//   schema           member                                     null
//   string           const char *                               NULL
//   bytes            struct ox_buf, borrowed                    data == NULL
//   records          struct ox_kafka_records, borrowed          parts == NULL
//   []T              T *name; size_t n_name                     name == NULL
//   struct           embedded, or a pointer if it is nullable   NULL
//
// Where a version does not allow null, the encoder writes the empty value. A zero byte inside a string is kept as
// C0 80, as in Java's modified UTF-8, and is written as a zero byte again. Strings are not checked to be UTF-8.
#ifndef WIRE_KAFKA_CODEC_H
#define WIRE_KAFKA_CODEC_H

#include "gen/kafka_messages.h"
#include "wire/kafka/errors.h"
#include "wire/proto.h"

#define OX_KAFKA_STRING_BYTES_MAX 32767

// `count` values of `size` bytes with the defaults of `type`, or zeroed if it is NULL. Never NULL: the arena's limit
// must allow them (asserted).
void *ox_kafka_values(struct ox_arena *arena, const struct ox_kafka_type *type, size_t size, size_t count)
    __attribute__((returns_nonnull));
// Makes room for one more value in an array that was empty or built by this function alone; returns the array.
void *ox_kafka_values_grow(struct ox_arena *arena, const struct ox_kafka_type *type, size_t size, void *items,
                           size_t count) __attribute__((returns_nonnull));

// A value with every field at its default: struct oxk_fetch_request fetch = OX_KAFKA_DEFAULTS(oxk_fetch_request).
#define OX_KAFKA_DEFAULTS(name) (*(const struct name *)name##_type.defaults)
// Sets parent->member to `count` default elements and returns the first. These macros evaluate `parent` repeatedly.
#define OX_KAFKA_ARRAY(arena, parent, member, count)                                                        \
    ((parent)->member = ox_kafka_values((arena), OX_KAFKA_TYPE((parent)->member), sizeof *(parent)->member, \
                                        (parent)->n_##member = (count)))
// Appends a default element to parent->member and returns it. Earlier elements may move. Do not mix it with
// OX_KAFKA_ARRAY on one array.
#define OX_KAFKA_APPEND(arena, parent, member)                                                                   \
    ((parent)->member = ox_kafka_values_grow((arena), OX_KAFKA_TYPE((parent)->member), sizeof *(parent)->member, \
                                             (parent)->member, (parent)->n_##member),                            \
     &(parent)->member[(parent)->n_##member++])

// For each of `count` structs, whether another one has the same map keys. The result lives in the arena.
const bool *ox_kafka_duplicates(struct ox_arena *arena, const struct ox_kafka_type *type, const void *items, size_t count);

// Decodes a message from the front of *input and advances *input past it. ret_message is the address of a pointer to
// the generated struct. The message is one allocation from the arena, made after the input has been validated. Its
// bytes and records point into the input and hold no references. Unknown tagged fields are skipped.
// Errors: MALFORMED, UNSUPPORTED (no such version), TOO_BIG (the arena's limit).
enum ox_err ox_kafka_decode(const struct ox_kafka_type *type, int version, struct ox_arena *arena, struct ox_buf *input,
                            void *ret_message) OX_CHECKED;

// Encodes a message into one slice, of which the caller owns a reference. Fields that the version lacks are left out.
// Errors: UNSUPPORTED (no such version), TOO_BIG (a string above OX_KAFKA_STRING_BYTES_MAX, or 2 GiB in all).
enum ox_err ox_kafka_encode(const struct ox_kafka_type *type, int version, const void *message,
                            struct ox_buf *ret_bytes) OX_CHECKED;
// The name of a field that is set, is not ignorable and is missing from the version, or NULL. A client must not send
// such a request: the server would do something other than what was asked.
const char *ox_kafka_lost_field(const struct ox_kafka_type *type, int version, const void *message);

// A request or response with its length and header, as slices for a vectored write. Large record slices are shared
// with the message rather than copied. The frame holds a reference to each slice. Zeroed memory is an empty frame.
struct ox_kafka_frame {
    struct ox_buf *parts;
    size_t n_parts;
    size_t bytes;
};

// Frames a request for the key and version in its header. Errors: as ox_kafka_encode; UNSUPPORTED for a lost field.
enum ox_err ox_kafka_frame_request(const struct oxk_request_header *header, const void *request,
                                   struct ox_kafka_frame *ret_frame) OX_CHECKED;
// Frames a response. Errors: as ox_kafka_encode.
enum ox_err ox_kafka_frame_response(const struct ox_kafka_api *api, int version, int32_t correlation_id,
                                    const void *response, struct ox_kafka_frame *ret_frame) OX_CHECKED;
// Releases the slices; the frame is empty then.
void ox_kafka_frame_fini(struct ox_kafka_frame *frame);

// The version of the request header that goes with a version of an API.
int ox_kafka_request_header_version(const struct ox_kafka_api *api, int version);
// The version of the response header.
int ox_kafka_response_header_version(const struct ox_kafka_api *api, int version);

#endif
