// balance_int.h - the balancer's state.
#ifndef MOVE_OWNERSHIP_BALANCE_BALANCE_INT_H
#define MOVE_OWNERSHIP_BALANCE_BALANCE_INT_H

#include "broker/core/topic_round.h"
#include "metastore/subtree.h"
#include "move/ownership/balance/inputs.h"
#include "move/ownership/balance/plan.h"

#define REPORTS_PATH "/oxbow/load"

struct input_node {
    struct ox_map_node by_key;
    char *key;
    struct input_value value;
};

// Metadata nodes that the balancer follows.
struct input {
    struct subtree tree;
    char *path;
    struct ox_map nodes;
    struct ox_balancer *balancer;
};
#define INPUT_EACH(b, kind, node) OX_MAP_EACH_OF(&(b)->inputs[kind].nodes, struct input_node, by_key, node)

// The load of one of this broker's bundles.
struct bundle_load {
    struct ox_map_node by_key;
    char *key, *ns;
    struct ox_bundle range;
    double topics, sessions, messages_per_s, bytes_per_s, bytes_in_per_s;
};
#define LOADS_EACH(loads, load) OX_MAP_EACH_OF(loads, struct bundle_load, by_key, load)

// What an inventory depends on in a broker. While this stays the same for all of them, most cycles need no inventory.
struct inventory_mark {
    char *broker;
    size_t bundles, busy_topics;
    double topics;
    bool draining;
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
    bool closing; // it waits for the report, the inventories and the action in flight
    size_t inventories;

    struct {
        struct ox_timer timer;
        struct topic_round round;
        struct ox_map counting, bundles; // a struct bundle_load for each bundle: in this scan, and in the last
        struct tally topics; // in this scan, with a zone: the traffic of each partitioned topic of ZONE_NAMESPACE
        struct load_report published;
        bool is_published;                     // false before the first report, and after a failed write
        int64_t fetched[OX_CLIENT_ZONE_COUNT]; // bytes, at the last sample
        double fetched_per_s[OX_CLIENT_ZONE_COUNT];
        uint64_t sampled_ns, sampled_cpu_ns, published_ns;
        double usage;
        struct ox_meta_put put;
    } report;

    struct {
        struct ox_balancer_plan op;
        struct inventory_mark *marks; // at the last cycle
        size_t mark_count;
        unsigned skipped; // cycles since the last inventory
    } cycle;

    struct {
        bool has_matched;       // a consumer has stated a broker's zone
        struct tally unmatched; // when each of the other racks was last stated, in ns
    } racks;

    struct tally zones; // when each was last seen with a broker, in ns
    struct ox_timer shed_timer, split_timer, isolation_timer;
    int64_t shed_hits;       // consecutive cycles that called for a move
    struct tally split_hits; // likewise for each bundle that is too large
    struct actions actions;  // the first is running
    struct ox_ownership_request request;
};

// Frees a balancer that is closing, if nothing is in flight any more.
void balancer_check_idle(struct ox_balancer *b);
// A node of an input, or NULL. Borrowed.
const struct input_value *balancer_find_input(const struct ox_balancer *b, enum input_kind kind, const char *key);
// A broker's latest report, or NULL. Borrowed.
const struct load_report *balancer_find_report(const struct ox_balancer *b, const char *broker);
// Likewise, but a report of zeros instead of NULL.
const struct load_report *balancer_get_report(const struct ox_balancer *b, const char *broker);

// Publishes the first report and starts to measure.
void report_start(struct ox_balancer *b);
// Frees the measurements.
void report_forget(struct ox_balancer *b);

// Sets the placer's functions.
void placement_init(struct ox_balancer *b);
// The isolation policy that covers a namespace, or NULL. Borrowed.
const struct isolation_policy *placement_isolation(const struct ox_balancer *b, const char *ns);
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

// Forgets the unmatched racks that no consumer states any more, or that have become a broker's zone.
void racks_review(struct ox_balancer *b);

// Prepares the timers of shedding, splitting and enforcing isolation.
void decisions_init(struct ox_balancer *b);
// Frees what the decisions remember.
void decisions_fini(struct ox_balancer *b);
// Splits this broker's bundles that have too many loaded topics for a quick transfer.
void decisions_divide(struct ox_balancer *b);
// The number of bundles up to which a namespace is split for even shares and quick transfers. 0 if splits are off.
size_t decisions_bundles_max(const struct ox_balancer *b);
// The number of a namespace's bundles that count towards that limit.
size_t decisions_count_bundles(const struct ox_balancer *b, const char *ns);
// Returns a new plan with what the measured load calls for.
struct ox_balance_plan *decisions_plan_load(struct ox_balancer *b);
// True if an operator or the measured load has put the bundle where it is, and the grace period has not ended.
bool decisions_in_grace(const struct ox_balancer *b, const struct ox_bundle_view *bundle);

#endif
