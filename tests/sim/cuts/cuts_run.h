// cuts_run.h - one seed of `oxsim --cuts`.
#ifndef TESTS_SIM_CUTS_CUTS_RUN_H
#define TESTS_SIM_CUTS_CUTS_RUN_H

#include "base/encoding/json.h"

// Runs one seed, and adds its times to `counts`, which may be NULL. Prints the violation and returns false if there is one.
bool cuts_run(uint64_t seed, bool verbose, json_t *counts, uint64_t *ret_hash);
// Prints the longest time to recover from each kind of episode.
void cuts_report(const json_t *counts);

#endif
