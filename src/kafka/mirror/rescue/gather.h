// gather.h - builds one batch from the source's records that a committed reader of the copy lacks. No I/O.
#ifndef KAFKA_MIRROR_RESCUE_GATHER_H
#define KAFKA_MIRROR_RESCUE_GATHER_H

#include "base/encoding/json.h"
#include "kafka/log/mirrored.h"
#include "kafka/mirror/source/source.h"
#include "wire/records/batch.h"

// Zero it and set the inputs. The caller frees `plain`.
struct gather {
    int64_t next;             // in: the first offset to read. Result: the first that was not dealt with
    int64_t copy_end;         // in: the copy has the source's log up to here
    json_t *open;             // in: the first offsets of the transactions that are open there, by producer id
    int64_t limit;            // in: it stops before a batch that starts here or later
    bool doubts_transactions; // in: an application may have repeated any transaction here, with other batches
    // in, may be NULL: the partition that continues the copy. An idempotent producer that had no answer may have sent a
    // batch again there.
    const struct ox_partition *own;
    json_t *absent; // in: by producer id, a gather_position before which `own` has none of the source's batches
    struct ox_kbatch doubted; // result: the batch at which it stopped because it may be here already, if its count is not 0
    size_t bytes_max;         // in: of `plain`; only a first record can exceed it
    struct ox_kbatch batch; // result: the header for `plain`, without a producer
    struct ox_str plain;    // result: the records
};

// Both take the response to a fetch of committed records, and stop before a batch that is damaged.
// Updates `open` for the batches before copy_end.
void gather_transactions(struct gather *g, const struct oxk_fetch_response_partition *fetched);
// Takes the records. It overwrites the response's list of aborted transactions.
void gather_records(struct gather *g, const struct oxk_fetch_response_partition *fetched);
// The first offset that can have such a record, once `open` is complete.
int64_t gather_first_offset(const struct gather *g);
// Orders the batches of one producer.
int64_t gather_position(const struct ox_kbatch *b);
// Notes in `absent` that `own` has no batch from the doubted one up to a position.
void gather_note_absent(struct gather *g, int64_t position);

#endif
