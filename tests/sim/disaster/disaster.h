// disaster.h - one seed of `oxsim --disasters`.
#ifndef TESTS_SIM_DISASTER_DISASTER_H
#define TESTS_SIM_DISASTER_DISASTER_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

// The seeds of named scenarios choose their storage by these ranges. Those of oxsim draw it.
#define DISASTER_BUCKET_SEEDS 1000U // this many seeds have no bucket, the next as many have one, and so on
#define DISASTER_ROW_SEEDS 3000U    // the first with fast writes, which every second thousand with a bucket has

// Runs the storage verbs in random order while whole clusters fail. Prints the violation and returns false if there is
// one. `counts` is NULL, or an object in which the run counts its steps, such as "cleanup: done" or "damage schema".
bool disaster_run(uint64_t seed, bool verbose, json_t *counts, uint64_t *ret_hash);
// Prints the counts that concern snapshots and fast writes. False if hundreds of seeds with fast writes have missed a
// kill or a freeze at one of their crash points, or another rare step.
bool disaster_report(const json_t *counts);

#endif
