// reports.h - the current row of each partition of a mirror, from its leader.
#ifndef KAFKA_MIRROR_READINESS_REPORTS_H
#define KAFKA_MIRROR_READINESS_REPORTS_H

#include "kafka/mirror/readiness/verify.h"
#include "kafka/mirror/source/offsets.h"
#include "kafka/mirror/state/request.h"

// Zero it and set the inputs, which are borrowed until done. The caller holds the server.
// Errors: those of registry_sync and of REQUEST_LIST or REQUEST_SYNC.
struct reports {
    struct ox_op op;
    const char *mirror;                // in
    const struct ox_map *topics;       // in: a set of names; NULL for all. SCHEMAS_TOPIC is implied
    bool synced;                       // in: the coordinator syncs the groups first
    const struct source_offsets *ends; // in, may be NULL: a copy that has reached them has its last batch compared
    bool probe;                        // in: also check that each ledger of such a copy can be read
    // result: each partition's row from its leader, or else from the coordinator and with `fenced` set
    struct mirror_request listed;
    struct ox_mirror_verification *proofs; // result: one for each row; zeroed unless it was compared
};
// Starts the operation. An earlier result is freed.
void reports_start(struct ox_mirrors *m, struct reports *r);
// Frees the result.
void reports_fini(struct reports *r);

#endif
