// entry.h - the broker's one view of an entry: message count, times, keys and payload.
//
// No other file of the broker parses an entry. Entries that the log returns are in Pulsar's format: another format is
// translated when it is read, so dispatch, expiry, seek and compaction need no case for it.
#ifndef BROKER_FORMAT_ENTRY_H
#define BROKER_FORMAT_ENTRY_H

#include "wire/message_meta.h"
#include "wire/pulsar_frame.h"

// Everything in it is borrowed from the entry's bytes.
struct ox_entry_view {
    struct ox_message_view parts;
    struct ox_message_meta meta;
};

// Parses an entry, with or without broker entry metadata. The checksum is not verified. False if the entry is
// malformed: `meta` then describes one message without attributes, and `parts.entry` is what a consumer would be sent.
bool ox_entry_parse(struct ox_buf data, struct ox_entry_view *view);
// The number of messages. A malformed entry counts as one.
uint32_t ox_entry_messages(struct ox_buf data);
// The batch index of the last message, or -1 if the entry is not a batch.
int32_t ox_entry_last_index(struct ox_buf data);
// The producer's timestamp, or 0 for a malformed entry.
uint64_t ox_entry_publish_ms(struct ox_buf data);
// The broker's timestamp if the entry has one, otherwise the producer's. False if neither can be read.
bool ox_entry_time_ms(struct ox_buf data, uint64_t *ret_ms);

#endif
