// verify.h - compares a copied partition with its source, one slice at a time.
#ifndef KAFKA_MIRROR_READINESS_VERIFY_H
#define KAFKA_MIRROR_READINESS_VERIFY_H

#include "broker/core/peer.h"
#include "kafka/server/server.h"

// The progress of one partition's comparison. It is finished when it has failed, or when `next` has reached `to`.
// It owns `topic` and the sentences.
struct ox_mirror_verification {
    const char *mirror;
    char *topic;
    int32_t partition;
    bool batches_only; // in: the keys of a compacted topic are not compared
    bool probe;        // in: every ledger of the copy must answer first
    int64_t next;      // in and result: the first offset that has not been compared; -1 if the source does not tell it
    int64_t to;        // in and result: the end of the comparison, or -1 for the log end
    bool begun;        // result: `from` is valid
    int64_t from;      // result: the first offset that was compared
    int64_t identical, compacted, bytes; // result, added to: batches, and the size of the identical ones
    int64_t ticket;                      // result: names the audit that waits on the owner for the next slice
    char *difference;                    // result: the comparison ends at `next`, because the logs differ
    char *error;                         // result: likewise, because one of them could not be read
    char *unreadable;                    // result, with `probe`: nothing was compared, because a ledger does not answer
};
// True if its error is that the source does not have the offset `next`.
bool ox_mirror_verification_is_out_of_range(const struct ox_mirror_verification *v);
// Frees its strings.
void ox_mirror_verification_fini(struct ox_mirror_verification *v);

// Asks the partition's owner to compare the next slice. A difference makes the partition FAILED, unless it has
// failed over.
// Errors, each of which also sets the verification's `error`: TOPIC_NOT_FOUND (there is nothing to compare), NOT_OWNER,
// NOT_FOUND (the mirror), those of reading the partition and of ox_peer_call_service.
struct ox_mirror_verify {
    struct ox_op op;
    struct ox_mirror_verification *verification; // in and result
    struct ox_peer_call call;                    // private
};
// Starts the operation. The caller holds the server.
void ox_mirror_verify(struct ox_kafka *k, struct ox_mirror_verify *verify);

// The request to the owner, whose context is the struct ox_kafka. The arguments are mirror, topic, partition, next, to,
// and optionally from, ticket, batchesOnly and probe. The result has either only `unreadable`, or from, next, to, ticket,
// the slice's identicalBatches, compactedBatches and bytes, and any `difference` or `error`.
extern const struct ox_peer_service ox_mirror_verify_slice;

#endif
