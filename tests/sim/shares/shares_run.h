// shares_run.h - one seed of `oxsim --shares`.
#ifndef TESTS_SIM_SHARES_SHARES_RUN_H
#define TESTS_SIM_SHARES_SHARES_RUN_H

#include "../cluster/rig.h"

// Runs a share group under random faults, and adds what happened to `counts` unless that is NULL. Prints the violation
// and returns false if there is one.
bool shares_run(uint64_t seed, bool verbose, json_t *counts, uint64_t *ret_hash);
// Prints the counts. False if many seeds have run, and some kind of event has never happened.
bool shares_report(const json_t *counts);

#endif
