// routes.c - the tables of routes, in the order in which they are searched.
#include "admin/routes.h"

#include "gen/rest_routes.h"

const struct admin_route_table *const admin_route_tables[] = {
    &admin_peers,
    &admin_ownership,
    &admin_broker_views,
    &admin_brokers,
    &admin_metrics,
    &admin_broker_stats,
    &admin_lookup,
    &admin_clusters,
    &admin_cluster_parts,
    &admin_isolation,
    &admin_tenants,
    &admin_resource_groups,
    &admin_resource_quotas,
    &admin_bookies,
    &admin_bookie_clusters,
    &admin_namespaces,
    &admin_permissions,
    &admin_namespace_work,
    &admin_namespace_policies,
    &admin_namespace_offload,
    &admin_local_policies,
    &admin_bundles,
    &admin_loaded,
    &admin_subscriptions,
    &admin_stats,
    &admin_messages,
    &admin_schemas,
    &admin_offload,
    &admin_topics,
    &admin_topic_properties,
    &admin_topic_policies,
    NULL,
};
