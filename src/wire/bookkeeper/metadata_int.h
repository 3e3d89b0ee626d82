// metadata_int.h - the field numbers shared by the binary and the text form of ledger metadata.
#ifndef WIRE_BOOKKEEPER_METADATA_INT_H
#define WIRE_BOOKKEEPER_METADATA_INT_H

#include "wire/bookkeeper/metadata.h"

enum metadata_field {
    FIELD_WRITE = 1,
    FIELD_ENSEMBLE,
    FIELD_LENGTH,
    FIELD_LAST_ENTRY,
    FIELD_STATE,
    FIELD_SEGMENT,
    FIELD_DIGEST,
    FIELD_PASSWORD,
    FIELD_ACK,
    FIELD_CTIME,
    FIELD_CUSTOM,
    FIELD_TOKEN,
    FIELDS,
};
enum { FIELD_SEGMENT_BOOKIE = 1, FIELD_SEGMENT_FIRST = 2, FIELD_CUSTOM_KEY = 1, FIELD_CUSTOM_VALUE = 2 };

// Appends the binary form of a message in text form; false if the text is malformed.
bool bk_metadata_from_text(struct ox_str *to, const uint8_t *text, size_t len);

#endif
