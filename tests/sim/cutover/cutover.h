// cutover.h - one seed of `oxsim --cutover` or `oxsim --write-back`.
#ifndef TESTS_SIM_CUTOVER_CUTOVER_H
#define TESTS_SIM_CUTOVER_CUTOVER_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

// Runs a seed and gives its event hash. After a violation it prints that and returns false. `counts` is NULL, or an
// object to which the run adds its counts, such as "promotions refused".
bool cutover_run(uint64_t seed, bool writes_back, bool verbose, json_t *counts, uint64_t *ret_hash);
// Prints the counts. False if they are of 20 seeds or more, and no promotion was done, refused or interrupted.
bool cutover_report(json_t *counts);

#endif
