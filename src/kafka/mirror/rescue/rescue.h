// rescue.h - brings over the records that only the source has, in one partition of a topic that has failed over.
#ifndef KAFKA_MIRROR_RESCUE_RESCUE_H
#define KAFKA_MIRROR_RESCUE_RESCUE_H

#include "base/encoding/json.h"
#include "kafka/mirror/rescue/step.h"
#include "kafka/mirror/state/registry.h"

// Set the inputs and zero the rest. The inputs are borrowed until ox_mirror_rescue_fini.
struct ox_mirror_rescue {
    const char *mirror, *topic;              // in
    int32_t partition;                       // in
    const struct oxk_mirror_record_row *row; // in: NULL for a partition that the source has added
    int64_t to;                              // in: the source's end. Later records may be left
    // in: NULL for the same partition of the same topic, if that is safe. Otherwise any topic, in which the number of
    // the partition is taken modulo the count.
    const char *target;
    bool force;               // in: the topic itself also takes records that may have been written again here
    bool unchecked;           // result: it has taken a batch that the deleted part of the log here may have had
    bool finished;            // result
    int64_t records, deleted; // result: the records appended, and the offsets that the source no longer had
    char *error;              // result: why it finished early, or NULL

    struct ox_seq seq;        // private
    struct ox_mirrors *all;   // private
    struct ox_op sync;        // private
    struct ox_peer_call call; // private
    json_t *carried;          // private
};
// Takes an unfinished rescue one step further. It always succeeds. The caller holds the server.
void ox_mirror_rescue_advance(struct ox_mirrors *m, struct ox_op *op, struct ox_mirror_rescue *r);
// Frees what it owns.
void ox_mirror_rescue_fini(struct ox_mirror_rescue *r);

#endif
