// audit.h - checks a quick recovery: an operator's restore, on copies of the metadata and the bucket, finds nothing more.
#ifndef TESTS_SIM_FAILOVER_AUDIT_H
#define TESTS_SIM_FAILOVER_AUDIT_H

#include "../cluster/rig.h"

// True for the line that a recovery logs once it has written its plan.
bool audit_is_due(const char *line);
// Runs that restore in a simulation of its own, and records a finding as a violation of the rig.
void audit_recovery(struct rig *r);

#endif
