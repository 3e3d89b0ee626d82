// exemption.h - the cases in which an oracle does not apply a rule, and how often each has occurred.
//
// An exemption must follow from something that the test did, such as a fault that it injected. What the broker logs or
// reports about itself may narrow an exemption, but never grants one.
#ifndef TESTS_SIM_EXEMPTION_H
#define TESTS_SIM_EXEMPTION_H

#include <stdbool.h>

// One bit for each oracle. A mode of oxsim uses one or two.
enum oracle {
    ORACLE_WORKLOAD = 1U << 0U,
    ORACLE_WORLD = 1U << 1U,
    ORACLE_RIG = 1U << 2U,
    ORACLE_CUTOVER = 1U << 3U,
    ORACLE_DISASTER = 1U << 4U,
    ORACLE_GUEST = 1U << 5U,
    ORACLE_METADATA = 1U << 6U,
    ORACLE_MIRROR = 1U << 7U,
    ORACLE_REPLICATION = 1U << 8U,
    ORACLE_SHARES = 1U << 9U,
    ORACLE_FAILOVER = 1U << 10U,
};

enum exemption {
#define X(oracle, name, ...) EXEMPT_##name,
#include "exemptions.def"
#undef X
    EXEMPTION_COUNT
};

// Returns `applies`, and counts a use if it is true. Ask last, so that only a broken rule counts:
// `if (is_missing && !exempt(EXEMPT_FORGOTTEN, topic_was_deleted))`.
bool exempt(enum exemption which, bool applies);
// Starts counting from zero. Processes that are forked afterwards add to the same counts.
void exemptions_start(void);
// Stops or resumes counting in this process, such as for the second run of a seed.
void exemptions_pause(bool paused);
// Prints the count of every exemption of these oracles, which are bits of `enum oracle`.
void exemptions_print(unsigned oracles);

#endif
