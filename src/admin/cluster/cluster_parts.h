// cluster_parts.h - the rule for the peers of a cluster, which its own record can also set.
#ifndef ADMIN_CLUSTER_CLUSTER_PARTS_H
#define ADMIN_CLUSTER_CLUSTER_PARTS_H

#include "admin/rest/request.h"

// True if `peers` adds no peer to the stored record of a cluster. Both are borrowed, and may be NULL. Otherwise it
// answers 501, or 400 for a value that is no list of names.
bool admin_peers_fit(struct admin_request *r, const json_t *peers, const json_t *stored_cluster) OX_CHECKED;

#endif
