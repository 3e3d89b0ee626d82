// balance_int.h - the balancer's state. A bundle's key is "TENANT/NAMESPACE/RANGE".
#ifndef MOVE_OWNERSHIP_BALANCE_BALANCE_INT_H
#define MOVE_OWNERSHIP_BALANCE_BALANCE_INT_H

#include "broker/core/topic_round.h"
#include "metastore/subtree.h"
#include "move/ownership/balance/balance.h"
#include "move/ownership/records/registration.h"

#define REPORTS_PATH "/oxbow/load"
#define REASON_SHARE "UnevenShares"
#define REASON_ZONE "HomeZone"

enum input_kind {
    INPUT_REPORTS,   // by broker
    INPUT_ISOLATION, // one node, under the key ""
    INPUT_DOMAINS,   // by failure domain
    INPUT_LOCAL,     // local policies by namespace; they name its anti-affinity group
    INPUT_COUNT
};

// Metadata nodes that the balancer follows.
struct input {
    struct subtree tree;
    char *path;
    json_t *nodes; // by key
    struct ox_balancer *balancer;
};

struct ox_balancer {
    struct ox_shard *shard;
    struct ox_ownership *ownership;
    struct ox_balance_settings settings;
    uint64_t (*cpu_ns)(void);
    struct input inputs[INPUT_COUNT];
    struct ox_bundle_placer placer;

    struct ox_seq seq; // opening
    struct ox_op step, *caller;
    size_t next_input;
    bool closing; // it waits for the report, the censuses and the action in flight
    size_t censuses;

    struct {
        struct ox_timer timer;
        struct topic_round round;
        json_t *counting, *bundles; // the load of this broker's bundles by key: in this scan, and in the last
        json_t *topics; // in this scan, with a zone: the traffic of each partitioned topic of ZONE_NAMESPACE
        json_t *published;
        int64_t fetched[OX_CLIENT_ZONE_COUNT]; // bytes, at the last sample
        double fetched_per_s[OX_CLIENT_ZONE_COUNT];
        uint64_t sampled_ns, sampled_cpu_ns, published_ns;
        double usage;
        struct ox_meta_put put;
    } report;

    struct {
        struct ox_balancer_plan op;
        json_t *brokers;  // their numbers of bundles and loaded topics at the last census
        unsigned skipped; // cycles since then
    } cycle;

    json_t *zones; // when each was last seen with a broker, in ns
    struct ox_timer shed_timer, split_timer, isolation_timer;
    int64_t shed_hits;  // consecutive cycles that called for a move
    json_t *split_hits; // likewise for each bundle that is too large
    json_t *actions;    // [{"bundle", "reason", "source", "destination", "boundaries"}]; the first is running
    struct ox_ownership_request request;
};

// Frees a balancer that is closing, if nothing is in flight any more.
void balancer_check_idle(struct ox_balancer *b);
// A bundle's key, to be freed.
char *balance_key(const char *ns, struct ox_bundle range);

// Publishes the first report and starts to measure.
void report_start(struct ox_balancer *b);

// Sets the placer's functions.
void placement_init(struct ox_balancer *b);
// The isolation policy that covers a namespace, or NULL. Borrowed.
const json_t *placement_isolation(const struct ox_balancer *b, const char *ns);
// True if the broker is a primary broker of an isolation policy.
bool placement_is_reserved(const struct ox_balancer *b, const char *broker);
// The anti-affinity group of a namespace, or NULL. Borrowed.
const char *placement_group(const struct ox_balancer *b, const char *ns);
// True if the isolation policies allow the broker to own bundles of the namespace.
bool placement_admits(const struct ox_balancer *b, const char *ns, const char *broker);

// The zone of a live broker, or NULL. Borrowed.
const char *placement_zone(const struct ox_balancer *b, const char *broker);
// Brings `zones` up to date.
void placement_note_zones(struct ox_balancer *b);
// True if the namespace's partitions are placed by zone: all brokers have one, and there are several.
bool placement_is_zoned(const struct ox_balancer *b, const char *ns);

// Prepares the timers of shedding, splitting and enforcing isolation.
void decisions_init(struct ox_balancer *b);
// Splits this broker's bundles that have too many loaded topics for a quick transfer.
void decisions_divide(struct ox_balancer *b);
// The number of bundles up to which a namespace is split for even shares and quick transfers. 0 if splits are off.
size_t decisions_bundles_max(const struct ox_balancer *b);
// The number of a namespace's bundles that count towards that limit.
size_t decisions_count_bundles(const struct ox_balancer *b, const char *ns);
// Returns a new plan: the moves and boundaries of a census (borrowed arrays), or else what the measured load calls for.
json_t *decisions_plan(struct ox_balancer *b, json_t *moves, json_t *boundaries);
// True if an operator or the measured load has put the bundle where it is, and the grace period has not ended.
bool decisions_in_grace(const struct ox_balancer *b, const struct ox_bundle_view *bundle);

#endif
