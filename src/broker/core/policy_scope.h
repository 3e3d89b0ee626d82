// policy_scope.h - a namespace while topics of it are loaded: its policies and its topics' own ones, followed as they change.
#ifndef BROKER_CORE_POLICY_SCOPE_H
#define BROKER_CORE_POLICY_SCOPE_H

#include <jansson.h>

#include "broker/core/topic.h"
#include "metastore/subtree.h"

#define SCOPE_STATES(X)                                                                \
    X(NEW)     /* nothing is known: the next user begins to read */                    \
    X(READING) /* the namespace's node is being read */                                \
    X(READ)    /* the namespace's policies are known: its system topics can be used */ \
    X(LOADING) /* the topics' own policies are being read */                           \
    X(READY)   /* all is known */
enum scope_state {
#define OX_X(name) SCOPE_##name,
    SCOPE_STATES(OX_X)
#undef OX_X
};

// Reasons why the policies in memory may differ from the stored ones.
enum policy_doubt {
    DOUBT_NODE = 1,          // the namespace's node could not be read again
    DOUBT_LOG = 2,           // the log of topic policies could not be read to its end
    DOUBT_MANY_TOPICS = 4,   // events were lost or name no topic, or too many topics are in doubt to list them
    DOUBT_EVENT = 8,         // of one topic: its last event could not be applied
    DOUBT_VALUE = 32,        // a policy of the namespace has a value that cannot be understood
};

struct topic_logs;

// Where a scope gets its topics' own policies. policy/ implements it.
struct scope_source {
    void (*load)(struct policy_scope *scope);   // reads all of them, then calls scope_loaded
    void (*resume)(struct policy_scope *scope); // continues after a failed read
    void (*free)(struct policy_scope *scope);   // frees scope->logs
    // These two answer mledger/checkpoint.h. `t` may be any topic that is loading.
    void (*targets_changed)(struct policy_scope *scope);
    bool (*knows_end)(const struct ox_topic *t, struct ox_pos *ret_next);
};

struct policy_scope {
    struct ox_shard *shard;
    char *ns;
    struct ox_map_node by_ns; // in shard->scopes
    enum scope_state state;
    unsigned refs;                // users: topics, operations under way
    json_t *policies;             // the namespace's, as read last
    int64_t version;              // of the node
    struct ox_policies base;      // the broker's settings and the namespace's policies
    struct ox_map own;            // topics' own policies, by event key (format/policy_event.h): struct own_policies
    struct ox_list topics;        // of struct ox_topic, in_scope
    struct ox_list waiters;       // of struct scope_get
    struct subtree node;          // follows the namespace's policies
    struct ox_timer refresh;      // the next portion of topics whose policies are to be computed anew
    struct ox_link *refresh_next; // the first of them, NULL: none
    bool stale;                   // the broker's settings have changed: base is to be computed anew before it is used
    bool damaged;                 // the node, as last reported, is not a JSON object
    struct topic_logs *logs;      // reading and writing the log of the topics' own policies; NULL until it is needed
    unsigned doubts;              // enum policy_doubt, for all topics
    json_t *topic_doubts;         // the same by event key, as integers
    struct ox_timer retry;        // repeats the reads of the log that failed
};

// A topic's own policies, as Pulsar's TopicPolicies in JSON.
struct own_policies {
    char *topic; // the event key
    json_t *policies;
    struct ox_map_node by_topic; // in scope->own
};

// Finds the scope of a namespace with everything that is in force there; for the namespace's system topics, only the namespace's own policies (the topics' are kept in one of them).
// The scope comes with a reference, to be given back with scope_put or kept by scope_join. Errors: NAMESPACE_NOT_FOUND, CORRUPT (not JSON), those of the stores.
struct scope_get {
    struct ox_op op;
    bool system;                // in: a system topic asks
    struct policy_scope *scope; // result; while pending: whom it waits for
    struct ox_link link;        // private
};
void scope_get(struct ox_shard *sh, struct scope_get *g, const char *ns);
// Gives a reference back; the last one ends the watch and frees it.
void scope_put(struct policy_scope *scope);

// The topic takes the reference of a scope: its policies are computed, now and whenever they change.
void scope_join(struct policy_scope *scope, struct ox_topic *t);
// It goes; no effect if it is in no scope.
void scope_leave(struct ox_topic *t);

// A namespace's policies of that version were read or written: what follows from them is computed anew, unless a later version is known. The JSON's reference is borrowed.
void scope_take(struct policy_scope *scope, json_t *policies, int64_t version);
// The scope of a namespace if one is there, or NULL. No reference is taken.
struct policy_scope *scope_find(struct ox_shard *sh, const char *ns);
// What is in force in a namespace before topics' own policies. Borrowed; of this turn only.
const struct ox_policies *scope_base(struct policy_scope *scope);
// A topic's own policies: borrowed; NULL if it has none.
json_t *scope_own(const struct policy_scope *scope, const char *base_name);
// The clusters of a topic, borrowed: its own list, its global one, or the namespace's. NULL if there is none.
json_t *scope_clusters(const struct policy_scope *scope, const char *base_name);
// True if such a list, which may be NULL, makes the cluster `local` replicate to `other`, which may be NULL.
bool ox_clusters_connect(const json_t *list, const char *local, const char *other);
// Lays a topic's global policies and then its own over `p`.
void scope_apply(const struct policy_scope *scope, const char *base_name, struct ox_policies *p);
// Sets (a reference is taken) or, with NULL, removes them. A portion of the topic's partitions follows at once, and the
// others in later loop iterations.
void scope_set_own(struct policy_scope *scope, const char *base_name, json_t *policies);
// Lets such a partition follow before its turn. No effect on other topics.
void scope_catch_up(struct ox_topic *t);
// The broker's settings have changed: what is in force is computed anew for every loaded topic, a few at a time.
void scopes_settings_changed(struct ox_shard *sh);
// The topics' own policies have been read, or could not be.
void scope_loaded(struct policy_scope *scope, enum ox_err err);

// Raises or clears a doubt about the whole namespace. A failed read is repeated until it succeeds.
void scope_doubt(struct policy_scope *scope, enum policy_doubt reason, bool raised);
// Raises or clears a doubt about one topic and its partitions.
void scope_doubt_topic(struct policy_scope *scope, const char *base_name, enum policy_doubt reason, bool raised);
// True if the topic's policies may be wrong. No policy may delete anything of such a topic.
bool scope_in_doubt(const struct ox_topic *t);

#endif
