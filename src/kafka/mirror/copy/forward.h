// forward.h - what forward.c, sender.c and arrivals.c share. A forward is a client's batch on its way through the source.
#ifndef KAFKA_MIRROR_COPY_FORWARD_H
#define KAFKA_MIRROR_COPY_FORWARD_H

#include "kafka/mirror/copy/copy.h"
#include "kafka/server/relay.h"

enum { WITH_ABORTABLE = 11, WITH_IMPLICIT_ADD = 12 }; // the first versions of Produce with these features

#define WARNING_NS (60 * OX_SEC) // between two log lines on the same subject

enum forward_state {
    FORWARD_HELD,     // waits for the copy to follow the source, or for the partition to become writable
    FORWARD_QUEUED,   // waits for its sender
    FORWARD_SENT,     // waits for the source's answer
    FORWARD_ANSWERED, // waits for the copy to store it
    FORWARD_LOST,     // its outcome is unknown; it is kept for a while, in case it turns up in the copy
};

// It outlives its client's request and its copy for as long as it is SENT.
struct forward {
    struct ox_kafka_forward *client; // NULL once that has its answer
    struct copy *copy;               // NULL once that has lost the partition
    struct ox_link in_copy, in_sender;
    struct sender *sender; // while it is QUEUED
    unsigned lane;         // of that sender
    enum forward_state state;
    struct ox_kbatch batch;          // the header, with the source's base offset once it is ANSWERED
    struct ox_kcheck_result verdict; // why it must not go to the source
    int64_t alias;                   // its producer id at the source, once it is QUEUED
    int64_t taken_ms;                // from the client
    int64_t gap_end;                 // the source's end at a later time, if the batch before it is missing; else 0
    int64_t append_time;             // from the source
    uint64_t arrivals;               // how many batches the copy had received when this one was queued
    struct ox_timer deadline;
    struct ox_partition_watch watch; // while it has a client
};

// forward.c
// The setter of a forward's state. No transition leads from SENT back, so nothing is sent twice.
void forward_set_state(struct forward *f, enum forward_state state);
// Takes the source's answer to a SENT forward, or NULL and the reason that there is none.
void forward_answered(struct forward *f, const struct oxk_produce_response_partition *answer, const char *why);
// Frees a forward that has no client and is not with a sender.
void forward_free(struct forward *f);

// sender.c
// Queues a forward for the source's leader of its partition.
void sender_add(struct forward *f);
// Takes a QUEUED forward back.
void sender_remove(struct forward *f);
// Sends what is queued, as far as the connections have room.
void senders_flush(struct worker *w);

// arrivals.c
// True if the copy has stored the batch of an ANSWERED forward where the source said. That batch is then no direct write.
bool arrivals_claim(struct copy *c, const struct forward *f);
// Counts as direct writes the received batches that can no longer match a forward, and forgets them.
void arrivals_judge(struct copy *c);

#endif
