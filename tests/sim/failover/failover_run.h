// failover_run.h - one seed of `oxsim --failover`.
#ifndef TESTS_SIM_FAILOVER_FAILOVER_RUN_H
#define TESTS_SIM_FAILOVER_FAILOVER_RUN_H

#include "../cluster/rig.h"

// Runs failovers of the metadata under load, and adds what happened to `counts` unless that is NULL. Prints the
// violation and returns false if there is one.
bool failover_run(uint64_t seed, bool verbose, json_t *counts, uint64_t *ret_hash);
// Prints the counts. False if many seeds have run, and some case has never occurred.
bool failover_report(const json_t *counts);

#endif
