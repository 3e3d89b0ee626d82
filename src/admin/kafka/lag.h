// lag.h - the metrics of the groups that this broker coordinates, and of its deliveries to share groups.
#ifndef ADMIN_KAFKA_LAG_H
#define ADMIN_KAFKA_LAG_H

#include "admin/rest/request.h"

// If the cluster has groups, waits as admin_kafka_await does. A broker reads Kafka's catalog only on demand, and cannot
// collect before that.
ox_step admin_lag_await_catalog(struct ox_admin *admin, struct ox_seq *s, ox_step_fn next);
// Starts to collect. NULL, which the other functions accept, if there are no groups or too many collections are stuck.
struct admin_lag *admin_lag_begin(struct ox_admin *admin);
// Runs `next` when the collection has ended, or after two seconds with TIMEOUT.
ox_step admin_lag_await(struct admin_lag *lag, struct ox_seq *s, ox_step_fn next);
// Prints the next few groups as they are known by now, and returns true if more remain. An unknown lag has no line.
// With `by_partition`, it also prints the series of each group's partitions.
bool admin_lag_print(struct admin_lag *lag, bool by_partition);
// After the printing: false if some group, or an offset that its lag needs, was not known.
bool admin_lag_is_complete(const struct ox_admin *admin, const struct admin_lag *lag);
// Appends what was printed, and gives the collection up.
void admin_lag_end(struct admin_lag *lag, struct ox_str *page);
// Appends the counters of a loaded partition's share groups. `page` must hold nothing but what earlier calls have added.
void admin_lag_add_deliveries(struct ox_str *page, const struct ox_topic *t);

#endif
