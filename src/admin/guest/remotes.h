// remotes.h - finds out whether this guest could continue a namespace's geo-replication.
#ifndef ADMIN_GUEST_REMOTES_H
#define ADMIN_GUEST_REMOTES_H

#include "admin/guest/report.h"
#include "broker/core/shard.h"

// Zero it once for all namespaces of a check. Errors: those of the metadata store.
struct guest_remotes {
    struct ox_op op;
    struct guest_report *report; // in: gets the advice
    json_t *refusals;            // in: those of the namespace's inspection, to which obstacles are added
    struct ox_kv clusters;       // in: its keys are the clusters for which topics have replicators
    struct ox_kv silent;         // private: the clusters that have timed out, and are not tried again
};
// Tries those clusters, and the ones that the namespace lists. `ns` is borrowed until it is done.
void guest_remotes_check(struct ox_shard *sh, struct guest_remotes *remotes, const char *ns);
// Frees the members.
void guest_remotes_fini(struct guest_remotes *remotes);

#endif
