// clients.h - the consumers that use the source directly, and the source's topics that are not mirrored.
#ifndef KAFKA_MIRROR_PROMOTE_CLIENTS_H
#define KAFKA_MIRROR_PROMOTE_CLIENTS_H

#include "kafka/mirror/readiness/readiness.h"
#include "kafka/mirror/state/registry.h"

// Zero it before its first use. Groups that the mirror excludes are left out, and so are groups without topics, such as
// those of Kafka Connect. Errors: NOT_FOUND, those of the source and of relays_ask_members.
struct ox_mirror_clients {
    struct ox_op op;
    const char *mirror;                    // in: borrowed until done
    const struct ox_mirror_status *status; // in: likewise
    int64_t since_ms; // in: a group without members counts if it has committed directly after this wall time
    // in, may be NULL: notes that name groups. Their members are left out if they have joined through this cluster, even
    // if no broker remembers that, because the caller goes on to wait for their next request.
    const struct ox_map *awaited;
    struct ox_mirror_member *members; // result
    size_t n_members, members_cap;    // result
    struct ox_map unmirrored;         // result: a set of names
    struct ox_map groups;             // result: likewise, the source's groups, with or without members
    char warning[512];                // result: empty, unless a rebalance could reach the source's limit on connections
    char why[512];                    // result: a sentence for the user, after an error
};
// Starts the operation. The caller holds the server.
void ox_mirror_list_clients(struct ox_mirrors *m, struct ox_mirror_clients *clients);
// Frees the results.
void ox_mirror_clients_fini(struct ox_mirror_clients *clients);

#endif
