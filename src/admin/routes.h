// routes.h - all routes of the REST API.
#ifndef ADMIN_ROUTES_H
#define ADMIN_ROUTES_H

#include "admin/rest/route.h"

// Ends with NULL. A table with a literal path comes before one that has a name in the same place.
extern const struct admin_route_table *const admin_route_tables[];

#endif
