// alias.h - the ids under which idempotent producers are forwarded after a write-back has joined their batches.
//
// Say that the source saw a producer's sequence numbers 0 to 9 before the promotion, and got 10 to 99 under the mirror's
// id. After the demotion it would refuse 100. But it takes any number from a producer that it does not know, so each run
// forwards under other ids. The copy stores the client's own id, with which the client continues after a promotion.
//
// An alias is the id with some of the bits 36 to 60 inverted, as chosen by the run. A change needs a new plan format.
#ifndef KAFKA_MIRROR_COPY_ALIAS_H
#define KAFKA_MIRROR_COPY_ALIAS_H

#include "kafka/log/partition.h"
#include "kafka/mirror/state/plan.h"

// The bits that are inverted in the topic's run, or 0 if it has no aliases.
int64_t alias_mask(const struct planned_topic *t);
// The producer id under which a client's batch goes to the source.
int64_t alias_at_source(int64_t mask, const struct ox_kbatch *b);
// The producer id that a batch of the source has here.
int64_t alias_resolve(int64_t mask, const struct ox_kbatch *b);
// The batch `b`, which was parsed from `bytes`, with a producer id. One that does not match its CRC stays as it is. The
// caller owns a reference to the result.
struct ox_buf alias_apply(struct ox_buf bytes, const struct ox_kbatch *b, int64_t producer_id);

#endif
