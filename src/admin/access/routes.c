// routes.c - the routes of spec/rest/kafka_access.json.
#include "admin/access/job.h"
#include "gen/rest_routes.h"

static const struct admin_route routes[] = {ADMIN_ROUTES_KAFKA_ACCESS};
const struct admin_route_table admin_kafka_access = {routes, OX_COUNT(routes)};
