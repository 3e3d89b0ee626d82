// assess_int.h - one assessment while it runs.
#ifndef KAFKA_MIRROR_ASSESS_ASSESS_INT_H
#define KAFKA_MIRROR_ASSESS_ASSESS_INT_H

#include "broker/core/namespaces.h"
#include "kafka/mirror/assess/assess.h"
#include "kafka/mirror/control/change.h"
#include "kafka/mirror/promote/limits.h"
#include "kafka/mirror/rights/rights.h"
#include "kafka/mirror/source/offsets.h"
#include "kafka/mirror/sync/group_read.h"

enum assessment_stage {
    ASSESS_CONNECTING,
    ASSESS_TOPICS,
    ASSESS_GROUPS,
    ASSESS_RIGHTS,
    ASSESS_LIMITS,
    ASSESS_SIZES,
    ASSESS_STAGES
};

#define UNUSED_TOPIC "oxbow-probe"
#define OTHER_LOGINS "Give them SCRAM (`oxbowctl users create`), certificates or OpenID, and ACLs"
#define SETTINGS_DENIED_TEXT "the mirror's user needs DescribeConfigs on the source cluster"
#define DIFFERS(a, ...) findings_add(&(a)->report->differences, __VA_ARGS__)

enum source_authorizer { AUTHORIZER_UNREAD, AUTHORIZER_NONE, AUTHORIZER_READ };

// A setting of the source's brokers.
struct source_setting {
    struct ox_map_node node;
    char *name;
    bool is_set;         // some broker does not take it from Kafka's defaults
    struct ox_kv values; // by value: the first broker that has it. It is empty if the value is null or hidden
};

// The maps are sets of names (notes.h), unless their comment says otherwise.
struct assessment {
    struct ox_seq seq;
    struct ox_mirrors *all;
    struct ox_mirror_assess *assess;
    struct assessment_report *report;
    struct mirror_trial trial;
    enum assessment_stage stage;
    bool is_abandoned;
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
    struct ox_map_node *unchecked; // the next topic in `ends` for assessment_check_topics

    // From the inventory.
    int32_t cluster_operations; // a bit for each that the mirror's user has at the source; not positive if unknown
    struct ox_map scram_users;
    struct ox_map denied_groups; // those of `groups` that the mirror's user may not read
    struct ox_map transactional_ids;

    // From cluster_read.c.
    struct ox_arena arena;      // for its requests and `acls`
    struct ox_map settings;     // of struct source_setting
    size_t brokers_read;        // those that have told their settings
    const char *retention_name; // static: the setting from which log.retention.ms comes
    enum source_authorizer authorizer;
    struct oxk_access_record acls;     // all of the source's, with AUTHORIZER_READ
    bool hides_unused_topic;           // the mirror's user may not describe UNUSED_TOPIC
    struct ox_namespace_get namespace; // Kafka's, here
};

// The assessed topics for which the source has no error.
#define ASSESSED_EACH(a, t)                                                        \
    OX_MAP_EACH_OF(&(a)->ends.metadata.topics, const struct source_topic, node, t) \
        if (!t->error && notes_last(&(a)->topics, t->name))

// inventory.c
// Fills in those members, and the counts of the report. It does not fail: what cannot be read is reported as unseen.
void inventory_start(struct assessment *a, struct ox_op *op);

// cluster_read.c
// Fills in its members, and reports delegation tokens and group configs. Like the inventory, it does not fail.
void cluster_read_start(struct assessment *a, struct ox_op *op);

// settings.c
// Adds the settings that one broker of the source has told.
void settings_take(struct assessment *a, const struct oxk_describe_configs_response_result *broker);
// A setting of the source, or NULL if no broker has listed it.
const struct source_setting *settings_find(const struct assessment *a, const char *name);
// True if a broker or a listener sets this setting to a list that has the word.
bool settings_have_word(const struct assessment *a, const char *name, const char *word);
// Frees the settings.
void settings_fini(struct assessment *a);
// Reports the settings that differ, are unknown or were not compared.
void assessment_compare_settings(struct assessment *a);

// access.c
// Reports the superusers, and the ACLs that the mirror does not copy.
void access_report_uncopied(struct assessment *a);
// Reports what every user may do at the source, but not here. Those topics and groups are added to the sets of names.
void access_report_open(struct assessment *a, struct ox_map reported[RIGHTS]);

// product.c
#define PRODUCT_OXBOW "Oxbow"
#define PRODUCT_MSK "Amazon MSK"
#define PRODUCT_GOOGLE "Google's managed Kafka"
// A static name for the product that the source seems to be.
const char *product_guess(const struct assessment *a);
// Likewise for the latest release of Kafka whose APIs it is known to have.
const char *product_release(const struct oxk_api_versions_response *versions);

// obstacles.c
// Begins the checks of the topics' configs, once everything has been read.
void assessment_begin_checks(struct assessment *a);
// Continues them for a slice of the topics. True once none is left.
bool assessment_check_topics(struct assessment *a);

// obstacles.c and differences.c
// Add the other findings to the report, after those checks.
void assessment_find_obstacles(struct assessment *a);
void assessment_find_differences(struct assessment *a);

#endif
