// refusals.h - remembers the producers whose first batch for a partition has to be sent again.
//
// A partition accepts any sequence number from a producer that it does not know. If the first batch is refused while
// the partition is unavailable, the second one, which is already on its way, would be stored before it.
#ifndef KAFKA_DATA_REFUSALS_H
#define KAFKA_DATA_REFUSALS_H

#include "kafka/data/target.h"

// Notes the refusal of a batch with the target's error, if it is its producer's first and the producer will retry.
void refusals_note(const struct ox_kafka_target *t, const struct ox_kbatch *b);
// True if the first batch of this producer and epoch was refused for the target in the last five minutes.
bool refusals_have(const struct ox_kafka_target *t, const struct ox_kbatch *b);
// Forgets all refusals.
void refusals_clear(struct ox_kafka *k);

#endif
