// compacted_ledger.h - what a compacted ledger says about itself. broker/format/compaction_entry.h has the layout of its
// entries. Besides the keys that name its topic and incarnation, its custom metadata has:
//
//   pulsar/compactedTo     "ledger:entry" of its horizon; Pulsar writes a binary message id instead
//   KafkaEndOffset         see below
//   oxbow/compacted-from   "id:first": its run read the compacted ledger `id`, and the log began with the ledger `first`
#ifndef MLEDGER_FORMAT_COMPACTED_LEDGER_H
#define MLEDGER_FORMAT_COMPACTED_LEDGER_H

#include "mledger/format/record.h"

#define COMPACTION_PROPERTY "CompactedTopicLedger" // stored with the position of the cursor __compaction
// The offset after the horizon. A cleaner's run stores it with the horizon, and in the custom metadata of its ledger for
// a repair of the cursor. A ledger that Pulsar's rules wrote does not have it. Stored by 0.2.0 and earlier: likewise.
#define OX_COMPACTION_END "KafkaEndOffset"
// Stored with the horizon by a repair or restore of the cursor, which has lost the other numbers.
#define OX_COMPACTION_REPAIRED "OxbowRepaired"

// How far a compacted ledger reaches.
struct ox_horizon {
    struct ox_pos pos;
    int64_t end; // OX_COMPACTION_END, or -1
};
// Adds the horizon, and the log's incarnation unless that is 0, to the custom metadata of a new ledger.
void ox_compacted_label(struct ox_kv *custom, struct ox_horizon horizon, int64_t incarnation);
// Reads the horizon from custom metadata. False if it is not there.
bool ox_compacted_find_horizon(const struct ox_kv *custom, struct ox_horizon *ret);
// Adds oxbow/compacted-from.
void ox_compacted_label_inputs(struct ox_kv *custom, int64_t former, int64_t first_ledger);
// The position after which a ledger's run has read the log, given the id and horizon of an earlier compacted ledger.
struct ox_pos ox_compacted_input_start(const struct ox_kv *custom, int64_t former, struct ox_pos former_horizon);

#define COMPACTION_HEAD_BYTES_MAX 48u
// What stands before an entry of `len` bytes in a compacted ledger; returns its length.
size_t compaction_head_put(uint8_t out[COMPACTION_HEAD_BYTES_MAX], struct ox_pos pos, int32_t partition, size_t len);
// Takes an entry of a compacted ledger apart; *ret_entry is borrowed. Errors: CORRUPT.
enum ox_err compaction_stored_parse(struct ox_buf stored, struct ox_pos *ret_pos, struct ox_buf *ret_entry) OX_CHECKED;

#endif
