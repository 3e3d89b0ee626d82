// node_record.h - a metadata node with long arrays, of which a change decodes and encodes only the items that differ.
//
// The bytes are those of wire/kafka/codec.h. The schema is flexible, and has an int8 with the version, then arrays of
// structs without arrays or structs, and then any tagged fields.
#ifndef KAFKA_ACL_NODE_RECORD_H
#define KAFKA_ACL_NODE_RECORD_H

#include "wire/kafka/codec.h"

#define OX_NODE_FIELDS_MAX 8U

// The items of an array from `first` to before `end`.
struct ox_node_span {
    size_t first, end;
};

// Zeroed memory stands for a node that does not exist.
struct ox_node_record {
    const void *message; // read-only: the generated struct, or NULL
    struct ox_buf bytes; // read-only
    size_t decoded;      // read-only: the items that were not taken from the previous record
    size_t steps;        // read-only: those, and the runs of items that were taken
    struct ox_node_span changed[OX_NODE_FIELDS_MAX]; // private
    struct node_layout *layout;                      // private
    struct node_pool *pool;                          // private
};

// Decodes a node. `previous` is any record of this type, and the result outlives it.
// Errors: CORRUPT, UNSUPPORTED (a newer version).
enum ox_err ox_node_record_decode(const struct ox_kafka_type *type, const struct ox_node_record *previous,
                                  struct ox_buf bytes, struct ox_node_record *ret) OX_CHECKED;
// The part of one of the message's arrays that needs validating. Any other item was in the previous record, and followed
// the same item there, if it follows one now.
struct ox_node_span ox_node_record_changed(const struct ox_kafka_type *type, const struct ox_node_record *record,
                                           const void *items);
// Fills in a copy of the message, whose arrays are in the arena and work with OX_KAFKA_APPEND. It borrows the strings.
void ox_node_record_copy(const struct ox_kafka_type *type, const struct ox_node_record *record, struct ox_arena *arena,
                         void *ret_message);
// Encodes a message in the version that it names. Items that were copied from `previous` keep their bytes. The caller
// owns the result. Errors: those of ox_kafka_encode.
enum ox_err ox_node_record_encode(const struct ox_kafka_type *type, const struct ox_node_record *previous,
                                  const void *message, struct ox_buf *ret_bytes) OX_CHECKED;
// Frees a record, and zeroes it.
void ox_node_record_fini(struct ox_node_record *record);

#endif
