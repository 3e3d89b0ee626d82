// step.h - one step of a rescue, on the leader of the target partition.
#ifndef KAFKA_MIRROR_RESCUE_STEP_H
#define KAFKA_MIRROR_RESCUE_STEP_H

#include "broker/core/peer.h"

// Settles the plan's pending batch, or else fetches once and appends at most one batch. A step that another run has
// overtaken does nothing, and neither does one without arguments. Its context is the struct ox_kafka.
//
// | argument | meaning |
// |---|---|
// | mirror, topic, run, partition | the partition of the source |
// | copyEnd, to | the offset up to which it was copied, and the one at which the rescue ends |
// | target, targetPartition | where the records go |
// | settles | if true, the target is that of the pending batch, and nothing is fetched |
// | checks | if true, nothing is appended, and `checked` in `carried` becomes the end of what would have been |
// | limit | if present, no batch from this offset on is taken |
// | repeats | if true, records that may have been written again here are taken |
// | refusal | if present, the error of a step that finds a record to append |
// | carried | what the last step has returned under this name. Its `scanned` starts at the copy's last stable offset |
//
// The result has `carried`, the `records` that were appended, the offsets that the source has `deleted` before they
// were fetched, `unchecked` if it has accepted a batch that the deleted part of the log here may have had, and `error`,
// a sentence, if further steps are of no use.
// Errors: INVALID, SHUTDOWN, NOT_OWNER, NOT_FOUND (the plan lacks the run), those of the partition and the plan.
extern const struct ox_peer_service ox_mirror_rescue_step;

#endif
