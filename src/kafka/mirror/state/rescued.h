// rescued.h - the part of a plan that says how far `mirrors rescue` has copied each partition.
#ifndef KAFKA_MIRROR_STATE_RESCUED_H
#define KAFKA_MIRROR_STATE_RESCUED_H

#include "base/encoding/json.h"
#include "wire/kafka/uuid.h"

// The JSON members are named like these. It owns no memory.
struct rescued {
    int32_t partition; // of the source
    int64_t next;      // the source's records before this offset have been dealt with; 0: none
    // A batch is entered here before it is appended, so that a later run can find out whether it was stored.
    struct rescued_batch {
        int64_t producer_id; // unique to this batch; 0: there is no batch
        int64_t next;        // replaces the one above if the batch is stored
        char topic[250];
        struct ox_kafka_uuid topic_id;
        int32_t partition, leader_epoch;
        int64_t offset; // the batch, if it was stored, is at this offset or later
    } pending;
};

struct rescued_list {
    struct rescued *items; // the owner frees it
    size_t count;
};

// The entry of a partition, or one without progress.
struct rescued rescued_get(const struct rescued_list *list, int32_t partition);
// Adds or replaces the entry of r->partition.
void rescued_set(struct rescued_list *list, const struct rescued *r);
// Fills an empty list from `in`, which may be NULL. False if it is malformed.
bool rescued_decode(struct rescued_list *list, const json_t *in);
// The stored form, which the caller owns.
json_t *rescued_encode(const struct rescued_list *list);

#endif
