// handlers.h - the handlers of this folder and what they share. Private to this folder.
#ifndef KAFKA_ADMIN_HANDLERS_H
#define KAFKA_ADMIN_HANDLERS_H

#include "broker/core/policy_scope.h"
#include "kafka/security/permit.h"
#include "kafka/server/audit.h"
#include "kafka/server/each.h"
#include "kafka/server/relay.h"
#include "kafka/topics/catalog.h"

// The name and the level of the last metadata.version whose features Oxbow has. Kafka 4.4's stand for further ones.
#define KAFKA_RELEASE "4.3-IV0"
#define KAFKA_RELEASE_LEVEL 30

// The numbers of the config APIs.
enum {
    RESOURCE_TOPIC = 2,
    RESOURCE_BROKER = 4,
    RESOURCE_LOGGER = 8,
    RESOURCE_CLIENT_METRICS = 16,
    RESOURCE_GROUP = 32
};
enum { SOURCE_TOPIC = 1, SOURCE_CLUSTER = 3, SOURCE_STATIC_BROKER = 4, SOURCE_DEFAULT = 5, SOURCE_GROUP = 8 };

// The result for one item of a request.
struct item_result {
    enum ox_kafka_error code;
    const char *message; // static, or in the request's arena
};

// The result for the outcome of an operation on a topic.
struct item_result kafka_admin_result(struct ox_kafka_request *r, const char *topic, enum ox_err err);

// The first member of the state of a request that describes or changes topics.
struct topic_job {
    struct ox_kafka_each each;
    const char *name;           // of the current topic
    struct item_result refusal; // of the current topic; it overrules the outcome of the sequence
    size_t weight;              // of the current topic, for ox_kafka_each_overlap; 0: the next topic waits for it
    // Pulsar's policies. With `system`, which a handler may set, only the namespace's are read.
    struct scope_get policies;
    bool has_policies;
    struct ox_kafka_errand errand; // of the current topic
    struct ox_audit_values values; // likewise: see kafka_admin_audit
    ox_step_fn serve;              // private to kafka_admin_begin
    uint64_t asked_ns;             // likewise, and only in r->state: the errands' member, for the whole request
};
// Reads Pulsar's policies, once for each job, and runs `next`. If that has failed, job->policies.op.err is set.
ox_step kafka_admin_read_policies(struct topic_job *job, ox_step_fn next);
// Gives them back. Only a handler that has its own `release` needs to call it, from there.
void kafka_admin_release_policies(struct ox_kafka_each *each);
// The `weight` of a topic that is created with so many partitions, or grows to them. The policies must have been read.
size_t kafka_admin_weight(const struct topic_job *job, int32_t partitions);
// The rules of a topic. The policies must have been read without an error.
struct ox_rules kafka_admin_rules(const struct topic_job *job, const char *topic, const struct ox_rule_configs *configs);
// The source that the config APIs report for a rule. A policy is never SOURCE_TOPIC, which tools would write back.
int8_t kafka_admin_source(const struct ox_rule *rule);
// Notes a topic that is created or deleted.
void kafka_admin_note_topic(struct topic_job *job, int32_t partitions, const struct ox_kv *configs, bool is_new);
// Writes the audit line of the current topic.
void kafka_admin_audit(struct topic_job *job, const char *name, int16_t error);
// Ends the current topic's sequence with a refusal.
ox_step kafka_admin_refuse(struct topic_job *job, enum ox_kafka_error code, const char *message);
// Likewise after ox_throttle_mutation has refused it.
ox_step kafka_admin_refuse_throttled(struct topic_job *job);
// Refuses a topic that is internal, that the request names twice or that the client may not change.
// The source of a mirror serves one that is at home there, and the next topic waits for that. Any other is read into the
// catalog, and `next` runs.
ox_step kafka_admin_begin(struct topic_job *job, const char *name, bool duplicate, ox_step_fn next);
// The last step after a change: the catalog shows it before the client gets its answer.
ox_step kafka_admin_refresh(struct ox_seq *s);
// Writes the current topic's outcome into its result and clears the refusal.
void kafka_admin_end(struct topic_job *job, enum ox_err err, int16_t *ret_code, const char **ret_message);

// The replicas that all APIs report for a topic's partitions: the leader, and then the live brokers with the next ids.
// If there are too few brokers, they repeat. Tools send requests to the brokers listed here, so no id is made up.
// All are in the leader's zone, because assignors assume that a consumer can read in the rack of any replica.
struct replicas {
    size_t count;            // of each partition
    struct replica *brokers; // private: by id, in the request's arena; none if `count` is 1
    size_t n_brokers;        // private
};
// Those of a topic, among the brokers that have the request's listener.
struct replicas kafka_admin_replicas(struct ox_kafka_request *r, const struct ox_kafka_topic *topic);
// The id of replica `index` of a partition, or -1 if there is none. `leader` is -1 for a partition without a leader.
int32_t kafka_admin_replica_at(const struct replicas *all, int32_t leader, size_t index);

// True if a live broker with a Kafka listener has this node id.
bool kafka_admin_broker_is_live(const struct ox_kafka *k, int32_t id);
// Logs that the replicas which a client has asked for place nothing.
void kafka_admin_report_replicas(const struct topic_job *job);

// For ox_kafka_set_timeout: the results so far, and REQUEST_TIMED_OUT for the other topics.
const void *kafka_create_topics_overdue(struct ox_kafka_request *r);
const void *kafka_create_partitions_overdue(struct ox_kafka_request *r);
const void *kafka_delete_topics_overdue(struct ox_kafka_request *r);

// One handler for each API.
void kafka_handle_metadata(struct ox_kafka_request *r);
void kafka_handle_describe_topic_partitions(struct ox_kafka_request *r);
void kafka_handle_describe_cluster(struct ox_kafka_request *r);
void kafka_handle_create_topics(struct ox_kafka_request *r);
void kafka_handle_delete_topics(struct ox_kafka_request *r);
void kafka_handle_create_partitions(struct ox_kafka_request *r);
void kafka_handle_describe_configs(struct ox_kafka_request *r);
void kafka_handle_list_config_resources(struct ox_kafka_request *r);
void kafka_handle_alter_configs(struct ox_kafka_request *r);
void kafka_handle_incremental_alter_configs(struct ox_kafka_request *r);
void kafka_handle_describe_log_dirs(struct ox_kafka_request *r);
void kafka_handle_describe_quorum(struct ox_kafka_request *r);
void kafka_handle_elect_leaders(struct ox_kafka_request *r);
void kafka_handle_alter_partition_reassignments(struct ox_kafka_request *r);
void kafka_handle_list_partition_reassignments(struct ox_kafka_request *r);
void kafka_handle_describe_client_quotas(struct ox_kafka_request *r);
void kafka_handle_alter_client_quotas(struct ox_kafka_request *r);

#endif
