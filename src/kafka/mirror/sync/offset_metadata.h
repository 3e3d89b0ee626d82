// offset_metadata.h - carries the metadata of a group's offset between brokers, in a row of JSON.
//
// A JSON string must be UTF-8, and metadata need not be: Python's confluent_kafka ends it with a zero byte, which the
// codec keeps as C0 80. Such a row gets a last element with the bytes in base64.
#ifndef KAFKA_MIRROR_SYNC_OFFSET_METADATA_H
#define KAFKA_MIRROR_SYNC_OFFSET_METADATA_H

#include "base/encoding/json.h"

// Puts the metadata at `index` of an array, which has "" there and does not end with a string. Returns the array.
json_t *offset_metadata_pack(json_t *row, size_t index, const char *metadata);
// Returns a copy of the metadata. The row must have a string at `index`.
char *offset_metadata_dup(const json_t *row, size_t index);

#endif
