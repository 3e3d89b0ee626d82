// recovery.h - lets a broker that doubts its metadata in PostgreSQL get back to work without an operator.
//
// The broker stops serving. Beside it, an *attempt* runs what `oxbowd --restore-metadata` would, on a backend
// with a session of its own, but only as far as restore/triage.h finds that needed and safe. If the attempt succeeds,
// the process starts again. If it refuses, a broker that was serving stays halted, and one that was starting exits.
#ifndef OXBOWD_RECOVERY_H
#define OXBOWD_RECOVERY_H

#include <stdbool.h>

#include "base/err.h"

struct oxbowd;
struct recovery;

// True if the broker's storages would show what a failover of its metadata store has lost.
bool recovery_has_evidence(const struct oxbowd *b);
// The running broker's metadata has become stale. Begins a recovery if there is evidence, and otherwise logs the halt.
void recovery_after_halt(struct oxbowd *b);
// The start has failed. If a doubt about PostgreSQL is the cause, begins a recovery and returns true.
bool recovery_after_start(struct oxbowd *b);
// Ends the recovery, because the broker is stopping. Once b->recovery is NULL, it calls oxbowd_stop again.
void recovery_stop(struct oxbowd *b);

#endif
