// unfinished.h - the routes for administrative changes that have begun and not ended (broker/catalog/intent.h).
#ifndef ADMIN_STATS_UNFINISHED_H
#define ADMIN_STATS_UNFINISHED_H

#include "admin/rest/request.h"

// Answers with those of the whole cluster.
void admin_unfinished_show(struct admin_request *r);
// Forgets the one whose id ends the path.
void admin_unfinished_dismiss(struct admin_request *r);

#endif
