// assess_int.h - one assessment while it runs.
#ifndef KAFKA_MIRROR_ASSESS_ASSESS_INT_H
#define KAFKA_MIRROR_ASSESS_ASSESS_INT_H

#include "kafka/mirror/assess/assess.h"
#include "kafka/mirror/control/change.h"
#include "kafka/mirror/promote/limits.h"
#include "kafka/mirror/source/offsets.h"
#include "kafka/mirror/sync/group_read.h"
#include "kafka/mirror/sync/rights.h"

enum assessment_stage {
    ASSESS_CONNECTING,
    ASSESS_TOPICS,
    ASSESS_GROUPS,
    ASSESS_RIGHTS,
    ASSESS_LIMITS,
    ASSESS_SIZES,
    ASSESS_STAGES
};

// The maps are sets of names (notes.h).
struct assessment {
    struct ox_seq seq;
    struct ox_mirrors *all;
    struct ox_mirror_assess *assess;
    struct assessment_report *report;
    struct mirror_trial trial;
    enum assessment_stage stage;
    struct mirror mirror; // the mirror that would be created. It is not in the registry, and borrows trial.source
    struct ox_op op;
    uint64_t asked_ns; // when ApiVersions was sent

    struct source_metadata listing;
    struct ox_source_call versions;
    struct ox_map topics;           // the topics that are assessed
    struct source_offsets ends;     // of those and of SCHEMAS_TOPIC, with configs and permissions
    struct ox_mirror_change change; // for the properties, and then with the refusals of `add`
    struct ox_mirror_sync sync;     // a dry run, which reports to mirror.status
    struct group_read read;
    struct ox_map groups; // the groups that have offsets in those topics
    struct rights rights; // by the ACLs here, and by those that would be copied
    struct limits_check limits, forwarding_limits;
    struct ox_peer_call brokers;

    // From the inventory.
    int32_t cluster_operations; // a bit for each that the mirror's user has at the source; not positive if unknown
    struct ox_map scram_users;
    struct ox_map denied_groups; // those of `groups` that the mirror's user may not read
};

// The assessed topics for which the source has no error.
#define ASSESSED_EACH(a, t)                                                        \
    OX_MAP_EACH_OF(&(a)->ends.metadata.topics, const struct source_topic, node, t) \
        if (!t->error && notes_last(&(a)->topics, t->name))

// inventory.c
// Fills in those members, and the counts of the report. It does not fail: what cannot be read is reported as unseen.
void inventory_start(struct assessment *a, struct ox_op *op);

// product.c
#define PRODUCT_MSK "Amazon MSK"
#define PRODUCT_GOOGLE "Google's managed Kafka"
// A static name for the product that the source seems to be.
const char *product_guess(const struct assessment *a);
// Likewise for the latest release of Kafka whose APIs it is known to have.
const char *product_release(const struct oxk_api_versions_response *versions);

// obstacles.c and differences.c
// Add the findings to the report, once everything has been read.
void assessment_find_obstacles(struct assessment *a);
void assessment_find_differences(struct assessment *a);

#endif
