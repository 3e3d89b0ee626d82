// cutover.h - one seed of `oxsim --cutover`, `--write-back` or `--demotion`.
#ifndef TESTS_SIM_CUTOVER_CUTOVER_H
#define TESTS_SIM_CUTOVER_CUTOVER_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

enum cutover_mode { MODE_PROMOTION, MODE_WRITE_BACK, MODE_DEMOTION };

// Runs a seed and gives its event hash. After a violation it prints that and returns false. `counts` is NULL, or an
// object to which the run adds its counts, such as "promotions refused".
bool cutover_run(uint64_t seed, enum cutover_mode mode, bool verbose, json_t *counts, uint64_t *ret_hash);
// Prints the counts. False if they are of 20 seeds or more, and no promotion was done, refused or interrupted.
// MODE_DEMOTION asks that of the demotions.
bool cutover_report(json_t *counts, enum cutover_mode mode);

#endif
