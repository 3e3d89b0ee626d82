// chaos.h - one seed of `oxsim --cluster`.
#ifndef TESTS_SIM_CLUSTER_CHAOS_H
#define TESTS_SIM_CLUSTER_CHAOS_H

#include <stdbool.h>
#include <stdint.h>

// Runs 3 to 5 brokers under random faults and requests. Prints the violation and returns false if there is one.
bool chaos_run(uint64_t seed, bool verbose, uint64_t *ret_hash);

#endif
